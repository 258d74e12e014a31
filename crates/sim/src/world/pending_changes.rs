//! Tracks the membership changes that scenarios have requested.

use std::collections::BTreeSet;

/// Changes that operators wait for, and how those before them ended.
#[derive(Debug, Default)]
pub(super) struct Changes {
    /// The member that was asked, and the request.
    pub open: BTreeSet<(usize, u64)>,
    pub accepted: u64,
    pub refused: u64,
    /// A mutant's: whether the one before was dropped.
    has_dropped: bool,
}

impl Changes {
    /// A member answers, if it is a change that it was asked for.
    pub fn answered(&mut self, slot: usize, id: u64, is_accepted: bool) {
        if self.open.remove(&(slot, id)) {
            *if is_accepted { &mut self.accepted } else { &mut self.refused } += 1;
        }
    }

    /// A member's process ends, and its connections with it.
    pub fn hang_up(&mut self, slot: usize) {
        self.open.retain(|(asked, _)| *asked != slot);
    }

    /// A mutant's: whether a change that comes to a leader now is dropped. It is every second one, while others are under way.
    pub fn drops_next(&mut self) -> bool {
        self.has_dropped = self.open.len() > 1 && !self.has_dropped;
        self.has_dropped
    }
}
