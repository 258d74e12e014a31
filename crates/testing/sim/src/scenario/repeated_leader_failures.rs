//! Clients send requests to a follower, and the leader that it forwards them to is killed, paused or isolated.
//!
//! In etcd such a request is lost with the leader, and its client times out. In Quorate none fails.

use super::setup::busy_with_catch_up;
use super::{Fault, Mix, Outcome, SECOND, Variant, World, guarantee};

/// Enough entries for lagging members that the follower needs no snapshot. A request that arrives in a snapshot gets no
/// response.
const KEPT: u64 = 1_000;
/// The number of leader failures.
const ROUNDS: u64 = 12;
/// The downtime of a leader, which is long enough for an election.
const AWAY: u64 = 3 * SECOND;
/// The interval between failures. By then all members are back and all requests have responses.
const EVERY: u64 = 6 * SECOND;
/// The clients' timeout, slightly shorter than the time for which a member holds a request without a leader.
const TIMEOUT: u64 = 6 * SECOND;

/// The follower always reaches a majority, and keeps running.
pub fn run(variant: Variant) -> Outcome {
    let members = if variant.seed.is_multiple_of(2) { 3 } else { 5 };
    let (mut world, leader) = busy_with_catch_up(KEPT, variant, members, |_| {});
    let asked = (leader + 1) % members;
    // No renewals, because only the leader serves them.
    world.set_load(Mix { keep_alives: 0, ..Mix::default() }, SECOND / 100, Some(asked));
    world.set_client_timeout(TIMEOUT);
    // Let the requests to other members complete.
    world.run_for(SECOND);
    for round in 0..ROUNDS {
        let leader = await_other_leader(&mut world, asked, members);
        match (variant.seed + round) % 4 {
            0 => world.inject(Fault::Kill(leader)),
            1 => world.inject(Fault::Pause(leader, AWAY)),
            2 => world.inject(Fault::Isolate(leader)),
            // The forwarded proposals arrive after the leader is deposed.
            _ => {
                world.inject(Fault::Clog(asked, leader, AWAY + SECOND / 2));
                world.inject(Fault::Pause(leader, AWAY));
            }
        }
        world.run_for(AWAY);
        // Heal only the partition. Delayed links stay delayed.
        if (variant.seed + round) % 4 == 2 {
            world.inject(Fault::Heal);
        }
        world.run_for(EVERY - AWAY);
    }
    let outcome = world.finish();
    let counts = outcome.counts;
    let failed = counts.asked - counts.answered;
    guarantee(failed == 0, format_args!("{failed} requests to a healthy member failed or timed out"));
    assert!(counts.elections > ROUNDS / 2 && counts.answered > 1_000, "{outcome:?}");
    outcome
}

/// Waits for a leader other than `asked`, and transfers leadership away from it if necessary.
fn await_other_leader(world: &mut World, asked: usize, members: usize) -> usize {
    for _ in 0..100 {
        match world.leader() {
            Some(leader) if leader != asked => return leader,
            Some(_) => world.inject(Fault::Transfer((asked + 1) % members)),
            None => {}
        }
        world.run_for(SECOND / 10);
    }
    panic!("no other leader after ten seconds without faults");
}
