//! Runs a computation at the lowest priority without letting it starve.
//!
//! On a busy processor such a thread gets about 1% of the time, and it needs privileges to raise its priority again.
//! So the calling thread keeps its priority and passes the computation to a second thread. If the result is late, the
//! caller computes it itself. This also keeps the second thread away from the locks that edge threads wait for.
//!
//! The low priority is meant to favour this member's other calls, not other programs. If the whole process uses almost
//! no processor time although a computation is waiting, other programs have the processors and there are few calls to
//! favour. Computations then run at the normal priority for a short time.

use locks::Mutex;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// The time over which the process's use of the processors is measured.
const PROBE: Duration = Duration::from_millis(40);
/// A process that uses less in that time is nearly idle.
const IDLE_USE_MAX: Duration = Duration::from_millis(8);
/// How long that finding counts. A load that begins meanwhile competes with the computations for this long.
const DISPLACED_FOR: Duration = Duration::from_secs(1);

/// When other programs last kept a computation from running.
static DISPLACED_AT: Mutex<Option<Instant>> = Mutex::new(None);

type Job = dyn Fn() + Send + Sync;

thread_local! {
    /// The queue of this thread's low-priority thread. Both threads exit together.
    static JOBS: SyncSender<Weak<Job>> = start();
}

/// Blocks until `work` is done. After `timeout` it runs on the calling thread too, so it must have no side effects.
pub(super) fn run<T: Send + 'static>(timeout: Duration, work: impl Fn() -> T + Clone + Send + Sync + 'static) -> T {
    if DISPLACED_AT.lock().is_some_and(|at| at.elapsed() < DISPLACED_FOR) {
        return work();
    }
    let result = submit(work.clone());
    wait(timeout, result).unwrap_or_else(work)
}

/// The job is cancelled when it is dropped, unless it has begun.
fn submit<T: Send + 'static>(work: impl Fn() -> T + Send + Sync + 'static) -> (Arc<Job>, Receiver<T>) {
    let (sender, receiver) = sync_channel(1);
    let job: Arc<Job> = Arc::new(move || drop(sender.send(work())));
    // The timeout also passes if the job is not accepted. That limits the share of time at normal priority.
    let _ = JOBS.with(|jobs| jobs.try_send(Arc::downgrade(&job)));
    (job, receiver)
}

fn wait<T>(mut left: Duration, (_job, result): (Arc<Job>, Receiver<T>)) -> Option<T> {
    while left > PROBE {
        let (started, used) = (Instant::now(), os::processor_time());
        if let Ok(result) = result.recv_timeout(PROBE) {
            return Some(result);
        }
        if is_displaced(started.elapsed(), os::processor_time().saturating_sub(used)) {
            *DISPLACED_AT.lock() = Some(Instant::now());
            return None;
        }
        left = left.saturating_sub(started.elapsed());
    }
    result.recv_timeout(left).ok()
}

/// A probe that ends late says nothing: the process was stopped, perhaps by its container's limit.
fn is_displaced(elapsed: Duration, used: Duration) -> bool {
    used < IDLE_USE_MAX && elapsed < PROBE + PROBE / 4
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
    use std::thread;

    #[test]
    fn only_a_process_that_is_idle_and_not_throttled_is_displaced() {
        let check = |(elapsed, used)| is_displaced(Duration::from_millis(elapsed), Duration::from_millis(used));
        assert_eq!([(41, 1), (41, 20), (90, 1)].map(check), [true, false, false]);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn only_the_computation_has_the_lowest_priority() {
        let nice = || rustix::process::getpriority_process(None).unwrap();
        let before = nice();
        let (_job, result) = submit(nice);
        assert_eq!(result.recv(), Ok(19));
        assert_eq!(nice(), before);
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
