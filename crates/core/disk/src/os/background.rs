//! Divides long disk operations into short steps for another thread.
//!
//! A sync of the write-ahead log waits for the operations before it in the device's queue. A sync of many megabytes
//! takes tens of milliseconds. So does the removal of a segment, if the file system discards freed blocks. Files are
//! therefore synced while they grow, and removed files are truncated from their end.

use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rustix::fs::OFlags;

use super::OsFile;
use super::changes::lock;
use super::directory::At;

/// A file is synced in the background when it has this many unsynced bytes and is written again.
pub(super) const UNSYNCED_BYTES_MAX: u64 = 2 << 20;
/// The bytes that one truncation frees.
const STEP_BYTES: u64 = 4 << 20;
/// The pause between two truncations, unless a sync ends it.
const STEP_PAUSE: Duration = Duration::from_millis(10);
/// A removed file is closed whole after this many steps at which it could not be truncated.
const ATTEMPTS_MAX: u32 = 500;
/// The most removed files that are held open. Further ones are freed at once.
const REMOVED_MAX: usize = 32;
/// With less free space, removed files are freed at once, because writers may wait for their space.
const FREE_BYTES_MIN: u64 = 1 << 30;

enum Job {
    Sync(OsFile),
    Free(Removed),
}

/// The state that a disk shares with its [`BackgroundWork`].
#[derive(Debug, Default)]
pub(super) struct Background {
    /// `None` while no thread runs the jobs.
    jobs: Mutex<Option<Sender<Job>>>,
    /// For each directory with removals, a flag that its next sync sets.
    removals: Mutex<BTreeMap<String, Arc<AtomicBool>>>,
    /// The length of the queue of removed files.
    removed: AtomicUsize,
    /// The number of calls that are opening a file.
    opening: AtomicUsize,
}

impl Background {
    pub fn start(self: &Arc<Self>) -> (BackgroundWork, BackgroundGuard) {
        let (sender, jobs) = mpsc::channel();
        *lock(&self.jobs) = Some(sender);
        (BackgroundWork { shared: self.clone(), jobs, removed: VecDeque::new() }, BackgroundGuard(self.clone()))
    }

    /// Queues a sync.
    pub fn sync(&self, file: &OsFile) {
        self.send(Job::Sync(file.clone()));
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
        let is_wanted = lock(&self.jobs).is_some()
            && self.removed.load(Ordering::Relaxed) < REMOVED_MAX
            && at.stat().is_ok_and(|found| found.st_size > STEP_BYTES as _);
        let file = is_wanted.then(|| at.open(OFlags::WRONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK).ok()).flatten();
        unlink()?;
        if let Some(file) = file.filter(has_space) {
            let is_durable = lock(&self.removals).entry(dir.to_owned()).or_default().clone();
            self.send(Job::Free(Removed { file, is_durable, attempts: 0 }));
        }
        Ok(())
    }

    /// Runs `sync`, which makes the removals in the directory `dir` durable.
    pub fn sync_dir<E>(&self, dir: &str, sync: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
        let is_durable = lock(&self.removals).remove(dir);
        sync()?;
        is_durable.iter().for_each(|is_durable| is_durable.store(true, Ordering::SeqCst));
        Ok(())
    }

    fn send(&self, job: Job) {
        let jobs = lock(&self.jobs).clone();
        if let Some(jobs) = jobs {
            self.removed.fetch_add(matches!(job, Job::Free(_)).into(), Ordering::Relaxed);
            // Without a receiver, the owner syncs its file, and a removed file is freed here.
            let _ = jobs.send(job);
        }
    }
}

/// An open file that has lost its name.
struct Removed {
    file: File,
    /// Until this is set, a power loss could bring the name back.
    is_durable: Arc<AtomicBool>,
    attempts: u32,
}

impl Removed {
    /// Frees a part of the file, unless anyone can still read it. Returns false if the file should be closed.
    fn shrink(&mut self, is_opening: bool) -> bool {
        // A backup may have another link to the file.
        let found = self.file.metadata().ok().filter(|found| found.nlink() == 0 && has_space(&self.file));
        let (Some(found), Ok(is_shared)) = (found, os::is_open_elsewhere(&self.file)) else { return false };
        if is_shared || is_opening || !self.is_durable.load(Ordering::SeqCst) {
            self.attempts += 1;
            return self.attempts < ATTEMPTS_MAX;
        }
        found.len() > STEP_BYTES && self.file.set_len(found.len() - STEP_BYTES).is_ok()
    }
}

fn has_space(file: &File) -> bool {
    rustix::fs::fstatvfs(file).is_ok_and(|stats| stats.f_bavail.saturating_mul(stats.f_frsize) >= FREE_BYTES_MIN)
}

/// The background work of an [`OsDisk`](super::OsDisk). Nothing depends on it for its durability.
pub struct BackgroundWork {
    shared: Arc<Background>,
    jobs: Receiver<Job>,
    removed: VecDeque<Removed>,
}

impl BackgroundWork {
    /// Works on the calling thread until the [`BackgroundGuard`] is dropped.
    pub fn run(mut self) {
        while self.step() {}
    }

