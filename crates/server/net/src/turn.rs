//! Limits how long one connection runs before the other connections of its thread.
//!
//! Tokio's budget counts operations, whatever they cost, and Tokio polls for I/O only after 61 polls of tasks while any
//! is ready. [`spend`] therefore ends a long poll, and [`take_turns`] lets Tokio poll for I/O after it.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::{Duration, Instant};

use tokio::task::coop::poll_proceed;
use tokio::task::yield_now;

use crate::inline_poll::is_polling_inline;

/// A task is paused when its polls add up to this.
const TURN: Duration = Duration::from_millis(1);
/// One poll is ended after this. It is longer than a turn, because ending a poll splits a batch of requests.
const POLL_MAX: Duration = Duration::from_millis(2);
/// The clock is read after this much work. Each step counts as [`STEP_BYTES`] more than the bytes that it handles.
const UNCHECKED_BYTES_MAX: usize = 64 << 10;
const STEP_BYTES: usize = 2 << 10;
/// Tokio's budget fits into a byte, except outside a task, where it is unlimited.
const BUDGET_MAX: u8 = u8::MAX;

thread_local! {
    static STARTED: Cell<Instant> = Cell::new(Instant::now());
    static UNCHECKED_BYTES: Cell<usize> = const { Cell::new(0) };
}

/// Records a step of work on `bytes`, and calls [`check`] after enough of them.
#[inline]
pub fn spend(bytes: usize) {
    let unchecked_bytes = UNCHECKED_BYTES.with(|unchecked| {
        unchecked.set(unchecked.get() + STEP_BYTES + bytes);
        unchecked.get()
    });
    if unchecked_bytes >= UNCHECKED_BYTES_MAX {
        check();
    }
}

/// Uses up the task's budget if this poll has lasted too long. Tokio's channels, timers and sockets then yield.
///
/// Outside [`take_turns`] the start of the poll is unknown, so this may happen early, but at most once in a turn.
pub fn check() {
    UNCHECKED_BYTES.set(0);
    let now = Instant::now();
    // In an inline poll, the budget belongs to another task.
    if now - STARTED.get() >= POLL_MAX && !is_polling_inline() {
        STARTED.set(now);
        for _ in 0..BUDGET_MAX {
            let Poll::Ready(unit) = poll_proceed(&mut Context::from_waker(Waker::noop())) else { break };
            unit.made_progress();
        }
    }
}

/// Runs the whole future of a task. Whenever its polls add up to a turn, it is paused until Tokio has polled for I/O.
pub async fn take_turns<F: Future>(mut connection: Pin<&mut F>) -> F::Output {
    let task = poll_fn(|context| Poll::Ready(context.waker().clone())).await;
    let pause = Arc::new(Pause { is_active: AtomicBool::new(false), is_task_due: AtomicBool::new(false), task });
    let mut spent = Duration::ZERO;
    poll_fn(|context| {
        if pause.is_active.load(Ordering::SeqCst) {
            pause.is_task_due.store(true, Ordering::SeqCst);
            // In a runtime with several threads, the pause may just have ended.
            if pause.is_active.load(Ordering::SeqCst) {
                return Poll::Pending;
            }
        }
        let started = Instant::now();
        STARTED.set(started);
        let polled = connection.as_mut().poll(context);
        spent += started.elapsed();
        if spent >= TURN {
            spent = Duration::ZERO;
            pause.is_active.store(true, Ordering::SeqCst);
            // Tokio calls this waker after its next poll for I/O. A plain yield would end at any other wake-up too.
            let _pending = pin!(yield_now()).poll(&mut Context::from_waker(&pause.clone().into()));
        }
        polled
    })
    .await
}

/// A waker that ends the pause of a task.
struct Pause {
    is_active: AtomicBool,
    /// The task was woken during the pause.
    is_task_due: AtomicBool,
    task: Waker,
}

impl Wake for Pause {
    fn wake(self: Arc<Self>) {
        self.is_active.store(false, Ordering::SeqCst);
        if self.is_task_due.swap(false, Ordering::SeqCst) {
            self.task.wake_by_ref();
        }
    }
}
