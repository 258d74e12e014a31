//! HashKV: one number for the content of the key bucket, equal on every member.
//!
//! etcd hashes rows of its database: CRC32C (Castagnoli) over the bucket's name and
//! then, in the order of revisions, key and value of every row. The rows of our log
//! are the same rows: a revision as 17 bytes, 18 for a delete, and the encoded
//! `mvccpb.KeyValue`. So those bytes are part of the hash and must be what gogo-
//! protobuf writes (see [`crate::reply::key_value`]); a delete's value has the key only.
//!
//! Which rows count does not depend on how far a compaction has got with deleting
//! (etcd `server/storage/mvcc/hash.go`):
//!
//! ```text
//!            compacted             revision
//!   ─────────────┼────────────────────┼──────────▶
//!    newest row   every row            no row
//!    of its key as of `revision`,
//!    unless it is a delete
//! ```
//!
//! Two odd cases are kept. When no key lives at `revision`, etcd skips the filter on the
//! left and takes all rows that are still there. And a delete exactly at the
//! compacted revision never counts, because older versions drop its row.
//!
//! The hash that a compaction makes (`hashes`) is of the rows before it, up to its revision. There a key that is deleted at
//! exactly that revision counts as one that lives when it comes to the first odd case: its row stays.

use crate::revision::Revision;

/// Length of a row's key, without the mark of a delete.
pub const ROW_KEY_LENGTH: usize = 17;
/// The mark of a delete, behind the revision.
pub const TOMBSTONE_MARK: u8 = b't';

/// The key of a row in the key bucket: main and sub revision, big-endian, with `_`
/// between, and `t` behind for a delete. Rows sort as revisions do.
pub fn row_key(revision: Revision, tombstone: bool) -> ([u8; ROW_KEY_LENGTH + 1], usize) {
    let mut row = [0; ROW_KEY_LENGTH + 1];
    row[..8].copy_from_slice(&revision.main.to_be_bytes());
    row[8] = b'_';
    row[9..17].copy_from_slice(&i64::from(revision.sub).to_be_bytes());
    row[17] = TOMBSTONE_MARK;
    (row, ROW_KEY_LENGTH + usize::from(tombstone))
}

/// The answer of [`View::hash_kv`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HashKv {
    /// The hash.
    pub hash: u32,
    /// What the store is compacted to; -1 if it never was. At the revision of a compaction: what it was compacted to before.
    pub compact_revision: i64,
    /// The main revision hashed.
    pub hash_revision: i64,
}

/// The hash as rows come in, in the order of their revisions.
#[derive(Clone, Debug)]
pub struct KvHash {
    revision: i64,
    compacted: i64,
    /// The hash if some key lives at `revision`.
    filtered: u32,
    /// The hash if none does; dropped when a living key is seen.
    unfiltered: Option<u32>,
    /// Whether a deletion at `revision` is seen as a living key.
    keeps_deletions: bool,
}

impl KvHash {
    /// Begins a hash of the rows up to a main revision, as a store answers that has
    /// been compacted at another. `revision` must be neither compacted nor in the
    /// future; that is checked by the caller.
    pub fn new(revision: i64, compacted: i64) -> KvHash {
        let empty = crc32c::crc32c(b"key");
        KvHash { revision, compacted, filtered: empty, unfiltered: Some(empty), keeps_deletions: false }
    }

    /// Begins the hash that a compaction to `revision` makes in a store that was compacted at another one before.
    pub fn of_compaction(revision: i64, before: i64) -> KvHash {
        KvHash { keeps_deletions: true, ..KvHash::new(revision, before) }
    }

    /// The main revision hashed.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// Whether it matters for the next row that it is the newest of its key.
    pub fn asks_newest(&self, revision: Revision, tombstone: bool) -> bool {
        revision.main <= self.revision && (revision.main <= self.compacted || self.unfiltered.is_some()) && !tombstone
    }

    /// Adds a row: when, and its encoded KeyValue, which for a delete has only the key.
    ///
    /// `newest` says whether this is the newest row of its key among those up to the
    /// hashed revision, if that [matters](KvHash::asks_newest).
    pub fn add(&mut self, revision: Revision, tombstone: bool, kv: &[u8], newest: bool) {
        if revision.main > self.revision {
            return;
        }
        let lives = self.asks_newest(revision, tombstone) && newest;
        let compacted = revision.main <= self.compacted;
        if lives || (self.keeps_deletions && tombstone && revision.main == self.revision) {
            self.unfiltered = None;
        }
        if tombstone && revision.main == self.compacted {
            return;
        }
        let (row, length) = row_key(revision, tombstone);
        let append = |hash| append_pair(hash, &row[..length], kv);
        if !compacted || lives {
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
