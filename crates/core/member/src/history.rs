//! Keeps members apart that have the same ids and different histories (`docs/decisions/029-histories.md`).
//!
//! Members show each other a [`HistorySummary`], and exchange no entries if the summaries are [apart](Relation::Apart).
//! That stops nobody. Only a history that is [unconfirmed] stops serving, and only when a peer proves that it has
//! replaced an older one.

mod at_start;
pub mod saved;
mod stored;
mod summary;
pub mod unconfirmed;
mod witness_reports;

use crate::core::entry::store_entry;
use crate::ids::{Index, Term};
use proto::etcdserverpb::{AlarmRequest, InternalRaftRequest};
use raft::{Entry, EntryKind};

pub use at_start::AtStart;
pub use store::{Lineage, Relation};
pub use stored::StoredHistory;
pub use summary::HistorySummary;
pub use witness_reports::WitnessReports;

/// The lineage of a store once it has applied the `entries` of its write-ahead log up to `commit`. The revision does
/// not advance, so it is a lower bound.
pub fn committed(store: &Lineage, entries: &[Entry], commit: Index) -> Lineage {
    let mut lineage = store.clone();
    for entry in entries.iter().filter(|entry| store.applied < entry.index && entry.index <= commit) {
        lineage.push(&store_entry(entry.clone()));
    }
    lineage
}

/// The request that a member proposes before it publishes its URLs, if it needs one. It has no effect.
///
/// Two restores of one backup differ only from their first request on. Until then, a restored member recognises the
/// other by its claim that this member has run. That claim must therefore be false in its own history.
pub fn first_request(own: &HistorySummary) -> Option<InternalRaftRequest> {
    if !own.is_unused_restore && !lacks_first_request(&own.lineage) {
        return None;
    }

    // The default action only lists the alarms.
    Some(InternalRaftRequest { alarm: Some(AlarmRequest::default()), ..InternalRaftRequest::default() })
}

/// Whether a write-ahead log that begins after `base` is that of a restore without an election. This also recognises
/// the restore of an empty backup, whose lineage is that of a bootstrap.
pub(crate) fn begins_with_restore(base: Index, last_term: Term) -> bool {
    base > Index(0) && last_term == store::lineage::FOUNDING_TERM
}

/// Whether one of these entries is a request, committed or not.
pub(crate) fn has_request(entries: &[Entry]) -> bool {
    entries.iter().any(|entry| entry.kind == EntryKind::Normal && !entry.data.is_empty())
}

/// Whether this history began with a restore, and has no request yet.
pub(crate) fn lacks_first_request(lineage: &Lineage) -> bool {
    lineage.is_restored() && lineage.id().is_none()
}

/// The lineage that a write-ahead log shows by itself, from the position before `entries` up to `commit`.
pub(crate) fn of_log((index, term): (Index, Term), entries: &[Entry], commit: Index) -> Lineage {
    // Only a log from the very beginning tells the revision with which its history began.
    let base = if index == Index(0) { Lineage::default() } else { Lineage::unmarked(index, term, 0) };
    committed(&base, entries, commit)
}
