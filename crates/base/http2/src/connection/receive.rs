//! Turns input into events (RFC 9113, sections 5.1 and 6).

use super::{Connection, KEEPALIVE_PING, SHUTDOWN_PING, Shutdown};
use crate::error::{Error, Reason};
use crate::event::Event;
use crate::fields::Fields;
use crate::frame::{
    self, BlockStart, EndStream, Frame, HEADER_BYTES, PAYLOAD_BYTES_MAX, StreamId, U31_MAX, flag, kind, setting,
};
use crate::hpack::encoder::Head;
use crate::stream::Stream;

/// The limit on the frames of one header block. It also limits the block to 512 KiB.
const BLOCK_FRAMES_MAX: usize = 32;
/// The limit on the stream errors that the peer causes in the lifetime of a connection.
const STREAM_ERRORS_MAX: usize = 50_000;
/// The limit on consecutive DATA frames that have no content and do not end their stream.
const EMPTY_FRAMES_MAX: usize = 1024;

const IDLE_STREAM: Error = Error::protocol("a frame refers to a stream that was not opened");
const WINDOW_OVERFLOW: Error = Error::new(Reason::FLOW_CONTROL_ERROR, "a flow-control window exceeds 2^31 - 1");

type Outcome<'a> = Result<Option<Event<'a>>, Error>;

impl Connection {
    /// The limit on the input that [`Connection::receive`] leaves for its next call, unless it is paused.
    pub const UNCONSUMED_BYTES_MAX: usize = HEADER_BYTES + PAYLOAD_BYTES_MAX;

