//! Inline polling: the thread that produces output for a connection polls the connection itself.
//!
//! Each connection is owned by a task, which wakes for input. Output need not wait for that task. A thread that has
//! queued a message or completed a call polls the connection inline, which writes until the socket is full. This saves
//! waking a second thread. It is used for Core's messages to other members, and for responses under light load.
//!
//! ```text
//!   to members:  woken_by(work) ──▶ woken connections ──▶ poll_inline at once
//!   to clients:  defer_poll(work) ▶ woken connections ──▶ poll_inline when with_deferred_polls returns
//! ```
//!
//! An inline poll must never wait. A connection that another thread is polling, or that has more work, is left to its
//! task. A client's connection is polled only by a thread that holds neither Core nor Store.

use parking_lot::Mutex;
use std::cell::{Cell, RefCell};
use std::error::Error;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

/// The result of a connection.
pub type Ended = Result<(), Box<dyn Error + Send + Sync>>;

/// The limit on consecutive inline polls of a connection that keeps waking itself.
const POLLS_MAX: usize = 3;
/// The limit on deferred polls per thread. Further connections are left to their tasks.
const DEFERRED_MAX: usize = 4;

thread_local! {
    /// Inside [`woken_by`], the connections that this thread has woken. If `None`, a wake-up goes to the task.
    static WOKEN: RefCell<Option<Vec<Arc<InlineConnection>>>> = const { RefCell::new(None) };
    /// Inside `with_deferred_polls`, the connections to poll at its end.
    static DEFERRED: RefCell<Option<Vec<Arc<InlineConnection>>>> = const { RefCell::new(None) };
    /// Whether this thread is inside an inline poll.
    static IS_POLLING: Cell<bool> = const { Cell::new(false) };
}

/// Runs `work` and returns the connections that it woke on this thread. Their tasks are not woken, so the caller must
/// poll them inline.
pub fn woken_by<R>(work: impl FnOnce() -> R) -> (R, Vec<Arc<InlineConnection>>) {
    let before = WOKEN.replace(Some(Vec::new()));
    let done = work();
    (done, WOKEN.replace(before).unwrap_or_default())
}

/// Runs `work`, which may hold Core or Store, and afterwards polls the connections that it collected with `defer_poll`.
pub fn with_deferred_polls<R>(work: impl FnOnce() -> R) -> R {
    // Inline polls do not nest, and only the outermost call polls.
    if IS_POLLING.get() || DEFERRED.with_borrow(Option::is_some) {
        return work();
    }
    DEFERRED.set(Some(Vec::new()));
    let done = work();
    for handle in DEFERRED.take().unwrap_or_default() {
        handle.poll_inline();
    }
    done
}

/// Runs `respond`, which must cause very little work for a client's connection. Inside `with_deferred_polls`, the
/// connection is polled inline later. Otherwise its task is woken.
pub fn defer_poll(respond: impl FnOnce()) {
    if IS_POLLING.get()
        || DEFERRED.with_borrow(|deferred| deferred.as_ref().is_none_or(|deferred| deferred.len() >= DEFERRED_MAX))
    {
        return respond();
    }
    let ((), woken) = woken_by(respond);
    DEFERRED.with_borrow_mut(|deferred| deferred.get_or_insert_default().extend(woken));
}

/// Whether this thread is inside an inline poll. The connection must then only write, because new requests belong on
/// its own thread.
pub fn is_polling_inline() -> bool {
    IS_POLLING.get()
}

/// A connection that its task and other threads can poll.
pub struct InlineConnection {
    connection: Mutex<State>,
    /// The waker of the owning task.
    task: Mutex<Option<Waker>>,
    /// The connection was woken, and a thread is about to poll it inline.
    due: AtomicBool,
    runtime: tokio::runtime::Handle,
}

enum State {
    /// `run` has not been called yet.
    New,
    Open(Pin<Box<dyn Future<Output = Ended> + Send>>),
    Ended(Option<Ended>),
}

impl InlineConnection {
    /// Creates the handle. The connection's future is passed to `run` later, so that it can refer to the handle. Its
    /// timers use `runtime`.
    pub fn new(runtime: tokio::runtime::Handle) -> Arc<InlineConnection> {
        Arc::new(InlineConnection {
            connection: Mutex::new(State::New),
            task: Mutex::new(None),
            due: AtomicBool::new(false),
            runtime,
        })
    }

