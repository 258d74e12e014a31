//! Disk error handling: writes are retried while the disk is full, and any other fault halts the member.
//!
//! A halted member writes, syncs and acknowledges nothing more. Each component checks [`Fatal::is_halted`] before it
//! acts, and the disk is frozen for jobs in progress. This does not depend on unwinding
//! (`docs/decisions/022-one-start-path.md`).

use super::file_check;
use crate::halt::Halt;
use disk::{OsDisk, PathAndReason};
use member::core::Rollback;
use member::ids::MemberId;
use member::{Fault, limits};
use parking_lot::Mutex;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, mpsc};
use std::time::{Duration, Instant};
use store::BlockedSweep;
use tokio::sync::Notify;

/// Advice for the operator when the disk is full.
pub const DISK_FULL_ADVICE: &str =
    "free up space on that file system (df and df -i show it), enlarge it, or raise the quota on it";

/// The two logs whose writes can fail on a full disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogKind {
    /// The write-ahead log.
    WriteAhead = 1,
    /// The revision log.
    Revisions = 2,
}

impl LogKind {
    fn name(self) -> &'static str {
        match self {
            LogKind::WriteAhead => "write-ahead log",
            LogKind::Revisions => "revision log",
        }
    }
}

/// When a log started to wait for free space, and when that was last logged.
#[derive(Clone, Copy, Debug)]
struct Waiting {
    since: Instant,
    logged: Instant,
}

/// Called once, by the thread that halts a member. That thread may hold any lock of the member. There is no failure if a
/// shutdown finds the disk full.
pub type OnHalt = Arc<dyn Fn(Option<Halt>) + Send + Sync>;

/// The fault handler of a member, shared by all its threads.
#[derive(Clone, Default)]
pub struct Fatal {
    /// One bit for each log that is waiting for free space.
    full: Arc<AtomicU8>,
    /// Notified when the last bit of `full` is cleared.
    space_available: Arc<Notify>,
    /// Total size of the commands that are waiting for free space.
    queued_bytes: Arc<AtomicUsize>,
    waiting: Arc<[Mutex<Option<Waiting>>; 2]>,
    /// The time of the last warning about space that cannot be reclaimed.
    last_reclaim_warning: Arc<Mutex<Option<Instant>>>,
    data_dir: PathBuf,
    /// The disk whose files are checked for changes by other programs.
    disk: Option<OsDisk>,
    stopping: Arc<AtomicBool>,
    halted: Arc<AtomicBool>,
    on_halt: Option<OnHalt>,
    /// The first file of Store that could not be read.
    damaged: Arc<OnceLock<String>>,
}

/// Counts a command as waiting for free space until it is dropped.
#[derive(Debug)]
pub struct Queued {
    bytes: usize,
    total: Arc<AtomicUsize>,
}

