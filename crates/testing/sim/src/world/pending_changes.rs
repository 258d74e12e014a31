//! Tracks the membership changes that scenarios have requested.

use std::collections::BTreeSet;

/// The pending membership changes, and counts of the completed ones.
#[derive(Debug, Default)]
pub(super) struct Changes {
    /// The slot and request id of each pending change.
    pub open: BTreeSet<(usize, u64)>,
    pub accepted: u64,
    pub refused: u64,
    /// For a mutant: whether the previous change was dropped.
    has_dropped: bool,
}

/// The response to a change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Accepted,
    Refused,
}

impl Changes {
    /// Records a response, if it belongs to a pending change.
    pub fn answered(&mut self, slot: usize, id: u64, verdict: Verdict) {
        if self.open.remove(&(slot, id)) {
            *if verdict == Verdict::Accepted { &mut self.accepted } else { &mut self.refused } += 1;
        }
    }

    /// Drops the pending changes of a member that has exited.
    pub fn disconnect_clients(&mut self, slot: usize) {
        self.open.retain(|(asked, _)| *asked != slot);
    }

    /// For a mutant: whether to drop the next change. Every second concurrent change is dropped.
    pub fn drops_next(&mut self) -> bool {
        self.has_dropped = self.open.len() > 1 && !self.has_dropped;
        self.has_dropped
    }
}
