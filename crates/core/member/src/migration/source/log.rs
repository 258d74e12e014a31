//! Rebuilds raft's state from the records of etcd's write-ahead log.

use crate::Fault;
use crate::core::entry::store_entry;
use crate::ids::{Index, Term};
use crate::log::Identity;
use crate::migration::layout::WAL;
use crate::migration::wal::{self, Record};
use bytes::Bytes;
use disk::Disk;
use proto::walpb;
use raft::{Entry, HardState};
use store::V2Store;

/// The contents of the log apart from its entries.
pub struct Outline {
    pub identity: Identity,
    pub hard_state: HardState,
    /// The recorded snapshots, newest first. One above the commit index was never accepted.
    pub snapshots: Vec<walpb::Snapshot>,
    /// The index of the last entry that was written, or 0.
    last_written: Index,
    /// The file and offset of a torn tail. The torn data was never acknowledged.
    pub torn: Option<(String, u64)>,
}

impl Outline {
    pub fn read(disk: &dyn Disk) -> Result<Outline, Fault> {
        let (mut identity, mut hard_state, mut last_written) = (None, HardState::default(), Index(0));
        let mut snapshots = Vec::new();
        let torn = wal::read(disk, WAL, &mut |record| {
            match record {
                Record::Identity(found) if *identity.get_or_insert(found) != found => {
                    return Err(Fault::corrupt(WAL, format!("etcd's {WAL} was written by two different members")));
                }
                Record::Identity(_) => {}
                Record::HardState(state) => hard_state = state,
                Record::Snapshot(snapshot) => snapshots.push(snapshot),
                Record::Entry(entry) => last_written = entry.index,
            }
            Ok(())
        })?;
        let identity = identity.ok_or_else(|| Fault::corrupt(WAL, format!("etcd's {WAL} has no member id")))?;
        snapshots.sort_by_key(|snapshot| std::cmp::Reverse(snapshot.index));
        Ok(Outline { identity, hard_state, snapshots, last_written, torn })
    }

    /// The snapshots up to `index`, newest first.
    pub fn snapshots_upto(&self, index: Index) -> impl Iterator<Item = &walpb::Snapshot> {
        self.snapshots.iter().filter(move |snapshot| Index(snapshot.index) <= index)
    }

    /// The index at which the log ends.
    pub fn last(&self) -> Index {
        self.last_written.max(self.snapshot_index())
    }

    /// The index of the newest snapshot that was accepted, or 0.
    pub fn snapshot_index(&self) -> Index {
        self.snapshots_upto(self.hard_state.commit).next().map_or(Index(0), |snapshot| Index(snapshot.index))
    }
}

/// Reads the entries from index `from` on. Returns those up to `applied`, and those after it. Neither part has a gap,
/// but the first may begin late or end early. Its entries keep their data only if they affect the v2 store.
pub fn entries(disk: &dyn Disk, from: Index, applied: Index) -> Result<(Vec<Entry>, Vec<Entry>), Fault> {
    let mut entries: Vec<Entry> = Vec::new();
    let offset = |entries: &[Entry], index: Index| Some(index.checked_since(entries.first()?.index)? as usize);
    let mut before_gap = applied;
    wal::read(disk, WAL, &mut |record| {
        match record {
            Record::Entry(entry) if entry.index < from => entries.clear(),
            Record::Entry(entry) => {
                let kept = offset(&entries, entry.index).filter(|offset| *offset <= entries.len());
                if kept.is_none() {
                    before_gap = entries.last().map_or(applied, |last| last.index);
                }
                entries.truncate(kept.unwrap_or(0));
                let is_needed = entry.index > applied || V2Store::is_affected_by(&store_entry(entry.clone()));
                // A copy frees the buffer of the file.
                let data = if is_needed { Bytes::copy_from_slice(&entry.data) } else { Bytes::new() };
                entries.push(Entry { data, ..entry });
            }
            // A snapshot from the leader replaces an uncommitted tail that contradicts it. No record says so.
            Record::Snapshot(snapshot) => {
                if let Some(at) = offset(&entries, Index(snapshot.index))
                    && entries.get(at).is_some_and(|entry| entry.term != Term(snapshot.term))
                {
                    entries.truncate(at);
                }
            }
            Record::Identity(_) | Record::HardState(_) => {}
        }
        Ok(())
    })?;
    let tail = entries.split_off(entries.partition_point(|entry| entry.index <= applied));
    match tail.first() {
        Some(first) if first.index != applied + 1 => {
            Err(Fault::corrupt(WAL, format!("etcd's {WAL} has entry {} after entry {before_gap}", first.index)))
        }
        _ => Ok((entries, tail)),
    }
}
