//! Makes the summary of a running member, whose store may still be behind its write-ahead log.

use super::summary::HistorySummary;
use crate::core::Status;
use store::{Lineage, View};

/// What the files of a member have shown at its start.
#[derive(Clone, Debug, Default)]
pub struct AtStart {
    /// The entries that were known to be committed.
    pub(crate) committed: Lineage,
    /// Whether the write-ahead log had a request, committed or not.
    pub(crate) has_request: bool,
    /// See [`super::begins_with_restore`].
    pub(crate) is_restore: bool,
    /// Whether the history was [confirmed](super::unconfirmed) already.
    pub(crate) is_confirmed: bool,
}

impl AtStart {
    /// The entries that the member knows to be committed.
    pub fn lineage<'a>(&'a self, view: &'a View) -> &'a Lineage {
        if view.applied() < self.committed.applied { &self.committed } else { view.lineage() }
    }

    /// The present summary of the member.
    pub fn summary(&self, view: &View, status: &Status) -> HistorySummary {
        let mut summary = HistorySummary::new(status.id, self.lineage(view).clone(), view.roster());
        summary.has_leader = status.has_live_leader();
        summary.is_confirmed = self.is_confirmed;

        // After a snapshot from etcd, the lineage has no origin and never gets an id.
        let is_restored = summary.lineage.is_restored() || (self.is_restore && summary.lineage.has_origin());
        summary.is_unused_restore = is_restored && !self.has_request && summary.lineage.id().is_none();

        summary
    }
}
