//! Divides long disk operations into short steps for another thread.
//!
//! A sync of the write-ahead log waits for the operations before it in the device's queue. A sync of many megabytes
//! takes tens of milliseconds. So does the removal of a segment, if the file system discards freed blocks. Files are
//! therefore synced while they grow, and removed files are truncated from their end.

use parking_lot::Mutex;
use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};

use rustix::fs::OFlags;

use super::directory::At;

/// The bytes that one truncation frees.
const STEP_BYTES: u64 = 4 << 20;
/// A removed file is closed whole after this many steps at which it could not be truncated.
const ATTEMPTS_MAX: u32 = 500;
/// The most removed files that are held open, and their share of the limit of open files. Further ones are freed at once.
const REMOVED_MAX: usize = 32;
const OPEN_FILES_SHARE: usize = 256;
/// With less free space, no file is held in the background, because writers may wait for its space.
const FREE_BYTES_MIN: u64 = 1 << 30;

/// A sync, or the notice that a file was removed.
pub struct BackgroundJob(Option<Box<dyn FnOnce() + Send>>);

#[derive(Debug, Default)]
struct Queues {
    /// `None` while no thread runs the jobs.
    jobs: Option<Sender<BackgroundJob>>,
    removed: Vec<Arc<Removed>>,
}

/// The state that a disk shares with its [`BackgroundWork`].
#[derive(Debug, Default)]
pub(super) struct Background {
    queues: Mutex<Queues>,
    /// The number of calls that are opening a file.
    opening: AtomicUsize,
    /// Makes tests independent of the machine's file system.
    accepts_any_file_system: AtomicBool,
}

impl Background {
    pub fn start(self: &Arc<Self>) -> (BackgroundWork, BackgroundGuard) {
        let (sender, jobs) = mpsc::channel();
        self.queues.lock().jobs = Some(sender);
        (BackgroundWork { shared: self.clone(), jobs }, BackgroundGuard(self.clone()))
    }

    /// Queues a sync. It may never run.
    pub fn sync(&self, sync: impl FnOnce() + Send + 'static) {
        if let Some(jobs) = &self.queues.lock().jobs {
            let _ = jobs.send(BackgroundJob(Some(Box::new(sync))));
        }
    }

    /// Whether the file system of `file` has so much free space that the background may hold its files.
    pub fn has_space(&self, file: &File) -> bool {
        let free = |stats: rustix::fs::StatVfs| stats.f_bavail.saturating_mul(stats.f_frsize);
        self.accepts_any_file_system.load(Ordering::Relaxed)
            || rustix::fs::fstatvfs(file).is_ok_and(|stats| free(stats) >= FREE_BYTES_MIN)
    }

    /// Runs `open`. It may find a name just before its removal, so no file is truncated meanwhile.
    pub fn open<T>(&self, open: impl FnOnce() -> T) -> T {
        self.opening.fetch_add(1, Ordering::SeqCst);
        let opened = open();
        self.opening.fetch_sub(1, Ordering::SeqCst);
        opened
    }

    /// Runs `unlink`, which removes or replaces the name `at` in the directory `dir`. A large file is freed later.
    pub fn unlink<E>(&self, at: &At, dir: &str, unlink: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
        let removed = self.hold(at, dir);
        unlink()?;
        if let Some(removed) = removed
            && let Queues { jobs: Some(jobs), removed: all } = &mut *self.queues.lock()
        {
            all.push(Arc::new(removed));
            let _ = jobs.send(BackgroundJob(None));
        }
        Ok(())
    }

    /// Opens the file at `at`, if it can be freed in steps.
    fn hold(&self, at: &At, dir: &str) -> Option<Removed> {
        let held = Some(self.queues.lock()).filter(|queues| queues.jobs.is_some())?.removed.len();
        let bytes = u64::try_from(at.stat().ok()?.st_size).ok().filter(|bytes| *bytes > STEP_BYTES)?;
        let directory = at.parent().directory().ok()?;
        let is_local = self.accepts_any_file_system.load(Ordering::Relaxed) || os::is_on_local_disk(&directory);
        if held >= removed_max() || !is_local || !self.has_space(&directory) {
            return None;
        }
        let file = at.open(OFlags::WRONLY | OFlags::NOFOLLOW).ok()?;
        Some(Removed { file, dir: dir.to_owned(), bytes: bytes.into(), is_durable: false.into(), attempts: 0.into() })
    }

