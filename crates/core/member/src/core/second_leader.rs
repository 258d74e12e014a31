//! Protects a member from a second leader of a term, until the cards show that leader's history.
//!
//! Members that were restored again or rolled back can repeat a term whose entries a survivor has committed. Their cards
//! show that only after their first request, and are compared only now and then. Meanwhile raft would take equal indexes
//! and terms for equal entries, and append to the survivor's log.
//!
//! The first append of such a leader has a lower commit index than the survivor has in that term. Otherwise only a late
//! message has, so this is no proof, and appends are only delayed.

use crate::ids::Term;
use raft::{Message, MessageKind, Raft};

/// Peers compare their cards three times within this time.
const DELAY_MS: u64 = 1_500;

#[derive(Debug, Default)]
pub(super) struct Guard {
    /// The term of the last append that has passed. Late messages in it delay nothing.
    trusted: Term,
    /// The term in doubt, and the time from which its appends pass again.
    delayed: (Term, u64),
}

impl Guard {
    /// Whether to drop this message. `now_ms` is the time since the start.
    pub fn drops(&mut self, message: &Message, raft: &Raft, now_ms: u64) -> bool {
        if message.kind != MessageKind::App || message.term == self.trusted || message.term < raft.term() {
            return false;
        }
        if message.commit < raft.commit() && raft.term_of(raft.commit()) == Some(message.term) {
            self.delayed = (message.term, now_ms + DELAY_MS);
        }
        let is_delayed = message.term == self.delayed.0 && now_ms < self.delayed.1;
        if !is_delayed {
            self.trusted = message.term;
        }
        is_delayed
    }
}
