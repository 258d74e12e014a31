//! Disks that are full or lose power, and wall clocks that jump.

use super::fault::{Fault, FollowUps, leader, then};
use crate::setup::Setup;
use std::time::Duration;

/// A year, in seconds.
const YEAR: i64 = 365 * 24 * 3600;

pub fn full_one(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let victims = vec![setup.any(&mut fault.rng)];
    full(setup, victims, fault, fault.duration)
}

pub fn full_leader(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let victims = vec![leader(setup, fault)];
    full(setup, victims, fault, fault.duration)
}

pub fn full_all(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let victims = (0..setup.members.len()).collect();
    full(setup, victims, fault, fault.duration / 2)
}

/// Counts one effect for each member that logs a write failure for lack of space.
fn full(setup: &mut Setup, victims: Vec<usize>, fault: &Fault, duration: Duration) -> FollowUps {
    let mut log_offsets = Vec::new();
    for &victim in &victims {
        let member = &mut setup.members[victim];
        log_offsets.push((victim, member.log_bytes()));
        member.begin_disk_full();
        let filled = member.disk.fill();
        setup.record_error("cannot fill a disk", filled);
    }
    let effects = fault.effects.clone();
    then(duration, move |setup| {
        for (victim, before) in log_offsets {
            // Detect a refused start while the full disk still explains it.
            let _ = setup.supervise();
            let member = &mut setup.members[victim];
            effects.add(u64::from(member.logged_no_space_since(before)));
            member.disk.free();
            member.end_disk_full();
        }
    })
}

pub fn power_loss_one(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let victims = vec![setup.any(&mut fault.rng)];
    power(setup, victims, fault, fault.duration)
}

pub fn power_loss_all(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let victims = (0..setup.members.len()).collect();
    power(setup, victims, fault, fault.duration / 3)
}

/// Counts one effect for each disk that loses data.
fn power(setup: &mut Setup, victims: Vec<usize>, fault: &Fault, duration: Duration) -> FollowUps {
    for &victim in &victims {
        setup.members[victim].kill_and_keep_down();
    }
    for &victim in &victims {
        match setup.members[victim].disk.lose_power() {
            Ok(lost) => fault.effects.add(u64::from(lost)),
            Err(error) => setup.record_error("cannot simulate a power loss", Err(error)),
        }
    }
    then(duration, move |setup| {
        for victim in victims {
            let started = setup.members[victim].release();
            setup.record_error("cannot start a member", started);
        }
    })
}

pub fn clock_forward(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let seconds = [1, 30, 3_600, YEAR][fault.rng.usize(0..4)];
    jump(setup, fault, seconds)
}

pub fn clock_back(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let seconds = [-1, -30, -3_600, -YEAR][fault.rng.usize(0..4)];
    jump(setup, fault, seconds)
}

/// Moves a clock, the leader's half of the time, and resets it at the end. Counts an effect if the process reads the
/// clock in between.
fn jump(setup: &mut Setup, fault: &mut Fault, seconds: i64) -> FollowUps {
    let victim = if fault.rng.bool() { setup.leader() } else { setup.any(&mut fault.rng) };
    let Some(clock) = &mut setup.members[victim].clock else { return FollowUps::new() };
    let moved = clock.jump(seconds, fault.effects.clone());
    setup.record_error("cannot move a clock", moved.map_err(Into::into));
    then(fault.duration, move |setup| {
        let Some(clock) = &mut setup.members[victim].clock else { return };
        let moved = clock.jump_back();
        setup.record_error("cannot reset a clock", moved.map_err(Into::into));
    })
}
