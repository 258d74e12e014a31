//! The HashKV and the position of an image, as the etcd that wrote it would report them.

use std::collections::BTreeMap;

use bolt::{Image, ReadAt};
use bytes::Bytes;

use super::name;
use super::read::{bucket, compaction, fault, number, stored_rows};
use crate::fault::Fault;
use crate::hash::{HashKv, KvHash};
use crate::ids::{Index, Term};
use crate::read_error::ReadError;
use crate::records::Record;
use crate::refusal::Refusal;
use crate::revision::{FIRST_REVISION, Revision};

/// The newest row of a key up to the hashed revision.
struct Newest {
    revision: Revision,
    /// The same transaction has changed the key before.
    is_repeated: bool,
}

/// The hash of the history up to a main revision; 0 means all of it. Users, roles and other non-key data are ignored.
/// Reads all rows twice and holds every key in memory.
pub fn hash_kv(source: &dyn ReadAt, revision: i64) -> Result<HashKv, ReadError> {
    let image = Image::open(source).map_err(fault)?;
    let meta = bucket(&image, name::META)?;
    let compacted = compaction(&meta, name::SCHEDULED_COMPACT)?.max(compaction(&meta, name::FINISHED_COMPACT)?);
    let mut current = compacted.max(FIRST_REVISION);
    let mut newest: BTreeMap<Bytes, Newest> = BTreeMap::new();
    for row in stored_rows(source)? {
        let Record { revision: at, key, .. } = row?;
        current = current.max(at.main);
        if revision == 0 || at.main <= revision {
            let before = newest.get(&key).map(|newest| newest.revision.main);
            newest.insert(Bytes::copy_from_slice(&key), Newest { revision: at, is_repeated: before == Some(at.main) });
        }
    }
    if revision > current {
        return Err(Refusal::FutureRev.into());
    }
    if revision > 0 && revision < compacted {
        return Err(Refusal::Compacted.into());
    }
    let hash_revision = if revision == 0 { current } else { revision };
    let mut hash = KvHash::new(hash_revision, compacted);
    for row in stored_rows(source)? {
        let Record { revision: at, tombstone, key, kv } = row?;
        let is_newest = newest.get(&key).is_some_and(|newest| {
            // As in `hashes`, a key that a transaction deletes and puts again does not count at that revision.
            newest.revision == at && !(newest.is_repeated && at.main == hash_revision)
        });
        hash.add(at, tombstone, &kv, is_newest);
    }
    Ok(HashKv { hash: hash.finish(), compact_revision: compacted, hash_revision })
}

/// The log position and revision of an image.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// The last applied entry.
    pub applied: Index,
    /// The term of that entry.
    pub term: Term,
    /// The main revision.
    pub revision: i64,
}

/// Reads the position of an image. Reads all rows, and no buckets other than `key` and `meta`.
pub fn position(source: &dyn ReadAt) -> Result<Position, Fault> {
    let image = Image::open(source).map_err(fault)?;
    let meta = bucket(&image, name::META)?;
    let compacted = compaction(&meta, name::SCHEDULED_COMPACT)?.max(compaction(&meta, name::FINISHED_COMPACT)?);
    let mut revision = compacted.max(FIRST_REVISION);
    for row in stored_rows(source)? {
        revision = revision.max(row?.revision.main);
    }
    let applied = number(&meta, name::CONSISTENT_INDEX)?.unwrap_or_default();
    Ok(Position { applied: Index(applied), term: Term(number(&meta, name::TERM)?.unwrap_or_default()), revision })
}
