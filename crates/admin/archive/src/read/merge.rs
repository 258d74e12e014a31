//! Writes rows as a snapshot file, compacted and with the leases that its keys need.
//!
//! No server takes part, so no lease can expire and no write can be refused on the way. The first pass over the rows
//! holds a digest of each key in memory, so that it fits wherever a member with these keys does.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::sync::mpsc::sync_channel;

use aws_lc_rs::digest::{Context, SHA256, digest};
use foldhash::HashMap;
use store::Leases;
use store::snapshot::{Metadata, Plan, RowSize, WriteError};

use super::rows::{Rows, fields};
use crate::Error;

/// How many pieces of a snapshot may wait for the thread that hashes and writes them.
const PIECES_MAX: usize = 32;
/// The file is synced after this many bytes, so that the disk works while rows are merged.
const SYNC_BYTES: usize = 64 << 20;

/// What the first pass knows of a row.
struct Slot {
    bytes: u32,
    /// The place of its lease in a list of all leases, which is shorter than their ids.
    lease: u32,
    is_deletion: bool,
    is_kept: bool,
}

/// Half of the SHA-256 of a key. Nobody can find two keys that share one.
type KeyDigest = [u8; 16];

fn key_digest(key: &[u8]) -> KeyDigest {
    *digest(&SHA256, key).as_ref().first_chunk().expect("SHA-256 has 32 bytes")
}

/// What a merged snapshot is written for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// It will be synced, so its parts are synced while it grows.
    Keep,
    /// It is read once and removed.
    Check,
}

/// The rows of a snapshot at a revision.
pub struct Layout {
    revision: i64,
    compacted: i64,
    slots: Vec<Slot>,
    /// The number of keys that exist.
    pub keys: u64,
    /// Their leases.
    pub leases: BTreeSet<i64>,
    /// The leases of keys that have changed since the snapshot. Those without keys were probably revoked.
    detached: BTreeSet<i64>,
}

impl Layout {
    /// Keeps the rows that a member at `revision` has after a compaction to `compacted`.
    pub fn of(rows: &Rows, revision: i64, compacted: i64) -> Result<Layout, Error> {
        let mut slots: Vec<Slot> = Vec::new();
        let mut detached = BTreeSet::new();
        let mut lease_ids: Vec<i64> = Vec::new();
        let mut lease_places: HashMap<i64, u32> = HashMap::default();
        // The slot of each key's newest row.
        let mut newest: HashMap<KeyDigest, u32> = HashMap::default();
        let narrow = |place: usize| u32::try_from(place).map_err(|_| Error::Data("there are too many rows".to_owned()));

        for row in rows.until(revision)? {
            let row = row?;
            let main = row.revision.main;
            let key = key_digest(&row.key);
            let place = narrow(slots.len())?;
            let lease = *lease_places.entry(fields(&row).lease).or_insert_with_key(|id| {
                lease_ids.push(*id);
                lease_ids.len() as u32 - 1
            });
            let is_kept = !row.tombstone || main >= compacted;
            slots.push(Slot { bytes: row.kv.len() as u32, lease, is_deletion: row.tombstone, is_kept });

            // Millions of keys can have come and gone since the snapshot.
            let Some(old) = (if is_kept { newest.insert(key, place) } else { newest.remove(&key) }) else { continue };
            let old = &mut slots[old as usize];
            old.is_kept &= main > compacted;
            detached.extend(Some(lease_ids[old.lease as usize]).filter(|lease| *lease != 0 && main > rows.revision));
        }

        newest.remove(&key_digest(b""));
        let live = || newest.values().map(|place| &slots[*place as usize]).filter(|slot| !slot.is_deletion);
        let mut leases = BTreeSet::new();
        leases.extend(live().map(|slot| lease_ids[slot.lease as usize]).filter(|id| *id != 0));
        let keys = live().count() as u64;
        Ok(Layout { revision, compacted, slots, keys, leases, detached })
    }

    /// The leases of the result, each with its whole TTL: it may have been renewed since the snapshot.
    pub fn leases(&self, ttls: &BTreeMap<i64, i64>, snapshot: &Leases, fallback_seconds: i64) -> Leases {
        let mut leases = Leases::default();
        for (id, lease) in snapshot.iter().filter(|(id, _)| !self.detached.contains(id)) {
            leases.restore(id, lease.ttl_seconds(), 0);
        }
        for id in &self.leases {
            leases.restore(*id, ttls.get(id).copied().filter(|seconds| *seconds > 0).unwrap_or(fallback_seconds), 0);
        }
        leases
    }

    /// Writes the snapshot with its trailing SHA-256. `progress` gets percentages. The caller syncs the end.
    pub fn write(
        &self,
        rows: &Rows,
        leases: Leases,
        (mut file, path): (&File, &Path),
        purpose: Purpose,
        progress: &dyn Fn(u64),
    ) -> Result<(), Error> {
        let metadata =
            Metadata { revision: self.revision, compacted: self.compacted, leases, ..rows.metadata().clone() };
        let kept = self.slots.iter().filter(|slot| slot.is_kept);
        let plan = Plan::new(
            metadata,
            kept.map(|slot| RowSize { is_deletion: slot.is_deletion, kv_bytes: slot.bytes as usize }),
        )?;
        let failure = Cell::new(None);
        let all = rows.until(self.revision)?.map_while(|row| row.map_err(|error| failure.set(Some(error))).ok());
        let kept = all.zip(&self.slots).filter(|(_, slot)| slot.is_kept).map(|(row, _)| Ok(row));

        let ((pieces, queue), (syncs, requests)) = (sync_channel::<Vec<u8>>(PIECES_MAX), sync_channel(1));
        let (planned, written) = std::thread::scope(|scope| {
            let syncer = scope.spawn(move || requests.into_iter().try_for_each(|()| file.sync_data()));
            let writer = scope.spawn(move || {
                let (mut hash, mut bytes) = (Context::new(&SHA256), 0);
                for piece in queue {
                    hash.update(&piece);
                    file.write_all(&piece)?;
                    if purpose == Purpose::Keep && (bytes + piece.len()) / SYNC_BYTES > bytes / SYNC_BYTES {
                        // A sync that is already requested covers these bytes too.
                        let _ = syncs.try_send(());
                    }
                    bytes += piece.len();
                }
                file.write_all(hash.finish().as_ref())
            });
            let mut bytes = 0;
            let planned = plan.write(kept, &mut |piece| {
                bytes += piece.len() as u64;
                progress(100 * bytes / plan.size_bytes());
                pieces.send(piece.to_vec()).map_err(|_| io::ErrorKind::BrokenPipe.into())
            });
            drop(pieces);
            let [written, synced] = [writer, syncer].map(|thread| thread.join().expect("writing does not panic"));
            (planned, written.and(synced))
        });
        written.map_err(Error::file("write", path))?;
        failure.take().map_or(Ok(()), Err)?;
        planned.map_err(|error| match error {
            WriteError::Sink(source) => Error::file("write", path)(source),
            WriteError::Fault(fault) => fault.into(),
        })
    }
}
