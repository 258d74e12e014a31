//! The state that a connection shares with its calls: HTTP/2, and the unread input of each stream.

use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use bytes::{Bytes, BytesMut};
use foldhash::HashMap;
use http2::{EndStream, Head, Prepared, Reason, StreamId};
use net::turn;
use tokio::time::Instant;

use super::message::{MESSAGE_SENT_BYTES_MAX, prefix, too_large};
use super::request_memory::{Account, Overhead, SHORT_BYTES_MAX};
use super::stall::Stall;
use super::status::{Code, Status};

/// Small requests are copied into a common buffer of this size, which saves two allocations for each.
const ARENA_BYTES: usize = 4096;
/// The size limit of a piece of input. Small DATA frames are joined up to it.
const PIECE_BYTES_MAX: usize = 16 * 1024;
/// The table of streams keeps space for this many, however few are open.
const STREAMS_KEPT: usize = 256;

/// The state of a stream that has a call.
#[derive(Default)]
struct State {
    /// The unread input: the older pieces, and the latest.
    pieces: VecDeque<BytesMut>,
    latest: BytesMut,
    has_request_ended: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
    has_read: bool,
    overhead: Overhead,
    has_sent_head: bool,
    /// The remaining bytes of a message that is sent in pieces.
    missing: usize,
}

/// A piece of a request body. It is empty only at the end.
pub struct Input {
    pub piece: Bytes,
    pub is_end: bool,
}

/// Methods that take a [`StreamId`] fail with [`Status::canceled`], or do nothing, if that stream is closed.
pub struct Shared {
    pub http2: http2::Connection,
    /// When the latest bytes were read from the client.
    pub last_input: Instant,
    /// The connection's task, while it waits.
    pub task: Option<Waker>,
    pub stall: Stall,
    pub memory: Account,
    streams: HashMap<StreamId, State>,
    arena: BytesMut,
    response_head: Prepared,
    ok_trailers: Prepared,
}

impl Shared {
    pub fn new(mut http2: http2::Connection, memory: Account) -> Shared {
        Shared {
            response_head: http2.prepare(&[(":status", b"200"), ("content-type", b"application/grpc")]),
            ok_trailers: http2.prepare(&[("grpc-status", b"0")]),
            http2,
            last_input: Instant::now(),
            task: None,
            stall: Stall::default(),
            streams: HashMap::default(),
            arena: BytesMut::new(),
            memory,
        }
    }

    /// Sends a keepalive ping.
    pub fn ping(&mut self) {
        self.http2.ping();
        self.wake_task();
    }

    fn wake_task(&mut self) {
        if let Some(task) = self.task.take() {
            task.wake();
        }
    }

    /// Registers the stream of a new request.
    pub fn open(&mut self, id: StreamId, is_end: bool, overhead: Overhead) {
        self.memory.open(overhead);
        self.streams.insert(id, State { has_request_ended: is_end, overhead, ..State::default() });
    }

    /// Forgets a stream. A complete response is still sent, and an incomplete one is cancelled. Returns whether
    /// the stream was known.
    pub fn close(&mut self, id: StreamId) -> bool {
        let Some(state) = self.streams.remove(&id) else { return false };
        self.http2.abandon(id);
        if let unread @ 1.. = state.latest.len() + state.pieces.iter().map(BytesMut::len).sum::<usize>() {
            self.http2.release(id, unread);
        }
        self.forget(id, state);
        if self.streams.capacity() > 8 * self.streams.len() + 2 * STREAMS_KEPT {
            self.streams.shrink_to(2 * self.streams.len() + STREAMS_KEPT / 2);
        }
        true
    }

    /// Forgets all streams, when the connection has ended.
    pub fn close_all(&mut self) {
        for (id, state) in std::mem::take(&mut self.streams) {
            self.forget(id, state);
        }
    }

