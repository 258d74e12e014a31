//! A part of the keys in which an undo looks.

use bytes::Bytes;
use proto::etcdserverpb::RangeRequest;

use crate::change::Scope;

/// A key or a prefix.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Region {
    /// The key or the prefix.
    pub name: Bytes,
    /// Which of the two it is.
    pub scope: Scope,
}

impl Region {
    /// Sorts the regions, and drops those that lie within another.
    pub(crate) fn outermost(mut regions: Vec<Region>) -> Vec<Region> {
        regions.sort();
        regions
            .dedup_by(|next, kept| next == kept || (kept.scope == Scope::Prefix && next.name.starts_with(&kept.name)));
        regions
    }

    /// A request that tells whether the region can be read at a revision.
    pub(crate) fn count(&self, revision: i64) -> RangeRequest {
        let (key, range_end) = self.scope.range(&self.name);
        RangeRequest { key, range_end, revision, count_only: true, ..RangeRequest::default() }
    }
}
