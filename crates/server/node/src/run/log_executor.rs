//! Log's executor. It implements group commit: one write and one fdatasync for all queued appends.
//!
//! Jobs run in order, on one thread at a time (see [`super::combiner`]). Usually that is the log thread, because
//! threads that serve clients or receive heartbeats must not block on the disk.
//!
//! The exception is the thread that receives the leader's appends (see [`peer`]). Inside
//! [`LogExecutor::write_after`] it writes small appends inline if the queue is empty and Log has been idle for a while.
//! A single entry is then received, written and acknowledged by one thread.

use super::combiner::{Closed, Combiner, Queue};
use super::fail::{Fatal, LogKind};
use super::inbox::Inbox;
use member::core::Input;
use member::log::{Log, Release};
use member::{Fault, limits};
use raft::{Append, AppendMark};
use std::cell::Cell;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// The size limit of an inline append. For larger ones the disk costs more than the switch to the log thread, which
/// can also batch them with later appends.
const INLINE_BYTES_MAX: usize = 4 << 10;
/// How long Log must have been idle before an inline write. If appends arrive faster, the receiving thread should keep
/// reading while the disk is busy, which gives larger batches. Each millisecond of the last write adds twice this
/// time. Otherwise a slow disk would sync the appends in the socket one by one, and fall ever further behind.
const MIN_IDLE: Duration = Duration::from_micros(100);
/// The duration of a longer write shows the disk's bandwidth rather than its latency.
const TIMED_BYTES_MAX: usize = 512 << 10;
/// An inline write takes no further jobs once it has this many appends.
const INLINE_APPENDS_MAX: usize = 4;

/// Work for Log.
#[derive(Debug)]
pub enum LogJob {
    /// Write these appends, then report the durable position.
    Append(Vec<Append>),
    /// Entries may be deleted.
    Release(Release),
}

impl LogJob {
    fn bytes(&self) -> usize {
        let LogJob::Append(appends) = self else { return 0 };
        appends.iter().flat_map(|append| &append.entries).map(|entry| entry.data.len() + 64).sum()
    }

    fn is_small(&self) -> bool {
        matches!(self, LogJob::Append(_)) && self.bytes() <= INLINE_BYTES_MAX
    }
}

/// Whether the current thread may write inline, with the address of the executor that this applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Inline {
    Forbidden,
    Allowed(usize),
    /// The thread owns Log. It writes at the end of [`LogExecutor::write_after`], when it no longer owns Core.
    Acquired(usize),
}

thread_local! {
    static INLINE: Cell<Inline> = const { Cell::new(Inline::Forbidden) };
}

#[derive(Default)]
struct LogQueue {
    jobs: VecDeque<LogJob>,
    /// When Log was last released.
    idle_since: Option<Instant>,
}

impl Queue for LogQueue {
    fn has_work(&self) -> bool {
        !self.jobs.is_empty()
    }
}

/// Queues jobs for Log and runs them.
pub struct LogExecutor {
    combiner: Combiner<LogQueue, Log>,
    inbox: Arc<Inbox>,
    fatal: Fatal,
    min_idle: Duration,
    /// The duration of the last write with a sync, in milliseconds.
    write_ms: AtomicU16,
    /// See [`LogExecutor::take_shortest_sync`]. In microseconds; `u32::MAX` stands for `None`.
    shortest_sync: AtomicU32,
}

/// Ownership of Log, released on drop. A panic of the owner closes the executor.
struct Owner<'a>(&'a LogExecutor);

impl Drop for Owner<'_> {
    fn drop(&mut self) {
        let mut queue = self.0.combiner.lock();
        queue.idle_since = Some(Instant::now());
        if thread::panicking() {
            queue.close();
        }
        queue.release();
    }
}

