//! An in-memory disk with seeded fault injection.
//!
//! Bytes survive a power loss after a successful [`DiskFile::sync`], and names after [`Disk::sync_dir`]. Everything
//! else may be lost, as on a real disk: each 512-byte sector of an unsynced write, and each change of a name, is kept
//! or lost independently. The same seed and calls give the same results.
//!
//! It must never read a clock or any random source but its own generator.

mod faults;
mod inode;
mod names;
mod rng;

use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use crate::{Disk, DiskFile, OpenMode, Root, check_path};
pub use faults::{SimFaults, SimStats};
use inode::{Inode, SECTOR_BYTES};
use names::Names;
use rng::Rng;

/// A simulated disk. Clones are the same disk.
#[derive(Debug, Clone)]
pub struct SimDisk {
    state: Arc<Mutex<State>>,
}

/// An open file of a [`SimDisk`]. It does not outlive a restart.
#[derive(Debug)]
struct SimFile {
    state: Arc<Mutex<State>>,
    inode: u64,
    writable: bool,
    /// The generation in which it was opened. Each restart begins a new one.
    generation: u64,
}

#[derive(Debug)]
struct State {
    rng: Rng,
    faults: SimFaults,
    stats: SimStats,
    operations: u64,
    dead: bool,
    generation: u64,
    inodes: BTreeMap<u64, Inode>,
    next_inode: u64,
    names: Names,
    /// Sum of the files' lengths.
    used_bytes: u64,
    /// The directory whose syncs succeed without any effect.
    ignored_sync_dir: Option<String>,
}

/// Whether power is lost during the current operation.
#[derive(PartialEq)]
enum Power {
    On,
    Lost,
}

impl SimDisk {
    /// An empty disk. All randomness comes from `seed`.
    pub fn new(seed: u64, faults: SimFaults) -> SimDisk {
        SimDisk {
            state: Arc::new(Mutex::new(State {
                rng: Rng::new(seed),
                faults,
                stats: SimStats::default(),
                operations: 0,
                dead: false,
                generation: 0,
                inodes: BTreeMap::new(),
                next_inode: 1,
                names: Names::new(),
                used_bytes: 0,
                ignored_sync_dir: None,
            })),
        }
    }

    /// Sets the faults to inject from now on.
    pub fn set_faults(&self, faults: SimFaults) {
        self.locked().faults = faults;
    }

    /// Makes syncs of this directory succeed without any effect, independently of [`SimDisk::set_faults`].
    pub fn ignore_dir_syncs(&self, dir: &str) {
        self.locked().ignored_sync_dir = Some(dir.to_owned());
    }

    /// The current fault settings.
    pub fn faults(&self) -> SimFaults {
        self.locked().faults
    }

    /// The counts so far.
    pub fn stats(&self) -> SimStats {
        self.locked().stats
    }

    /// The number of mutating operations started so far: create, write, truncate, sync, rename, remove, create
    /// directory and sync directory.
    pub fn operations(&self) -> u64 {
        self.locked().operations
    }

    /// How many files of a directory have unsynced changes.
    pub fn unsynced_in(&self, dir: &str) -> usize {
        let state = self.locked();
        state.names.inodes_in(dir).filter(|inode| state.inodes[inode].is_unsynced()).count()
    }

    /// Whether power is off.
    pub fn is_dead(&self) -> bool {
        self.locked().dead
    }

    /// Cuts the power: every call fails until [`SimDisk::restart`] or [`SimDisk::restart_process`].
    pub fn kill(&self) {
        self.locked().dead = true;
    }

    /// Restarts after a power loss: unsynced bytes and names are kept, lost or torn. Open files become invalid.
    /// `power_loss_at` is cleared.
    pub fn restart(&self) -> SimDisk {
        let mut state = self.locked();
        state.lose_power();
        state.begin_generation();
        drop(state);
        self.clone()
    }

    /// Restarts after a process crash: all written data remains, still unsynced. Open files become invalid.
    /// `power_loss_at` is cleared.
    pub fn restart_process(&self) -> SimDisk {
        self.locked().begin_generation();
        self.clone()
    }

    /// Flips one bit (0..8) of the byte at `offset` of a file, durably.
    pub fn flip_bit(&self, path: &str, offset: u64, bit: u8) -> io::Result<()> {
        let mut state = self.locked();
        let inode = state.names.inode(path).ok_or(io::ErrorKind::NotFound)?;
        let inode = state.inodes.get_mut(&inode).expect("a name has an inode");
        if offset >= inode.len() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        inode.flip_bit(offset, bit);
        state.stats.bit_flips += 1;
        Ok(())
    }