    fn forget(&mut self, id: StreamId, state: State) {
        self.memory.close(id, state.overhead);
        // Another task may hold the stream.
        state.reader.into_iter().chain(state.writer).for_each(Waker::wake);
    }

    /// Resets a stream and drops its queued data.
    pub fn reset(&mut self, id: StreamId, reason: Reason) {
        self.http2.reset(id, reason);
        self.close(id);
    }

    /// Stores a part of a request body for its call.
    pub fn deliver(&mut self, id: StreamId, data: &[u8], is_end: bool) {
        let Some(state) = self.streams.get_mut(&id) else { return self.http2.release(id, data.len()) };
        if state.latest.len() + data.len() > PIECE_BYTES_MAX {
            state.pieces.push_back(std::mem::take(&mut state.latest));
        }
        if state.latest.is_empty() && (1..=ARENA_BYTES / 4).contains(&data.len()) {
            if !self.arena.try_reclaim(data.len()) {
                self.arena = BytesMut::with_capacity(ARENA_BYTES);
            }
            self.arena.extend_from_slice(data);
            state.latest = self.arena.split();
        } else {
            state.latest.extend_from_slice(data);
        }
        state.has_request_ended = is_end;
        if let Some(reader) = state.reader.take() {
            reader.wake();
        }
    }

    /// Takes the next piece of a request body, and opens the flow-control windows by its length.
    pub fn poll_input(&mut self, id: StreamId, context: &mut Context<'_>) -> Poll<Result<Input, Status>> {
        let state = self.streams.get_mut(&id).ok_or_else(Status::canceled)?;
        let piece = state.pieces.pop_front().unwrap_or_else(|| std::mem::take(&mut state.latest)).freeze();
        let is_end = state.has_request_ended && state.pieces.is_empty() && state.latest.is_empty();
        if piece.is_empty() && !is_end {
            state.reader = Some(context.waker().clone());
            // The first piece tells whether the message must wait.
            if state.has_read && !self.memory.is_waiting(id) {
                self.http2.widen_window(id);
            }
            return Poll::Pending;
        }
        state.has_read = true;
        self.http2.release(id, piece.len());
        Poll::Ready(Ok(Input { piece, is_end }))
    }

    /// Reserves memory for an incomplete message. While there is none, flow control stops its stream.
    ///
    /// Data that arrives is still read, because it would block the connection's window for admitted messages.
    pub fn expect(&mut self, id: StreamId, expected_bytes: usize, context: &mut Context<'_>) {
        if self.memory.poll_grant(id, expected_bytes, context).is_pending()
            && self.http2.narrow_windows(SHORT_BYTES_MAX as u32)
        {
            // The streams that do not wait widen their windows again.
            self.streams.values_mut().filter_map(|state| state.reader.take()).for_each(Waker::wake);
        }
    }

    /// Ready when a compressed message may be inflated to `bytes`.
    pub fn poll_memory(&mut self, id: StreamId, bytes: usize, context: &mut Context<'_>) -> Poll<Result<(), Status>> {
        let state = self.streams.get_mut(&id).ok_or_else(Status::canceled)?;
        state.reader = Some(context.waker().clone());
        ready!(self.memory.poll_grant(id, bytes, context));
        Poll::Ready(self.memory.hold(id, bytes, 0))
    }

    /// The response bytes that wait for the client's window or for the socket.
    pub fn unsent_bytes(&self) -> usize {
        self.http2.queued_bytes()
    }

    /// Counts [`Shared::unsent_bytes`] against the memory of the process.
    pub fn count_unsent(&mut self) {
        self.memory.set_unsent(self.unsent_bytes());
    }

    /// Wakes the calls whose streams have become writable.
    pub fn wake_writers(&mut self) {
        while let Some(id) = self.http2.next_writable() {
            if let Some(writer) = self.streams.get_mut(&id).and_then(|state| state.writer.take()) {
                writer.wake();
            }
        }
    }

