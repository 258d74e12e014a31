//! The bytes of one simulated file: what readers see, what is durable, and the changes between the two.

use std::collections::BTreeMap;

use super::faults::SimStats;
use super::rng::Rng;

/// The unit that the disk writes atomically.
pub(super) const SECTOR_BYTES: u64 = 512;

/// One file, with or without a name.
#[derive(Debug, Default)]
pub(super) struct Inode {
    /// What readers see.
    visible: Vec<u8>,
    /// The bytes that are guaranteed to survive a power loss.
    durable: Vec<u8>,
    /// Changes since the last sync, in order. Each sector of each of them may or may not survive a power loss.
    pending: Vec<Change>,
    /// A sync has failed and its pages count as clean, so `visible` may differ from `durable` even after a successful
    /// sync.
    sync_failed: bool,
    /// The previous contents of overwritten sectors, for stale reads.
    stale: BTreeMap<u64, Vec<u8>>,
    /// The offsets of bad sectors.
    pub unreadable: Vec<u64>,
    /// The number of open handles.
    pub handles: u64,
}

#[derive(Debug)]
enum Change {
    Write { offset: u64, data: Vec<u8> },
    Truncate { len: u64 },
}

impl Inode {
    pub fn len(&self) -> u64 {
        self.visible.len() as u64
    }

    /// Reads from `place`, which differs from `offset` in a misdirected read. `offset` determines the length. Bytes
    /// past the end of the file read as zeros.
    pub fn read(&self, offset: u64, place: u64, buffer: &mut [u8]) -> usize {
        let count = buffer.len().min((self.len() - offset.min(self.len())) as usize);
        let start = place.min(self.len()) as usize;
        let present = count.min(self.visible.len() - start);
        buffer[..present].copy_from_slice(&self.visible[start..start + present]);
        buffer[present..count].fill(0);
        count
    }

    /// Saves the sectors of a range before they are overwritten.
    pub fn remember(&mut self, offset: u64, len: u64) {
        for sector in offset / SECTOR_BYTES..(offset + len).div_ceil(SECTOR_BYTES) {
            let start = (sector * SECTOR_BYTES).min(self.len()) as usize;
            let end = ((sector + 1) * SECTOR_BYTES).min(self.len()) as usize;
            self.stale.insert(sector, self.visible[start..end].to_vec());
        }
    }

    /// Reverts one sector of `bytes`, read at `offset`, to its previous contents. Returns false if none was saved.
    pub fn show_stale(&self, rng: &mut Rng, offset: u64, bytes: &mut [u8]) -> bool {
        let end = offset + bytes.len() as u64;
        let present: Vec<_> = self.stale.range(offset / SECTOR_BYTES..end.div_ceil(SECTOR_BYTES)).collect();
        if present.is_empty() {
            return false;
        }
        let (sector, old) = present[rng.below(present.len() as u64) as usize];
        for at in (sector * SECTOR_BYTES).max(offset)..((sector + 1) * SECTOR_BYTES).min(end) {
            bytes[(at - offset) as usize] = old.get((at - sector * SECTOR_BYTES) as usize).copied().unwrap_or(0);
        }
        true
    }

    pub fn write(&mut self, offset: u64, data: Vec<u8>) {
        put(&mut self.visible, offset, &data);
        self.pending.push(Change::Write { offset, data });
    }

    /// Whether it has unsynced changes.
    pub fn is_unsynced(&self) -> bool {
        !self.pending.is_empty()
    }

    pub fn truncate(&mut self, len: u64) {
        self.visible.resize(len as usize, 0);
        self.unreadable.retain(|offset| *offset < len);
        self.pending.push(Change::Truncate { len });
    }

    pub fn sync(&mut self) {
        for change in std::mem::take(&mut self.pending) {
            match change {
                Change::Write { offset, data } => {
                    if self.sync_failed {
                        // Whole sectors are written back, with their cached contents.
                        self.write_back(offset, offset + data.len() as u64);
                    } else {
                        put(&mut self.durable, offset, &data);
                    }
                }
                Change::Truncate { len } => self.durable.resize(len as usize, 0),
            }
        }
        if self.sync_failed {
            // The length is metadata and separate from the pages, so it becomes durable.
            self.durable.resize(self.visible.len(), 0);
        }
    }

    /// Some of the unsynced sectors reach the disk; the others never will unless they are written again.
    pub fn fail_sync(&mut self, rng: &mut Rng, stats: &mut SimStats) {
        self.lose_pending(rng, stats);
        self.sync_failed = true;
    }

    pub fn lose_power(&mut self, rng: &mut Rng, stats: &mut SimStats) {
        self.lose_pending(rng, stats);
        self.visible = self.durable.clone();
        self.sync_failed = false;
    }

