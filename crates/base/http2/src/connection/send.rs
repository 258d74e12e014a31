//! Turns headers and data into output, within flow control and in fair turns (RFC 9113, sections 5.2 and 6.9).
//!
//! Data that fits into one frame and both windows is encoded at once. All other data waits in the queue of its stream.
//! Those streams take turns of one frame each.

use std::io::IoSlice;

use bytes::{Buf, Bytes};

use super::Connection;
use crate::frame::{EndStream, PAYLOAD_BYTES_MAX, StreamId, U31_MAX};
use crate::hpack::encoder::{Head, Prepared};
use crate::stream::{Part, Stream, Turn};

impl Connection {
    /// Registers fields that this connection sends often. They are sent in full once, and then as one byte each.
    pub fn prepare(&mut self, fields: &[(&'static str, &[u8])]) -> Prepared {
        self.output.encoder.prepare(fields)
    }

    /// Whether a client may open a stream now.
    pub fn can_open(&self) -> bool {
        let has_space = self.streams.len() < self.peer_streams_max as usize && self.last_stream < U31_MAX;
        has_space && !self.is_server && self.failure.is_none()
    }

    /// Opens a stream with the headers of a request. Returns `None` unless [`Connection::can_open`].
    pub fn open(&mut self, head: Head, end: EndStream) -> Option<StreamId> {
        if !self.can_open() {
            return None;
        }
        self.last_stream = (self.last_stream + 1) | 1;
        self.streams.insert(self.last_stream, Stream::new(self.config.stream_window_bytes, EndStream::No));
        self.send_headers(self.last_stream, head, end);
        Some(self.last_stream)
    }

    /// Sends the headers of a response, or trailers. Returns false if this side of the stream is closed.
    pub fn send_headers(&mut self, id: StreamId, head: Head, end: EndStream) -> bool {
        let is_end = end == EndStream::Yes;
        let Some(stream) = self.streams.get_mut(&id).filter(|stream| stream.is_sending) else { return false };
        stream.is_sending = !is_end;
        if stream.queue.is_empty() {
            self.output.headers(id, &head, is_end);
        } else {
            let bytes = head.size_bytes();
            self.queued_bytes += bytes;
            stream.queue.push_back((Part::Headers(head), bytes));
            stream.schedule(id, &mut self.scheduled);
        }
        if is_end {
            self.close_if_done(id);
        }
        true
    }

    /// Sends `prefix` followed by `body`. Returns false if this side of the stream is closed.
    ///
    /// The queue has no limit. The caller bounds it through [`Connection::is_writable`] or
    /// [`Connection::queued_bytes`].
    pub fn send_data(&mut self, id: StreamId, prefix: &[u8], body: Bytes, end: EndStream) -> bool {
        let is_end = end == EndStream::Yes;
        let window = self.unclaimed_window();
        let Some(stream) = self.streams.get_mut(&id).filter(|stream| stream.is_sending) else { return false };
        stream.is_sending = !is_end;
        if stream.turn == Turn::Granted {
            stream.turn = Turn::None;
        }
        let bytes = prefix.len() + body.len();
        self.lasting_bytes = if stream.is_lasting { self.lasting_bytes.saturating_add(bytes) } else { 0 };
        let window = window.min(self.peer_stream_window + stream.send_credit).clamp(0, PAYLOAD_BYTES_MAX as i64);
        if stream.queue.is_empty() && bytes <= window as usize {
            stream.send_credit -= bytes as i64;
            self.send_window -= bytes as i64;
            if bytes > 0 || is_end {
                self.output.data(id, prefix, body, is_end);
            }
        } else if bytes > 0 || is_end {
            self.queued_bytes += bytes;
            stream.queue.push_back((Part::Data(Bytes::copy_from_slice(prefix).chain(body)), bytes));
            stream.schedule(id, &mut self.scheduled);
        }
        if is_end {
            self.close_if_done(id);
        }
        true
    }

    /// Whether the caller should produce more data now: all earlier data is encoded, the windows are open, and it is
    /// the stream's turn. If not, [`Connection::next_writable`] returns the stream later. `None` if this side is
    /// closed.
    pub fn is_writable(&mut self, id: StreamId) -> Option<bool> {
        let window = self.unclaimed_window();
        let stream = self.streams.get_mut(&id).filter(|stream| stream.is_sending)?;
        let is_open = stream.queue.is_empty() && window.min(self.peer_stream_window + stream.send_credit) > 0;
        if is_open || stream.turn == Turn::Granted {
            return Some(true);
        }
        stream.turn = Turn::Awaited;
        stream.schedule(id, &mut self.scheduled);
        Some(false)
    }

    /// A stream that has become writable during [`Connection::output`]. It stays writable until it sends data.
    pub fn next_writable(&mut self) -> Option<StreamId> {
        self.writable.pop_front()
    }

    /// The bytes in the queues of all streams. A part counts in full until all of it is encoded.
    pub fn queued_bytes(&self) -> usize {
        self.queued_bytes
    }

    /// Whether the peer has left so much output unread that the caller must stop reading its input.
    pub fn is_congested(&self) -> bool {
        self.output.is_congested()
    }

    /// Encodes queued data, and returns the bytes to send next. If there are none, nothing can be sent now.
    pub fn output(&mut self) -> &[u8] {
        self.encode_queued();
        self.output.unsent()
    }

    /// Like [`Connection::output`], but passes the bytes to `write` in slices, and so does not copy long payloads. No
    /// slice is empty. [`Connection::advance`] must follow, even if nothing was sent.
    pub fn with_output<T>(&mut self, write: impl FnOnce(&mut [IoSlice<'_>]) -> T) -> T {
        self.encode_queued();
        self.output.with_slices(write)
    }

    /// Encodes queued data, and returns whether there is output.
    pub fn encode_queued(&mut self) -> bool {
        while self.output.accepts_data() {
            let unblocked = if self.send_window > 0 { self.blocked.pop_front() } else { None };
            let Some(id) = unblocked.or_else(|| self.scheduled.pop_front()) else { break };
            self.take_turn(id);
        }
        self.output.unsent_bytes() > 0
    }

    /// Removes the first `count` bytes of the output, which were sent.
    pub fn advance(&mut self, count: usize) {
        self.progress += u64::from(count > 0 && self.output.has_data());
        self.output.advance(count);
    }

    /// A number that grows while the peer reads data: when DATA frames are sent, and when a WINDOW_UPDATE arrives. The
    /// latter counts because a socket with a large buffer becomes writable only in large steps.
    pub fn progress(&self) -> u64 {
        self.progress
    }

    /// The part of the connection's window that a stream may use without waiting for its turn.
    fn unclaimed_window(&self) -> i64 {
        if self.output.accepts_data() && self.blocked.is_empty() { self.send_window } else { 0 }
    }

    /// Encodes one frame of a stream that was removed from a list, or reports the stream as writable.
    fn take_turn(&mut self, id: StreamId) {
        let Some(stream) = self.streams.get_mut(&id) else { return };
        let stream_window = self.peer_stream_window + stream.send_credit;
        let needs_window = match stream.queue.front() {
            Some((Part::Headers(_), _)) => false,
            Some((Part::Data(data), _)) => data.has_remaining(),
            None => true,
        };
        if needs_window && stream_window > 0 && self.send_window <= 0 {
            return self.blocked.push_back(id);
        }
        stream.is_scheduled = false;
        if needs_window && stream_window <= 0 {
            return;
        }
        let is_last = !stream.is_sending && stream.queue.len() == 1;
        let is_consumed = match stream.queue.front_mut() {
            Some((Part::Headers(head), _)) => {
                self.output.headers(id, head, is_last);
                true
            }
            Some((Part::Data(data), _)) => {
                let window = stream_window.min(self.send_window).clamp(0, PAYLOAD_BYTES_MAX as i64);
                let bytes = data.remaining().min(window as usize);
                let is_consumed = bytes == data.remaining();
                let prefix_bytes = bytes.min(data.first_ref().len());
                let prefix = data.first_mut().split_to(prefix_bytes);
                self.output.data(id, &prefix, data.last_mut().split_to(bytes - prefix_bytes), is_last && is_consumed);
                stream.send_credit -= bytes as i64;
                self.send_window -= bytes as i64;
                is_consumed
            }
            None => {
                stream.turn = Turn::Granted;
                return self.writable.push_back(id);
            }
        };
        if is_consumed && let Some((_, bytes)) = stream.queue.pop_front() {
            self.queued_bytes -= bytes;
        }
        stream.schedule(id, &mut self.scheduled);
        if is_last && is_consumed {
            self.close_if_done(id);
        }
    }
}