impl LogExecutor {
    /// An executor that reports durable positions to `inbox`.
    pub fn new(log: Log, inbox: Arc<Inbox>, fatal: Fatal) -> LogExecutor {
        LogExecutor {
            combiner: Combiner::new(Some(log)),
            inbox,
            fatal,
            min_idle: MIN_IDLE,
            write_ms: AtomicU16::new(0),
            shortest_sync: AtomicU32::new(u32::MAX),
        }
    }

    /// Queues a job. Never blocks on the disk.
    ///
    /// # Errors
    /// If the executor is closed.
    pub fn put(&self, job: LogJob) -> Result<(), Closed> {
        let may_inline = INLINE.get() == Inline::Allowed(self.address()) && job.is_small();

        let mut queue = self.combiner.lock_open()?;
        if may_inline
            && queue.is_idle()
            && !queue.has_work()
            && queue.idle_since.is_none_or(|since| since.elapsed() >= self.required_idle())
            && queue.try_acquire()
        {
            INLINE.set(Inline::Acquired(self.address()));
        }

        queue.jobs.push_back(job);
        queue.wake_if_idle();
        Ok(())
    }

    /// How long Log must have been idle before an inline write, which grows with `write_ms`. See [`MIN_IDLE`].
    fn required_idle(&self) -> Duration {
        let write_ms = u32::from(self.write_ms.load(Ordering::Relaxed));
        self.min_idle * (1 + 2 * write_ms)
    }

    /// Runs `work`, then writes the appends that it has queued, if they qualify for an inline write.
    ///
    /// This blocks on the disk. The caller must hold no lock, own no component, and have no urgent work.
    pub fn write_after<R>(&self, work: impl FnOnce() -> R) -> R {
        /// Resets `INLINE` and releases Log, even if `work` panics.
        struct Scope<'a>(&'a LogExecutor);

