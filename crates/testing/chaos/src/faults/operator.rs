//! Operator actions during other faults.

use super::fault::{Fault, FollowUps, leader};
use crate::endpoints::endpoint;
use crate::setup::Setup;
use quorate_client::{Client, Config};
use std::time::Duration;

/// Requests a leadership transfer. Counts an effect if the request succeeds.
pub fn move_leader(setup: &mut Setup, fault: &mut Fault) -> FollowUps {
    let (leader, members) = (leader(setup, fault), setup.members.len());
    let target = (leader + fault.rng.usize(1..members)) % members;
    let effects = fault.effects.clone();
    setup.runtime.spawn(async move {
        let at = |number| {
            let mut config = Config::to([endpoint(number, members)]);
            config.timeout = Some(Duration::from_secs(2));
            Client::new(config)
        };
        let (Ok(leader), Ok(target)) = (at(leader), at(target)) else { return };
        // The transfer fails if either member is down or the leader has changed.
        if let Ok(status) = target.status().await
            && let Some(header) = status.header
        {
            let moved = leader.move_leader(header.member_id).await.is_ok();
            effects.add(u64::from(moved));
        }
    });
    FollowUps::new()
}
