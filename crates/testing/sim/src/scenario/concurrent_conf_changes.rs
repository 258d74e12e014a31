//! Two operators change the membership at the same time, through different members.
//!
//! Raft accepts one change at a time. etcd replaces the second with an empty entry, and its client times out. Quorate's
//! leader queues it until the first is applied.

use member::ids::MemberId;

use super::{Outcome, SECOND, Variant, busy, guarantee};

/// The number of rounds of requests.
const ROUNDS: u64 = 12;
/// The longest time that a change may take under a stable leader.
const TIMEOUT: u64 = SECOND;
/// A learner that never starts.
const LEARNER: MemberId = MemberId(4_711);

/// One operator updates peer URLs through a follower. The other adds and removes a learner through another follower or
/// the leader.
pub fn run(variant: Variant) -> Outcome {
    let members = if variant.seed.is_multiple_of(2) { 3 } else { 5 };
    let (mut world, leader) = busy(variant, members);
    let (one, other) = ((leader + 1) % members, (leader + if variant.seed % 4 < 2 { 2 } else { 0 }) % members);
    let mut asked = 0;
    for round in 0..ROUNDS {
        world.request_update(one, other);
        world.request_learner(other, LEARNER, round % 2 == 1);
        world.request_update(one, leader);
        asked += 3;
        world.run_for(TIMEOUT);
        let (open, accepted, refused) = world.change_counts();
        assert_eq!(world.leader(), Some(leader), "the leader does not change");
        guarantee(open == 0, format_args!("{open} of {asked} changes have no response after {} s", TIMEOUT / SECOND));
        guarantee(accepted + refused == asked, format_args!("{asked} changes have {} responses", accepted + refused));
    }
    let (_, accepted, _) = world.change_counts();
    // The simulator's own operator may have removed the learner first.
    assert!(accepted >= asked * 2 / 3, "{accepted} of {asked} changes were accepted");
    world.finish()
}
