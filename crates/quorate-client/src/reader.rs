//! Turns an `async fn` that returns the next item into a [`Stream`](futures_util::Stream).
//!
//! A stream is not told when its caller stops polling. A step that stayed suspended in it could hold the client's login
//! lock, which blocks all other calls, or miss a timeout that it would have met. A step that has to wait therefore
//! finishes in a task. It reads one item at most, and must never outlive its reader.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};
use std::{fmt, mem, panic};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::task::JoinHandle;

use crate::error::{Code, Error, Result, Status};

/// The result of one step: an item, the end, or an error.
pub(crate) type Step<T> = Result<Option<T>>;

/// The state of a stream.
pub(crate) trait Source: fmt::Debug + Send + 'static {
    type Item: Send + 'static;

    fn step(&mut self) -> BoxFuture<'_, Step<Self::Item>>;

    /// Why a step has returned the end, unless the end means that all items were read.
    fn end_error(&self) -> Option<Error> {
        None
    }
}

/// Reads a source by `recv` and by polling, in any order.
pub(crate) struct Reader<S: Source> {
    state: State<S>,
    /// The caller of the last pending poll.
    poller: Option<Waker>,
    /// Whether polling has returned an error or the end.
    has_ended: bool,
}

enum State<S: Source> {
    Idle(Box<S>),
    Running(JoinHandle<(Box<S>, Step<S::Item>)>),
    /// The runtime has dropped the task.
    Lost,
}

impl<S: Source> Reader<S> {
    pub(crate) fn new(source: S) -> Reader<S> {
        Reader { state: State::Idle(Box::new(source)), poller: None, has_ended: false }
    }

    /// Finishes the step that a poll has begun. Otherwise it runs one in this future, so dropping that cancels it.
    pub(crate) async fn recv(&mut self) -> Step<S::Item> {
        // A source may recover from its error. Its remaining items must not be hidden from later polls.
        self.has_ended = false;
        // The task wakes only its last caller, and `select_all` does not poll a stream again until it is woken.
        if let Some(poller) = self.poller.take() {
            poller.wake();
        }
        if let State::Idle(source) = &mut self.state {
            // The lock is never contended. It makes this future `Sync`, so that a caller's future can be too.
            let step = Mutex::new(source.step());
            return poll_fn(|context| step.lock().poll_unpin(context)).await;
        }
        poll_fn(|context| self.poll_step(context)).await
    }

    /// Returns `None` after an error, and without one only if all items were read.
    pub(crate) fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<S::Item>>> {
        if self.has_ended {
            return Poll::Ready(None);
        }
        let step = self.poll_step(context);
        self.poller = step.is_pending().then(|| context.waker().clone());
        let item = match (ready!(step), &self.state) {
            (Ok(None), State::Idle(source)) => source.end_error().map(Err),
            (step, _) => step.transpose(),
        };
        self.has_ended = !matches!(item, Some(Ok(_)));
        Poll::Ready(item)
    }

    fn poll_step(&mut self, context: &mut Context<'_>) -> Poll<Step<S::Item>> {
        loop {
            let (source, step) = match mem::replace(&mut self.state, State::Lost) {
                State::Idle(mut source) => {
                    let mut running = Box::pin(async move {
                        let step = source.step().await;
                        (source, step)
                    });
                    let Some(done) = running.as_mut().now_or_never() else {
                        self.state = State::Running(tokio::spawn(running));
                        continue;
                    };
                    done
                }
                State::Running(mut task) => match Pin::new(&mut task).poll(context) {
                    Poll::Ready(Ok(done)) => done,
                    Poll::Ready(Err(error)) if error.is_panic() => panic::resume_unwind(error.into_panic()),
                    Poll::Ready(Err(_)) => continue,
                    Poll::Pending => {
                        self.state = State::Running(task);
                        return Poll::Pending;
                    }
                },
                State::Lost => {
                    let status = Status::new(Code::Cancelled, "the runtime of the stream has shut down");
                    return Poll::Ready(Err(Error::Status(status)));
                }
            };
            self.state = State::Idle(source);
            return Poll::Ready(step);
        }
    }
}

impl<S: Source> Drop for Reader<S> {
    fn drop(&mut self) {
        if let State::Running(task) = &self.state {
            task.abort();
        }
    }
}

impl<S: Source> fmt::Debug for Reader<S> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.state {
            State::Idle(source) => source.fmt(out),
            State::Running(_) => out.write_str("Running"),
            State::Lost => out.write_str("Lost"),
        }
    }
}
