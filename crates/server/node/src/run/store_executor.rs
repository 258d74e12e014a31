//! Store's executor, and the store, sync and sweep threads.
//!
//! Jobs run in order, on one thread at a time (see [`super::combiner`]). If Store is idle, the thread that runs Core
//! applies cheap entries inline, so a single write is answered without a thread switch. That thread must stay
//! responsive to peers. Large requests, snapshots and anything else that may block on the disk are therefore
//! left to the store thread.

use super::combiner::{Closed, Combiner, Queue};
use super::deferred_commits::DeferredCommits;
use super::fail::Fatal;
use super::inbox::Inbox;
use super::store_worker::{FLUSH_EVERY, StoreJob, Worker};
use member::core::Input;
use member::store_driver::Sync;
use member::{boot, limits};
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};
use store::SweepStep;

/// The shortest sleep of the store thread, and its polling interval if Store is busy when its timeout expires. A
/// deferred commit interrupts any longer sleep.
const SHORT_SLEEP: Duration = Duration::from_millis(1);

#[derive(Default)]
struct StoreQueue {
    jobs: VecDeque<StoreJob>,
    /// The store thread must be woken for a deferred commit, or it would send the commit too late.
    in_long_sleep: bool,
}

impl Queue for StoreQueue {
    fn has_work(&self) -> bool {
        !self.jobs.is_empty()
    }
}

/// Queues jobs for Store and runs them.
pub struct StoreExecutor {
    combiner: Combiner<StoreQueue, Worker>,
    deferred_commits: Arc<DeferredCommits>,
    fatal: Fatal,
}

impl StoreExecutor {
    /// An executor whose thread also polls `deferred_commits`.
    pub fn new(worker: Worker, deferred_commits: Arc<DeferredCommits>, fatal: Fatal) -> Self {
        Self { combiner: Combiner::new(Some(worker)), deferred_commits, fatal }
    }

    /// Queues a job for the store thread.
    ///
    /// # Errors
    /// If Store has stopped.
    pub fn put(&self, job: StoreJob) -> Result<(), Closed> {
        let mut queue = self.combiner.lock_open()?;
        queue.jobs.push_back(job);
        queue.wake_if_idle();
        Ok(())
    }

    /// Runs a job inline if it is cheap, Store is idle and the queue is empty. Otherwise queues it.
    ///
    /// # Errors
    /// If Store has stopped.
    pub fn run_or_put(&self, job: StoreJob) -> Result<(), Closed> {
        let mut queue = self.combiner.lock_open()?;
        if queue.has_work() || !queue.try_acquire() {
            // The store thread was already woken for the earlier jobs, or the owner will wake it.
            queue.jobs.push_back(job);
            return Ok(());
        }
        drop(queue);

        let declined = match self.combiner.component().as_mut() {
            Some(worker) => worker.try_inline(job),
            None => Some(job),
        };

        let mut queue = self.combiner.lock();
        if let Some(job) = declined {
            // Jobs that were queued in the meantime must not overtake this one.
            queue.jobs.push_front(job);
        }
        queue.release();

        if queue.in_long_sleep && self.deferred_commits.needs_polling() {
            queue.wake();
        }
        Ok(())
    }

    /// The store thread. Runs until it receives [`StoreJob::End`], or the member halts.
    pub fn drive(&self, inbox: &Inbox) {
        /// Drops Store, even after a panic. That ends the sync, sweep and index threads.
        struct Close<'a>(&'a StoreExecutor);

