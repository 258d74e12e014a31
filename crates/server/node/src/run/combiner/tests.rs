//! The dedicated thread of these tests waits without a timeout, so a lost wake-up fails the test.

use super::*;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread;
use testkit::TIMEOUT;

/// The component sends each job to a channel.
type Echo = Combiner<Vec<u32>, Sender<u32>>;

impl Queue for Vec<u32> {
    fn has_work(&self) -> bool {
        !self.is_empty()
    }
}

/// Starts the dedicated thread. The channel disconnects when that thread exits.
fn start() -> (Arc<Echo>, Receiver<u32>) {
    let (sender, done) = mpsc::channel();
    let combiner = Arc::new(Echo::new(Some(sender)));
    let shared = combiner.clone();
    thread::spawn(move || {
        while let Some(queue) = shared.wait_for_work() {
            run(&shared, queue);
        }
        shared.component().take();
    });
    (combiner, done)
}

fn run(combiner: &Echo, mut queue: Guard<'_, Vec<u32>>) {
    let jobs = std::mem::take(&mut *queue);
    drop(queue);
    for job in jobs {
        let component = combiner.component.try_lock().expect("there is only one owner");
        component.as_ref().unwrap().send(job).unwrap();
    }
    combiner.lock().release();
}

/// Also gives the dedicated thread time to block.
fn assert_no_progress(done: &Receiver<u32>) {
    assert_eq!(done.recv_timeout(Duration::from_millis(20)), Err(RecvTimeoutError::Timeout));
}

#[test]
fn component_has_one_owner_even_during_a_hand_over() {
    let combiner = Echo::new(None);
    assert!(!combiner.lock().try_acquire_for_work(), "the queue is empty");
    assert!(combiner.lock().try_acquire());
    assert!(!combiner.lock().try_acquire());
    assert!(!combiner.lock().accept_hand_over());
    combiner.lock().hand_over();
    assert!(!combiner.lock().try_acquire());
    assert!(combiner.lock().accept_hand_over());
    combiner.lock().release();
    assert!(combiner.lock().is_idle());
}

#[test]
fn work_for_an_idle_component_and_closing_wake_the_dedicated_thread() {
    let (combiner, done) = start();
    assert_no_progress(&done);
    combiner.lock().push(1);
    combiner.lock().wake_if_idle();
    assert_eq!(done.recv_timeout(TIMEOUT), Ok(1));
    assert_no_progress(&done);
    combiner.lock().close();
    assert_eq!(done.recv_timeout(TIMEOUT), Err(RecvTimeoutError::Disconnected));
}

#[test]
fn work_left_by_an_owner_wakes_the_dedicated_thread() {
    for hands_over in [false, true] {
        let (combiner, done) = start();
        assert!(combiner.lock().try_acquire());
        combiner.lock().push(1);
        assert_no_progress(&done);
        match hands_over {
            true => combiner.lock().hand_over(),
            false => combiner.lock().release(),
        }
        assert_eq!(done.recv_timeout(TIMEOUT), Ok(1));
        combiner.lock().close();
    }
}

#[test]
fn shutdown_waits_for_the_owner_and_drains_the_queue() {
    for jobs in [vec![], vec![1, 2]] {
        let (combiner, done) = start();
        assert!(combiner.lock().try_acquire());
        combiner.lock().extend(&jobs);
        combiner.lock().close();
        assert!(combiner.lock_open().is_err());
        assert_no_progress(&done);
        combiner.lock().release();
        for job in jobs {
            assert_eq!(done.recv_timeout(TIMEOUT), Ok(job));
        }
        assert_eq!(done.recv_timeout(TIMEOUT), Err(RecvTimeoutError::Disconnected));
    }
}

#[test]
fn concurrent_jobs_run_once_and_in_order() {
    const THREADS: u32 = 4;
    const JOBS: u32 = 5_000;
    let (combiner, done) = start();
    for producer in 0..THREADS {
        let combiner = combiner.clone();
        thread::spawn(move || {
            for number in 0..JOBS {
                let mut queue = combiner.lock_open().unwrap();
                queue.push(producer * JOBS + number);
                match number % 16 {
                    0 => queue.wake_if_idle(),
                    _ if !queue.try_acquire() => {}
                    1 => queue.hand_over(),
                    _ => run(&combiner, queue),
                }
            }
        });
    }
    let mut next = [0; THREADS as usize];
    for _ in 0..THREADS * JOBS {
        let job = done.recv_timeout(TIMEOUT).expect("no job is lost");
        let expected = &mut next[(job / JOBS) as usize];
        assert_eq!(job % JOBS, *expected);
        *expected += 1;
    }
    combiner.lock().close();
    assert_eq!(done.recv_timeout(TIMEOUT), Err(RecvTimeoutError::Disconnected));
}
