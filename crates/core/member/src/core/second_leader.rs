//! Protects a member from a second leader of a term, until the summaries show that leader's history.
//!
//! Members that were restored again or rolled back can repeat a term whose entries a survivor has committed. Their
//! summaries show that only after their first request, and are compared only now and then. Meanwhile raft would take
//! equal indexes and terms for equal entries, and append to the survivor's log.
//!
//! The first append of such a leader has a lower commit index than the survivor has in that term. Otherwise only a late
//! message has, so this is no proof, and appends are only delayed.

use crate::ids::{MemberId, Term};
use raft::{Message, MessageKind, Raft};

/// Peers compare their summaries three times within this time.
const DELAY_MS: u64 = 1_500;

#[derive(Debug, Default)]
pub(super) struct Guard {
    /// The term and the sender of the last append that has passed. Its late messages delay nothing.
    trusted: (Term, MemberId),
    /// The term in doubt, and the time from which its appends pass again.
    delayed: (Term, u64),
}

impl Guard {
    /// Records that the process of a member may have ended. Its successor may be a second leader with the same id.
    pub fn forget(&mut self, id: MemberId) {
        if self.trusted.1 == id {
            self.trusted = (Term(0), MemberId::NONE);
        }
    }

    /// Whether to drop this message. `now_ms` is the time since the start.
    pub fn drops(&mut self, message: &Message, raft: &Raft, now_ms: u64) -> bool {
        if message.kind != MessageKind::App || message.term < raft.term() {
            return false;
        }
        let is_trusted = (message.term, message.from) == self.trusted;
        let is_in_term = |index| raft.term_of(index) == Some(message.term);
        // The first append of a new process can overtake the report of that process.
        if message.commit < raft.commit() && is_in_term(raft.commit()) && !(is_trusted && is_in_term(message.commit)) {
            self.delayed = (message.term, now_ms + DELAY_MS);
        }
        let is_delayed = !is_trusted && message.term == self.delayed.0 && now_ms < self.delayed.1;
        if !is_delayed {
            self.trusted = (message.term, message.from);
        }
        is_delayed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Index;
    use raft::{ConfState, Config, Entry, HardState, Restored, SnapshotMeta};

    #[test]
    fn a_running_member_trusts_only_the_process_that_has_led_the_term() {
        let conf_state = ConfState { voters: [1, 2, 3].map(MemberId).to_vec(), ..ConfState::default() };
        let restored = Restored {
            hard_state: HardState { term: Term(2), vote: MemberId::NONE, commit: Index(4) },
            snapshot: SnapshotMeta { index: Index(3), term: Term(1), conf_state },
            entries: vec![Entry { index: Index(4), term: Term(2), ..Entry::default() }],
            applied: Index(4),
        };
        let raft = Raft::new(Config::new(MemberId(3), 1), restored);
        let append = |from, commit| Message {
            from: MemberId(from),
            term: Term(2),
            commit: Index(commit),
            ..Message::new(MessageKind::App, MemberId(3))
        };
        for (second, is_restarted) in [(1, true), (2, false)] {
            let mut guard = Guard::default();
            assert!(!guard.drops(&append(1, 4), &raft, 0));
            guard.forget(MemberId(2));
            assert!(!guard.drops(&append(1, 3), &raft, 0), "a late message");
            if is_restarted {
                guard.forget(MemberId(1));
            }
            assert!(guard.drops(&append(second, 3), &raft, 0));
            assert!(guard.drops(&append(second, 9), &raft, DELAY_MS - 1));
            assert!(!guard.drops(&append(second, 9), &raft, DELAY_MS));
        }
        let mut guard = Guard::default();
        assert!([4, 3, 4].iter().all(|&commit| !guard.drops(&append(1, commit), &raft, 0)));
        guard.forget(MemberId(1));
        assert!(guard.drops(&append(1, 9), &raft, 0), "the report came after the first append");
    }
}