impl Drop for Queued {
    fn drop(&mut self) {
        self.total.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// The interval between write attempts while the disk is full.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// The interval between log lines about a full disk.
const FULL_LOG_INTERVAL: Duration = Duration::from_secs(30);
/// The interval between warnings about space that cannot be reclaimed.
const RECLAIM_LOG_INTERVAL: Duration = Duration::from_secs(300);
/// How long the report of a halt waits for the disk, and then for the log.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);

impl Fatal {
    /// `stopping` is set when the member begins to shut down.
    pub fn new(data_dir: &Path, stopping: Arc<AtomicBool>) -> Fatal {
        // Log absolute paths: the operator may not know the working directory.
        let data_dir = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.to_owned());
        Fatal { data_dir, stopping, ..Fatal::default() }
    }

    /// The handler of a member, with the check for files that another program has replaced or deleted.
    pub fn of_member(disk: &OsDisk, stopping: Arc<AtomicBool>, on_halt: OnHalt) -> Fatal {
        Fatal { disk: Some(disk.clone()), on_halt: Some(on_halt), ..Fatal::new(disk.root(), stopping) }
    }

    /// Halts the member if files are replaced or deleted. Returns when the sender of `stop` is dropped.
    pub fn check_files(&self, stop: &mpsc::Receiver<()>, after_check: impl FnMut()) {
        if let Some(message) =
            self.disk.as_ref().and_then(|disk| file_check::run(disk, &self.stopping, stop, after_check))
            && self.halt()
        {
            self.report(Halt::FilesLost(message));
        }
    }

    /// Whether the member must not write or acknowledge anything more.
    #[inline]
    pub fn is_halted(&self) -> bool {
        self.halted.load(Ordering::Relaxed)
    }

    /// Whether the disk is full. Writes are refused while it is.
    pub fn is_full(&self) -> bool {
        self.full.load(Ordering::Relaxed) != 0
    }

    /// Waits until the disk is not full.
    pub async fn until_space(&self) {
        let mut notified = std::pin::pin!(self.space_available.notified());
        loop {
            // Register before checking, so that a notification in between is not lost.
            notified.as_mut().enable();
            if !self.is_full() {
                return;
            }
            notified.as_mut().await;
            notified.set(self.space_available.notified());
        }
    }

    /// Counts a command of size `bytes` as waiting for free space. Returns `None` if that exceeds the limit.
    pub fn queue(&self, bytes: usize) -> Option<Queued> {
        let before = self.queued_bytes.fetch_add(bytes, Ordering::Relaxed);
        let queued = Queued { bytes, total: self.queued_bytes.clone() };
        (before + bytes <= fair::memory::ENTRIES.scale(limits::PROPOSAL_BYTES_MAX)).then_some(queued)
    }

    /// Retries `write` while the disk is full. A retry must overwrite anything that a failed attempt has written.
    ///
    /// # Errors
    /// Any other failure, or a full disk during shutdown.
    pub fn retry_while_full<T, E: Into<Fault>>(
        &self,
        kind: LogKind,
        mut write: impl FnMut() -> Result<T, E>,
    ) -> Result<T, Fault> {
        loop {
            match write().map_err(Into::into) {
                Err(fault) if fault.is_full() => {
                    if !self.wait(kind, fault.disk_error()) {
                        return Err(fault);
                    }
                }
                done => {
                    self.written(kind);
                    return done;
                }
            }
        }
    }

    /// Marks the disk as full and sleeps for one retry interval. Returns whether to retry.
    ///
    /// During shutdown the member halts instead. No acknowledged write is lost by that.
    pub fn wait(&self, kind: LogKind, cause: Option<PathAndReason<'_>>) -> bool {
        if self.stopping.load(Ordering::Relaxed) {
            if self.halt() {
                tracing::warn!("stopping with a full disk; nothing that was acknowledged is lost");
                self.on_halt.iter().for_each(|on_halt| on_halt(None));
            }
            return false;
        }
        self.full.fetch_or(kind as u8, Ordering::Relaxed);
        if let Some(waited) = record_wait(&mut self.waiting(kind), Instant::now()) {
            let log = kind.name();
            let (file, reason) = cause.map(|cause| (self.data_dir.join(cause.file), cause.reason)).unzip();
            tracing::error!(
                waited = (!waited.is_zero()).then(|| tracing::field::debug(whole_seconds(waited))),
                file = file.as_deref().map(|file| tracing::field::display(file.display())),
                error = reason.map(tracing::field::display),
                advice = DISK_FULL_ADVICE,
                "no space left on device: writes to the {log} wait, and clients are refused until space is available"
            );
        }
        std::thread::sleep(RETRY_INTERVAL);
        !self.is_halted()
    }

    /// Records a successful write, which shows that the log has space.
    pub fn written(&self, kind: LogKind) {
        if self.full.load(Ordering::Relaxed) & kind as u8 != 0 {
            self.full.fetch_and(!(kind as u8), Ordering::Relaxed);
            if !self.is_full() {
                self.space_available.notify_waiters();
            }
            let waited = self.waiting(kind).take().map(|waiting| whole_seconds(waiting.since.elapsed()));
            tracing::warn!(
                waited = waited.map(tracing::field::debug),
                "disk space is available again; writes to the {} resume",
                kind.name()
            );
        }
    }

    /// Logs a rate-limited warning if there is too little free space to rewrite the files that contain deleted data.
    pub fn warn_if_unreclaimable(&self, held: Option<BlockedSweep>) {
        let Some(BlockedSweep { dead_bytes, required_bytes: needs_bytes, free_bytes }) = held else { return };
        let mut last_warning = self.last_reclaim_warning.lock();
        if last_warning.is_some_and(|at| at.elapsed() < RECLAIM_LOG_INTERVAL) {
            return;
        }
        *last_warning = Some(Instant::now());
        tracing::warn!(
            "data-dir" = %self.data_dir.display(),
            "deleted-bytes" = dead_bytes,
            "free-bytes" = free_bytes,
            "needed-free-bytes" = needs_bytes,
            advice = DISK_FULL_ADVICE,
            "deleted data still takes up disk space: there is too little free space to rewrite its files"
        );
    }

    /// Halts the member and reports the fault. A restart recovers from the write-ahead log, or refuses damaged data.
    ///
    /// The caller must not release the failed component before this.
    #[cold]
    pub fn stop(&self, fault: Fault) {
        if !self.halt() {
            return;
        }
        if let Fault::Store(store::Fault::Corrupt { file, .. }) = &fault {
            self.damaged.get_or_init(|| file.clone());
        }
        let (fatal, may_be_loss) = (self.clone(), is_sign_of_loss(&fault));
        let loss = isolated(move || {
            fatal.remove_index_if_damaged();
            // The fault may be the result of a loss that the periodic check has not seen yet.
            fatal.disk.as_ref().filter(|_| may_be_loss).and_then(file_check::loss)
        });
        self.report(match loss.flatten() {
            Some(loss) => Halt::FilesLost(format!("{fault}; {loss}")),
            None => Halt::Fault { fault },
        });
    }

    /// Like [`Fatal::stop`], for a request that could not read the store.
    #[cold]
    pub fn read_failed(&self, fault: store::Fault) {
        // A bad sector is damage too. A failed write is not, so `stop` keeps the index file after an I/O error.
        if let store::Fault::Disk { file, .. } = &fault {
            self.damaged.get_or_init(|| file.clone());
        }
        self.stop(fault.into());
    }

    /// Writes the marker that refuses the next start, and halts the member.
    #[cold]
    pub fn rolled_back(&self, id: MemberId, rollback: Rollback) {
        let disk = self.disk.clone();
        isolated(move || {
            if let Some(Err(error)) = disk.map(|disk| member::boot::rollback::mark(&disk, rollback)) {
                tracing::error!(%error, "cannot record the rollback; do not restart this member with its data");
            }
        });
        self.stop(Fault::RolledBack { id: id.0 });
    }

    /// Halts the member because the current thread is panicking.
    pub fn panicked(&self) {
        if self.halt() {
            self.report(Halt::Panic(std::thread::current().name().unwrap_or("<unnamed>").to_owned()));
        }
    }

    /// Makes the next start read all segments, if one of them is damaged.
    pub fn remove_index_if_damaged(&self) {
        if let Some((disk, file)) = self.disk.as_ref().zip(self.damaged.get()) {
            store::remove_index_of(disk, file);
        }
    }

    /// Halts the member without a report. Returns false if it was halted already.
    pub fn halt(&self) -> bool {
        let is_first = !self.halted.swap(true, Ordering::SeqCst);
        self.stopping.store(true, Ordering::SeqCst);
        self.disk.iter().for_each(OsDisk::freeze);
        is_first
    }

    fn report(&self, halt: Halt) {
        let (data_dir, error) = (self.data_dir.clone(), halt.to_string());
        // Operators match this text, so it is the same in a library.
        isolated(
            move || tracing::error!("data-dir" = %data_dir.display(), %error, "fatal error; this member is exiting"),
        );
        if let Some(on_halt) = &self.on_halt {
            on_halt(Some(halt));
        }
    }

    fn waiting(&self, kind: LogKind) -> parking_lot::MutexGuard<'_, Option<Waiting>> {
        self.waiting[kind as usize - 1].lock()
    }
}

