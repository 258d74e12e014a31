//! The input of the store: committed entries of the replicated log.

use bytes::Bytes;

use crate::ids::{Index, Term};

/// What kind of entry it is (`raftpb.EntryType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryKind {
    /// `InternalRaftRequest`, or empty for a leader's first entry.
    Normal,
    /// `ConfChange`.
    ConfChange,
    /// `ConfChangeV2`.
    ConfChangeV2,
}

/// A committed entry of the replicated log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Its position.
    pub index: Index,
    /// The term it was proposed in.
    pub term: Term,
    /// How to read `data`.
    pub kind: EntryKind,
    /// The encoded request.
    pub data: Bytes,
}
