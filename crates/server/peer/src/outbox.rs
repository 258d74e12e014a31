//! The send queue of one stream, and the HTTP body that drains it.
//!
//! Core never waits for a queue: a message is refused if the queue is full by count or by size. The connection polls
//! the body only when it can send, so a slow peer fills only its own queue. A queue lives as long as its stream. A new
//! stream of the same kind gets a new queue, which replaces the old one.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use hyper::body::{Body, Frame};
use raft::Message;
use tokio::sync::mpsc;
use tokio::time::{Instant, Interval, MissedTickBehavior};

use super::frame::{Encoder, Pieces, StreamKind};

/// The capacity of a stream's queue in messages (etcd's value).
pub const STREAM_QUEUE_MAX: usize = 4096;
/// The capacity of a stream's queue in bytes. An empty queue accepts a message of any size.
pub const STREAM_QUEUE_BYTES_MAX: usize = 64 * 1024 * 1024;
/// The body encodes messages up to this size before it lets the connection write.
const BATCH_BYTES: usize = 64 * 1024;
/// The approximate size of a message without entries.
const MESSAGE_BYTES: usize = 64;

/// Why a message was not queued.
#[derive(Debug)]
pub(super) enum Refused {
    /// The queue is full: the peer is too slow.
    Full,
    /// The stream has ended. The message is returned, so that it can be sent another way.
    Closed(Box<Message>),
}

/// The sending end of a queue, used by Core.
#[derive(Debug, Clone)]
pub(super) struct Outbox {
    sender: mpsc::Sender<Message>,
    waiting_bytes: Arc<AtomicUsize>,
    /// The peer appends a bound proposal only in the proposal's term.
    pub respects_bound_term: bool,
}

/// The receiving end of a queue.
pub(super) struct Inbox {
    receiver: mpsc::Receiver<Message>,
    waiting_bytes: Arc<AtomicUsize>,
}

pub(super) fn queue(messages_max: usize) -> (Outbox, Inbox) {
    let (sender, receiver) = mpsc::channel(messages_max);
    let waiting_bytes = Arc::new(AtomicUsize::new(0));
    (
        Outbox { sender, waiting_bytes: waiting_bytes.clone(), respects_bound_term: false },
        Inbox { receiver, waiting_bytes },
    )
}

impl Outbox {
    pub fn send(&self, message: Message) -> Result<(), Refused> {
        let cost = cost(&message);
        let waiting = self.waiting_bytes.fetch_add(cost, Ordering::Relaxed);
        let refused = if waiting > 0 && waiting + cost > fair::memory::ENTRIES.scale(STREAM_QUEUE_BYTES_MAX) {
            Refused::Full
        } else {
            match self.sender.try_send(message) {
                Ok(()) => return Ok(()),
                Err(mpsc::error::TrySendError::Full(_)) => Refused::Full,
                Err(mpsc::error::TrySendError::Closed(message)) => Refused::Closed(Box::new(message)),
            }
        };
        self.waiting_bytes.fetch_sub(cost, Ordering::Relaxed);
        Err(refused)
    }

    /// The number of queued messages.
    pub fn waiting(&self) -> usize {
        self.sender.max_capacity() - self.sender.capacity()
    }

    /// Whether the receiving end is closed.
    pub fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }
}

impl Inbox {
    pub async fn next(&mut self) -> Option<Message> {
        std::future::poll_fn(|cx| self.poll_next(cx)).await
    }

    fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<Message>> {
        let polled = self.receiver.poll_recv(cx);
        if let Poll::Ready(Some(message)) = &polled {
            self.waiting_bytes.fetch_sub(cost(message), Ordering::Relaxed);
        }
        polled
    }
}

fn cost(message: &Message) -> usize {
    let data: usize = message.entries.iter().map(|entry| entry.data.len() + MESSAGE_BYTES).sum();
    MESSAGE_BYTES + message.context.len() + data
}

/// The HTTP body of a stream: the queued messages, and link heartbeats while the stream is idle.
pub(super) struct StreamBody {
    inbox: Inbox,
    encoder: Encoder,
    pieces: Pieces,
    heartbeat: Interval,
    ended: bool,
    sent_bytes: Arc<std::sync::atomic::AtomicU64>,
    on_end: Option<Box<dyn FnOnce() + Send + Sync>>,
}

impl StreamBody {
    pub fn new(
        kind: StreamKind,
        inbox: Inbox,
        heartbeat: Duration,
        sent_bytes: Arc<std::sync::atomic::AtomicU64>,
        on_end: Box<dyn FnOnce() + Send + Sync>,
    ) -> Self {
        let mut heartbeat = tokio::time::interval_at(Instant::now() + heartbeat, heartbeat);
        heartbeat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        StreamBody {
            inbox,
            encoder: Encoder::new(kind),
            pieces: Pieces::default(),
            heartbeat,
            ended: false,
            sent_bytes,
            on_end: Some(on_end),
        }
    }
}

impl Body for StreamBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let this = self.get_mut();
        while !this.ended && this.pieces.len() < BATCH_BYTES {
            match this.inbox.poll_next(cx) {
                Poll::Ready(Some(message)) => this.encoder.encode(&message, &mut this.pieces),
                Poll::Ready(None) => this.ended = true,
                Poll::Pending => break,
            }
        }
        if this.pieces.len() == 0 && !this.ended && this.heartbeat.poll_tick(cx).is_ready() {
            this.encoder.heartbeat(&mut this.pieces);
        }
        match this.pieces.pop() {
            Some(piece) => {
                this.heartbeat.reset();
                this.sent_bytes.fetch_add(piece.len() as u64, Ordering::Relaxed);
                Poll::Ready(Some(Ok(Frame::data(piece))))
            }
            None if this.ended => Poll::Ready(None),
            None => Poll::Pending,
        }
    }
}

impl Drop for StreamBody {
    fn drop(&mut self) {
        // Close the queue first, so that the stream is already unavailable when `on_end` reports it.
        self.inbox.receiver.close();
        if let Some(on_end) = self.on_end.take() {
            on_end();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use member::ids::MemberId;
    use raft::{Entry, MessageKind};

    fn message(data: usize) -> Message {
        let mut message = Message::new(MessageKind::App, MemberId(2));
        message.entries = vec![Entry { data: Bytes::from(vec![0; data]), ..Entry::default() }];
        message
    }

    #[tokio::test]
    async fn a_queue_is_bounded_in_number() {
        let (outbox, mut inbox) = queue(2);
        assert!(outbox.send(message(1)).is_ok());
        assert!(outbox.send(message(1)).is_ok());
        assert!(matches!(outbox.send(message(1)), Err(Refused::Full)));
        assert_eq!(inbox.next().await, Some(message(1)));
        assert!(outbox.send(message(1)).is_ok());
        drop(inbox);
        assert!(matches!(outbox.send(message(1)), Err(Refused::Closed(_))));
    }

    #[tokio::test]
    async fn a_queue_is_bounded_in_bytes_but_accepts_one_message_of_any_size() {
        let (outbox, mut inbox) = queue(100);
        assert!(outbox.send(message(STREAM_QUEUE_BYTES_MAX)).is_ok());
        assert!(matches!(outbox.send(message(0)), Err(Refused::Full)));
        assert!(inbox.next().await.is_some());
        assert_eq!(inbox.waiting_bytes.load(Ordering::Relaxed), 0);
        assert!(outbox.send(message(0)).is_ok());
    }
}