/// Runs a step that must not prevent the report of a halt. Returns `None` if it hangs or panics.
fn isolated<T: Send + 'static>(step: impl FnOnce() -> T + Clone + Send + 'static) -> Option<T> {
    let ((sender, result), for_thread) = (mpsc::channel(), step.clone());
    match os::threads::spawn("halt", move || drop(sender.send(for_thread()))) {
        Ok(()) => result.recv_timeout(REPORT_TIMEOUT).ok(),
        Err(_) => std::panic::catch_unwind(std::panic::AssertUnwindSafe(step)).ok(),
    }
}

/// False for the errors of a failing disk, on which a further check could hang.
fn is_sign_of_loss(fault: &Fault) -> bool {
    use std::io::ErrorKind::{AlreadyExists, NotFound, StaleNetworkFileHandle, UnexpectedEof};
    fault.disk_error().is_none_or(|error| {
        matches!(error.reason.kind(), AlreadyExists | NotFound | StaleNetworkFileHandle | UnexpectedEof)
    })
}

/// Records that a log is waiting. Returns the time waited so far if a log line is due.
fn record_wait(waiting: &mut Option<Waiting>, now: Instant) -> Option<Duration> {
    let known = waiting.get_or_insert(Waiting { since: now, logged: now });
    let waited = now - known.since;
    if !waited.is_zero() && now - known.logged < FULL_LOG_INTERVAL {
        return None;
    }
    known.logged = now;
    Some(waited)
}