    /// Makes each read of the byte at `offset` of a file fail with EIO, until a truncation removes it.
    pub fn make_unreadable(&self, path: &str, offset: u64) -> io::Result<()> {
        let mut state = self.locked();
        let inode = state.names.inode(path).ok_or(io::ErrorKind::NotFound)?;
        state.inode(inode).unreadable.push(offset);
        Ok(())
    }

    fn locked(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl Disk for SimDisk {
    fn shared(&self) -> Arc<dyn Disk> {
        Arc::new(self.clone())
    }

    fn open(&self, path: &str, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        check_path(path, Root::Refused)?;
        let mut state = self.locked();
        state.check_power()?;
        if state.names.is_dir(path) {
            let exists = mode == OpenMode::Create;
            return Err(match exists {
                true => io::ErrorKind::AlreadyExists.into(),
                false => io::ErrorKind::IsADirectory.into(),
            });
        }
        state.names.check_parent(path)?;
        let inode = match (mode, state.names.inode(path)) {
            (OpenMode::Create, Some(_)) => return Err(io::ErrorKind::AlreadyExists.into()),
            (OpenMode::Create, None) => {
                let power = state.begin_operation()?;
                if !state.can_create_file() {
                    state.end_operation(power)?;
                    return Err(state.no_space_error());
                }
                let inode = state.next_inode;
                state.next_inode += 1;
                state.inodes.insert(inode, Inode::default());
                state.names.create(path, inode);
                state.end_operation(power)?;
                inode
            }
            (_, None) => return Err(io::ErrorKind::NotFound.into()),
            (_, Some(inode)) => inode,
        };
        let opened = state.inodes.get_mut(&inode).expect("a name has an inode");
        opened.handles += 1;
        Ok(Arc::new(SimFile {
            state: self.state.clone(),
            inode,
            writable: mode != OpenMode::Read,
            generation: state.generation,
        }))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        check_path(from, Root::Refused)?;
        check_path(to, Root::Refused)?;
        let mut state = self.locked();
        state.check_power()?;
        if state.names.is_dir(from) || state.names.is_dir(to) {
            return Err(io::ErrorKind::IsADirectory.into());
        }
        state.names.check_parent(to)?;
        if state.names.inode(from).is_none() {
            return Err(io::ErrorKind::NotFound.into());
        }
        let power = state.begin_operation()?;
        let replaced = state.names.rename(from, to);
        state.collect(replaced);
        state.end_operation(power)
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        check_path(path, Root::Refused)?;
        let mut state = self.locked();
        state.check_power()?;
        if state.names.is_dir(path) {
            return Err(io::ErrorKind::IsADirectory.into());
        }
        if state.names.inode(path).is_none() {
            return Err(io::ErrorKind::NotFound.into());
        }
        let power = state.begin_operation()?;
        let removed = state.names.remove(path);
        state.collect(removed);
        state.end_operation(power)
    }

    fn free_bytes(&self, _dir: &str) -> io::Result<Option<u64>> {
        let state = self.locked();
        state.check_power()?;
        Ok(state.faults.capacity_bytes.map(|_| state.free_bytes()))
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        check_path(dir, Root::Allowed)?;
        let state = self.locked();
        state.check_power()?;
        let names = state.names.list(dir);
        names.ok_or_else(|| state.names.no_directory(dir))
    }

    fn create_dir(&self, dir: &str) -> io::Result<()> {
        check_path(dir, Root::Allowed)?;
        let mut state = self.locked();
        state.check_power()?;
        let power = state.begin_operation()?;
        state.names.create_dir(dir)?;
        state.end_operation(power)
    }

    fn remove_dir(&self, dir: &str) -> io::Result<()> {
        check_path(dir, Root::Refused)?;
        if !self.list(dir)?.is_empty() {
            return Err(io::ErrorKind::DirectoryNotEmpty.into());
        }
        let mut state = self.locked();
        let power = state.begin_operation()?;
        let dropped = state.names.remove_dir(dir);
        state.collect(dropped);
        state.end_operation(power)
    }

    fn sync_dir(&self, dir: &str) -> io::Result<()> {
        check_path(dir, Root::Allowed)?;
        let mut state = self.locked();
        state.check_power()?;
        if !state.names.is_dir(dir) {
            return Err(io::ErrorKind::NotFound.into());
        }
        let power = state.begin_operation()?;
        let is_ignored = state.ignored_sync_dir.as_deref() == Some(dir);
        if !is_ignored && (power == Power::On || state.rng.coin()) {
            let dropped = state.names.sync_dir(dir);
            state.collect(dropped);
        }
        state.end_operation(power)
    }

    fn exists(&self, path: &str) -> io::Result<bool> {
        check_path(path, Root::Allowed)?;
        let state = self.locked();
        state.check_power()?;
        Ok(state.names.is_dir(path) || state.names.inode(path).is_some())
    }
}

impl DiskFile for SimFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let mut state = self.locked()?;
        let faults = state.faults;
        if state.rng.happens(faults.read_error) {
            state.stats.read_errors += 1;
            return Err(io::Error::other("simulated read error"));
        }
        if state.inode(self.inode).unreadable.iter().any(|bad| (offset..offset + buffer.len() as u64).contains(bad)) {
            return Err(rustix::io::Errno::IO.into());
        }
        let mut place = offset;
        if state.rng.happens(faults.misdirected_read) {
            state.stats.misdirected_reads += 1;
            place = state.misdirect(offset);
        }
        let count = state.inode(self.inode).read(offset, place, buffer);
        state.stats.reads += 1;
        state.stats.read_bytes += count as u64;
        if state.rng.happens(faults.stale_read) {
            let state = &mut *state;
            let inode = state.inodes.get_mut(&self.inode).expect("an open file has an inode");
            state.stats.stale_reads += u64::from(inode.show_stale(&mut state.rng, offset, &mut buffer[..count]));
        }
        Ok(count)
    }