    /// Runs `sync`, which makes the removals in the directory `dir` durable.
    pub fn sync_dir<E>(&self, dir: &str, sync: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
        let removed: Vec<_> =
            self.queues.lock().removed.iter().filter(|it| it.dir == dir).map(Arc::downgrade).collect();
        sync()?;
        removed.iter().filter_map(|it| it.upgrade()).for_each(|it| it.is_durable.store(true, Ordering::SeqCst));
        Ok(())
    }

    /// The size of the files that were removed from `dir`, and are not freed yet.
    pub fn held_bytes(&self, dir: &str) -> u64 {
        self.queues.lock().removed.iter().filter(|it| it.dir == dir).map(|it| it.bytes.load(Ordering::Relaxed)).sum()
    }

    /// Truncates a removed file by one step, unless anyone can still read it.
    fn shrink(&self, removed: &Removed) -> Shrunk {
        let Removed { file, bytes, is_durable, attempts, .. } = removed;
        // A backup may have another link to the file.
        let is_unlinked = file.metadata().is_ok_and(|found| found.nlink() == 0);
        // A call that has finished opening the file by now is visible below.
        let is_opening = self.opening.load(Ordering::SeqCst) > 0;
        match os::is_open_elsewhere(file).ok().filter(|_| is_unlinked && self.has_space(file)) {
            None => Shrunk::Close,
            Some(is_shared) if is_shared || is_opening || !is_durable.load(Ordering::SeqCst) => {
                if attempts.fetch_add(1, Ordering::Relaxed) < ATTEMPTS_MAX { Shrunk::NotYet } else { Shrunk::Close }
            }
            Some(_) => {
                let left = bytes.load(Ordering::Relaxed).saturating_sub(STEP_BYTES);
                bytes.store(left, Ordering::Relaxed);
                if left > 0 && file.set_len(left).is_ok() { Shrunk::ByOneStep } else { Shrunk::Close }
            }
        }
    }
}

fn removed_max() -> usize {
    REMOVED_MAX.min(os::open_files_limit() / OPEN_FILES_SHARE)
}

/// An open file that has lost its name.
#[derive(Debug)]
struct Removed {
    file: File,
    dir: String,
    bytes: AtomicU64,
    /// Until this is set, a power loss could bring the name back.
    is_durable: AtomicBool,
    attempts: AtomicU32,
}

enum Shrunk {
    NotYet,
    ByOneStep,
    Close,
}

/// The background work of an [`OsDisk`](crate::OsDisk). No data depends on it for its durability.
pub struct BackgroundWork {
    shared: Arc<Background>,
    /// Disconnected when the [`BackgroundGuard`] is dropped.
    pub jobs: Receiver<BackgroundJob>,
}

impl BackgroundWork {
    /// Whether steps are due even without a job.
    pub fn has_removed_files(&self) -> bool {
        !self.shared.queues.lock().removed.is_empty()
    }

    /// Runs the job, and frees a part of one removed file. Does nothing once the guard is dropped.
    pub fn step(&self, job: Option<BackgroundJob>) {
        let queues = Some(self.shared.queues.lock()).filter(|queues| queues.jobs.is_some());
        let Some(all) = queues.map(|queues| queues.removed.clone()) else { return };
        job.and_then(|job| job.0).into_iter().for_each(|sync| sync());
        for removed in &all {
            match self.shared.shrink(removed) {
                Shrunk::NotYet => {}
                Shrunk::ByOneStep => return,
                // `all` closes the file, after the lock is released.
                Shrunk::Close => return self.shared.queues.lock().removed.retain(|it| !Arc::ptr_eq(it, removed)),
            }
        }
    }
}

impl Drop for BackgroundWork {
    fn drop(&mut self) {
        let _closed_without_the_lock = std::mem::take(&mut *self.shared.queues.lock());
    }
}

/// Ends the [`BackgroundWork`] of a disk when it is dropped.
#[derive(Debug)]
pub struct BackgroundGuard(Arc<Background>);

