//! The record of an orderly stop of a cluster's only member. It proves that the store has every acknowledged write.
//!
//! Such a member has no peer that could supply the end of a damaged write-ahead log, or show that nothing is missing.
//! With the record, a repair can do without that log, and a start notices if both logs have lost the same entries. A
//! start removes the record before the member can acknowledge anything, because it would no longer be true.
//!
//! The file has the member id, the cluster id, the applied index and its term in 8 little-endian bytes each, and their
//! CRC-32C. A hash of the data in 8 bytes, and the CRC-32C of all that, may follow. A build that expects no hash
//! ignores such a record, and starts as after a crash.

use crate::Fault;
use crate::boot::dirs::{LOG, STOPPED, STORE};
use crate::files;
use crate::ids::{Index, MemberId, Term};
use crate::log::{Identity, Recovered};
use bytes::Buf;
use disk::Disk;
use store::{Roster, Store};

/// The length of the ids and the position.
const POSITION_BYTES: usize = 32;

/// The contents of the record.
#[derive(Clone, Copy)]
pub struct Stop {
    pub identity: Identity,
    pub applied: (Index, Term),
    /// See [`store::View::data_hash`]. Older builds record none.
    pub data_hash: Option<u64>,
}

impl Stop {
    /// Whether the member has not run since, given the applied index and the highest term in its files. Older versions
    /// do not remove the record.
    pub fn is_current(&self, applied: Index, term: Term) -> bool {
        applied <= self.applied.0 && term <= self.applied.1
    }

    /// Describes the loss if the log in `dir` ends at `last`, before this stop.
    pub fn shortfall(&self, dir: &str, last: Index) -> Option<String> {
        let (applied, _) = self.applied;
        (last < applied).then(|| format!("{dir} ends at index {last}, but {STOPPED} records index {applied}"))
    }
}

/// Records an orderly stop, after the last [`Store::sync`]. `led_term` is the term in which this member last led, or 0.
///
/// Writes nothing if there are other members, or if no entry of that term is applied. The write-ahead log may then have
/// acknowledged entries that the store lacks.
///
/// # Errors
/// If a disk operation fails.
pub fn record_stop(disk: &dyn Disk, store: &Store, led_term: Term) -> Result<(), Fault> {
    let store::Settings { member_id, cluster_id, .. } = store.settings();
    let (index, term) = store.applied();
    if term != led_term || !is_sole_member(store.view().roster(), *member_id) {
        return Ok(());
    }

    let mut bytes = [member_id.0, *cluster_id, index.0, term.0].map(u64::to_le_bytes).concat();
    bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
    bytes.extend(store.view().data_hash().to_le_bytes());
    bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
    files::write(disk, STOPPED, &bytes)
}

/// The record, if it exists and is intact.
pub fn read(disk: &dyn Disk) -> Result<Option<Stop>, Fault> {
    if !files::exists(disk, STOPPED)? {
        return Ok(None);
    }

    let bytes = files::read(disk, STOPPED)?;
    let Some(mut fields) = checked(&bytes, POSITION_BYTES) else { return Ok(None) };
    let hash = checked(&bytes, POSITION_BYTES + 12).and_then(|fields| fields.last_chunk());
    Ok(Some(Stop {
        identity: Identity { member_id: MemberId(fields.get_u64_le()), cluster_id: fields.get_u64_le() },
        applied: (Index(fields.get_u64_le()), Term(fields.get_u64_le())),
        data_hash: hash.copied().map(u64::from_le_bytes),
    }))
}

/// The first `length` bytes, if their checksum follows them.
fn checked(bytes: &[u8], length: usize) -> Option<&[u8]> {
    let (fields, rest) = bytes.split_at_checked(length)?;
    rest.starts_with(&crc32c::crc32c(fields).to_le_bytes()).then_some(fields)
}

/// The record, if it describes the last run of the member with this log.
pub fn of(disk: &dyn Disk, log: &Recovered) -> Result<Option<Stop>, Fault> {
    // Every run of a cluster's only member begins a term.
    let term = log.hard_state.term.max(log.end().1);
    Ok(read(disk)?.filter(|stop| stop.identity == log.identity && stop.is_current(Index(0), term)))
}

/// Refuses a log that ends before the recorded stop, for tools. If the store lacks the same entries, nothing else shows
/// the loss.
///
/// # Errors
/// [`Fault::Incomplete`] for such a log, or if a disk operation fails.
pub fn check_stop(disk: &dyn Disk, log: &Recovered) -> Result<(), Fault> {
    match of(disk, log)?.and_then(|stop| stop.shortfall(LOG, log.end().0)) {
        Some(what) => Err(Fault::incomplete(LOG, what)),
        None => Ok(()),
    }
}

/// Refuses a store that ends before the recorded stop, for tools that do not read the write-ahead log.
///
/// # Errors
/// [`Fault::Incomplete`] for such a store, or if a disk operation fails.
pub fn check_stopped_store(disk: &dyn Disk, store: &Store) -> Result<(), Fault> {
    let (applied, term) = store.applied();
    match read(disk)?.filter(|stop| stop.is_current(applied, term)).and_then(|stop| stop.shortfall(STORE, applied)) {
        Some(what) => Err(Fault::incomplete(STORE, what)),
        None => Ok(()),
    }
}

/// Learners count too, because they can have entries that the store lacks.
pub fn is_sole_member(roster: &Roster, id: MemberId) -> bool {
    roster.members().map(|member| member.id).eq([id])
}
