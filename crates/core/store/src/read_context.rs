//! Reads keys at the current or a past revision. Shared by views and by entries that are being applied.
//!
//! A read context borrows the key tree and the log. Inside [`Store::apply`](crate::Store::apply) it also borrows the
//! current batch, so that an entry sees the effects of earlier entries. It never writes.

use bytes::Bytes;
use disk::DiskFile;

use crate::batch::Batch;
use crate::fault::Fault;
use crate::keys::{Head, Keys, Location};
use crate::revision::Revision;
use crate::revlog::log::{Log, Record};
use crate::state::State;

/// The keys and records visible at one point in time.
#[derive(Debug)]
pub(crate) struct ReadContext<'a, F> {
    pub(crate) keys: &'a Keys,
    pub(crate) log: &'a Log<F>,
    /// Changes that are not in the log yet.
    pub(crate) batch: Option<&'a Batch>,
    /// The main revision of the newest visible change.
    pub(crate) revision: i64,
    pub(crate) compacted: i64,
}

/// A [`ReadContext`] that owns its keys and log, for long-running reads. Creating one takes constant time.
#[derive(Debug)]
pub(crate) struct OwnedReadContext<F> {
    keys: Keys,
    pub(crate) log: Log<F>,
    revision: i64,
    pub(crate) compacted: i64,
}

impl<F> Clone for OwnedReadContext<F> {
    fn clone(&self) -> OwnedReadContext<F> {
        OwnedReadContext { keys: self.keys.clone(), log: self.log.clone(), ..*self }
    }
}

impl<F> OwnedReadContext<F> {
    pub(crate) fn new(state: &State, log: &Log<F>) -> OwnedReadContext<F> {
        OwnedReadContext {
            keys: state.keys.clone(),
            log: log.clone(),
            revision: state.revision,
            compacted: state.compacted,
        }
    }

    /// A copy with an equal or lower compacted revision.
    pub(crate) fn compacted_to(&self, compacted: i64) -> OwnedReadContext<F> {
        assert!(compacted <= self.compacted, "the compacted revision can only be lowered");
        OwnedReadContext { compacted, ..self.clone() }
    }

    pub(crate) fn borrowed(&self) -> ReadContext<'_, F> {
        ReadContext {
            keys: &self.keys,
            log: &self.log,
            batch: None,
            revision: self.revision,
            compacted: self.compacted,
        }
    }
}

/// One put of a key: its metadata, and its record or the record's location.
#[derive(Clone, Debug)]
pub(crate) struct Version {
    pub(crate) modified: Revision,
    pub(crate) created: i64,
    pub(crate) version: i64,
    found: Found,
}

#[derive(Clone, Debug)]
enum Found {
    At(Location),
    Read(Record),
}

impl Version {
    fn of_head(head: &Head) -> Version {
        let Head { modified, created, version, location } = *head;
        Version { modified, created, version, found: Found::At(location) }
    }

    pub(crate) fn of_record(record: Record) -> Version {
        let change = record.change();
        let (modified, fields) = (change.revision, change.kv_fields);
        let (created, version) = (fields.create_revision, fields.version);
        Version { modified, created, version, found: Found::Read(record) }
    }

    /// The location of the record. `None` if it was found by revision.
    pub(crate) fn location(&self) -> Option<Location> {
        match &self.found {
            Found::At(location) => Some(*location),
            Found::Read(_) => None,
        }
    }

    /// Bytes of its record.
    pub(crate) fn size_bytes(&self) -> usize {
        match &self.found {
            Found::At(location) => location.size_bytes as usize,
            Found::Read(record) => record.size_bytes(),
        }
    }
}

impl<F: DiskFile> ReadContext<'_, F> {
    /// The record of `revision`, written at `location`.
    pub(crate) fn record(&self, location: Location, revision: Revision) -> Result<Record, Fault> {
        match self.batch.and_then(|batch| batch.record(location)) {
            Some(record) => Ok(record),
            None => self.log.record(location, revision),
        }
    }

    pub(crate) fn find(&self, revision: Revision) -> Result<Option<Record>, Fault> {
        match self.batch.and_then(|batch| batch.find(revision)) {
            Some(record) => Ok(Some(record)),
            None => self.log.find(revision),
        }
    }

    /// The version of the key with this `head` at main revision `at`, or `None` if the key did not exist then. `at`
    /// must not be below the compacted revision.
    pub(crate) fn version_at(&self, head: &Head, at: i64) -> Result<Option<Version>, Fault> {
        if head.modified.main <= at {
            return Ok((!head.is_tombstone()).then(|| Version::of_head(head)));
        }
        let mut previous = self.record(head.location, head.modified)?.change().previous;
        while let Some(revision) = previous {
            // A missing record is a deletion below the compacted revision, so the key did not exist.
            let Some(record) = self.find(revision)? else { return Ok(None) };
            let change = record.change();
            if change.revision.main <= at {
                return Ok((!change.tombstone).then(|| Version::of_record(record)));
            }
            previous = change.previous;
        }
        Ok(None)
    }

    /// Whether the key existed at main revision `at`. Like [`ReadContext::version_at`], but usually needs no read.
    pub(crate) fn existed_at(&self, head: &Head, at: i64) -> Result<bool, Fault> {
        if head.modified.main <= at || (!head.is_tombstone() && head.created <= at) {
            return Ok(!head.is_tombstone());
        }
        Ok(self.version_at(head, at)?.is_some())
    }

    /// The record of a version.
    pub(crate) fn read(&self, version: &Version) -> Result<Record, Fault> {
        match &version.found {
            Found::At(location) => self.record(*location, version.modified),
            Found::Read(record) => Ok(record.clone()),
        }
    }

    /// The length of the encoded KeyValue of a version, which must be in the log and not in the batch.
    pub(crate) fn kv_size(&self, version: &Version) -> Result<usize, Fault> {
        match &version.found {
            Found::At(location) => self.log.kv_size(*location, version.modified),
            Found::Read(record) => Ok(record.kv().len()),
        }
    }

    /// The encoded KeyValue of a key as it was at main revision `at`, which is not below the compacted revision.
    pub(crate) fn kv_at(&self, key: &[u8], at: i64) -> Result<Option<Bytes>, Fault> {
        let Some(head) = self.keys.get(key) else { return Ok(None) };
        match self.version_at(&head, at)? {
            Some(version) => Ok(Some(self.read(&version)?.kv())),
            None => Ok(None),
        }
    }
}