    /// Sends the headers of a gRPC response, unless they were sent.
    pub fn begin_response(&mut self, id: StreamId) -> Result<(), Status> {
        self.responding(id).map(drop)
    }

    fn responding(&mut self, id: StreamId) -> Result<&mut State, Status> {
        let state = self.streams.get_mut(&id).ok_or_else(Status::canceled)?;
        if !std::mem::replace(&mut state.has_sent_head, true) {
            self.http2.send_headers(id, self.response_head.into(), EndStream::No);
        }
        Ok(state)
    }

    /// Ready when everything that was queued is encoded, and the client's window allows more.
    pub fn poll_writable(&mut self, id: StreamId, context: &mut Context<'_>) -> Poll<Result<(), Status>> {
        if self.http2.is_writable(id).ok_or_else(Status::canceled)? {
            return Poll::Ready(Ok(()));
        }
        self.streams.get_mut(&id).ok_or_else(Status::canceled)?.writer = Some(context.waker().clone());
        Poll::Pending
    }

    /// Queues a piece of a message. `total_bytes` is its whole length for the first piece, and `None` for later ones.
    pub fn send(&mut self, id: StreamId, total_bytes: Option<usize>, piece: Bytes) -> Result<(), Status> {
        if let Some(bytes) = total_bytes.filter(|bytes| *bytes > MESSAGE_SENT_BYTES_MAX) {
            return Err(too_large(bytes));
        }
        turn::spend(piece.len());
        let missing = &mut self.responding(id)?.missing;
        let whole = total_bytes.unwrap_or(*missing);
        *missing = whole.checked_sub(piece.len()).expect("the pieces do not exceed the declared length");
        let prefix = total_bytes.map(prefix);
        let is_sent = self.http2.send_data(id, prefix.as_ref().map_or(&[], |prefix| prefix), piece, EndStream::No);
        if is_sent { Ok(()) } else { Err(Status::canceled()) }
    }

    /// Ends a call with a status.
    ///
    /// A status cannot follow an incomplete message, because the client would report the truncation instead. The stream
    /// is reset in that case, which a client reports as a timeout if its deadline has passed. In place of
    /// Unavailable, the reason is one after which etcd's clients resume their watches.
    pub fn finish(&mut self, id: StreamId, outcome: Result<(), Status>) {
        if outcome.as_ref().is_err_and(|status| status.drains) {
            self.http2.shut_down();
        }
        let Some(state) = self.streams.get(&id) else { return };
        if state.missing > 0 {
            let may_retry = outcome.is_err_and(|status| status.code() == Code::Unavailable);
            return self.reset(id, if may_retry { Reason::INTERNAL_ERROR } else { Reason::CANCEL });
        }
        let head = match (state.has_sent_head, outcome) {
            (true, Ok(())) => self.ok_trailers.into(),
            (true, Err(status)) => status.add_to(Head::default()),
            (false, Ok(())) => Head::from(self.response_head).with("grpc-status", b"0"),
            (false, Err(status)) if status.is_unprocessed => return self.reset(id, Reason::REFUSED_STREAM),
            (false, Err(status)) => status.add_to(self.response_head.into()),
        };
        self.http2.send_headers(id, head, EndStream::Yes);
    }
}

/// The handle of a call to its stream.
#[derive(Clone)]
pub struct Stream {
    shared: Arc<Mutex<Shared>>,
    id: StreamId,
}

impl Stream {
    pub fn new(shared: &Arc<Mutex<Shared>>, id: StreamId) -> Stream {
        Stream { shared: shared.clone(), id }
    }

    /// Runs `work`, and ensures that the connection's task sends the output that it may have caused.
    pub fn with<R>(&self, work: impl FnOnce(&mut Shared, StreamId) -> R) -> R {
        let mut shared = self.shared.lock();
        let result = work(&mut shared, self.id);
        shared.count_unsent();
        shared.wake_task();
        result
    }
}
