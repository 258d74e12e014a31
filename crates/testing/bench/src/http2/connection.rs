//! The state of one client connection. It encodes requests and decodes replies.
//!
//! ```text
//!       request(tag, body)
//!       open(tag), send(stream, body)          receive(bytes)
//!                   │                                │
//!                   ▼                                ▼
//!   outbox ◀── HEADERS + DATA        frames ──▶ streams ──▶ on_reply(tag, body)
//! ```
//!
//! The caller writes `outbox` to the socket and passes received bytes to [`Connection::receive`]. The tag of a request
//! is reported exactly once. The tag of an open stream is reported with every message, and with an error when the
//! server ends the stream. A protocol violation or a GOAWAY fails the whole connection, because the measurement would
//! be invalid.

use std::collections::VecDeque;

use anyhow::{Context, Result, bail, ensure};
use bytes::{Buf, BytesMut};

use super::frame::{FrameHeader, HEADER_BYTES, PAYLOAD_MAX, flag, kind, setting};
use super::hpack::{Decoder, RequestBlocks, Scheme, TABLE_SIZE};
use crate::grpc;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// The initial flow-control window of every stream and connection.
const WINDOW: i64 = 65_535;

/// The largest window that HTTP/2 allows.
const WINDOW_MAX: i64 = 0x7fff_ffff;

/// The receive window of a stream. All replies of a load are much smaller.
const REPLY_WINDOW: u32 = 4 << 20;

/// The connection's window is replenished after this many received bytes.
const REFILL_BYTES: u32 = 1 << 29;

/// The window of an open stream is replenished after this many received bytes.
const STREAM_REFILL_BYTES: u32 = REPLY_WINDOW / 4;

/// One request that waits for its reply, or a stream that stays open.
#[derive(Default)]
struct Stream {
    tag: u32,
    open: Option<Open>,
    body: Vec<u8>,
    http_status: Vec<u8>,
    grpc_status: Vec<u8>,
    grpc_message: Vec<u8>,
}

/// The flow-control state of a bidirectional stream.
struct Open {
    /// The remaining send window.
    window: i64,
    /// Bytes received since the last window update.
    received: u32,
}

/// The limits that the server has set.
struct ServerLimits {
    /// The remaining send window of the connection.
    window: i64,
    /// The initial send window of a stream.
    stream_window: i64,
    streams: usize,
    table_size: usize,
}

/// The body of a successful response, one framed message of an open stream, or an error.
pub type Reply<'a> = Result<&'a [u8], String>;

/// The client side of a connection whose requests all use the same path.
pub struct Connection {
    scheme: Scheme,
    authority: String,
    path: String,
    token: Option<String>,
    /// Bytes for the socket. The caller takes them from the front.
    pub outbox: Vec<u8>,
    allowed: ServerLimits,
    /// Built when the server's settings arrive.
    blocks: Option<RequestBlocks>,
    next_stream: u32,
    decoder: Decoder,
    /// The streams in order of id, starting at `oldest`. Finished streams are `None`.
    streams: VecDeque<Option<Stream>>,
    oldest: u32,
    in_flight: usize,
    /// A header block that awaits CONTINUATION frames, with the header of its first frame.
    unfinished: Option<(FrameHeader, Vec<u8>)>,
    /// DATA bytes received since the last window update.
    received: u32,
    /// Finished streams, kept to reuse their buffers.
    spare: Vec<Stream>,
}

impl Connection {
    /// Creates a connection with the preface and settings in its outbox.
    pub fn new(scheme: Scheme, authority: &str, path: &str, token: Option<&str>) -> Self {
        let mut outbox = PREFACE.to_vec();
        FrameHeader { length: 12, kind: kind::SETTINGS, flags: 0, stream: 0 }.write(&mut outbox);
        for (name, value) in [(setting::ENABLE_PUSH, 0), (setting::INITIAL_WINDOW_SIZE, REPLY_WINDOW)] {
            outbox.extend_from_slice(&name.to_be_bytes());
            outbox.extend_from_slice(&value.to_be_bytes());
        }
        write_window_update(&mut outbox, 0, (WINDOW_MAX - WINDOW) as u32);
        Self {
            scheme,
            authority: authority.to_owned(),
            path: path.to_owned(),
            token: token.map(str::to_owned),
            outbox,
            allowed: ServerLimits {
                window: WINDOW,
                stream_window: WINDOW,
                streams: usize::MAX,
                table_size: TABLE_SIZE,
            },
            blocks: None,
            next_stream: 1,
            decoder: Decoder::new(),
            streams: VecDeque::new(),
            oldest: 1,
            in_flight: 0,
            unfinished: None,
            received: 0,
            spare: Vec::new(),
        }
    }

