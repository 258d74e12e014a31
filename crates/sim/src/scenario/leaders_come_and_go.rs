//! Clients ask a follower, and the member to which it forwards their requests is killed, paused or cut off.
//!
//! With etcd such a request is lost with the leader, and its client waits until time is up. Here none fails.

use super::Story;
use super::setup::busy_keeping;
use crate::faults::Fault;
use crate::load::Mix;
use crate::time::SECOND;
use crate::world::{Outcome, World};

/// Entries for members that lag: the follower needs no snapshot. What was applied elsewhere and comes in a snapshot has no answer.
const KEPT: u64 = 1_000;
/// How many leaders go.
const ROUNDS: u64 = 12;
/// How long a leader is away: the others have elected another one by then.
const AWAY: u64 = 3 * SECOND;
/// From one leader that goes to the next. All members are back by then, and whatever was asked has an answer.
const EVERY: u64 = 6 * SECOND;
/// How long clients wait: a little less than a member lets a request wait for a leader.
const PATIENCE: u64 = 6 * SECOND;

/// The follower always reaches a majority, and keeps running.
pub fn run(story: Story) -> Outcome {
    let members = if story.seed.is_multiple_of(2) { 3 } else { 5 };
    let (mut world, leader) = busy_keeping(KEPT, story, members, |_| {});
    let asked = (leader + 1) % members;
    // Only a leader renews leases: a follower refuses that by right.
    world.clients_ask(Mix { keep_alives: 0, ..Mix::default() }, SECOND / 100, Some(asked));
    world.clients_wait(PATIENCE);
    // What was asked of other members has its answer by then.
    world.go_on(SECOND);
    for round in 0..ROUNDS {
        let leader = another_leads(&mut world, asked, members);
        match (story.seed + round) % 4 {
            0 => world.befall(Fault::Kill(leader)),
            1 => world.befall(Fault::Pause(leader, AWAY)),
            2 => world.befall(Fault::Isolate(leader)),
            // What was forwarded to it arrives when it follows another one.
            _ => {
                world.befall(Fault::Clog(asked, leader, AWAY + SECOND / 2));
                world.befall(Fault::Pause(leader, AWAY));
            }
        }
        world.go_on(AWAY);
        // Links that deliver late go on doing so; only what was cut is joined.
        if (story.seed + round) % 4 == 2 {
            world.befall(Fault::Heal);
        }
        world.go_on(EVERY - AWAY);
    }
    let outcome = world.finish();
    let counts = outcome.counts;
    assert!(counts.elections > ROUNDS / 2 && counts.answered > 1_000, "{outcome:?}");
    let failed = counts.asked - counts.answered;
    assert_eq!(failed, 0, "requests to a member that serves have failed, or had no answer in time");
    outcome
}

/// Waits until a member other than this one leads, and has it step down if it leads itself.
fn another_leads(world: &mut World, asked: usize, members: usize) -> usize {
    for _ in 0..100 {
        match world.leader() {
            Some(leader) if leader != asked => return leader,
            Some(_) => world.befall(Fault::Transfer((asked + 1) % members)),
            None => {}
        }
        world.go_on(SECOND / 10);
    }
    panic!("ten seconds of fair weather and no other member leads");
}