fn whole_seconds(time: Duration) -> Duration {
    Duration::from_secs(time.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_disk_is_logged_immediately_and_then_periodically() {
        let (mut waiting, start) = (None, Instant::now());
        let mut logged_at = |tenths: u64| record_wait(&mut waiting, start + Duration::from_millis(100 * tenths));
        let logged: Vec<(u64, Duration)> = (0..1_000).filter_map(|at| Some((at, logged_at(at)?))).collect();
        assert_eq!(logged, [0, 300, 600, 900].map(|at| (at, Duration::from_secs(at / 10))));
    }

    #[tokio::test]
    async fn waiters_are_notified_when_both_logs_have_space() {
        let fatal = Fatal::new(Path::new("data"), Arc::default());
        fatal.until_space().await;
        fatal.wait(LogKind::WriteAhead, None);
        fatal.wait(LogKind::Revisions, None);
        let mut until = std::pin::pin!(fatal.until_space());
        let mut waits =
            async || tokio::select! { biased; () = &mut until => false, () = std::future::ready(()) => true };
        assert!(waits().await);
        fatal.written(LogKind::WriteAhead);
        assert!(waits().await, "the other log is still waiting");
        fatal.written(LogKind::Revisions);
        assert!(!waits().await);
    }

    #[test]
    fn commands_waiting_for_space_are_bounded() {
        let fatal = Fatal::default();
        let half = limits::PROPOSAL_BYTES_MAX / 2;
        let waiting = [fatal.queue(half), fatal.queue(half)];
        assert!(waiting.iter().all(Option::is_some));
        assert!(fatal.queue(1).is_none());
        drop(waiting);
        assert!(fatal.queue(2 * half).is_some() && fatal.queue(2 * half + 1).is_none());
        assert_eq!(fatal.queued_bytes.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn each_log_tracks_its_own_wait() {
        let fatal = Fatal::new(Path::new("data"), Arc::default());
        assert!(fatal.data_dir.is_absolute());
        fatal.wait(LogKind::WriteAhead, None);
        fatal.wait(LogKind::Revisions, None);
        let since = fatal.waiting(LogKind::WriteAhead).expect("the log is waiting").since;
        fatal.wait(LogKind::WriteAhead, None);
        assert_eq!(fatal.waiting(LogKind::WriteAhead).expect("the log is waiting").since, since);
        fatal.written(LogKind::WriteAhead);
        assert!(fatal.is_full() && fatal.waiting(LogKind::WriteAhead).is_none());
        fatal.wait(LogKind::WriteAhead, None);
        assert!(fatal.waiting(LogKind::WriteAhead).expect("the log is waiting").since > since);
        fatal.written(LogKind::WriteAhead);
        fatal.written(LogKind::Revisions);
        assert!(!fatal.is_full());
    }
}
