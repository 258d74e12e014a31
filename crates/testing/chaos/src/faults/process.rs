//! Kills and stops processes. Each process that was running counts as an effect.

use super::fault::{Fault, FollowUps, leader, mark_isolated, then};
use crate::effect::EffectCounter;
use crate::setup::Setup;
use std::time::Duration;

/// The longest lifetime of a process in a crash loop.
const LIFETIME_MAX: Duration = Duration::from_millis(250);

pub fn kill_one(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let victims = vec![setup.any(&mut fault.rng)];
    kill(setup, victims, fault, fault.duration)
}

pub fn kill_leader(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let victims = vec![leader(setup, fault)];
    kill(setup, victims, fault, fault.duration)
}

pub fn kill_majority(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let victims = setup.some(setup.majority(), &mut fault.rng);
    kill(setup, victims, fault, fault.duration)
}

pub fn kill_all(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let victims = (0..setup.members.len()).collect();
    // The cluster does nothing during this fault, so keep it short.
    kill(setup, victims, fault, fault.duration / 3)
}

fn kill(setup: &mut Setup, victims: Vec<usize>, fault: &Fault, duration: Duration) -> FollowUps {
    victims.iter().for_each(|&victim| kill_and_keep_down(setup, victim, &fault.effects));
    then(duration, move |setup| release(setup, &victims))
}

fn kill_and_keep_down(setup: &mut Setup, victim: usize, effects: &EffectCounter) {
    let ran = setup.members[victim].kill_and_keep_down();
    effects.add(u64::from(ran));
}

fn release(setup: &mut Setup, victims: &[usize]) {
    for &victim in victims {
        let started = setup.members[victim].release();
        setup.record_error("cannot start a member", started);
    }
}

/// Kills a member soon after each start, possibly during recovery. The first kill is an ordinary one and does not count
/// as an effect.
pub fn crash_loop(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let (rng, duration) = (&mut fault.rng, fault.duration);
    let victim = setup.any(rng);
    let times = rng.u32(2..6);
    setup.members[victim].kill_and_keep_down();
    let mut follow_ups = FollowUps::new();
    for turn in 1..=times {
        let at = duration * turn / times;
        follow_ups.push((at, Box::new(move |setup: &mut Setup| release(setup, &[victim]))));
        if turn < times {
            // The kill precedes the next start, so kills and starts alternate.
            let lifetime = (duration / times).min(LIFETIME_MAX).mul_f64(rng.f64());
            let effects = fault.effects.clone();
            follow_ups
                .push((at + lifetime, Box::new(move |setup: &mut Setup| kill_and_keep_down(setup, victim, &effects))));
        }
    }
    follow_ups
}

pub fn stop_one(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let victims = vec![setup.any(&mut fault.rng)];
    stop(setup, victims, fault, fault.duration)
}

pub fn stop_leader(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let leader = leader(setup, fault);
    let follow_ups = stop(setup, vec![leader], fault, fault.duration);
    mark_isolated(setup, leader, follow_ups)
}

pub fn stop_all_but_one(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let victims = setup.some(setup.members.len() - 1, &mut fault.rng);
    stop(setup, victims, fault, fault.duration / 2)
}

fn stop(setup: &mut Setup, victims: Vec<usize>, fault: &Fault, duration: Duration) -> FollowUps {
    let mut stopped = Vec::new();
    for victim in victims {
        let member = &mut setup.members[victim];
        let ran = !member.is_frozen();
        let Some(generation) = member.freeze() else { continue };
        fault.effects.add(u64::from(ran));
        stopped.push((victim, generation));
    }
    then(duration, move |setup| {
        stopped.into_iter().for_each(|(victim, generation)| setup.members[victim].thaw(generation))
    })
}
