//! Keeps a copy of the store before a leader's snapshot replaces it, unless the snapshot provably has all its writes.
//!
//! etcd and older builds send no lineage, so beside them every snapshot lacks that proof, and nearly all are harmless.
//! Such copies therefore have two places, the first and the last, and never take scarce space. A copy whose keys
//! contradict the snapshot is the one that matters. It gets a name of its own, and is never replaced or skipped. Neither
//! is the first copy of keys that differ from a peer's.

use super::dirs::{BEFORE_SNAPSHOT, KEYS_DIFFER};
use super::received::{open_snapshot, read_sidecar};
use crate::Fault;
use crate::files::{self, at};
use crate::history::saved;
use crate::ids::Index;
use bytes::Bytes;
use disk::Disk;
use prost::Message;
use proto::mvccpb::KeyValue;
use store::revision::FIRST_REVISION;
use store::snapshot::{self, Reader, WriteError};
use store::{ImagePlan, View};

/// The free space that a copy leaves, besides twice the size of the snapshot.
const RESERVE_BYTES: u64 = 1 << 30;

/// The result of [`keep_before_snapshot`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kept {
    /// The snapshot has all writes of the store.
    NotNeeded,
    /// That is unknown, and the store was copied to this path.
    InDoubt(String),
    /// The snapshot lacks writes of the store, which was copied to this path.
    Differs(String),
    /// That is unknown, and there is no copy, for this reason.
    Skipped(String),
}

impl Kept {
    /// A description for the operator, if the snapshot is known to lack writes.
    pub fn loss(&self) -> Option<String> {
        let Kept::Differs(path) = self else { return None };
        Some(format!("a leader's snapshot lacked writes of this member, which remain in {path}"))
    }
}

/// The result of comparing the keys of this member with its peers'.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keys {
    /// No difference is known.
    Agree,
    /// They differ from a peer's.
    Differ,
}

/// Records whether the keys of this member are known to differ from a peer's. While they do, a lineage proves nothing.
///
/// # Errors
/// If a disk operation fails.
pub fn record_keys(disk: &dyn Disk, keys: Keys) -> Result<(), Fault> {
    files::mark(disk, KEYS_DIFFER, keys == Keys::Differ)
}

/// Call this with the view of the store before the received snapshot at `index` is [installed](super::install).
///
/// # Errors
/// If the snapshot cannot be read, or a copy that is never skipped fails. The call can be repeated.
pub fn keep_before_snapshot(disk: &dyn Disk, view: &View, index: Index) -> Result<Kept, Fault> {
    let (own, sent) = (view.lineage(), snapshot::lineage(&read_sidecar(disk, index)?));
    let has_users = view.auth().users().next().is_some() || view.auth().roles().next().is_some();
    if view.revision() == FIRST_REVISION && !has_users && view.lease_count() == 0 {
        return Ok(Kept::NotNeeded);
    }
    let file = open_snapshot(disk, index)?;
    let image = Reader::open(&file)?;
    let needed_bytes = 2 * image.size_bytes() + RESERVE_BYTES;
    // A lineage misses keys that differed under etcd, and a leader whose memory was rolled back within its term.
    if sent.as_ref().is_some_and(|sent| own.is_apart_from(sent)) || contradicts(image, view)? {
        if own.has_origin() && !sent.is_some_and(|sent| sent.has_origin()) {
            // The snapshot must not inherit the origin of this store.
            saved::forget(disk)?;
        }
        let path = format!("{BEFORE_SNAPSHOT}/differs-{}-{}.db", view.revision(), view.applied());
        return write(disk, &view.image()?, &path).map(|()| Kept::Differs(path));
    }
    if files::exists(disk, KEYS_DIFFER)? {
        // The peer that differs need not be the sender. After one snapshot, the store has the keys of a leader.
        let path = format!("{BEFORE_SNAPSHOT}/inherited.db");
        if !files::exists(disk, &path)? {
            return write(disk, &view.image()?, &path).map(|()| Kept::InDoubt(path));
        }
    } else if sent.is_some_and(|sent| own.is_ancestor_of(&sent)) {
        return Ok(Kept::NotNeeded);
    }
    Ok(keep_in_doubt(disk, view, needed_bytes).unwrap_or_else(|fault| Kept::Skipped(fault.to_string())))
}

fn keep_in_doubt(disk: &dyn Disk, view: &View, needed_bytes: u64) -> Result<Kept, Fault> {
    let (plan, first) = (view.image()?, format!("{BEFORE_SNAPSHOT}/first.db"));
    let (dir, needed_bytes) = (disk::parent(BEFORE_SNAPSHOT), needed_bytes + plan.size_bytes());
    if let Some(free_bytes) = disk.free_bytes(dir).map_err(at(dir))?.filter(|free| *free < needed_bytes) {
        return Ok(Kept::Skipped(format!("it needs {needed_bytes} bytes of free space, and there are {free_bytes}")));
    }
    let path = if files::exists(disk, &first)? { format!("{BEFORE_SNAPSHOT}/last.db") } else { first };
    write(disk, &plan, &path).map(|()| Kept::InDoubt(path))
}

/// Whether the image ends before the store, or has another last change up to the store's revision. A compaction may
/// have removed that evidence.
fn contradicts(image: Reader<'_>, view: &View) -> Result<bool, Fault> {
    let mut last = None;
    let metadata = image.rows(|row| {
        if row.revision.main <= view.revision() && !row.key.is_empty() {
            last = Some(row);
        }
        Ok(())
    })?;
    if metadata.revision < view.revision() {
        return Ok(true);
    }
    let Some(row) = last else { return Ok(false) };
    let decode = |kv: Option<Bytes>| kv.map(|kv| KeyValue::decode(kv).ok());
    Ok(decode(view.kv_at(&row.key, view.revision())?) != decode((!row.tombstone).then_some(row.kv)))
}

/// Replaces the file at `path` atomically.
fn write(disk: &dyn Disk, plan: &ImagePlan, path: &str) -> Result<(), Fault> {
    let part = format!("{BEFORE_SNAPSHOT}/part");
    let (file, mut len) = (files::create(disk, &part)?, 0);
    let written = plan.write(&mut |bytes| file.write_at(len, &[bytes]).map(|()| len += bytes.len() as u64));
    let synced = match written {
        Ok(()) => file.sync().map_err(at(&part)),
        Err(WriteError::Sink(error)) => Err(at(&part)(error)),
        Err(WriteError::Fault(fault)) => Err(fault.into()),
    };
    // The next copy replaces a part that cannot be removed.
    synced.and_then(|()| files::rename(disk, &part, path)).inspect_err(|_| drop(disk.remove(&part)))
}