    fn is_uncached(&self, _offset: u64) -> bool {
        true
    }

    fn prefetch(&self, _offset: u64, len: u64) {
        if let Ok(mut state) = self.locked() {
            state.stats.prefetches += 1;
            state.stats.prefetched_bytes += len;
        }
    }

    fn write_at(&self, offset: u64, data: &[&[u8]]) -> io::Result<()> {
        let mut state = self.locked()?;
        self.check_writable()?;
        let data = data.concat();
        if data.is_empty() {
            return Ok(());
        }
        let power = state.begin_operation()?;
        if power == Power::Lost {
            // The write may not have been issued at all. If it was, the restart decides which sectors survive.
            if state.rng.coin() {
                state.write(self.inode, offset, data);
            }
            return state.end_operation(power);
        }
        state.write_with_faults(self.inode, offset, data)
    }

    fn sync(&self) -> io::Result<()> {
        let mut state = self.locked()?;
        let power = state.begin_operation()?;
        let faults = state.faults;
        if power == Power::On && state.rng.happens(faults.sync_error) {
            state.stats.sync_errors += 1;
            let state = &mut *state;
            let inode = state.inodes.get_mut(&self.inode).expect("open");
            inode.fail_sync(&mut state.rng, &mut state.stats);
            return Err(io::Error::other("simulated sync error"));
        }
        if power == Power::On || state.rng.coin() {
            state.inode(self.inode).sync();
        }
        state.end_operation(power)
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        let mut state = self.locked()?;
        self.check_writable()?;
        let power = state.begin_operation()?;
        if power == Power::On || state.rng.coin() {
            let before = state.inode(self.inode).len();
            if len > before && state.free_bytes() < len - before {
                return Err(state.no_space_error());
            }
            state.inode(self.inode).truncate(len);
            state.used_bytes = state.used_bytes - before + len;
        }
        state.end_operation(power)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.locked()?.inode(self.inode).len())
    }
}

impl SimFile {
    fn locked(&self) -> io::Result<MutexGuard<'_, State>> {
        let state = self.state.lock();
        state.check_power()?;
        if state.generation != self.generation {
            return Err(power_is_off());
        }
        Ok(state)
    }

    fn check_writable(&self) -> io::Result<()> {
        match self.writable {
            true => Ok(()),
            false => Err(io::Error::other("the file was opened for reading")),
        }
    }
}

impl Drop for SimFile {
    fn drop(&mut self) {
        let mut state = self.state.lock();
        if let Some(inode) = state.inodes.get_mut(&self.inode) {
            inode.handles -= 1;
            state.collect(Some(self.inode));
        }
    }
}

impl State {
    fn inode(&mut self, inode: u64) -> &mut Inode {
        self.inodes.get_mut(&inode).expect("an open file has an inode")
    }

    fn check_power(&self) -> io::Result<()> {
        match self.dead {
            true => Err(power_is_off()),
            false => Ok(()),
        }
    }

