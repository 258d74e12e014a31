//! Plans for an adopted cluster, also after an interruption.

use syntax::Version;

use super::{TOKEN, cluster, health};
use crate::plan::Switch;
use crate::situation::{Readiness, Situation};
use crate::wire::{Facts, Former, Process, UnitStatus};

/// A change, and a text that an obstacle then has.
type Case = (fn(&mut Situation), &'static str);

fn former() -> Former {
    Former { token: TOKEN.to_owned(), release: Some("3.5.1".to_owned()), ..Former::default() }
}

/// Three members of etcd 3.5.1, without authentication.
fn adopted() -> Situation {
    let readiness = Some(Readiness { has_auth: Some(false), ..Readiness::default() });
    let mut situation = Situation { readiness, ..cluster(3) };
    for number in 1..=3 {
        situation.wanted(number).adopted = Some(Default::default());
        let found = situation.found(number);
        found.facts = Facts::default();
        found.is_pending = true;
        found.process = Some(Process { former: former(), ..Process::default() });
    }

    let members = situation.health.iter_mut().flat_map(|health| &mut health.members);
    members.flat_map(|member| &mut member.observation).for_each(|it| it.version = "3.5.1".to_owned());
    situation
}

/// The same cluster after its switch, with `--back`.
fn returning() -> Situation {
    let mut situation = Situation { readiness: adopted().readiness, ..cluster(3) };
    situation.decisions.returns = true;
    (1..=3).for_each(|number| situation.found(number).facts.former = Some(former()));
    situation
}

fn readiness(situation: &mut Situation) -> &mut Readiness {
    situation.readiness.as_mut().unwrap()
}

fn assert_refusals(base: fn() -> Situation, cases: &[Case]) {
    for (change, text) in cases {
        let mut situation = base();
        change(&mut situation);
        situation.assert_refused(text);
    }
}

#[test]
fn the_leader_switches_last_in_both_directions() {
    for (situation, switch) in [(adopted(), Switch::Forth), (returning(), Switch::Back)] {
        let plan = situation.plan();
        let order = Vec::from_iter(plan.in_turn.iter().map(|change| (change.host, change.switch)));
        assert_eq!(order, [1, 2, 0].map(|host| (host, Some(switch))));
        assert_eq!(plan.saves_snapshot, switch == Switch::Forth);
    }
}

#[test]
fn a_switch_needs_a_whole_cluster_that_is_as_it_was_found() {
    let cases: [Case; 6] = [
        (|it| it.health = health(3, &[1, 2]), "lacks m3"),
        (|it| it.health = None, "no quorum answers"),
        (|it| it.found(2).process = None, "does not run its former member"),
        (|it| drop(it.wanted(2).adopted.as_mut().unwrap().insert("a".into(), 1.into())), "another a than"),
        (|it| readiness(it).problems.push("the keys differ".to_owned()), "the keys differ"),
        (|it| readiness(it).has_auth = None, "could diverge"),
    ];
    assert_refusals(adopted, &cases);
}

#[test]
fn a_return_needs_an_etcd_that_can_start() {
    let cases: [Case; 4] = [
        (|it| readiness(it).cluster_version = Version::parse("3.7.0"), "cannot join"),
        (|it| it.found(2).facts.lost_by_former = Some("/key".into()), "no longer has the /key"),
        (|it| it.found(2).facts.former = None, "has no former unit"),
        (|it| it.has_rotated = true, "a rotation has ended"),
    ];
    assert_refusals(returning, &cases);
}

#[test]
fn a_run_that_has_stopped_all_members_can_be_repeated() {
    for mut situation in [adopted(), returning()] {
        situation.health = None;
        for number in 1..=3 {
            let found = situation.found(number);
            found.process = None;
            found.facts.unit_status = UnitStatus::default();
            found.facts.former = Some(former());
        }
        situation.assert_refused("repeat an interrupted --stop-all");

        situation.decisions.stops_all = true;
        assert_eq!(situation.plan().together.len(), 3);
    }
}

#[test]
fn a_member_whose_switch_was_interrupted_comes_first() {
    let mut situation = Situation { health: health(3, &[1, 2]), ..adopted() };
    situation.found(3).process = None;
    situation.found(3).facts.former = Some(former());
    assert_eq!(Vec::from_iter(situation.plan().in_turn.iter().map(|change| change.host)), [2, 1, 0]);
}
