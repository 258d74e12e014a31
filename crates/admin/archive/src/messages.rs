//! The content of chunks and manifests, as protobuf messages. `docs/format.md` has their definitions.

use std::fmt;

use bytes::Bytes;
use prost::Message;
use store::reply::key_value::KeyValueRef;
use twox_hash::XxHash3_64;

/// The field of a chunk that has its events.
pub const EVENTS_FIELD: u32 = 1;

/// The events of a chunk. [`Header`] has the other fields of the same message.
#[derive(Clone, PartialEq, Message)]
pub struct Events {
    #[prost(message, repeated, tag = "1")]
    pub events: Vec<RawEvent>,
}

/// An `mvccpb.Event` whose KeyValue stays encoded.
#[derive(Clone, PartialEq, Message)]
pub struct RawEvent {
    #[prost(bool, tag = "1")]
    pub is_deletion: bool,
    #[prost(bytes = "bytes", tag = "2")]
    pub kv: Bytes,
}

/// A chunk without its events.
#[derive(Clone, PartialEq, Message)]
pub struct Header {
    /// The last revision that was complete before this chunk.
    #[prost(int64, tag = "2")]
    pub after: i64,
    /// Earlier chunks have events of the revision that follows `after`.
    #[prost(bool, tag = "3")]
    pub is_continued: bool,
    #[prost(message, repeated, tag = "4")]
    pub marks: Vec<Mark>,
    #[prost(message, repeated, tag = "5")]
    pub leases: Vec<LeaseTtl>,
    #[prost(message, repeated, tag = "6")]
    pub hashes: Vec<KvHash>,
    #[prost(message, optional, tag = "7")]
    pub auth: Option<AuthState>,
    /// `auth` was asked for after this revision. Users can have changed unnoticed before a later one.
    #[prost(int64, tag = "8")]
    pub auth_covers: i64,
    /// Of all keys at the chunk's revision. Only a timeline that has begun without a lineage has it.
    #[prost(fixed64, optional, tag = "9")]
    pub digest: Option<u64>,
}

/// The revisions since the previous mark were written between two times, in milliseconds.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Mark {
    #[prost(int64, tag = "1")]
    pub revision: i64,
    /// None of them was acknowledged before this time.
    #[prost(int64, tag = "2")]
    pub confirmed: i64,
    /// All of them had arrived at this time.
    #[prost(int64, tag = "3")]
    pub arrived: i64,
}

/// The granted TTL of a lease, or 0 if it had ended before the lookup.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct LeaseTtl {
    #[prost(int64, tag = "1")]
    pub id: i64,
    #[prost(int64, tag = "2")]
    pub seconds: i64,
}

/// A result of HashKV.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct KvHash {
    #[prost(int64, tag = "1")]
    pub revision: i64,
    #[prost(int64, tag = "2")]
    pub compacted: i64,
    #[prost(uint32, tag = "3")]
    pub hash: u32,
}

/// As it is [concealed](crate::Recipients::conceal) for a record.
impl fmt::Display for KvHash {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} {} {}", self.revision, self.compacted, self.hash)
    }
}

/// Changes with users and roles. Enabling authentication does not raise the revision.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Message)]
pub struct AuthState {
    #[prost(uint64, tag = "1")]
    pub revision: u64,
    #[prost(bool, tag = "2")]
    pub is_enabled: bool,
}

/// A fingerprint of the changes of one revision. Histories that differ there have diverged.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Fingerprint {
    #[prost(uint64, tag = "1")]
    pub changes: u64,
    #[prost(fixed64, tag = "2")]
    pub hash: u64,
}

impl Fingerprint {
    /// Adds the next change. Of a deletion, only the key counts.
    pub fn add(&mut self, is_deletion: bool, kv: &KeyValueRef<'_>) {
        self.changes += 1;
        self.hash = XxHash3_64::oneshot_with_seed(self.hash, kv.key);
        if !is_deletion {
            let numbers = [kv.create_revision, kv.version, kv.lease].map(i64::to_le_bytes);
            self.hash = XxHash3_64::oneshot_with_seed(self.hash, numbers.as_flattened());
            self.hash = XxHash3_64::oneshot_with_seed(self.hash, kv.value);
        }
    }
}

/// The content of a manifest.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Summary {
    /// The size of the snapshot, with its trailing SHA-256.
    #[prost(uint64, tag = "1")]
    pub bytes: u64,
    /// The fingerprint of the snapshot's revision.
    #[prost(message, required, tag = "2")]
    pub fingerprint: Fingerprint,
    #[prost(message, required, tag = "3")]
    pub auth: AuthState,
}

/// The size of each part of a snapshot but the last, before compression.
pub const PART_BYTES: u64 = 8 << 20;
