//! The incoming and outgoing messages of a call, as a handler uses them.
//!
//! A handler need not check for cancellation. It is dropped when the client disconnects or resets the stream.

use std::future::poll_fn;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use net::turn;
use tokio::task::coop::poll_proceed;
use tokio::time::{Instant, timeout_at};

use super::message::{Compressed, Decoder, Message};
use super::shared::{Input, Shared, Stream};
use super::stall::CHECK_INTERVAL;
use super::status::{Code, Status};
use crate::request_memory::CALL_BYTES;

/// The client's messages.
pub struct Inbound {
    pub(super) stream: Stream,
    decoder: Decoder,
    /// The decoder has the end of the request.
    is_end: bool,
    /// A message that waits for memory.
    compressed: Option<Box<Compressed>>,
    /// The connection's account has a message of this stream.
    is_counted: bool,
    /// The latest poll has returned a message.
    has_returned: bool,
}

impl Inbound {
    pub(super) fn new(stream: Stream, decoder: Decoder) -> Inbound {
        Inbound { stream, decoder, is_end: false, compressed: None, is_counted: false, has_returned: false }
    }

    /// Drops an incomplete message. Returns the stream unless the request has ended.
    pub(super) fn into_unread(mut self) -> Option<Stream> {
        self.release();
        (!self.is_end).then_some(self.stream)
    }

    /// The next message, or `None` at the end of the request. Fails when a message is malformed, too large or
    /// truncated. Cancel safe.
    ///
    /// A message counts as request memory until the handler asks for the next one, or ends.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        poll_fn(|context| self.poll_next(context)).await
    }

    /// As [`Inbound::next`].
    pub fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Result<Option<Bytes>, Status>> {
        if self.has_returned {
            self.release();
            ready!(poll_turn(context));
            turn::spend(0);
            self.has_returned = false;
        }
        loop {
            while let Some(compressed) = &mut self.compressed {
                ready!(self.stream.with(|shared, id| shared.poll_memory(id, compressed.expected_bytes(), context)))?;
                if let Some(message) = compressed.inflate()? {
                    self.compressed = None;
                    return Poll::Ready(self.complete(message));
                }
            }
            match self.decoder.take()? {
                Some(Message::Plain(message)) => return Poll::Ready(self.complete(message)),
                Some(Message::Compressed(compressed)) => {
                    self.is_counted = true;
                    self.stream.with(|shared, id| shared.memory.hold(id, compressed.size_bytes(), 0))?;
                    self.compressed = Some(compressed);
                    continue;
                }
                None => match (self.decoder.is_between_messages(), self.is_end) {
                    (true, true) => return Poll::Ready(Ok(None)),
                    (false, true) => return Poll::Ready(Err(Status::new(Code::Internal, "unexpected EOF"))),
                    (false, false) => self.count_partial(context)?,
                    (true, false) => {}
                },
            }
            // The window limits only unread data. The decoder's buffer is bounded by the message size limit.
            let Input { piece, is_end } = ready!(self.stream.with(|shared, id| shared.poll_input(id, context)))?;
            self.decoder.push(piece);
            self.is_end = is_end;
        }
    }

    /// Counts the incomplete message for the connection and for the process. Fails if it exceeds a limit.
    fn count_partial(&mut self, context: &mut Context<'_>) -> Result<(), Status> {
        let expected_bytes = self.decoder.expected_bytes()?;
        self.is_counted = true;
        self.stream.with(|shared, id| {
            shared.expect(id, expected_bytes, context);
            shared.memory.hold(id, self.decoder.capacity_bytes(), self.decoder.partial_bytes())
        })
    }

    /// Counts a message for the handler. A short one is covered by the overhead of the call.
    fn complete(&mut self, message: Bytes) -> Result<Option<Bytes>, Status> {
        self.has_returned = true;
        self.is_counted |= message.len() > CALL_BYTES;
        if self.is_counted {
            turn::spend(message.len());
            self.stream.with(|shared, id| shared.memory.complete(id, message.len()))?;
        }
        Ok(Some(message))
    }

    fn release(&mut self) {
        if std::mem::take(&mut self.is_counted) {
            self.stream.with(|shared, id| shared.memory.release(id));
        }
    }
}

/// Pending if the connection's turn is over. It takes nothing from Tokio's budget, which would shorten batches.
fn poll_turn(context: &mut Context<'_>) -> Poll<()> {
    poll_proceed(context).map(drop)
}

/// The server's messages.
#[derive(Clone)]
pub struct Outbound(pub(super) Stream);

impl Outbound {
    /// Marks a call that has no end of its own. A shutdown of the connection does not wait for it.
    pub fn set_lasting(&self) {
        self.0.with(|shared, id| shared.http2.set_lasting(id));
    }

    /// Waits until all queued data fits into the client's window. A handler that calls this before each message buffers
    /// at most one message for a client that does not read. The first call sends the response headers.
    pub async fn ready(&self) -> Result<(), Status> {
        poll_fn(|context| self.poll_ready(context)).await
    }

    /// As [`Outbound::ready`], for a response that holds shared resources.
    ///
    /// # Errors
    /// Canceled after `limit`. Unavailable if the whole connection has accepted no response data for 2 seconds, and
    /// `delays_others` returns true. It is called only for such a connection, four times a second.
    pub async fn ready_unless_stalled(&self, limit: Duration, delays_others: impl Fn() -> bool) -> Result<(), Status> {
        let deadline = Instant::now() + limit;
        loop {
            if let Ok(ready) = timeout_at(deadline.min(Instant::now() + CHECK_INTERVAL), self.ready()).await {
                return ready;
            }
            let now = Instant::now();
            if now >= deadline {
                return Err(Status::canceled());
            }
            if self.0.with(|shared, _| shared.stall.check(shared.http2.progress(), now)) && delays_others() {
                let text = "etcdserver: the response was not read while other clients waited for its memory";
                return Err(Status::new(Code::Unavailable, text));
            }
        }
    }

    /// As [`Outbound::ready`].
    pub fn poll_ready(&self, context: &mut Context<'_>) -> Poll<Result<(), Status>> {
        ready!(poll_turn(context));
        self.0.with(|shared: &mut Shared, id| {
            shared.begin_response(id)?;
            shared.poll_writable(id, context)
        })
    }

    /// Sends one message; see [`Outbound::ready`]. Fails when the stream is closed.
    pub fn send(&self, message: Bytes) -> Result<(), Status> {
        self.send_piece(Some(message.len()), message)
    }

    /// Sends a piece of a message. `total_bytes` is its whole length for the first piece, and `None` for later ones.
    /// Fails when the stream is closed or the message is too long for gRPC.
    pub fn send_piece(&self, total_bytes: Option<usize>, piece: Bytes) -> Result<(), Status> {
        self.0.with(|shared, id| shared.send(id, total_bytes, piece))
    }
}