    /// Whether the server's settings have arrived. No request may be sent earlier.
    pub fn is_ready(&self) -> bool {
        self.blocks.is_some()
    }

    /// Requests without a reply, and streams that are open.
    pub fn in_flight(&self) -> usize {
        self.in_flight
    }

    /// Whether the server's limits allow a request with this body size now.
    ///
    /// # Errors
    /// When the request can never be sent.
    pub fn can_request(&self, body_bytes: usize) -> Result<bool> {
        ensure!(body_bytes <= PAYLOAD_MAX, "a request of {body_bytes} bytes does not fit one frame");
        let bytes = body_bytes as i64;
        ensure!(bytes <= self.allowed.stream_window, "the server's stream window is below {bytes} bytes");
        Ok(bytes <= self.allowed.window && self.in_flight < self.allowed.streams)
    }

    /// Whether flow control allows a message of this size on an open stream now.
    ///
    /// # Errors
    /// When the message can never be sent.
    pub fn can_send(&self, stream: u32, body_bytes: usize) -> Result<bool> {
        ensure!(body_bytes <= PAYLOAD_MAX, "a message of {body_bytes} bytes does not fit one frame");
        let found = self.streams.get(self.slot(stream)).and_then(Option::as_ref);
        let open = found.and_then(|found| found.open.as_ref()).context("the stream is not open")?;
        Ok(body_bytes as i64 <= self.allowed.window.min(open.window))
    }

    /// Puts a request into the outbox. Its reply will carry `tag`.
    pub fn request(&mut self, tag: u32, body: &[u8]) {
        let stream = self.begin(tag, None);
        self.data(stream, flag::END_STREAM, body);
    }

    /// Opens a bidirectional stream and returns its id. Every message from the server will carry `tag`.
    pub fn open(&mut self, tag: u32) -> u32 {
        self.begin(tag, Some(Open { window: self.allowed.stream_window, received: 0 }))
    }

    /// Queues a message for an open stream in the outbox.
    pub fn send(&mut self, stream: u32, body: &[u8]) {
        let slot = self.slot(stream);
        let found = self.streams[slot].as_mut().and_then(|found| found.open.as_mut());
        let open = found.expect("the caller has checked `can_send`");
        open.window -= body.len() as i64;
        assert!(open.window >= 0, "the caller has checked `can_send`");
        self.data(stream, 0, body);
    }

    fn begin(&mut self, tag: u32, open: Option<Open>) -> u32 {
        let blocks = self.blocks.as_ref().expect("the server's settings come first");
        let stream = self.next_stream;
        assert!(stream < 1 << 31, "stream ids are exhausted");
        let block = if stream == 1 { &blocks.first } else { &blocks.later };
        FrameHeader { length: block.len(), kind: kind::HEADERS, flags: flag::END_HEADERS, stream }
            .write(&mut self.outbox);
        self.outbox.extend_from_slice(block);

        self.next_stream += 2;
        self.in_flight += 1;
        let mut waiting = self.spare.pop().unwrap_or_default();
        (waiting.tag, waiting.open) = (tag, open);
        self.streams.push_back(Some(waiting));
        stream
    }

    fn data(&mut self, stream: u32, flags: u8, body: &[u8]) {
        FrameHeader { length: body.len(), kind: kind::DATA, flags, stream }.write(&mut self.outbox);
        self.outbox.extend_from_slice(body);
        self.allowed.window -= body.len() as i64;
        assert!(self.allowed.window >= 0, "the caller has checked the window");
    }

    /// The index of a stream in `streams`.
    fn slot(&self, stream: u32) -> usize {
        stream.wrapping_sub(self.oldest) as usize / 2
    }

