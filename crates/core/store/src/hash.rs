//! HashKV: a hash of the content of the key bucket, equal on every member.
//!
//! etcd hashes the rows of its database: CRC32C (Castagnoli) over the bucket's name and then the key and value of every
//! row, in revision order. Our log has the same rows: a revision as 17 bytes (18 for a delete) and the encoded
//! `mvccpb.KeyValue`. The encoding is therefore part of the hash and must match that of gogo-protobuf (see
//! [`crate::reply::key_value`]). The value of a delete has only the key.
//!
//! The set of hashed rows does not depend on the progress of physical compaction (etcd `server/storage/mvcc/hash.go`):
//!
//! ```text
//!            compacted             revision
//!   ─────────────┼────────────────────┼──────────▶
//!    newest row   every row            no row
//!    of its key as of `revision`,
//!    unless it is a delete
//! ```
//!
//! Two quirks of etcd are kept. If no key is live at `revision`, etcd skips the filter on the left and hashes all
//! remaining rows. A delete exactly at the compacted revision is never hashed, because older versions drop its row.

use crate::revision::Revision;

/// The name of the bucket, with which every hash begins.
pub(crate) const BUCKET: &[u8] = b"key";
/// The length of a row key without the tombstone mark.
pub const ROW_KEY_LENGTH: usize = 17;
/// The suffix of the row key of a delete.
pub const TOMBSTONE_MARK: u8 = b't';

/// A revision as etcd stores it: main and sub revision, big-endian, with `_` between. These sort as revisions do.
pub fn revision_key(revision: Revision) -> [u8; ROW_KEY_LENGTH] {
    let mut key = [b'_'; ROW_KEY_LENGTH];
    key[..8].copy_from_slice(&revision.main.to_be_bytes());
    key[9..].copy_from_slice(&i64::from(revision.sub).to_be_bytes());
    key
}

/// The key of a row in the key bucket, and its length: the revision, with `t` appended for a delete.
pub fn row_key(revision: Revision, tombstone: bool) -> ([u8; ROW_KEY_LENGTH + 1], usize) {
    let mut row = [0; ROW_KEY_LENGTH + 1];
    row[..ROW_KEY_LENGTH].copy_from_slice(&revision_key(revision));
    row[ROW_KEY_LENGTH] = TOMBSTONE_MARK;
    (row, ROW_KEY_LENGTH + usize::from(tombstone))
}

/// The result of [`View::hash_kv`](crate::View::hash_kv).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HashKv {
    /// The hash.
    pub hash: u32,
    /// The compacted revision, or -1 if there is none. For the hash of a compaction, the previous compacted revision.
    pub compact_revision: i64,
    /// The main revision hashed.
    pub hash_revision: i64,
}

/// An incremental hash over rows in revision order.
#[derive(Clone, Debug)]
pub struct KvHash {
    revision: i64,
    compacted: i64,
    /// The hash if some key is live at `revision`.
    filtered: u32,
    /// The hash if no key is live. Dropped at the first live key.
    unfiltered: Option<u32>,
}

impl KvHash {
    /// Starts a hash of the rows up to `revision`, for a store compacted to `compacted`. The caller checks that
    /// `revision` is neither compacted nor in the future.
    pub fn new(revision: i64, compacted: i64) -> KvHash {
        let empty = crc32c::crc32c(BUCKET);
        KvHash { revision, compacted, filtered: empty, unfiltered: Some(empty) }
    }

    /// Whether [`KvHash::add`] needs to know if this row is the newest of its key.
    pub fn needs_newest(&self, revision: Revision, tombstone: bool) -> bool {
        revision.main <= self.revision && (revision.main <= self.compacted || self.unfiltered.is_some()) && !tombstone
    }

    /// Adds a row. `kv` is its encoded KeyValue, which for a delete has only the key.
    ///
    /// `newest` says whether this is the newest row of its key among those up to the
    /// hashed revision, if that [matters](KvHash::needs_newest).
    pub fn add(&mut self, revision: Revision, tombstone: bool, kv: &[u8], newest: bool) {
        if revision.main > self.revision {
            return;
        }
        let is_live = self.needs_newest(revision, tombstone) && newest;
        let compacted = revision.main <= self.compacted;
        if is_live {
            self.unfiltered = None;
        }
        if tombstone && revision.main == self.compacted {
            return;
        }
        let (row, length) = row_key(revision, tombstone);
        let append = |hash| append_pair(hash, &row[..length], kv);
        if !compacted || is_live {
            self.filtered = append(self.filtered);
        }
        self.unfiltered = self.unfiltered.map(append);
    }

    /// The hash of all rows added.
    pub fn finish(&self) -> u32 {
        self.unfiltered.unwrap_or(self.filtered)
    }
}

/// Continues a hash with a row.
pub fn append_pair(hash: u32, key: &[u8], value: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c_append(hash, key), value)
}

#[cfg(test)]
mod tests;
