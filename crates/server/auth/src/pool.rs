//! A few threads for expensive computations. They start with the first job, and exit when the pool is dropped.

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;

use tokio::sync::oneshot;

use super::Error;
use super::fair_queue::{FairQueue, Flow, Ticket};

/// The pool has one thread per two processors, up to this number.
const THREADS_MAX: usize = 4;
/// The limit of waiting jobs. All clients of a restarted member log in at the same time.
const JOBS_MAX: usize = 16_384;

type Job = Box<dyn FnOnce() + Send>;

pub(super) struct Pool {
    name: &'static str,
    threads: usize,
    shared: Arc<Shared>,
}

struct Shared {
    state: Mutex<State>,
    changed: Condvar,
}

struct State {
    jobs: FairQueue<Job>,
    threads_started: usize,
    is_closed: bool,
}

/// Removes a job from the queue when its request is cancelled.
struct Queued<'a> {
    shared: &'a Shared,
    ticket: Ticket,
}

impl Pool {
    /// `name` is the name of the threads.
    pub fn new(name: &'static str) -> Pool {
        let processors = thread::available_parallelism().map_or(1, usize::from);
        let state = State { jobs: FairQueue::new(JOBS_MAX), threads_started: 0, is_closed: false };
        let shared = Arc::new(Shared { state: Mutex::new(state), changed: Condvar::new() });
        Pool { name, threads: (processors / 2).clamp(1, THREADS_MAX), shared }
    }

    /// Runs `work` when it is the turn of `flow`. Dropping the future cancels work that has not started.
    pub async fn run<T: Send + 'static>(
        &self,
        flow: Flow,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Error> {
        let (sender, result) = oneshot::channel();
        let _queued = self.submit(flow, Box::new(move || drop(sender.send(work()))))?;
        // A full queue may drop the job in favour of another flow.
        result.await.map_err(|_| Error::Busy)
    }

    fn submit(&self, flow: Flow, job: Job) -> Result<Queued<'_>, Error> {
        let mut state = self.shared.lock();
        if state.threads_started < self.threads {
            let shared = self.shared.clone();
            match thread::Builder::new().name(self.name.to_owned()).spawn(move || shared.serve()) {
                Ok(_) => state.threads_started += 1,
                Err(_) if state.threads_started > 0 => {}
                Err(error) => return Err(Error::Failed(format!("cannot start the thread {}: {error}", self.name))),
            }
        }
        let ticket = state.jobs.push(flow, job).ok_or(Error::Busy)?;
        drop(state);
        self.shared.changed.notify_one();
        Ok(Queued { shared: &self.shared, ticket })
    }
}

impl Shared {
    fn serve(&self) {
        let mut state = self.lock();
        while !state.is_closed {
            state = match state.jobs.pop() {
                Some(job) => {
                    drop(state);
                    job();
                    self.lock()
                }
                None => self.changed.wait(state).unwrap_or_else(PoisonError::into_inner),
            };
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        self.shared.lock().is_closed = true;
        self.shared.changed.notify_all();
    }
}

impl Drop for Queued<'_> {
    fn drop(&mut self) {
        // The job is dropped after the lock is released.
        let _job = self.shared.lock().jobs.remove(self.ticket);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    /// A pool in which all jobs stay queued.
    fn without_threads() -> Pool {
        let mut pool = Pool::new("test");
        pool.threads = 0;
        pool
    }

    #[tokio::test]
    async fn the_first_job_starts_a_thread() {
        let pool = Pool::new("test");
        assert_eq!(pool.shared.lock().threads_started, 0);
        for _ in 0..10 {
            assert_eq!(pool.run(0, thread::current).await.unwrap().name(), Some("test"));
        }
        assert_eq!(pool.shared.lock().threads_started, pool.threads);
    }

    #[test]
    fn a_cancelled_job_leaves_the_queue() {
        let pool = without_threads();
        assert_eq!(pool.run(0, || ()).now_or_never(), None);
        assert!(pool.shared.lock().jobs.pop().is_none());
    }

    #[test]
    fn only_the_flow_that_fills_the_queue_is_refused() {
        let pool = without_threads();
        let mut waiting: Vec<_> = (0..JOBS_MAX).map(|_| Box::pin(pool.run(0, || ()))).collect();
        assert!(waiting.iter_mut().all(|job| job.now_or_never().is_none()));
        assert_eq!(pool.run(0, || ()).now_or_never(), Some(Err(Error::Busy)));
        assert_eq!(pool.run(1, || ()).now_or_never(), None);
        assert_eq!(waiting.pop().unwrap().now_or_never(), Some(Err(Error::Busy)));
    }
}
