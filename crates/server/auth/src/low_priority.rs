//! Runs a computation at the lowest priority without letting it starve.
//!
//! On a busy processor such a thread gets about 1% of the time, and it needs privileges to raise its priority again.
//! So the calling thread keeps its priority and passes the computation to a second thread. If the result is late, the
//! caller computes it itself. This also keeps the second thread away from the locks that edge threads wait for.

use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Weak};
use std::time::Duration;

type Job = dyn Fn() + Send + Sync;

thread_local! {
    /// The queue of this thread's low-priority thread. Both threads exit together.
    static JOBS: SyncSender<Weak<Job>> = start();
}

/// Blocks until `work` is done. After `timeout` it runs on the calling thread too, so it must have no side effects.
pub(super) fn run<T: Send + 'static>(timeout: Duration, work: impl Fn() -> T + Clone + Send + Sync + 'static) -> T {
    let (sender, receiver) = sync_channel(1);
    let copy = work.clone();
    let job: Arc<Job> = Arc::new(move || drop(sender.send(copy())));
    // The timeout also passes if the job is not accepted. That limits the share of time at normal priority.
    let _ = JOBS.with(|jobs| jobs.try_send(Arc::downgrade(&job)));
    let result = receiver.recv_timeout(timeout);
    drop(job);
    result.unwrap_or_else(|_| work())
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
    use locks::Mutex;
    use std::thread;

    #[test]
    #[cfg(target_os = "linux")]
    fn only_the_computation_has_the_lowest_priority() {
        let nice = || rustix::process::getpriority_process(None).unwrap();
        let before = nice();
        assert_eq!(run(Duration::MAX, nice), 19);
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
