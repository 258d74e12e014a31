//! Connections break in the middle of messages, and links deliver old messages after a new session has resent them.
//! There is no etcd issue for this.
//!
//! An acknowledgement is valid only for messages of its own session.

use super::{Fault, Outcome, SECOND, Variant, busy};

/// A connection with delayed messages is reset every half second.
pub fn run(variant: Variant) -> Outcome {
    let (mut world, _) = busy(variant, 5);
    for round in 0..40 {
        let (from, to) = (round % 5, (round + 1 + round / 5 % 4) % 5);
        // Delay the links, so that many messages are in flight at the reset.
        world.inject(Fault::Clog(from, to, SECOND / 2));
        world.inject(Fault::Clog(to, from, SECOND / 3));
        world.run_for(SECOND / 4);
        world.inject(Fault::Reset(from, to));
        world.run_for(SECOND / 4);
    }
    let outcome = world.finish();
    assert!(outcome.counts.answered > 100, "{outcome:?}");
    outcome
}