        impl Drop for Close<'_> {
            fn drop(&mut self) {
                let mut queue = self.0.combiner.lock();
                queue.close();
                let _jobs = std::mem::take(&mut queue.jobs);
                drop(queue);
                let _worker = self.0.combiner.component().take();
            }
        }

        let _close = Close(self);
        // The member must halt before Store is dropped.
        let _panics = os::threads::PanicGuard;

        let mut timeout = FLUSH_EVERY;
        let mut flushed = Instant::now();
        loop {
            let job = self.wait(timeout);
            if self.fatal.is_halted() {
                return;
            }

            let is_last = matches!(job, Some(StoreJob::End));
            if let Some(worker) = self.combiner.component().as_mut() {
                let is_busy = job.is_some();
                if let Some(job) = job {
                    worker.work(job);
                }
                if !is_last {
                    worker.sweep_if_due(is_busy);
                }
                if flushed.elapsed() >= FLUSH_EVERY {
                    worker.flush();
                    flushed = Instant::now();
                }
                timeout = worker.idle_timeout();
            }
            self.combiner.lock().release();

            if self.deferred_commits.is_due() {
                inbox.report(Input::SendCommits);
            }
            if is_last {
                break;
            }
        }

        self.combiner.lock().close();
        let worker = self.combiner.component().take();
        if let Some(worker) = worker {
            worker.shut_down();
        }
    }

    /// Acquires Store and returns the next job. Returns `None` after `timeout`, or earlier if deferred commits need
    /// polling. The caller must release Store in both cases. If the member is halted, this may return without Store,
    /// whose owner may have panicked.
    fn wait(&self, timeout: Duration) -> Option<StoreJob> {
        let mut queue = self.combiner.lock();
        // This is read under the lock. A commit deferred earlier shortens the timeout, and for a later one
        // `run_or_put` sees `in_long_sleep`.
        let deadline = Instant::now() + self.deferred_commits.limit_timeout(timeout);

        loop {
            let now = Instant::now();
            if queue.try_acquire_for_work() {
                return queue.jobs.pop_front();
            }

            let is_due = now >= deadline || (queue.in_long_sleep && self.deferred_commits.needs_polling());
            if self.fatal.is_halted() || (is_due && queue.try_acquire()) {
                queue.in_long_sleep = false;
                return None;
            }

            let left = deadline.saturating_duration_since(now);
            queue.in_long_sleep = left > SHORT_SLEEP;
            queue = queue.wait_timeout(left.max(SHORT_SLEEP));
        }
    }
}

/// The sync thread: syncs the revision log, so that applying entries does not wait for it. Exits when Store stops.
pub fn drive_syncs(jobs: &Receiver<Sync>, executor: &StoreExecutor) {
    while let Ok(job) = jobs.recv()
        && !executor.fatal.is_halted()
    {
        let started = Instant::now();
        if let Err(source) = job.0.sync() {
            return executor.fatal.stop(store::Fault::disk(boot::dirs::STORE, source).into());
        }
        crate::metrics::disk::saved(started);
        if executor.put(StoreJob::Synced(job)).is_err() {
            return;
        }
    }
}

/// The sweep thread: reads and copies records after a compaction, so that applying entries does not wait for it. Exits
/// when Store stops.
pub fn drive_sweeps(steps: &Receiver<SweepStep>, executor: &StoreExecutor) {
    while let Ok(mut step) = steps.recv()
        && !executor.fatal.is_halted()
    {
        let started = Instant::now();
        step.run(limits::SWEEP_BYTES);
        if let Some(fault) = step.take_fault() {
            return executor.fatal.stop(fault.into());
        }
        let Ok(mut queue) = executor.combiner.lock_open() else { return };
        // Behind a backlog of entries, compactions would fall behind the writes.
        queue.jobs.push_front(StoreJob::Swept(Box::new(step), started.elapsed()));
        queue.wake_if_idle();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;

    #[test]
    fn commit_deferred_before_the_wait_shortens_the_timeout() {
        let deferred_commits = Arc::new(DeferredCommits::default());
        let executor = StoreExecutor {
            combiner: Combiner::new(None),
            deferred_commits: deferred_commits.clone(),
            fatal: Fatal::default(),
        };
        deferred_commits.set_pending(true);
        let (sender, receiver) = mpsc::channel();
        std::thread::spawn(move || {
            let idle = executor.wait(Duration::from_secs(3_600)).is_none();
            sender.send(idle)
        });
        let idle = receiver.recv_timeout(testkit::TIMEOUT).expect("the wait ends early");
        assert!(idle, "no job was queued");
    }
}