    /// Drives `connection` to completion, in the calling task and in inline polls. Dropping this future drops the
    /// connection.
    pub async fn run(self: &Arc<Self>, connection: impl Future<Output = Ended> + Send + 'static) -> Ended {
        struct Close<'a>(&'a InlineConnection);
        impl Drop for Close<'_> {
            fn drop(&mut self) {
                let open = std::mem::replace(&mut *self.0.connection.lock(), State::Ended(None));
                drop(open);
            }
        }
        *self.connection.lock() = State::Open(Box::pin(connection));
        let _close = Close(self);
        std::future::poll_fn(|context| {
            self.register_task(context.waker());
            let mut state = self.connection.lock();
            self.poll_once(&mut state);
            match &mut *state {
                State::Ended(ended) => Poll::Ready(ended.take().unwrap_or(Ok(()))),
                State::New | State::Open(_) => Poll::Pending,
            }
        })
        .await
    }

    /// Polls the connection on this thread, if it was woken.
    pub fn poll_inline(self: &Arc<Self>) {
        if !self.due.swap(false, Ordering::AcqRel) {
            return;
        }
        // Another thread that is polling it may have checked the queue already.
        let Some(mut state) = self.connection.try_lock() else { return self.wake_task() };
        let _entered = self.runtime.enter();
        let before = IS_POLLING.replace(true);
        let mut has_more = true;
        for _ in 0..POLLS_MAX {
            let ((), woken) = woken_by(|| self.poll_once(&mut state));
            has_more = false;
            for handle in woken {
                // Acquire the writes of threads that found `due` set and rely on this poll.
                handle.due.swap(false, Ordering::AcqRel);
                match Arc::ptr_eq(&handle, self) {
                    true => has_more = true,
                    false => handle.wake_task(),
                }
            }
            if !has_more {
                break;
            }
        }
        IS_POLLING.set(before);
        if has_more || matches!(*state, State::Ended(_)) {
            self.wake_task();
        }
    }

    fn poll_once(self: &Arc<Self>, state: &mut State) {
        let State::Open(connection) = state else { return };
        let waker = Waker::from(self.clone());
        if let Poll::Ready(ended) = connection.as_mut().poll(&mut Context::from_waker(&waker)) {
            *state = State::Ended(Some(ended));
        }
    }

    fn register_task(&self, waker: &Waker) {
        let mut task = self.task.lock();
        if !task.as_ref().is_some_and(|task| task.will_wake(waker)) {
            *task = Some(waker.clone());
        }
    }

    fn wake_task(&self) {
        let task = self.task.lock().clone();
        if let Some(task) = task {
            task.wake();
        }
    }
}

