//! Reads keys at the current or a past revision. Shared by views and by entries that are being applied.
//!
//! A read context borrows the key tree and the log. Inside [`Store::apply`](crate::Store::apply) it also borrows the
//! current batch, so that an entry sees the effects of earlier entries. It never writes.

use bytes::Bytes;

use crate::batch::Batch;
use crate::counts::Counts;
use crate::fault::Fault;
use crate::ids::LeaseId;
use crate::keys::{Head, Keys, Location};
use crate::lease::NO_LEASE;
use crate::revision::Revision;
use crate::revlog::log::{Log, Record, is_leased};
use crate::revlog::lookup::Found;
use crate::state::State;

/// A step through the history of a key takes less time than reading this many bytes.
const BYTES_PER_STEP: usize = 1 << 10;

/// The keys and records visible at one point in time.
#[derive(Debug)]
pub(crate) struct ReadContext<'a> {
    pub(crate) keys: &'a Keys,
    pub(crate) log: &'a Log,
    /// Changes that are not in the log yet.
    pub(crate) batch: Option<&'a Batch>,
    /// The cache for counts at old revisions. Applying an entry does not use it, and so never waits for its lock.
    pub(crate) counts: Option<&'a Counts>,
    /// The main revision of the newest visible change.
    pub(crate) revision: i64,
    pub(crate) compacted: i64,
}

/// A [`ReadContext`] that owns its keys and log, for long-running reads. Creating one takes constant time.
#[derive(Debug, Clone)]
pub(crate) struct OwnedReadContext {
    keys: Keys,
    pub(crate) log: Log,
    revision: i64,
    pub(crate) compacted: i64,
}

impl OwnedReadContext {
    pub(crate) fn new(state: &State, log: &Log) -> OwnedReadContext {
        OwnedReadContext {
            keys: state.keys.clone(),
            log: log.clone(),
            revision: state.revision,
            compacted: state.compacted,
        }
    }

    /// A copy with an equal or lower compacted revision.
    pub(crate) fn compacted_to(&self, compacted: i64) -> OwnedReadContext {
        assert!(compacted <= self.compacted, "the compacted revision can only be lowered");
        OwnedReadContext { compacted, ..self.clone() }
    }

    pub(crate) fn borrowed(&self) -> ReadContext<'_> {
        ReadContext {
            keys: &self.keys,
            log: &self.log,
            batch: None,
            counts: None,
            revision: self.revision,
            compacted: self.compacted,
        }
    }
}

/// One put of a key, and the location of its record.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Version {
    pub(crate) modified: Revision,
    pub(crate) location: Location,
    /// Only those of the newest version are in memory. Those of a recent one may follow from them.
    numbers: Option<Numbers>,
}

/// The fields of a put that the record index does not have.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Numbers {
    pub(crate) created: i64,
    pub(crate) version: i64,
}

impl Version {
    /// The put of `modified`, written at `location`.
    pub(crate) fn new(modified: Revision, location: Location) -> Version {
        Version { modified, location, numbers: None }
    }

    /// The version that a change in the log has written. `None` for a deletion.
    pub(crate) fn of(found: &Found) -> Option<Version> {
        (!found.entry.tombstone).then(|| Version::new(found.entry.revision, found.location()))
    }

    /// Adds the numbers that follow from those of the key's newest put, if `later_changes` have followed this one.
    pub(crate) fn before(self, newest: Numbers, later_changes: i64) -> Version {
        let was_recreated = newest.created > self.modified.main;
        let numbers = Numbers { version: newest.version - later_changes, ..newest };
        Version { numbers: (!was_recreated).then_some(numbers), ..self }
    }

    /// Bytes of its record.
    pub(crate) fn size_bytes(&self) -> usize {
        self.location.size_bytes as usize
    }
}

/// The lease of a key, if its head has it. The index file omits a lease that does not exist, which an old snapshot of
/// etcd can name.
pub(crate) fn known_lease(head: &Head) -> Option<LeaseId> {
    (head.lease != NO_LEASE || !is_leased(head.location)).then_some(head.lease)
}

impl<'a> ReadContext<'a> {
    /// The context of a state whose changes are all in `log`.
    pub(crate) fn new(state: &'a State, log: &'a Log) -> ReadContext<'a> {
        let State { ref keys, ref counts, revision, compacted, .. } = *state;
        ReadContext { keys, log, batch: None, counts: Some(counts), revision, compacted }
    }
}

