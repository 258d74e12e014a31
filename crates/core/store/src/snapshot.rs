//! Converts between the store and etcd's database file.
//!
//! Snapshots between members, backups and etcd's data directory all use a bbolt file, called an image. The store has
//! its own format, so an image is generated on demand and converted when it is received.
//!
//! ```text
//!   View ── Metadata, rows ──▶ Plan ── rows again ──▶ image ──▶ peer or file
//!   peer or file ──▶ image ──▶ Reader ── rows, in the order of revisions ──▶ store ── Metadata
//! ```
//!
//! Rows are the key changes, each a [`Record`](crate::Record). They may not fit in memory, so they are streamed: twice
//! to write an image and once to read it. [`Metadata`] is all other replicated state. [`crate::hash`] describes the row
//! format.
//!
//! An image has the same buckets as a new etcd database:
//!
//! | bucket | rows |
//! | --- | --- |
//! | `key` | revision → `mvccpb.KeyValue` |
//! | `meta` | `consistent_index`, `term`, `confState`, the compacted revision twice, `storageVersion` from 3.6 on |
//! | `lease` | id → `leasepb.Lease`; each key's row names its lease |
//! | `alarm` | `AlarmMember` → nothing |
//! | `cluster` | `clusterVersion`, `downgrade` |
//! | `members`, `members_removed` | id in hexadecimal → JSON, or `removed` |
//! | `auth` | `authRevision`; `authEnabled` once authentication has been enabled |
//! | `authUsers`, `authRoles` | name → `authpb.User` or `authpb.Role` |
//!
//! This module accesses no file and never decides when to create an image.

mod hash_kv;
mod metadata;
mod name;
mod read;
mod write;

use std::sync::Arc;

use proto::raftpb::ConfState;

use crate::chain::{Chain, SnapshotChain};
use crate::counts::Counts;
use crate::fault::Fault;
use crate::ids::{Index, Term};
use crate::keys::Keys;
use crate::legacy;
use crate::lineage::Lineage;
use crate::state::State;
use crate::v2_store::V2Store;

pub use hash_kv::{Position, hash_kv, position};
pub use metadata::Metadata;
pub use read::{Reader, stored_rows};
pub use write::{Pair, Plan, WriteError, hash, pairs};

pub use crate::records::RowSize;

/// The state of an image, without its keys. `snapshot_data` is the raft snapshot data sent with it.
pub(crate) fn state(
    metadata: Metadata,
    applied: Index,
    term: Term,
    conf_state: Option<ConfState>,
    snapshot_data: &[u8],
) -> State {
    let Metadata { revision, compacted, leases, mut roster, alarms, auth, .. } = metadata;
    let conf_state = conf_state.unwrap_or_else(|| roster.conf_state().clone());
    let mut etcd_v2_keys = Arc::default();
    // The image of a sender with a hash chain is exact.
    if legacy::chain_in_store(snapshot_data).is_none()
        && let Some(v2_store) = V2Store::parse(snapshot_data, ConfState::default())
    {
        roster = Arc::new(v2_store.correct(&roster));
        etcd_v2_keys = Arc::new(v2_store.keys);
    }
    Arc::make_mut(&mut roster).set_conf_state(conf_state);
    let (keys, chain, counts) = (Keys::new(), Chain::default(), Counts::default());
    let lineage = lineage(snapshot_data).unwrap_or_default();
    State {
        keys,
        leases,
        roster,
        alarms,
        auth,
        revision,
        compacted,
        applied,
        term,
        chain,
        lineage,
        etcd_v2_keys,
        refused_txns: 0,
        counts,
    }
}

/// The lineage that was sent with a snapshot. etcd and older builds send none.
pub fn lineage(snapshot_data: &[u8]) -> Option<Lineage> {
    legacy::lineage_in_store(snapshot_data)
}

/// Raft's configuration in a received snapshot whose message is lost.
///
/// # Errors
/// [`Fault::Image`] if the image is invalid.
pub fn conf_state(source: &dyn bolt::ReadAt, snapshot_data: &[u8]) -> Result<ConfState, Fault> {
    let metadata = Reader::open(source)?.metadata().clone();
    Ok(state(metadata, Index(0), Term(0), None, snapshot_data).roster.fitting_conf_state(None))
}

/// The hash chain of such a state, whose rows add `sum` to it.
///
/// # Errors
/// [`Fault::Image`] if it differs from the sender's, which means that the image was corrupted in transit.
pub(crate) fn chain(state: &State, sum: u64, snapshot_data: &[u8]) -> Result<Chain, Fault> {
    let Some(SnapshotChain { base, dropped, link }) = legacy::chain_in_store(snapshot_data) else {
        return Ok(Chain::of(&state.roster, &state.alarms, Chain::foreign_base(state.applied, sum), 0, sum));
    };
    let chain = Chain::of(&state.roster, &state.alarms, base, dropped, sum.wrapping_add(dropped));
    let local = chain.link(state.leases.sum(), state.auth.chain_hash(), state.revision, state.compacted);
    if local != link {
        let part = if local.keys == link.keys { "the metadata" } else { "the keys" };
        return Err(Fault::Image(format!("the hash of {part} differs from the sender's: the image is corrupt")));
    }
    Ok(chain)
}

/// Whether the data of a snapshot has the sender's hash chain, which verifies the image.
pub fn has_chain(snapshot_data: &[u8]) -> bool {
    legacy::chain_in_store(snapshot_data).is_some()
}

/// Reads a whole image and verifies it against the sender's hash chain in `snapshot_data`.
///
/// # Errors
/// [`Fault::Image`] if the image is invalid or differs from the one that was sent.
pub fn check(source: &dyn bolt::ReadAt, snapshot_data: &[u8]) -> Result<(), Fault> {
    let mut sum = 0u64;
    let metadata = Reader::open(source)?.rows(|row| {
        sum = sum.wrapping_add(crate::chain::change(row.tombstone, row.revision, &row.kv));
        Ok(())
    })?;
    let (applied, term) = (metadata.applied, metadata.term);
    chain(&state(metadata, applied, term, None, snapshot_data), sum, snapshot_data).map(|_| ())
}

#[cfg(test)]
mod tests;