impl Wake for InlineConnection {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let collect = |woken: &RefCell<Option<Vec<Arc<InlineConnection>>>>| {
            let mut woken = woken.borrow_mut();
            let Some(woken) = woken.as_mut() else { return false };
            if !self.due.swap(true, Ordering::AcqRel) {
                woken.push(self.clone());
            }
            true
        };
        // The thread-local is unavailable while the thread exits.
        if !WOKEN.try_with(collect).unwrap_or(false) {
            self.wake_task();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::mpsc;

    /// A connection that records the thread on which it receives each message.
    async fn recording(
        mut messages: mpsc::UnboundedReceiver<u32>,
        record: mpsc::UnboundedSender<(u32, std::thread::ThreadId)>,
    ) -> Ended {
        while let Some(message) = messages.recv().await {
            record.send((message, std::thread::current().id()))?;
        }
        Ok(())
    }

    #[tokio::test]
    async fn an_inline_poll_runs_on_the_calling_thread() {
        let (sender, messages) = mpsc::unbounded_channel();
        let (record, mut records) = mpsc::unbounded_channel();
        let handle = InlineConnection::new(tokio::runtime::Handle::current());
        let running = tokio::spawn({
            let handle = handle.clone();
            async move { handle.run(recording(messages, record)).await }
        });
        sender.send(1).unwrap();
        let (_, own) = records.recv().await.unwrap();
        assert_eq!(own, std::thread::current().id(), "without an inline poll, the task runs the connection");

        let poller = {
            let (handle, sender) = (handle.clone(), sender.clone());
            std::thread::spawn(move || {
                let ((), woken) = woken_by(|| sender.send(2).unwrap());
                assert!(woken.iter().all(|woken| Arc::ptr_eq(woken, &handle)));
                woken.iter().for_each(InlineConnection::poll_inline);
                std::thread::current().id()
            })
        };
        let poller = poller.join().unwrap();
        assert_eq!(records.try_recv().unwrap(), (2, poller));

        let ((), woken) = woken_by(|| drop(sender));
        woken.iter().for_each(InlineConnection::poll_inline);
        let ended = testkit::in_time("the task to be woken at the end", running).await;
        assert!(ended.unwrap().is_ok());
    }

    #[tokio::test]
    async fn a_connection_is_dropped_with_its_task() {
        let (sender, messages) = mpsc::unbounded_channel();
        let (record, mut records) = mpsc::unbounded_channel();
        let handle = InlineConnection::new(tokio::runtime::Handle::current());
        let mut running = Box::pin(handle.run(recording(messages, record)));
        let pending = std::future::poll_fn(|context| Poll::Ready(running.as_mut().poll(context).is_pending())).await;
        assert!(pending);
        drop(running);
        assert!(sender.send(1).is_err(), "the connection was dropped with its task");
        handle.poll_inline();
        assert!(records.recv().await.is_none());
    }

    /// Spawns a `recording` connection. Returns it with its input and its records.
    fn spawn_recording()
    -> (Arc<InlineConnection>, mpsc::UnboundedSender<u32>, mpsc::UnboundedReceiver<(u32, std::thread::ThreadId)>) {
        let (sender, messages) = mpsc::unbounded_channel();
        let (record, records) = mpsc::unbounded_channel();
        let handle = InlineConnection::new(tokio::runtime::Handle::current());
        let running = handle.clone();
        tokio::spawn(async move { running.run(recording(messages, record)).await });
        (handle, sender, records)
    }

    #[tokio::test]
    async fn deferred_polls_run_after_the_work_and_are_bounded() {
        let mut connections: Vec<_> = (0..=DEFERRED_MAX).map(|_| spawn_recording()).collect();
        tokio::task::yield_now().await;
        let senders: Vec<_> = connections.iter().map(|(_, sender, _)| sender.clone()).collect();
        let polled = std::thread::spawn(move || {
            let before = with_deferred_polls(|| {
                senders.iter().for_each(|sender| defer_poll(|| sender.send(1).unwrap()));
                DEFERRED.with_borrow(|deferred| deferred.as_ref().map(Vec::len))
            });
            (before, std::thread::current().id())
        });
        let (before, poller) = polled.join().unwrap();
        assert_eq!(before, Some(DEFERRED_MAX), "no connection is polled before the work is done");
        for (number, (_, _, records)) in connections.iter_mut().enumerate() {
            let on = if number < DEFERRED_MAX { poller } else { std::thread::current().id() };
            assert_eq!(records.recv().await, Some((1, on)));
        }
    }

    #[tokio::test]
    async fn a_poll_that_cannot_be_deferred_wakes_the_task() {
        let (_handle, sender, mut records) = spawn_recording();
        tokio::task::yield_now().await;
        std::thread::spawn(move || defer_poll(|| sender.send(1).unwrap())).join().unwrap();
        assert_eq!(records.recv().await, Some((1, std::thread::current().id())));
    }

    #[tokio::test]
    async fn a_connection_that_keeps_waking_itself_is_left_to_its_task() {
        let runs = Arc::new(std::sync::atomic::AtomicUsize::new(0));
        let (counted, (sender, mut receiver)) = (runs.clone(), mpsc::unbounded_channel::<()>());
        let (polling, mut seen) = mpsc::unbounded_channel();
        let self_waking = std::future::poll_fn(move |context| {
            let _woken_by = receiver.poll_recv(context);
            if counted.fetch_add(1, Ordering::Relaxed) > 0 && is_polling_inline() {
                context.waker().wake_by_ref();
            }
            polling.send(is_polling_inline()).unwrap();
            Poll::Pending
        });
        let handle = InlineConnection::new(tokio::runtime::Handle::current());
        let running = tokio::spawn(async move { handle.run(self_waking).await });
        assert_eq!(seen.recv().await, Some(false));
        std::thread::spawn(move || with_deferred_polls(|| defer_poll(|| sender.send(()).unwrap()))).join().unwrap();
        for _ in 0..POLLS_MAX {
            assert_eq!(seen.recv().await, Some(true));
        }
        assert_eq!(seen.recv().await, Some(false), "then its task runs it");
        assert_eq!(runs.load(Ordering::Relaxed), POLLS_MAX + 2);
        running.abort();
    }
}