    pub fn flip_bit(&mut self, offset: u64, bit: u8) {
        for bytes in [&mut self.visible, &mut self.durable] {
            if let Some(byte) = bytes.get_mut(offset as usize) {
                *byte ^= 1 << (bit % 8);
            }
        }
        for change in &mut self.pending {
            if let Change::Write { offset: start, data } = change
                && let Some(index) = offset.checked_sub(*start)
                && let Some(byte) = data.get_mut(index as usize)
            {
                *byte ^= 1 << (bit % 8);
            }
        }
    }

    /// Makes the cached contents of the sectors in a range durable.
    fn write_back(&mut self, start: u64, end: u64) {
        let start = start / SECTOR_BYTES * SECTOR_BYTES;
        let end = end.next_multiple_of(SECTOR_BYTES).min(self.len());
        if start < end {
            put(&mut self.durable, start, &self.visible[start as usize..end as usize]);
        }
    }

    /// Sets `durable` to a state that a power loss could leave: each sector, and the length, keeps a random prefix of
    /// its changes.
    fn lose_pending(&mut self, rng: &mut Rng, stats: &mut SimStats) {
        let pending = std::mem::take(&mut self.pending);
        if pending.is_empty() {
            return;
        }
        // With equal probability, a power loss keeps all changes, loses all, or tears them.
        let (keep_all, lose_all) = match rng.below(3) {
            0 => (true, false),
            1 => (false, true),
            _ => (false, false),
        };
        let mut before = std::mem::take(&mut self.durable);
        let len = surviving_len(before.len() as u64, &pending, |changes| {
            if keep_all {
                changes
            } else if lose_all {
                0
            } else {
                rng.below(changes + 1)
            }
        });
        before.resize(before.len().max(self.visible.len()).max(len as usize), 0);
        let touched = touched_sectors(&pending, before.len() as u64);
        for (sector, changes) in touched {
            let count = changes.len() as u64;
            let kept = if keep_all {
                count
            } else if lose_all {
                0
            } else if rng.coin() {
                count * u64::from(rng.coin())
            } else {
                rng.below(count + 1)
            };
            match kept == count {
                true => stats.sectors_kept += 1,
                false => stats.sectors_lost += 1,
            }
            for change in &changes[..kept as usize] {
                apply_to_sector(&mut before, sector, &pending[*change]);
            }
        }
        before.resize(len as usize, 0);
        self.durable = before;
    }
}

/// The file's length after some of the changes to it.
fn surviving_len(before: u64, pending: &[Change], mut pick: impl FnMut(u64) -> u64) -> u64 {
    let mut lengths = vec![before];
    let mut len = before;
    for change in pending {
        let next = match change {
            Change::Write { offset, data } => len.max(offset + data.len() as u64),
            Change::Truncate { len } => *len,
        };
        // A write that makes the file longer does so sector by sector.
        while len < next && matches!(change, Change::Write { .. }) {
            len = ((len + 1).next_multiple_of(SECTOR_BYTES)).min(next);
            lengths.push(len);
        }
        if next != len {
            len = next;
            lengths.push(len);
        }
    }
    let kept = pick(lengths.len() as u64 - 1);
    lengths[kept as usize]
}

/// For each sector, the indexes of the changes that touch it, in order.
fn touched_sectors(pending: &[Change], len: u64) -> Vec<(u64, Vec<usize>)> {
    let mut touched = BTreeMap::<u64, Vec<usize>>::new();
    for (number, change) in pending.iter().enumerate() {
        let (start, end) = match change {
            Change::Write { offset, data } => (*offset, offset + data.len() as u64),
            Change::Truncate { len: cut } => (*cut, len),
        };
        for sector in start / SECTOR_BYTES..end.div_ceil(SECTOR_BYTES) {
            touched.entry(sector).or_default().push(number);
        }
    }
    touched.into_iter().collect()
}

fn apply_to_sector(bytes: &mut [u8], sector: u64, change: &Change) {
    let sector_start = sector * SECTOR_BYTES;
    let sector_end = (sector_start + SECTOR_BYTES).min(bytes.len() as u64);
    match change {
        Change::Write { offset, data } => {
            let start = sector_start.max(*offset);
            let end = sector_end.min(offset + data.len() as u64);
            if start < end {
                bytes[start as usize..end as usize]
                    .copy_from_slice(&data[(start - offset) as usize..(end - offset) as usize]);
            }
        }
        Change::Truncate { len } => {
            let start = sector_start.max(*len);
            if start < sector_end {
                bytes[start as usize..sector_end as usize].fill(0);
            }
        }
    }
}

/// Writes into a growing vector.
fn put(bytes: &mut Vec<u8>, offset: u64, data: &[u8]) {
    let end = offset as usize + data.len();
    if bytes.len() < end {
        bytes.resize(end, 0);
    }
    bytes[offset as usize..end].copy_from_slice(data);
}
