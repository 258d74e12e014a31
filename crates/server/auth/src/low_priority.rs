//! Runs a computation at the lowest priority without letting it starve.
//!
//! On a busy processor such a thread gets about 1% of the time, and it needs privileges to raise its priority again.
//! So the calling thread keeps its priority and passes the computation to a second thread. If the result is late, the
//! caller computes it itself. This also keeps the second thread away from the locks that edge threads wait for.
//!
//! The low priority is meant to protect the other requests of this process. If the whole process hardly runs, other
//! programs have the processors, and the caller takes over without waiting for the timeout.

use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// How often the caller checks that the process runs. It spans at least two ticks of the scheduler.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// A process hardly runs if it uses less than this part of one processor.
const RUNNING_SHARE_MIN: f32 = 0.25;

type Job = dyn Fn() + Send + Sync;

thread_local! {
    /// The queue of this thread's low-priority thread. Both threads exit together.
    static JOBS: SyncSender<Weak<Job>> = start();
}

/// Blocks until `work` is done. It runs on the calling thread too, after `timeout` at the latest, so it must have no
/// side effects.
pub(super) fn run<T: Send + 'static>(timeout: Duration, work: impl Fn() -> T + Clone + Send + Sync + 'static) -> T {
    let (sender, receiver) = sync_channel(1);
    let copy = work.clone();
    let job: Arc<Job> = Arc::new(move || drop(sender.send(copy())));

    // The caller also waits if the job is not accepted. That limits the share of time at normal priority.
    let _ = JOBS.with(|jobs| jobs.try_send(Arc::downgrade(&job)));
    let result = wait_while_running(&receiver, timeout, os::processor_time);
    drop(job);
    result.unwrap_or_else(work)
}

/// Waits for the result until `timeout`, or until `processor_time` shows that the process hardly runs.
fn wait_while_running<T>(result: &Receiver<T>, timeout: Duration, processor_time: impl Fn() -> Duration) -> Option<T> {
    let started = Instant::now();
    let used_before = processor_time();

    loop {
        let left = timeout.saturating_sub(started.elapsed());
        if let Ok(result) = result.recv_timeout(left.min(CHECK_INTERVAL)) {
            return Some(result);
        }

        let waited = started.elapsed();
        let used = processor_time().saturating_sub(used_before);
        if waited >= timeout || used < waited.mul_f32(RUNNING_SHARE_MIN) {
            return None;
        }
    }
}

fn start() -> SyncSender<Weak<Job>> {
    let (sender, jobs) = sync_channel::<Weak<Job>>(1);
    // Without the thread, every computation times out and runs on the caller.
    let _ = os::threads::spawn("low-priority", move || {
        if let Err(error) = os::lower_thread_priority() {
            tracing::warn!(%error, "cannot lower the priority of password checks");
        }
        jobs.iter().filter_map(|job| job.upgrade()).for_each(|job| job());
    });
    sender
}

#[cfg(test)]
mod tests {
    use super::*;
    use parking_lot::Mutex;
    use std::cell::Cell;
    use std::thread;

    #[test]
    #[cfg(target_os = "linux")]
    fn only_the_computation_has_the_lowest_priority() {
        let nice = || rustix::process::getpriority_process(None).unwrap();
        let before = nice();

        let (sender, receiver) = sync_channel(1);
        let job: Arc<Job> = Arc::new(move || sender.send(nice()).unwrap());
        JOBS.with(|jobs| jobs.send(Arc::downgrade(&job))).unwrap();

        assert_eq!(receiver.recv(), Ok(19));
        assert_eq!(nice(), before);
    }

    #[test]
    fn the_caller_does_not_wait_for_the_timeout_while_the_process_gets_no_time() {
        let (_sender, receiver) = sync_channel::<()>(1);
        assert_eq!(wait_while_running(&receiver, Duration::MAX, || Duration::ZERO), None);
    }

    #[test]
    fn the_caller_waits_while_the_process_runs() {
        let (sender, receiver) = sync_channel(1);
        let checks = Cell::new(0);
        let processor_time = || {
            checks.set(checks.get() + 1);
            if checks.get() == 3 {
                sender.send("result").unwrap();
            }
            Duration::from_secs(3_600) * checks.get()
        };

        assert_eq!(wait_while_running(&receiver, Duration::MAX, processor_time), Some("result"));
        assert_eq!(wait_while_running(&receiver, Duration::from_millis(1), processor_time), None);
    }

    #[test]
    fn the_caller_takes_over_from_a_starved_thread() {
        static PROCESSOR: Mutex<()> = Mutex::new(());
        let _busy = PROCESSOR.lock();
        let caller = thread::current().id();
        let work = move || {
            if thread::current().id() != caller {
                drop(PROCESSOR.lock());
            }
            thread::current().id()
        };
        for _ in 0..4 {
            assert_eq!(run(Duration::from_millis(1), work), caller);
        }
    }
}