    /// Processes and removes all complete frames of `inbox`.
    ///
    /// # Errors
    /// When the server closes the connection or violates the protocol.
    pub fn receive(&mut self, inbox: &mut BytesMut, mut on_reply: impl FnMut(u32, Reply<'_>)) -> Result<()> {
        let mut at = 0;
        while let Some((header, rest)) = inbox[at..].split_first_chunk() {
            let header = FrameHeader::parse(header);
            ensure!(header.length <= PAYLOAD_MAX, "the server sent a frame of {} bytes", header.length);
            let Some(payload) = rest.get(..header.length) else { break };
            self.frame(header, payload, &mut on_reply)?;
            at += HEADER_BYTES + header.length;
        }
        inbox.advance(at);
        Ok(())
    }

    fn frame(&mut self, header: FrameHeader, payload: &[u8], on_reply: &mut impl FnMut(u32, Reply<'_>)) -> Result<()> {
        if self.unfinished.is_some() {
            ensure!(header.kind == kind::CONTINUATION, "a frame of type {} within a header block", header.kind);
        }
        match header.kind {
            kind::DATA => {
                self.received += header.length as u32;
                if self.received >= REFILL_BYTES {
                    write_window_update(&mut self.outbox, 0, std::mem::take(&mut self.received));
                }
                let body = without_padding(header, payload)?;
                let stream = self.stream(header.stream)?;
                stream.body.extend_from_slice(body);
                if let Some(bytes) = stream.take_messages(header.length as u32, on_reply)? {
                    write_window_update(&mut self.outbox, header.stream, bytes);
                }
                if header.has(flag::END_STREAM) {
                    self.finish(header.stream, on_reply);
                }
            }
            kind::HEADERS => {
                let mut block = without_padding(header, payload)?;
                if header.has(flag::PRIORITY) {
                    block = block.get(5..).context("a HEADERS frame too short for its priority")?;
                }
                if header.has(flag::END_HEADERS) {
                    self.headers(header, block, on_reply)?;
                } else {
                    self.unfinished = Some((header, block.to_vec()));
                }
            }
            kind::CONTINUATION => {
                let (first, mut block) = self.unfinished.take().context("a CONTINUATION without HEADERS")?;
                ensure!(first.stream == header.stream, "a CONTINUATION on another stream");
                block.extend_from_slice(payload);
                ensure!(block.len() <= PAYLOAD_MAX * 4, "a header block is too large");
                if header.has(flag::END_HEADERS) {
                    self.headers(first, &block, on_reply)?;
                } else {
                    self.unfinished = Some((first, block));
                }
            }
            kind::RST_STREAM => {
                let code = number(payload).context("a short RST_STREAM")?;
                if let Ok(stream) = self.stream(header.stream) {
                    stream.grpc_message = format!("stream reset by the server, code {code}").into_bytes();
                    self.finish(header.stream, on_reply);
                }
            }
            kind::SETTINGS if !header.has(flag::ACK) => self.settings(payload)?,
            kind::PING if !header.has(flag::ACK) => {
                ensure!(payload.len() == 8, "a PING of {} bytes", payload.len());
                FrameHeader { length: 8, kind: kind::PING, flags: flag::ACK, stream: 0 }.write(&mut self.outbox);
                self.outbox.extend_from_slice(payload);
            }
            kind::GOAWAY => {
                let code = payload.get(4..).and_then(number).context("a short GOAWAY")?;
                let reason = String::from_utf8_lossy(payload.get(8..).unwrap_or_default());
                bail!("the server ended the connection (code {code}) {reason}");
            }
            kind::WINDOW_UPDATE => {
                let increment = i64::from(number(payload).context("a short WINDOW_UPDATE")? & 0x7fff_ffff);
                // A unary request is one frame within the stream's initial window, so only open streams track updates.
                let window = match header.stream {
                    0 => Some(&mut self.allowed.window),
                    number => {
                        self.stream(number).ok().and_then(|found| found.open.as_mut()).map(|open| &mut open.window)
                    }
                };
                if let Some(window) = window {
                    *window += increment;
                    ensure!(*window <= WINDOW_MAX, "flow-control window overflow");
                }
            }
            _ => {} // Acknowledgements, priorities, and unknown frame types.
        }
        Ok(())
    }

    fn settings(&mut self, payload: &[u8]) -> Result<()> {
        let (settings, []) = payload.as_chunks::<6>() else { bail!("SETTINGS of {} bytes", payload.len()) };
        for [a, b, value @ ..] in settings {
            let value = u32::from_be_bytes(*value);
            match u16::from_be_bytes([*a, *b]) {
                setting::HEADER_TABLE_SIZE => self.allowed.table_size = value as usize,
                setting::MAX_CONCURRENT_STREAMS => self.allowed.streams = value as usize,
                setting::INITIAL_WINDOW_SIZE => {
                    // The windows of open streams change too, and may become negative (section 6.9.2).
                    let increment = i64::from(value) - self.allowed.stream_window;
                    self.allowed.stream_window = i64::from(value);
                    let open = self.streams.iter_mut().flatten().filter_map(|stream| stream.open.as_mut());
                    open.for_each(|open| open.window += increment);
                }
                _ => {}
            }
        }
        FrameHeader { length: 0, kind: kind::SETTINGS, flags: flag::ACK, stream: 0 }.write(&mut self.outbox);
        let token = self.token.as_deref();
        let blocks = || RequestBlocks::new(self.scheme, &self.authority, &self.path, token, self.allowed.table_size);
        self.blocks.get_or_insert_with(blocks);
        Ok(())
    }

    fn headers(&mut self, header: FrameHeader, block: &[u8], on_reply: &mut impl FnMut(u32, Reply<'_>)) -> Result<()> {
        // Decode the block even for an unknown stream, because it changes the dynamic table.
        let mut unknown = None;
        ensure!(header.stream % 2 == 1, "headers on server-initiated stream {}", header.stream);
        let index = self.slot(header.stream);
        let mut stream = self.streams.get_mut(index).unwrap_or(&mut unknown).as_mut();
        let read = self.decoder.read(block, |name, value| {
            let Some(stream) = &mut stream else { return };
            let slot = match name {
                b":status" => &mut stream.http_status,
                b"grpc-status" => &mut stream.grpc_status,
                b"grpc-message" => &mut stream.grpc_message,
                _ => return,
            };
            slot.clear();
            slot.extend_from_slice(value);
        });
        read.context("a header block that cannot be read")?;
        ensure!(stream.is_some(), "headers on unknown stream {}", header.stream);
        if header.has(flag::END_STREAM) {
            self.finish(header.stream, on_reply);
        }
        Ok(())
    }

    fn stream(&mut self, number: u32) -> Result<&mut Stream> {
        let index = self.slot(number);
        let stream = self.streams.get_mut(index).filter(|_| number % 2 == 1).and_then(Option::as_mut);
        stream.with_context(|| format!("a frame on unknown stream {number}"))
    }

    fn finish(&mut self, number: u32, on_reply: &mut impl FnMut(u32, Reply<'_>)) {
        let index = self.slot(number);
        let mut stream = self.streams[index].take().expect("the stream is in flight");
        self.in_flight -= 1;
        while let Some(None) = self.streams.front() {
            self.streams.pop_front();
            self.oldest += 2;
        }
        on_reply(stream.tag, stream.outcome());
        for part in [&mut stream.body, &mut stream.http_status, &mut stream.grpc_status, &mut stream.grpc_message] {
            part.clear();
        }
        self.spare.push(stream);
    }
}

impl Stream {
    /// Reports all complete messages of an open stream after a frame of `frame_bytes`. Returns the size of the window
    /// update, if one is due.
    fn take_messages(&mut self, frame_bytes: u32, on_reply: &mut impl FnMut(u32, Reply<'_>)) -> Result<Option<u32>> {
        let Some(open) = &mut self.open else { return Ok(None) };
        let mut at = 0;
        while let Some(message) = grpc::first_frame(&self.body[at..]) {
            on_reply(self.tag, Ok(message));
            at += message.len();
        }
        self.body.drain(..at);
        ensure!(self.body.len() <= REPLY_WINDOW as usize, "a message on a stream is too large");
        open.received += frame_bytes;
        Ok((open.received >= STREAM_REFILL_BYTES).then(|| std::mem::take(&mut open.received)))
    }

    fn outcome(&self) -> Reply<'_> {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        match self.grpc_status.as_slice() {
            b"0" if self.open.is_some() => Err("the server ended the stream".to_owned()),
            b"0" => Ok(&self.body),
            b"" if self.http_status == b"200" || self.http_status.is_empty() => {
                Err(format!("no grpc-status {}", text(&self.grpc_message)))
            }
            b"" => Err(format!("HTTP status {}", text(&self.http_status))),
            status => Err(format!("grpc-status {} {}", text(status), text(&self.grpc_message))),
        }
    }
}

/// The payload of a DATA or HEADERS frame without its padding.
fn without_padding(header: FrameHeader, payload: &[u8]) -> Result<&[u8]> {
    if !header.has(flag::PADDED) {
        return Ok(payload);
    }
    let (padding, rest) = payload.split_first().context("a padded frame without a pad length")?;
    let kept = rest.len().checked_sub(usize::from(*padding)).context("a frame with more padding than payload")?;
    Ok(&rest[..kept])
}

/// The first four bytes as a big-endian number.
fn number(bytes: &[u8]) -> Option<u32> {
    Some(u32::from_be_bytes(*bytes.first_chunk()?))
}

fn write_window_update(out: &mut Vec<u8>, stream: u32, bytes: u32) {
    FrameHeader { length: 4, kind: kind::WINDOW_UPDATE, flags: 0, stream }.write(out);
    out.extend_from_slice(&bytes.to_be_bytes());
}

#[cfg(test)]
mod tests;
