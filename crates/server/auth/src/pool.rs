//! Threads for expensive computations. They start when they are needed, and exit when the pool is dropped.

use parking_lot::Mutex;
use std::sync::{Arc, mpsc};
use std::thread;

use fair::{Flow, Limits, Scheduler};
use tokio::sync::oneshot;

use super::Error;

type Job = Box<dyn FnOnce() + Send>;

pub(super) struct Pool {
    name: &'static str,
    threads_max: usize,
    threads: Mutex<usize>,
    /// Bounds `jobs`, and decides their order.
    pub scheduler: Scheduler,
    jobs: mpsc::Sender<Job>,
    admitted: Arc<Mutex<mpsc::Receiver<Job>>>,
}

/// The number of processors that this process may use.
pub(super) fn processors() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

impl Pool {
    /// `name` is the name of the threads. More than one of `jobs_per_thread` avoids pauses between short jobs.
    pub fn new(name: &'static str, threads_max: usize, jobs_per_thread: usize) -> Pool {
        let limits = Limits { shared: threads_max * jobs_per_thread, alternates: true, ..Limits::default() };
        let (scheduler, (jobs, admitted)) = (Scheduler::new(name, limits), mpsc::channel());
        Pool { name, threads_max, threads: Mutex::new(0), scheduler, jobs, admitted: Arc::new(Mutex::new(admitted)) }
    }

    /// Runs `work` when it is the turn of `flow`. Dropping the future cancels work that has not been admitted.
    pub async fn run<T: Send + 'static>(
        &self,
        flow: &Flow,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Error> {
        let grant = self.scheduler.acquire(flow, 1).await;
        self.grow()?;
        let (sender, result) = oneshot::channel();
        let job = move || {
            let outcome = work();
            drop(grant);
            drop(sender.send(outcome));
        };
        self.jobs.send(Box::new(job)).expect("the pool holds the receiver");
        result.await.map_err(|_| Error::Failed(format!("the thread {} has failed", self.name)))
    }

    /// Starts a thread if there are fewer threads than jobs.
    fn grow(&self) -> Result<(), Error> {
        let mut threads = self.threads.lock();
        if *threads < self.threads_max.min(self.scheduler.used()) {
            let admitted = self.admitted.clone();
            let jobs = std::iter::from_fn(move || admitted.lock().recv().ok());
            match os::threads::spawn(self.name, move || jobs.for_each(|job| job())) {
                Ok(()) => *threads += 1,
                Err(_) if *threads > 0 => {}
                Err(error) => return Err(Error::Failed(format!("cannot start the thread {}: {error}", self.name))),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use futures_util::future::try_join_all;
    use std::sync::Barrier;

    #[tokio::test]
    async fn threads_start_for_concurrent_jobs_and_one_client_can_use_all() {
        let (pool, flow) = (Pool::new("test", 3, 1), Flow::default());
        for _ in 0..10 {
            assert_eq!(pool.run(&flow, thread::current).await.unwrap().name(), Some("test"));
        }
        assert_eq!(*pool.threads.lock(), 1);
        static TOGETHER: Barrier = Barrier::new(3);
        try_join_all((0..9).map(|_| pool.run(&flow, || TOGETHER.wait()))).await.unwrap();
        assert_eq!(*pool.threads.lock(), 3);
    }

    #[test]
    fn a_cancelled_job_keeps_its_thread_or_leaves_the_queue() {
        let (pool, flow) = (Pool::new("test", 1, 1), Flow::default());
        let (_finish, finished) = mpsc::channel::<()>();
        assert_eq!(pool.run(&flow, move || finished.recv()).now_or_never(), None);
        assert_eq!(pool.run(&flow, || ()).now_or_never(), None);
        assert_eq!((pool.scheduler.used(), pool.scheduler.backlogs().len()), (1, 0));
    }
}
