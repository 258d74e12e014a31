//! One instance of a fault: its parameters, its target and its follow-up actions.

use crate::effect::EffectCounter;
use crate::setup::Setup;
use fastrand::Rng;
use std::time::Duration;

/// Follow-up actions, with their delays from the start of the fault. The last one ends the fault.
pub type FollowUps = Vec<(Duration, Box<dyn FnOnce(&mut Setup) + Send>)>;

/// One instance of a fault.
pub struct Fault {
    /// Chooses the targets and other parameters.
    pub rng: Rng,
    /// How long the fault lasts.
    pub duration: Duration,
    /// Counts its observed effects.
    pub effects: EffectCounter,
    /// The targeted leader, if any.
    pub leader: Option<usize>,
}

/// A single follow-up action.
pub fn then(after: Duration, action: impl FnOnce(&mut Setup) + Send + 'static) -> FollowUps {
    vec![(after, Box::new(action))]
}

/// The current leader. If no member claims to lead, returns the last known leader, and the fault's effects are not
/// counted.
pub fn leader(setup: &Setup, fault: &mut Fault) -> usize {
    fault.leader = setup.query_leader();
    fault.leader.unwrap_or_else(|| {
        fault.effects = EffectCounter::default();
        setup.leader()
    })
}

/// Marks `leader` as isolated until the last follow-up action, which notifies the clients of that member.
pub fn mark_isolated(setup: &Setup, leader: usize, mut follow_ups: FollowUps) -> FollowUps {
    setup.isolation.set(leader, true);
    let last = follow_ups.iter().map(|(after, _)| *after).max().unwrap_or_default();
    follow_ups.extend(then(last, move |setup| setup.isolation.set(leader, false)));
    follow_ups
}
