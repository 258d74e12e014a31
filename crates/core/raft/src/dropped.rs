//! The entries that a leader replaces in this member's log.
//!
//! Raft's proof that they were never committed assumes that no disk forgets. A voter with a torn log or a rolled-back
//! disk can elect a leader that lacks an acknowledged entry. This member may then hold its last copy without knowing that
//! it was committed, and no message shows that. Replaced entries therefore go to the Log, which keeps them.

use crate::{Entry, Index, Raft};

impl Raft {
    /// Call this before the entries from `from` on leave the tail.
    pub(crate) fn note_dropped(&mut self, from: Index) {
        // An isolated leader collects many proposals. If it has not committed them and its direct successor lacks them, no
        // leader has acknowledged them. After a restart it no longer knows what it has committed.
        let led = self.last_led.filter(|led| led.next() == self.term);
        let is_unacknowledged = |entry: &Entry| Some(entry.term) == led && entry.index > self.commit;
        let written = self.tail.range(from..=self.tail.taken());
        let kept = written.filter(|entry| !entry.data.is_empty() && !is_unacknowledged(entry));
        // A second leader may have cut the log further before the Log has heard of the first.
        self.dropped.splice(..0, kept.cloned());
    }
}
