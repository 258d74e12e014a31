//! Runs the calls of one connection on that connection's task.
//!
//! Unlike `FuturesUnordered`, it can cancel a call by its stream id, and it reuses the memory of finished calls.

use parking_lot::Mutex;
use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::task::{Context, Wake, Waker};

use foldhash::HashMap;
use http2::StreamId;

/// The memory of this many finished calls is kept for later ones.
const SPARE_MAX: usize = 128;

/// The calls that were woken, and the connection's task while it waits for one.
#[derive(Default)]
struct Woken {
    streams: VecDeque<StreamId>,
    task: Option<Waker>,
}

/// The waker of a call. A clone that outlives its call causes a spurious poll of a later one.
struct CallWaker {
    stream: AtomicU32,
    /// `stream` is in the queue of woken calls.
    is_queued: AtomicBool,
    woken: Arc<Mutex<Woken>>,
}

impl Wake for CallWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.is_queued.swap(true, Ordering::AcqRel) {
            return;
        }
        let mut woken = self.woken.lock();
        woken.streams.push_back(self.stream.load(Ordering::Relaxed));
        let task = woken.task.take();
        drop(woken);
        if let Some(task) = task {
            task.wake();
        }
    }
}

struct Call<F> {
    future: Pin<Box<Option<F>>>,
    state: Arc<CallWaker>,
    waker: Waker,
    has_started: bool,
}

/// The calls of a connection.
pub struct Executor<F> {
    calls: HashMap<StreamId, Call<F>>,
    spare: Vec<Call<F>>,
    /// The calls that were never polled, oldest first. This and the next two may contain cancelled calls.
    new: VecDeque<StreamId>,
    woken: Arc<Mutex<Woken>>,
    /// The calls that were taken from `woken`.
    due: VecDeque<StreamId>,
}

impl<F: Future<Output = ()>> Executor<F> {
    pub fn new() -> Executor<F> {
        let (new, due) = (VecDeque::new(), VecDeque::new());
        Executor { calls: HashMap::default(), spare: Vec::new(), new, woken: Arc::default(), due }
    }

    /// The number of calls.
    pub fn count(&self) -> usize {
        self.calls.len()
    }

    /// Adds a call, which [`Executor::next_new`] returns later.
    pub fn add(&mut self, stream: StreamId, future: F) {
        let mut call = self.spare.pop().unwrap_or_else(|| {
            let (stream, is_queued) = (AtomicU32::new(0), AtomicBool::new(false));
            let state = Arc::new(CallWaker { stream, is_queued, woken: self.woken.clone() });
            Call { future: Box::pin(None), waker: state.clone().into(), state, has_started: false }
        });
        call.future.set(Some(future));
        call.has_started = false;
        call.state.stream.store(stream, Ordering::Relaxed);
        self.calls.insert(stream, call);
        self.new.push_back(stream);
    }

    /// Drops a call, if it exists.
    pub fn remove(&mut self, stream: StreamId) {
        let Some(mut call) = self.calls.remove(&stream) else { return };
        call.future.set(None);
        if self.spare.len() < SPARE_MAX {
            self.spare.push(call);
        }
        let count_max = 4 * (self.calls.len() + SPARE_MAX);
        if self.calls.capacity() > 2 * count_max {
            self.calls.shrink_to(count_max / 2);
        }
        if self.new.len() > count_max {
            self.new.retain(|stream| self.calls.contains_key(stream));
        }
    }

    /// Whether a call has not been started.
    pub fn has_new(&self) -> bool {
        !self.new.is_empty()
    }

    /// The oldest call that has not been started. The caller must poll it.
    pub fn next_new(&mut self) -> Option<StreamId> {
        let stream = self.new.pop_front()?;
        if let Some(call) = self.calls.get_mut(&stream) {
            call.has_started = true;
        }
        Some(stream)
    }

    /// Makes the calls that were woken so far available to [`Executor::next_woken`]. Until [`Executor::park`], further
    /// wake-ups do not reach the connection's task.
    pub fn collect_woken(&mut self) {
        let mut woken = self.woken.lock();
        woken.task = None;
        self.due.append(&mut woken.streams);
    }

    /// A collected call. The caller must poll it.
    pub fn next_woken(&mut self) -> Option<StreamId> {
        self.due.pop_front()
    }

    /// Polls a call. Returns true if it has finished, and was removed.
    pub fn poll(&mut self, stream: StreamId) -> bool {
        let Some(call) = self.calls.get_mut(&stream).filter(|call| call.has_started) else { return false };
        call.state.is_queued.swap(false, Ordering::AcqRel);
        let future = call.future.as_mut().as_pin_mut().expect("a call has a future");
        let has_finished = future.poll(&mut Context::from_waker(&call.waker)).is_ready();
        if has_finished {
            self.remove(stream);
        }
        has_finished
    }

    /// Arranges for the next woken call to wake `task`. Returns false if one is woken already.
    pub fn park(&mut self, task: &Waker) -> bool {
        let mut woken = self.woken.lock();
        let is_idle = self.due.is_empty() && woken.streams.is_empty();
        woken.task = is_idle.then(|| task.clone());
        is_idle
    }
}