    fn begin_operation(&mut self) -> io::Result<Power> {
        self.check_power()?;
        self.operations += 1;
        Ok(match self.faults.power_loss_at == Some(self.operations) {
            true => Power::Lost,
            false => Power::On,
        })
    }

    fn end_operation(&mut self, power: Power) -> io::Result<()> {
        if power == Power::Lost {
            self.dead = true;
        }
        self.check_power()
    }

    fn free_bytes(&self) -> u64 {
        let capacity = self.faults.capacity_bytes.unwrap_or(u64::MAX);
        capacity.saturating_sub(self.used_bytes)
    }

    fn can_create_file(&mut self) -> bool {
        let count = self.names.inodes().len() as u64;
        let few = self.faults.files_max.is_none_or(|max| count < max);
        few && (self.free_bytes() > 0 || self.rng.coin())
    }

    fn no_space_error(&mut self) -> io::Error {
        self.stats.no_space += 1;
        match self.faults.over_quota {
            true => io::ErrorKind::QuotaExceeded.into(),
            false => io::ErrorKind::StorageFull.into(),
        }
    }

    /// A random offset a few sectors away.
    fn misdirect(&mut self, offset: u64) -> u64 {
        let away = SECTOR_BYTES * (1 + self.rng.below(8));
        match offset >= away && self.rng.coin() {
            true => offset - away,
            false => offset + away,
        }
    }

    fn write(&mut self, inode: u64, offset: u64, data: Vec<u8>) {
        let file = self.inodes.get_mut(&inode).expect("open");
        let before = file.len();
        if self.faults.stale_read > 0.0 {
            file.remember(offset, data.len() as u64);
        }
        self.stats.written_bytes += data.len() as u64;
        file.write(offset, data);
        self.used_bytes = self.used_bytes - before + file.len();
    }

    fn write_with_faults(&mut self, inode: u64, offset: u64, mut data: Vec<u8>) -> io::Result<()> {
        let faults = self.faults;
        let end = offset + data.len() as u64;
        let growth = end.saturating_sub(self.inode(inode).len());
        let free = self.free_bytes();
        let full = growth > free;
        if full || self.rng.happens(faults.write_error) {
            // A failed write may still have written its first sectors.
            let first = SECTOR_BYTES - offset % SECTOR_BYTES;
            let sectors = self.rng.below(1 + data.len() as u64 / SECTOR_BYTES);
            let cut = match sectors {
                0 => 0,
                more => first + (more - 1) * SECTOR_BYTES,
            };
            data.truncate(cut as usize);
            if full {
                let fits = end.saturating_sub(offset + growth - free);
                data.truncate(fits as usize);
            } else {
                self.stats.write_errors += 1;
            }
            if !data.is_empty() {
                self.write(inode, offset, data);
            }
            return Err(match full {
                true => self.no_space_error(),
                false => io::Error::other("simulated write error"),
            });
        }
        if self.rng.happens(faults.bit_flip) {
            self.stats.bit_flips += 1;
            let bit = self.rng.below(data.len() as u64 * 8);
            data[(bit / 8) as usize] ^= 1 << (bit % 8);
        }
        let mut place = offset;
        if self.rng.happens(faults.misdirected_write) {
            self.stats.misdirected_writes += 1;
            place = self.misdirect(offset);
        }
        self.write(inode, place, data);
        Ok(())
    }

    fn lose_power(&mut self) {
        self.stats.power_losses += 1;
        self.names.lose_power(&mut self.rng, &mut self.stats);
        let named = self.names.inodes();
        self.inodes.retain(|inode, _| named.contains(inode));
        self.used_bytes = 0;
        for inode in self.inodes.values_mut() {
            inode.lose_power(&mut self.rng, &mut self.stats);
            self.used_bytes += inode.len();
        }
    }

    fn begin_generation(&mut self) {
        self.generation += 1;
        self.dead = false;
        self.faults.power_loss_at = None;
    }

    /// Frees the files that have neither a name nor an open handle.
    fn collect(&mut self, inodes: impl IntoIterator<Item = u64>) {
        for inode in inodes {
            let unused = self.inodes.get(&inode).is_some_and(|it| it.handles == 0);
            if unused && !self.names.holds(inode) {
                let gone = self.inodes.remove(&inode).expect("just seen");
                self.used_bytes -= gone.len();
            }
        }
    }
}

fn power_is_off() -> io::Error {
    io::Error::new(io::ErrorKind::BrokenPipe, "the simulated disk has lost power")
}