    /// Consumes frames from the front of `input` until one of them causes an event. Returns `None` when no whole frame
    /// is left. The caller must continue until then, and must put the remaining bytes before its next input.
    ///
    /// # Errors
    /// On a connection error, and on every later call. All streams are closed, and the output ends with a GOAWAY.
    pub fn receive<'a>(&mut self, input: &mut &'a [u8]) -> Result<Option<Event<'a>>, Error> {
        match self.failure {
            Some(error) => Err(error),
            None => self.next_event(input).inspect_err(|error| self.fail(*error)),
        }
    }

    /// Pauses [`Connection::receive`] after it has decoded header lists of `bytes`, until the next call of this method.
    /// The length of the input does not bound that work, because one byte can refer to a field of 4 KiB.
    pub fn pause_after(&mut self, bytes: u64) {
        self.head_budget = bytes;
    }

    /// Whether [`Connection::receive`] returns `None` although whole frames may be left.
    pub fn is_paused(&self) -> bool {
        self.head_budget == 0
    }

    /// The fields of the latest [`Event::Request`] or [`Event::Headers`], until the next call of `receive`.
    pub fn fields(&self) -> &Fields {
        &self.fields
    }

    /// Returns the bytes of an [`Event::Data`] to the receive windows, at once or in parts.
    pub fn release(&mut self, id: StreamId, bytes: usize) {
        let bytes = u32::try_from(bytes).expect("only received bytes are released");
        if self.failure.is_some() {
            return;
        }
        let stream = self.streams.get_mut(&id).filter(|stream| stream.is_receiving);
        if let Some(increment) = stream.and_then(|stream| stream.receive_window.release(bytes)) {
            self.output.frame(kind::WINDOW_UPDATE, 0, id, &[&increment.to_be_bytes()]);
        }
        if let Some(increment) = self.receive_window.release(bytes) {
            self.output.frame(kind::WINDOW_UPDATE, 0, 0, &[&increment.to_be_bytes()]);
        }
    }

    /// Lowers the receive window of all present and future streams to `bytes`, until [`Connection::widen_window`].
    /// Returns false, and does nothing, if it is that low already.
    ///
    /// Only the configured window is enforced, because data may be in flight.
    pub fn narrow_windows(&mut self, bytes: u32) -> bool {
        // A stream that was widened before a second narrowing stays short of the configured window by the difference.
        assert!(bytes <= self.config.stream_window_bytes / 4);
        if self.withheld_bytes >= self.config.stream_window_bytes - bytes || self.failure.is_some() {
            return false;
        }
        self.withheld_bytes = self.config.stream_window_bytes - bytes;
        self.output.frame(kind::SETTINGS, 0, 0, &[&setting::INITIAL_WINDOW_SIZE.to_be_bytes(), &bytes.to_be_bytes()]);
        true
    }

    /// Restores the configured receive window of a stream, if it is narrowed.
    pub fn widen_window(&mut self, id: StreamId) {
        if self.withheld_bytes > 0
            && let Some(stream) = self.streams.get_mut(&id).filter(|stream| stream.is_receiving && !stream.is_widened)
        {
            stream.is_widened = true;
            self.output.frame(kind::WINDOW_UPDATE, 0, id, &[&self.withheld_bytes.to_be_bytes()]);
        }
    }

    fn next_event<'a>(&mut self, input: &mut &'a [u8]) -> Outcome<'a> {
        if !self.preface.is_empty() {
            let count = self.preface.len().min(input.len());
            if input.split_off(..count) != self.preface.split_off(..count) {
                return Err(Error::protocol("the connection does not begin with the HTTP/2 preface"));
            }
        }
        while !self.is_paused()
            && let Some(frame) = frame::parse(input)?
        {
            if let Some(event) = self.on_frame(frame)? {
                return Ok(Some(event));
            }
        }
        self.fields.clear();
        // This runs once for all the input, so that a flood of settings does not visit every stream for each frame.
        if std::mem::take(&mut self.has_window_grown) {
            for (id, stream) in &mut self.streams {
                if self.peer_stream_window + stream.send_credit > U31_MAX.into() {
                    return Err(WINDOW_OVERFLOW);
                }
                stream.schedule(*id, &mut self.scheduled);
            }
        }
        Ok(None)
    }

    fn on_frame<'a>(&mut self, frame: Frame<'a>) -> Outcome<'a> {
        match frame {
            Frame::Continuation { stream, block, is_complete } => self.on_continuation(stream, block, is_complete),
            _ if self.unfinished.is_some() => Err(Error::protocol("another frame interrupts a header block")),
            Frame::Headers { start, block, is_complete: true } => self.on_block(start, block),
            Frame::Headers { start, block, is_complete: false } => {
                self.unfinished = Some((start, block.to_vec(), 1));
                Ok(None)
            }
            Frame::Data { stream, data, counted, is_end } => self.on_data(stream, data, counted, is_end),
            Frame::Priority { stream, depends_on_itself: true } if self.streams.contains_key(&stream) => {
                self.stream_error(stream, Reason::PROTOCOL_ERROR)
            }
            Frame::Reset { stream, .. } if self.is_idle(stream) => Err(IDLE_STREAM),
            Frame::Reset { stream, reason } => Ok(self.remove(stream).then_some(Event::Reset { stream, reason })),
            Frame::Settings(settings) => self.on_settings(settings).map(|()| None),
            Frame::Ping { payload, is_ack: false } => {
                self.output.frame(kind::PING, flag::ACK, 0, &[&payload]);
                Ok(None)
            }
            Frame::Ping { payload: SHUTDOWN_PING, .. } if self.shutdown == Shutdown::Announced => {
                self.refuse_requests();
                Ok(None)
            }
            Frame::Ping { payload, .. } => Ok((payload == KEEPALIVE_PING).then_some(Event::Pong)),
            Frame::GoAway { last, reason, text } => Ok(Some(Event::GoAway { last, reason, text })),
            Frame::WindowUpdate { stream, increment } => self.on_window_update(stream, increment),
            Frame::Priority { .. } | Frame::Ignored => Ok(None),
        }
    }

    fn on_continuation(&mut self, id: StreamId, part: &[u8], is_complete: bool) -> Outcome<'static> {
        let Some((start, mut block, frames)) = self.unfinished.take().filter(|(start, ..)| start.stream == id) else {
            return Err(Error::protocol("a CONTINUATION frame does not follow a header block of its stream"));
        };
        if frames == BLOCK_FRAMES_MAX {
            return Err(Error::new(Reason::ENHANCE_YOUR_CALM, "a header block has too many frames"));
        }
        block.extend_from_slice(part);
        if is_complete {
            return self.on_block(start, &block);
        }
        self.unfinished = Some((start, block, frames + 1));
        Ok(None)
    }

    fn on_block(&mut self, start: BlockStart, block: &[u8]) -> Outcome<'static> {
        let BlockStart { stream: id, is_end, depends_on_itself } = start;
        let bytes_max = self.config.head_bytes_max as usize;
        if self.decoder.decode(block, &mut self.fields, bytes_max).is_none() {
            return Err(Error::new(Reason::COMPRESSION_ERROR, "a header block cannot be decoded"));
        }
        self.head_budget = self.head_budget.saturating_sub(self.fields.size_bytes() as u64);
        let is_too_large = self.fields.size_bytes() > bytes_max;
        if self.is_idle(id) {
            return self.on_request(start, is_too_large);
        }
        let Some(stream) = self.streams.get_mut(&id) else {
            return match self.is_discarded(id) {
                true => Ok(None),
                false => Err(Error::protocol("a header block refers to a closed stream")),
            };
        };
        if !stream.is_receiving {
            return self.stream_error(id, Reason::STREAM_CLOSED);
        }
        let is_expected = (is_end && self.fields.is_trailers()) || (!self.is_server && self.fields.is_response());
        if !is_expected || is_too_large || depends_on_itself {
            return self.stream_error(id, Reason::PROTOCOL_ERROR);
        }
        if is_end {
            stream.is_receiving = false;
            self.close_if_done(id);
        }
        Ok(Some(Event::Headers { stream: id, is_end }))
    }

    fn on_request(&mut self, start: BlockStart, is_too_large: bool) -> Outcome<'static> {
        let BlockStart { stream: id, is_end, depends_on_itself } = start;
        if !self.is_server || id.is_multiple_of(2) {
            return Err(Error::protocol("only a client opens streams, and their ids are odd"));
        }
        self.last_stream = id;
        if matches!(self.shutdown, Shutdown::After(_)) {
            return Ok(None);
        }
        if self.streams.len() >= self.config.streams_max as usize {
            self.send_reset(id, Reason::REFUSED_STREAM);
            return Ok(None);
        }
        if depends_on_itself || !(is_too_large || self.fields.is_request()) {
            return self.stream_error(id, Reason::PROTOCOL_ERROR);
        }
        self.streams.insert(id, Stream::new(self.config.stream_window_bytes, is_end.into()));
        if is_too_large {
            self.send_headers(id, Head::default().with(":status", b"431"), EndStream::Yes);
            self.abandon(id);
            return Ok(None);
        }
        Ok(Some(Event::Request { stream: id, is_end }))
    }

    fn on_data<'a>(&mut self, id: StreamId, data: &'a [u8], counted: u32, is_end: bool) -> Outcome<'a> {
        if self.is_idle(id) {
            return Err(IDLE_STREAM);
        }
        if !self.receive_window.take(counted) {
            return Err(Error::new(Reason::FLOW_CONTROL_ERROR, "data exceeds the window of the connection"));
        }
        self.empty_frames = if data.is_empty() && !is_end { self.empty_frames + 1 } else { 0 };
        if self.empty_frames > EMPTY_FRAMES_MAX {
            return Err(Error::new(Reason::ENHANCE_YOUR_CALM, "too many empty DATA frames"));
        }
        let Some(stream) = self.streams.get_mut(&id) else {
            self.release(id, counted as usize);
            return if self.is_discarded(id) { Ok(None) } else { self.stream_error(id, Reason::STREAM_CLOSED) };
        };
        if !stream.is_receiving || !stream.receive_window.take(counted) {
            let reason = if stream.is_receiving { Reason::FLOW_CONTROL_ERROR } else { Reason::STREAM_CLOSED };
            let reset = self.stream_error(id, reason);
            self.release(id, counted as usize);
            return reset;
        }
        if is_end {
            stream.is_receiving = false;
            self.close_if_done(id);
        }
        // This is needed without padding too: the windows have shrunk, so an update for earlier data may be due.
        self.release(id, counted as usize - data.len());
        Ok(Some(Event::Data { stream: id, data, is_end }))
    }

    fn on_settings(&mut self, settings: &[[u8; 6]]) -> Result<(), Error> {
        for &[a, b, value @ ..] in settings {
            match (u16::from_be_bytes([a, b]), u32::from_be_bytes(value)) {
                (setting::HEADER_TABLE_SIZE, bytes) => self.output.encoder.limit(bytes as usize),
                (setting::ENABLE_PUSH, value) if value > u32::from(self.is_server) => {
                    return Err(Error::protocol("SETTINGS_ENABLE_PUSH is out of range"));
                }
                (setting::MAX_CONCURRENT_STREAMS, count) => self.peer_streams_max = count,
                (setting::INITIAL_WINDOW_SIZE, bytes @ ..=U31_MAX) => {
                    self.has_window_grown |= i64::from(bytes) > self.peer_stream_window;
                    self.peer_stream_window = bytes.into();
                }
                (setting::INITIAL_WINDOW_SIZE, _) => return Err(WINDOW_OVERFLOW),
                (setting::MAX_FRAME_SIZE, ..0x4000 | 0x100_0000..) => {
                    return Err(Error::protocol("SETTINGS_MAX_FRAME_SIZE is out of range"));
                }
                _ => {}
            }
        }
        self.has_peer_settings = true;
        self.output.frame(kind::SETTINGS, flag::ACK, 0, &[]);
        Ok(())
    }

    fn on_window_update(&mut self, id: StreamId, increment: u32) -> Outcome<'static> {
        self.progress += 1;
        if id == 0 {
            self.send_window += i64::from(increment);
            return match increment {
                0 => Err(Error::protocol("a WINDOW_UPDATE frame has an increment of 0")),
                _ if self.send_window > U31_MAX.into() => Err(WINDOW_OVERFLOW),
                _ => Ok(None),
            };
        }
        if self.is_idle(id) {
            return Err(IDLE_STREAM);
        }
        let Some(stream) = self.streams.get_mut(&id) else { return Ok(None) };
        stream.send_credit += i64::from(increment);
        if increment == 0 {
            return self.stream_error(id, Reason::PROTOCOL_ERROR);
        }
        if self.peer_stream_window + stream.send_credit > U31_MAX.into() {
            return self.stream_error(id, Reason::FLOW_CONTROL_ERROR);
        }
        stream.schedule(id, &mut self.scheduled);
        Ok(None)
    }

    /// Resets a stream, open or not, because of the peer's input.
    fn stream_error(&mut self, id: StreamId, reason: Reason) -> Outcome<'static> {
        self.stream_errors += 1;
        if self.stream_errors > STREAM_ERRORS_MAX {
            return Err(Error::new(Reason::ENHANCE_YOUR_CALM, "too many stream errors"));
        }
        self.send_reset(id, reason);
        Ok(self.remove(id).then_some(Event::Reset { stream: id, reason }))
    }

    /// Without server push, even ids are never used.
    fn is_idle(&self, id: StreamId) -> bool {
        id > self.last_stream || id.is_multiple_of(2)
    }

    /// Whether the peer may have sent a frame of this closed stream before it knew that the stream was closed.
    fn is_discarded(&self, id: StreamId) -> bool {
        matches!(self.shutdown, Shutdown::After(last) if id > last) || self.resets.contains(&id)
    }
}