    /// Waits for a job or for the end of a pause. Returns false if no job can follow.
    fn step(&mut self) -> bool {
        let job = match self.removed.is_empty() {
            true => self.jobs.recv().map_err(RecvTimeoutError::from),
            false => self.jobs.recv_timeout(STEP_PAUSE),
        };
        match job {
            Ok(Job::Sync(file)) => file.sync_in_background(),
            Ok(Job::Free(removed)) => self.removed.push_back(removed),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return false,
        }
        if let Some(mut removed) = self.removed.pop_front() {
            if removed.shrink(self.shared.opening.load(Ordering::SeqCst) > 0) {
                self.removed.push_back(removed);
            } else {
                self.shared.removed.fetch_sub(1, Ordering::Relaxed);
            }
        }
        true
    }
}

/// Ends the [`BackgroundWork`] of a disk when it is dropped.
#[derive(Debug)]
pub struct BackgroundGuard(Arc<Background>);

impl Drop for BackgroundGuard {
    fn drop(&mut self) {
        *lock(&self.0.jobs) = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Disk, DiskFile, OpenMode, OsDisk};

    const LEN: u64 = 3 * STEP_BYTES;

    /// A disk with the closed file `a`.
    fn fixture() -> (tempfile::TempDir, OsDisk, BackgroundWork, BackgroundGuard) {
        let scratch = tempfile::tempdir().unwrap();
        let disk = OsDisk::new(scratch.path()).unwrap();
        disk.open("a", OpenMode::Create).unwrap().truncate(LEN).unwrap();
        let (work, guard) = disk.background();
        (scratch, disk, work, guard)
    }

    /// The length of the removed file after one step, if it is still open.
    fn step(work: &mut BackgroundWork) -> Option<u64> {
        assert!(work.step());
        work.removed.front().map(|removed| removed.file.metadata().unwrap().len())
    }

    #[test]
    fn a_file_is_freed_in_steps_once_its_removal_is_durable() {
        let remove = |disk: &OsDisk| disk.remove("a");
        let replace = |disk: &OsDisk| disk.open("b", OpenMode::Create).and_then(|_| disk.rename("b", "a"));
        for unlink in [remove, replace] {
            let (_scratch, disk, mut work, guard) = fixture();
            unlink(&disk).unwrap();
            assert_eq!(step(&mut work), Some(LEN));
            disk.sync_dir("").unwrap();
            assert_eq!(disk.background.open(|| step(&mut work)), Some(LEN));
            assert_eq!([(); 3].map(|()| step(&mut work)), [Some(2 * STEP_BYTES), Some(STEP_BYTES), None]);
            assert_eq!(disk.background.removed.load(Ordering::Relaxed), 0);
            drop(guard);
            assert!(!work.step());
        }
    }

    #[test]
    fn a_reader_keeps_the_whole_file() {
        let (scratch, disk, mut work, _guard) = fixture();
        let reader = File::open(scratch.path().join("a")).unwrap();
        disk.remove("a").and_then(|()| disk.sync_dir("")).unwrap();
        assert_eq!(step(&mut work), Some(LEN));
        work.removed[0].attempts = ATTEMPTS_MAX - 1;
        assert_eq!((step(&mut work), reader.metadata().unwrap().len()), (None, LEN));
    }

    #[test]
    fn a_linked_file_stays_whole() {
        let (scratch, disk, mut work, _guard) = fixture();
        let [file, hard, symbolic] = ["a", "hard", "symbolic"].map(|name| scratch.path().join(name));
        std::fs::hard_link(file, &hard).unwrap();
        std::os::unix::fs::symlink(&hard, symbolic).unwrap();
        disk.remove("symbolic").and_then(|()| disk.remove("a")).and_then(|()| disk.sync_dir("")).unwrap();
        assert_eq!((step(&mut work), hard.metadata().unwrap().len()), (None, LEN));
        assert!(work.jobs.try_recv().is_err());
    }

    #[test]
    fn only_a_limited_number_of_files_is_held() {
        let (_scratch, disk, work, _guard) = fixture();
        for _ in 0..=REMOVED_MAX {
            disk.open("b", OpenMode::Create).and_then(|file| file.truncate(LEN)).unwrap();
            disk.remove("b").unwrap();
        }
        assert_eq!(work.jobs.try_iter().count(), REMOVED_MAX);
    }

    #[test]
    fn a_file_is_synced_while_it_grows_unless_its_owner_syncs() {
        let (_scratch, disk, mut work, _guard) = fixture();
        let (file, bytes) = (disk.open("b", OpenMode::Create).unwrap(), vec![7; UNSYNCED_BYTES_MAX as usize]);
        for _ in 0..2 {
            file.write_at(0, &[&bytes]).and_then(|()| file.sync()).unwrap();
        }
        assert!(work.jobs.try_recv().is_err());
        for _ in 0..2 {
            (0..3).for_each(|_| file.write_at(0, &[&bytes]).unwrap());
            assert!(work.step() && work.jobs.try_recv().is_err(), "one sync is queued");
            assert_eq!(file.syncs.unsynced_bytes.load(Ordering::Relaxed), 0);
        }
    }
}
