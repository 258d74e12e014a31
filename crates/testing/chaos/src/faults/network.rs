//! Network faults: cut, slow, lossy and flapping links. Each dropped, delayed or duplicated packet counts as an effect.

use super::fault::{Fault, FollowUps, leader, mark_isolated, then};
use crate::effect::EffectCounter;
use crate::network::{Action, Rule};
use crate::setup::Setup;
use std::time::Duration;

type Links = Vec<(usize, usize)>;

/// Links between members of different groups, both ways.
fn between(left: &[usize], right: &[usize]) -> Links {
    let pairs = left.iter().flat_map(|&from| right.iter().map(move |&to| (from, to)));
    pairs.filter(|(from, to)| from != to).flat_map(|(from, to)| [(from, to), (to, from)]).collect()
}

fn members(setup: &Setup) -> Vec<usize> {
    (0..setup.members.len()).collect()
}

fn without(all: &[usize], some: &[usize]) -> Vec<usize> {
    all.iter().copied().filter(|node| !some.contains(node)).collect()
}

fn add_rule(setup: &mut Setup, links: Links, action: Action, effects: &EffectCounter, duration: Duration) -> FollowUps {
    let number = setup.network.add_rule(Rule { links, action, effects: effects.clone() });
    then(duration, move |setup| setup.network.remove_rule(number))
}

fn cut(setup: &mut Setup, links: Links, fault: &Fault, duration: Duration) -> FollowUps {
    add_rule(setup, links, Action::Cut, &fault.effects, duration)
}

fn isolate(setup: &mut Setup, group: &[usize], fault: &Fault) -> FollowUps {
    let links = between(group, &without(&members(setup), group));
    cut(setup, links, fault, fault.duration)
}

pub fn isolate_one(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let one = setup.any(&mut fault.rng);
    isolate(setup, &[one], fault)
}

/// Clients still reach the leader, which must not give them stale responses.
pub fn isolate_leader(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let leader = leader(setup, fault);
    let follow_ups = isolate(setup, &[leader], fault);
    mark_isolated(setup, leader, follow_ups)
}

pub fn split(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let group = setup.some(setup.majority(), &mut fault.rng);
    isolate(setup, &group, fault)
}

pub fn isolate_all(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let all = members(setup);
    let links = between(&all, &all);
    cut(setup, links, fault, fault.duration / 2)
}

/// Each member reaches only its neighbours. With three members one link is cut, so only one member reaches both others.
pub fn ring(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let order = setup.some(setup.members.len(), &mut fault.rng);
    let count = order.len();
    let mut links = between(&order, &order);
    links.retain(|(from, to)| {
        let index = |node| order.iter().position(|other| *other == node).expect("every member is in the ring");
        let (from, to) = (index(*from), index(*to));
        let neighbours =
            if count <= 3 { from.abs_diff(to) == 1 } else { (from + 1) % count == to || (to + 1) % count == from };
        !neighbours
    });
    cut(setup, links, fault, fault.duration)
}

pub fn leader_cannot_send(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let leader = leader(setup, fault);
    let links = members(setup).into_iter().filter(|&to| to != leader).map(|to| (leader, to)).collect();
    let follow_ups = cut(setup, links, fault, fault.duration);
    mark_isolated(setup, leader, follow_ups)
}

pub fn leader_cannot_receive(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let leader = leader(setup, fault);
    let links = members(setup).into_iter().filter(|&from| from != leader).map(|from| (from, leader)).collect();
    let follow_ups = cut(setup, links, fault, fault.duration);
    mark_isolated(setup, leader, follow_ups)
}

pub fn one_way(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let two = setup.some(2, &mut fault.rng);
    cut(setup, vec![(two[0], two[1])], fault, fault.duration)
}

pub fn flapping(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let two = setup.some(2, &mut fault.rng);
    let links = between(&two[..1], &two[1..]);
    let mut follow_ups = FollowUps::new();
    let (mut at, duration_ms) = (0, fault.duration.as_millis() as u64);
    while at < duration_ms {
        let (cut, connected) = (fault.rng.u64(20..600), fault.rng.u64(20..400));
        let rule = Rule { links: links.clone(), action: Action::Cut, effects: fault.effects.clone() };
        // Each cut expires by itself.
        let until = Duration::from_millis(cut.min(duration_ms - at));
        follow_ups.push((
            Duration::from_millis(at),
            Box::new(move |setup: &mut Setup| setup.network.add_rule_for(rule, until)),
        ));
        at += cut + connected;
    }
    follow_ups
}

fn all_links(setup: &Setup) -> Links {
    let nodes: Vec<usize> = (0..setup.network.nodes()).collect();
    nodes.iter().flat_map(|&from| nodes.iter().map(move |&to| (from, to))).collect()
}

pub fn slow(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let base = Duration::from_millis(fault.rng.u64(5..150));
    let jitter = Duration::from_millis(fault.rng.u64(1..100));
    let links = all_links(setup);
    add_rule(setup, links, Action::Delay { base, jitter }, &fault.effects, fault.duration)
}

pub fn loss(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let (links, percent) = (all_links(setup), fault.rng.u8(2..30));
    add_rule(setup, links, Action::Lost(percent), &fault.effects, fault.duration)
}

/// Counts an effect only if packets were both duplicated and delayed.
pub fn duplicated(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let jitter = Action::Delay { base: Duration::ZERO, jitter: Duration::from_millis(fault.rng.u64(2..60)) };
    let (links, percent) = (all_links(setup), fault.rng.u8(10..60));
    let (twice, late) = (EffectCounter::default(), EffectCounter::default());
    let mut follow_ups = add_rule(setup, links.clone(), Action::Duplicated(percent), &twice, fault.duration);
    follow_ups.extend(add_rule(setup, links, jitter, &late, fault.duration));
    let effects = fault.effects.clone();
    follow_ups.extend(then(fault.duration, move |_| effects.add(twice.count().min(late.count()))));
    follow_ups
}

/// Each connection reset counts as an effect.
pub fn resets(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let (links, percent) = (all_links(setup), fault.rng.u8(1..6));
    add_rule(setup, links, Action::Reset(percent), &fault.effects, fault.duration)
}

pub fn clients_cut(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let (one, clients) = (setup.any(&mut fault.rng), setup.members.len());
    cut(setup, between(&[one], &[clients]), fault, fault.duration)
}

/// Requests arrive, answers do not.
pub fn clients_cannot_receive(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let clients = setup.members.len();
    let links = members(setup).into_iter().map(|from| (from, clients)).collect();
    cut(setup, links, fault, fault.duration / 2)
}