impl Drop for BackgroundGuard {
    fn drop(&mut self) {
        self.0.queues.lock().jobs = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::os::syncs::UNSYNCED_BYTES_MAX;
    use crate::{Disk, DiskFile, OpenMode, OsDisk};
    use std::os::unix::fs::symlink;

    const LEN: u64 = 3 * STEP_BYTES;

    /// A disk with the closed file `a`.
    fn fixture() -> (tempfile::TempDir, OsDisk, BackgroundWork, BackgroundGuard) {
        let scratch = tempfile::tempdir().unwrap();
        let disk = OsDisk::new(scratch.path()).unwrap();
        disk.open("a", OpenMode::Create).unwrap().truncate(LEN).unwrap();
        let (work, guard) = disk.background();
        work.shared.accepts_any_file_system.store(true, Ordering::Relaxed);
        (scratch, disk, work, guard)
    }

    /// The length of the removed file after one step, if it is still open.
    fn step(work: &BackgroundWork) -> Option<u64> {
        work.step(work.jobs.try_recv().ok());
        work.shared.queues.lock().removed.first().map(|removed| removed.file.metadata().unwrap().len())
    }

    #[test]
    fn a_file_is_freed_in_steps_once_its_removal_is_durable() {
        let remove = |disk: &OsDisk| disk.remove("a");
        let replace = |disk: &OsDisk| disk.open("b", OpenMode::Create).and_then(|_| disk.rename("b", "a"));
        for unlink in [remove, replace] {
            let (_scratch, disk, work, _guard) = fixture();
            unlink(&disk).unwrap();
            assert_eq!(step(&work), Some(LEN));
            disk.sync_dir("").unwrap();
            assert_eq!(work.shared.open(|| step(&work)), Some(LEN));
            for left in [Some(2 * STEP_BYTES), Some(STEP_BYTES), None] {
                assert_eq!((step(&work), work.shared.held_bytes("")), (left, left.unwrap_or(0)));
            }
        }
    }

    #[test]
    fn a_reader_keeps_the_whole_file() {
        let (scratch, disk, work, _guard) = fixture();
        let reader = File::open(scratch.path().join("a")).unwrap();
        disk.remove("a").and_then(|()| disk.sync_dir("")).unwrap();
        assert!((0..ATTEMPTS_MAX).all(|_| step(&work) == Some(LEN)));
        assert_eq!((step(&work), reader.metadata().unwrap().len()), (None, LEN));
    }

    #[test]
    fn a_linked_file_stays_whole() {
        let (scratch, disk, work, _guard) = fixture();
        let [file, hard, symbolic] = ["a", "hard", "symbolic"].map(|name| scratch.path().join(name));
        std::fs::hard_link(file, &hard).and_then(|()| symlink(&hard, symbolic)).unwrap();
        disk.remove("symbolic").and_then(|()| disk.remove("a")).and_then(|()| disk.sync_dir("")).unwrap();
        assert_eq!((step(&work), hard.metadata().unwrap().len()), (None, LEN));
    }

    #[test]
    fn few_files_are_held_and_none_after_the_end() {
        let (_scratch, disk, work, _guard) = fixture();
        for _ in 0..=REMOVED_MAX {
            disk.open("b", OpenMode::Create).and_then(|file| file.truncate(LEN)).unwrap();
            disk.remove("b").unwrap();
        }
        let shared = work.shared.clone();
        assert_eq!(shared.held_bytes(""), removed_max() as u64 * LEN);
        drop(work);
        disk.remove("a").unwrap();
        assert_eq!(shared.held_bytes(""), 0);
    }

    #[test]
    fn a_file_is_synced_while_it_grows_unless_its_owner_syncs() {
        let (_scratch, disk, work, _guard) = fixture();
        let file = disk.file("b", OpenMode::Create).unwrap();
        let bytes = vec![7; UNSYNCED_BYTES_MAX as usize];
        for _ in 0..2 {
            file.write_at(0, &[&bytes]).and_then(|()| file.sync()).unwrap();
        }
        for _ in 0..2 {
            assert!(work.jobs.try_recv().is_err());
            (0..3).for_each(|_| file.write_at(0, &[&bytes]).unwrap());
            step(&work);
            assert!(!file.syncs.as_ref().unwrap().dequeue(), "nothing is left to sync");
        }
    }

    #[test]
    fn a_failed_background_sync_fails_the_next_write_and_sync() {
        let (scratch, disk, work, _guard) = fixture();
        // This device accepts writes, and no sync.
        symlink("/dev/null", scratch.path().join("null")).unwrap();
        let file = disk.open("null", OpenMode::ReadWrite).unwrap();
        let bytes = vec![7; UNSYNCED_BYTES_MAX as usize];
        (0..2).for_each(|_| file.write_at(0, &[&bytes]).unwrap());
        step(&work);
        let [write, sync] = [file.write_at(0, &[b"x"]), file.sync()].map(|result| result.unwrap_err().to_string());
        assert_eq!(write, sync);
    }
}