impl ReadContext<'_> {
    /// The record of `revision`, written at `location`.
    pub(crate) fn record(&self, location: Location, revision: Revision) -> Result<Record, Fault> {
        match self.batch.and_then(|batch| batch.record(location)) {
            Some(record) => Ok(record),
            None => self.log.record(location, revision),
        }
    }

    /// The lease of the key with this `head`. Reads nothing, unless that lease does not exist.
    pub(crate) fn lease_of(&self, head: &Head) -> Result<LeaseId, Fault> {
        let read = || Ok(self.record(head.location, head.modified)?.change().kv_fields.lease);
        known_lease(head).map_or_else(read, Ok)
    }

    /// The KeyValue of a version for the reply to a command. If it is not in memory, the result is empty and the version
    /// is added to `unread`.
    pub(crate) fn kv_or_unread(&self, version: Version, unread: &mut Vec<Version>) -> Bytes {
        let in_batch = self.batch.and_then(|batch| batch.record(version.location));
        let record = in_batch.or_else(|| self.log.resident_record(version.location));
        unread.extend(record.is_none().then_some(version));
        record.map(Record::kv).unwrap_or_default()
    }

    /// The version of the key with this `head` at main revision `at`, or `None` if the key did not exist then. `at`
    /// must not be below the compacted revision. Reads nothing.
    pub(crate) fn version_at(&self, head: &Head, at: i64) -> Option<Version> {
        let Head { modified, created, version, location, .. } = *head;
        if modified.main <= at {
            let numbers = Some(Numbers { created, version });
            return (!head.is_tombstone()).then_some(Version { modified, location, numbers });
        }
        let mut later = modified;
        while let Some((put, previous)) = self.batch.and_then(|batch| batch.find(later)) {
            if later.main <= at {
                return put.map(|location| Version::new(later, location));
            }
            later = previous?;
        }
        Version::of(&self.log.newest_at(later, at)?)
    }

    /// Whether the key existed at main revision `at`. Like [`ReadContext::version_at`], but usually needs no search.
    pub(crate) fn existed_at(&self, head: &Head, at: i64) -> bool {
        (!head.is_tombstone() && head.created <= at) || self.version_at(head, at).is_some()
    }

    /// The record of a version.
    pub(crate) fn read(&self, version: &Version) -> Result<Record, Fault> {
        self.record(version.location, version.modified)
    }

    /// The create revision and the version number. Reads the record of an old version, once.
    pub(crate) fn numbers(&self, version: &mut Version) -> Result<Numbers, Fault> {
        if let Some(numbers) = version.numbers {
            return Ok(numbers);
        }
        let record = self.read(version)?;
        let fields = record.change().kv_fields;
        Ok(*version.numbers.insert(Numbers { created: fields.create_revision, version: fields.version }))
    }

    /// [`ReadContext::numbers`] for a version of `key`. Counts the later changes instead, if that costs less than the
    /// read and the key has not been deleted since.
    pub(crate) fn numbers_of(&self, key: &[u8], version: &mut Version) -> Result<Numbers, Fault> {
        let steps_max = version.size_bytes() / BYTES_PER_STEP;
        if version.numbers.is_none()
            && steps_max > 0
            && let Some(head) = self.keys.get(key)
            && !head.is_tombstone()
            && head.created <= version.modified.main
        {
            let earlier = |later: &Revision| self.log.find(*later)?.entry.previous;
            let mut changes = std::iter::successors(Some(head.modified), earlier).take(steps_max + 1);
            let steps = changes.position(|change| change == version.modified);
            version.numbers =
                steps.map(|steps| Numbers { created: head.created, version: head.version - steps as i64 });
        }
        self.numbers(version)
    }

    /// The length of the encoded KeyValue of a version, which must be in the log and not in the batch. Reads nothing.
    pub(crate) fn kv_size(&self, version: &Version) -> Result<usize, Fault> {
        Ok(self.log.require(version.modified)?.entry.kv_bytes())
    }

    /// Prepares to read the records of many versions. See [`Log::prefetch`].
    pub(crate) fn prefetch<'v>(&self, versions: impl ExactSizeIterator<Item = &'v Version> + Clone) {
        self.log.prefetch(versions.map(|version| (version.location, version.modified)));
    }

    /// Appends the KeyValues of versions as fields of a message. They must be in the log, and not in the batch.
    pub(crate) fn put_kvs<'v>(
        &self,
        field: u32,
        versions: impl ExactSizeIterator<Item = &'v Version> + Clone,
        out: &mut Vec<u8>,
    ) -> Result<(), Fault> {
        self.prefetch(versions.clone());
        self.log.put_kvs(field, versions.map(|version| (version.location, version.modified)), out)
    }

    /// The encoded KeyValue of a key as it was at main revision `at`, which is not below the compacted revision.
    pub(crate) fn kv_at(&self, key: &[u8], at: i64) -> Result<Option<Bytes>, Fault> {
        let version = self.keys.get(key).and_then(|head| self.version_at(&head, at));
        version.map(|version| Ok(self.read(&version)?.kv())).transpose()
    }
}
