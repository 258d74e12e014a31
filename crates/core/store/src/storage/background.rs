//! Background work that uses disk space. It is aborted when applying needs that space.

use std::fmt;

use super::rewrite::{Backoff, SharedSweep};
use crate::hashes::Hashes;
use crate::ids::Index;

/// The state of the rewrite and of the compaction hashes.
pub(crate) struct Background {
    /// The rewrite in progress.
    pub(crate) sweep: Option<SharedSweep>,
    /// An entry at or after the latest compaction. 0 if that was durable when the store was opened.
    pub(crate) compacted_by: Index,
    /// Set if the last rewrite ran out of space.
    pub(crate) backoff: Option<Backoff>,
    /// The number of rewrites aborted for lack of space.
    pub(crate) aborted_sweeps: u64,
    /// Whether an operator has requested defragmentation. Segments with few dead records are then rewritten too.
    pub(crate) is_defragmenting: bool,
    /// Whether that defragmentation has yet to examine the active segment.
    pub(crate) may_seal: bool,
    /// Unfinished hashes keep deleted files open, so their space is not freed.
    pub(crate) hashes: Hashes,
}

impl Default for Background {
    fn default() -> Background {
        Background {
            sweep: None,
            compacted_by: Index(0),
            backoff: None,
            aborted_sweeps: 0,
            is_defragmenting: false,
            may_seal: false,
            hashes: Hashes::default(),
        }
    }
}

impl fmt::Debug for Background {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Background {{ sweep: {}, hashes: {:?} }}", self.sweep.is_some(), self.hashes)
    }
}

impl Background {
    /// The state that survives installing a snapshot: everything except the rewrite and its backoff.
    pub(crate) fn after_install(self) -> Background {
        Background { sweep: None, backoff: None, hashes: self.hashes.after_install(), ..self }
    }

    /// Records that a rewrite was aborted for lack of space.
    pub(crate) fn record_aborted(&mut self, backoff: Backoff) {
        self.backoff = Some(backoff);
        self.aborted_sweeps += 1;
    }
}
