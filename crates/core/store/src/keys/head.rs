//! The in-memory metadata of a key. Values and older revisions are on disk and are reached from here.

use crate::ids::LeaseId;
use crate::revision::Revision;

/// The location in the revision log of one revision of one key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Location {
    /// The number of the segment.
    pub segment: u32,
    /// The offset of the encoded record from the beginning of the segment, in bytes.
    pub offset: u64,
    /// The length of the encoded record, in bytes.
    pub size_bytes: u32,
}

/// The in-memory metadata of a key: the location of its newest record, and the fields that filters need.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Head {
    /// The revision of the newest change (`mod_revision` and its position in the transaction).
    pub modified: Revision,
    /// The main revision that last created the key (`create_revision`); 0 for a tombstone.
    pub created: i64,
    /// How many times the key was put since it was created (`version`); 0 for a tombstone.
    pub version: i64,
    /// The lease of the newest record, so that a write need not read it. It may be 0 if that lease does not exist.
    pub lease: LeaseId,
    /// The location of the newest record.
    pub location: Location,
}

impl Head {
    /// Whether the newest change deleted the key.
    pub fn is_tombstone(&self) -> bool {
        self.version == 0
    }
}