        impl<'a> Scope<'a> {
            fn take_owner(&self) -> Option<Owner<'a>> {
                let acquired = INLINE.replace(Inline::Forbidden) == Inline::Acquired(self.0.address());
                acquired.then(|| Owner(self.0))
            }
        }

        impl Drop for Scope<'_> {
            fn drop(&mut self) {
                drop(self.take_owner());
            }
        }

        assert_eq!(INLINE.replace(Inline::Allowed(self.address())), Inline::Forbidden, "write_after is not nested");
        let scope = Scope(self);
        let done = work();

        if let Some(owner) = scope.take_owner() {
            self.write_inline(owner);
        }
        done
    }

    /// The log thread. Runs until the executor is closed and drained, or a write fails.
    pub fn drive(&self) {
        let mut batch: Vec<Append> = Vec::new();
        while let Some((owner, release)) = self.wait(&mut batch) {
            let mark = match self.fatal.retry_while_full(LogKind::WriteAhead, || self.write(&batch)) {
                Ok(mark) => mark,
                Err(fault) => return self.fatal.stop(fault),
            };
            batch.clear();

            if let Some(release) = release
                && !self.fatal.is_halted()
            {
                match self.with_log(|log| log.release(release)) {
                    // It continues with the next batch, unless a newer one replaces it.
                    Ok(true) => self.combiner.lock().jobs.push_front(LogJob::Release(release)),
                    Ok(false) => {}
                    Err(fault) => return self.fatal.stop(fault),
                }
            }
            drop(owner);

            let Some(mark) = mark else { continue };
            if self.combiner.lock().jobs.is_empty() {
                self.inbox.report(Input::Appended(mark));
            } else {
                // Running Core on this thread would delay the next batch.
                self.inbox.report_without_running(Input::Appended(mark));
            }
        }
    }

    /// Ends the log with the mark of an orderly stop, after [`LogExecutor::drive`]. The next start concludes from that
    /// mark that the revision log was synced, so it is written only if `is_store_synced`.
    pub fn finish(&self, is_store_synced: bool) {
        if let Some(log) = self.combiner.component().take()
            && is_store_synced
            && !self.fatal.is_halted()
            && let Err(fault) = log.close()
        {
            tracing::warn!(error = %fault, "the write-ahead log was not closed cleanly; nothing is lost");
        }
    }

    /// Rejects further jobs. Queued jobs are still written.
    pub fn close(&self) {
        self.combiner.lock().close();
    }

    /// Waits for jobs, acquires Log and fills `batch`. Also returns what may be deleted after the write. Returns `None`
    /// at shutdown.
    fn wait(&self, batch: &mut Vec<Append>) -> Option<(Owner<'_>, Option<Release>)> {
        let mut queue = self.combiner.wait_for_work()?;

        let mut bytes = 0;
        let mut release = None;
        while bytes < limits::LOG_BATCH_BYTES_MAX
            && let Some(job) = queue.jobs.pop_front()
        {
            bytes += job.bytes();
            match job {
                LogJob::Append(appends) => batch.extend(appends),
                LogJob::Release(newest) => release = Some(newest),
            }
        }

        Some((Owner(self), release))
    }

    /// Writes one batch of small appends from the front of the queue.
    fn write_inline(&self, owner: Owner<'_>) {
        let mut batch = Vec::new();
        let mut queue = self.combiner.lock();
        while let Some(job) = queue.jobs.pop_front_if(|job| job.is_small() && batch.len() < INLINE_APPENDS_MAX) {
            if let LogJob::Append(appends) = job {
                batch.extend(appends);
            }
        }
        drop(queue);

        match self.write(&batch) {
            Ok(mark) => {
                drop(owner);
                if let Some(mark) = mark {
                    self.inbox.report(Input::Appended(mark));
                }
            }
            // Only the log thread may wait for free space.
            Err(fault) if fault.is_full() => self.combiner.lock().jobs.push_front(LogJob::Append(batch)),
            Err(fault) => self.fatal.stop(fault),
        }
    }

    /// The shortest duration of a write with a sync since the last call.
    pub fn take_shortest_sync(&self) -> Option<Duration> {
        let micros = self.shortest_sync.swap(u32::MAX, Ordering::Relaxed);
        (micros < u32::MAX).then(|| Duration::from_micros(micros.into()))
    }

    /// Appends a batch with one write and one sync. A halted member drops it, because a sync can succeed after an
    /// earlier one has lost data.
    fn write(&self, batch: &[Append]) -> Result<Option<AppendMark>, Fault> {
        if self.fatal.is_halted() {
            return Ok(None);
        }

        self.with_log(|log| {
            let mut timed = crate::metrics::disk::WalWrite::begin();
            let mark = log.append_with(batch, || timed.begin_sync())?;

            batch.iter().for_each(|append| super::raft_log::on_dropped(&append.dropped));
            if batch.iter().any(|append| append.must_sync) {
                self.record_sync(batch, timed.started.elapsed());
            }
            if mark.is_some() {
                let entries = batch.iter().flat_map(|append| &append.entries).map(|entry| &entry.data[..]);
                traces::proposal::written(entries, timed.started, timed.written);
                timed.end(log.stats());
            }

            Ok(mark)
        })
    }

    /// Records how long it took to write and sync `batch`.
    fn record_sync(&self, batch: &[Append], took: Duration) {
        self.write_ms.store(took.as_millis().try_into().unwrap_or(u16::MAX), Ordering::Relaxed);

        let bytes: usize = batch.iter().flat_map(|append| &append.entries).map(|entry| entry.data.len()).sum();
        if bytes <= TIMED_BYTES_MAX {
            self.shortest_sync.fetch_min(took.as_micros().try_into().unwrap_or(u32::MAX), Ordering::Relaxed);
        }
    }

    /// The caller must own Log.
    fn with_log<R>(&self, act: impl FnOnce(&mut Log) -> R) -> R {
        let _panics = os::threads::PanicGuard;
        act(self.combiner.component().as_mut().expect("Log is not closed while it has an owner"))
    }

    /// Identifies this executor among those in the process.
    fn address(&self) -> usize {
        std::ptr::from_ref(self).addr()
    }
}

#[cfg(test)]
mod tests;
