//! Builds one store from damaged revision logs of one cluster.
//!
//! ```text
//!   segments ──▶ intact items ──▶ steps of each log ──▶ one history, and its holes ──▶ new store
//!   `catalog`    `chunk`          `cursor`              `merge`, `deletions`
//! ```
//!
//! Members batch, seal and sweep differently, but all write the same items in the same order. An interval of the
//! history is complete if one log has both its ends and no damage between them. Revision numbers alone prove nothing:
//! a transaction has any number of changes, and leases and users have no revision.
//!
//! This module never changes the logs that it reads, and never uses bytes that fail their checksum.

mod catalog;
mod chunk;
mod cursor;
mod deletions;
mod merge;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use bytes::Bytes;

use crate::chain::Chain;
use crate::ids::{Index, Term};
use crate::lease::NO_LEASE;
use crate::reply::key_value::KeyValueRef;
use crate::state::State;
use crate::storage::Installer;
use crate::store::Store;
use merge::Merge;

pub use catalog::Copies;
pub use cursor::Point;
pub use merge::Error;

/// How far the logs reach together.
#[derive(Clone, Debug)]
pub struct Survey {
    /// The last end of a batch up to which nothing is missing.
    pub complete: Point,
    /// The last end of a batch.
    pub last_batch: Point,
    /// The last end of a batch, or the last record if that is later.
    pub end: Point,
    /// For each term, entries that were applied.
    pub terms: BTreeMap<Term, RangeInclusive<Index>>,
}

/// What a merged store may lack.
#[derive(Clone, Debug, Default)]
pub struct Missing {
    /// The main revisions of which no log has all changes.
    pub revisions: Vec<RangeInclusive<i64>>,
    /// Changes of leases, users, roles, members and alarms may be missing after this main revision.
    pub metadata_after: Option<i64>,
    /// Keys that may have been deleted.
    pub deleted_keys: Vec<Bytes>,
    /// None of them was deleted up to this point.
    pub deleted_after: Option<Point>,
}

/// Reads all logs. [`Survey::complete`] is at most `limit`.
///
/// # Errors
/// If a file cannot be read, or the logs contradict each other.
pub fn survey(copies: &Copies, limit: Option<Point>) -> Result<Survey, Error> {
    let mut merge = Merge::new(copies, i64::MAX)?;
    let (mut complete, mut last_batch, mut terms) = (Point::START, Point::START, BTreeMap::new());
    while merge.next_point().is_some() {
        merge.advance()?;
        let Some(index) = merge.point.applied() else { continue };
        last_batch = merge.point;
        let applied = terms.entry(merge.prelude.term).or_insert(index..=index);
        *applied = *applied.start()..=index;
        if merge.is_complete() && limit.is_none_or(|limit| merge.point <= limit) {
            complete = merge.point;
        }
    }
    merge.check_members()?;
    Ok(Survey { complete, last_batch, end: merge.point, terms })
}

/// Fills a new store with the history up to a point of a [`Survey`]. Entries may be applied to it only if that point is
/// the end of a batch.
///
/// # Errors
/// As [`survey`], or if the store cannot be written.
pub fn fill(store: &mut Store, copies: &Copies, until: Point) -> Result<Missing, Error> {
    let mut merge = Merge::new(copies, until.revision())?;
    let (mut installer, mut leased) = (Installer::new(&store.writer)?, BTreeMap::new());
    while merge.next_point().is_some_and(|next| next <= until) {
        let Some(row) = merge.advance()? else { continue };
        installer.row(&row)?;
        match KeyValueRef::decode(&row.kv).map_or(NO_LEASE, |kv| kv.lease) {
            NO_LEASE => leased.remove(&row.key[..]),
            lease => leased.insert(row.key.to_vec(), lease),
        };
    }
    let mut state: State = merge.state();
    for (key, lease) in leased {
        state.leases.attach(lease, &key);
    }
    let sum = installer.sum();
    let chain = Chain::of(&state.roster, &state.alarms, Chain::foreign_base(state.applied, sum), 0, sum);
    (store.writer, store.state) = installer.finish(state, chain, &store.writer)?;
    let (deleted_keys, deleted_after) = merge.deletions.doubtful(&store.state.keys, store.writer.log());
    Ok(Missing { revisions: merge.holes(), metadata_after: merge.metadata_hole(), deleted_keys, deleted_after })
}
