//! The gRPC calls of one connection. This module does no I/O.
//!
//! The tag of a request is reported exactly once. The tag of an open stream is reported with every message, and with an
//! error when the server ends the stream. A protocol violation or a GOAWAY fails the whole connection, because the
//! measurement would be invalid.

use anyhow::{Context, Result, bail};
use bytes::{Buf, Bytes, BytesMut};
use foldhash::HashMap;
use http2::{Config, Connection, EndStream, Event, Fields, Prepared, Reason, StreamId};

use crate::grpc;

const CONFIG: Config = Config {
    stream_window_bytes: 4 << 20,
    connection_window_bytes: i32::MAX as u32,
    head_bytes_max: 64 << 10,
    streams_max: u32::MAX,
};

/// The body of a successful response, one framed message of an open stream, or an error.
pub type Reply<'a> = Result<&'a [u8], String>;

/// A request that waits for its reply, or a stream that stays open.
struct Call {
    tag: u32,
    is_open: bool,
    body: Vec<u8>,
}

/// The client side of a connection. Flow control delays the data of a request, if necessary.
pub struct Calls {
    pub http2: Connection,
    /// The headers of a request, but for its path.
    fields: Vec<(&'static str, String)>,
    /// The head for the connection's own path, and those for other paths.
    head: Prepared,
    heads: Vec<(&'static str, Prepared)>,
    calls: HashMap<StreamId, Call>,
    /// The buffers of finished calls.
    spare: Vec<Vec<u8>>,
}

impl Calls {
    pub fn new(scheme: &str, authority: &str, path: &str, token: Option<&str>) -> Calls {
        let mut fields = vec![
            (":method", "POST"),
            (":scheme", scheme),
            (":authority", authority),
            ("content-type", "application/grpc"),
            ("user-agent", "quorate-bench"),
            ("te", "trailers"),
        ];
        fields.extend(token.map(|token| ("token", token)));
        let fields: Vec<_> = fields.into_iter().map(|(name, value)| (name, value.to_owned())).collect();
        let mut http2 = Connection::client(CONFIG);
        let head = prepare(&mut http2, path, &fields);
        Calls { http2, fields, head, heads: Vec::new(), calls: HashMap::default(), spare: Vec::new() }
    }

    /// Requests without a reply, and streams that are open.
    pub fn in_flight(&self) -> usize {
        self.calls.len()
    }

    /// Sends a request. Its reply will carry `tag`.
    ///
    /// # Errors
    /// When the server allows no further stream.
    pub fn request(&mut self, tag: u32, body: &[u8]) -> Result<()> {
        let stream = self.begin(self.head, tag, false)?;
        self.http2.send_data(stream, body, Bytes::new(), EndStream::Yes);
        Ok(())
    }

    /// As [`Calls::request`], for another path than the connection's own.
    pub fn request_to(&mut self, path: &'static str, tag: u32, body: &[u8]) -> Result<()> {
        let index = self.heads.iter().position(|(known, _)| *known == path).unwrap_or_else(|| {
            self.heads.push((path, prepare(&mut self.http2, path, &self.fields)));
            self.heads.len() - 1
        });
        let stream = self.begin(self.heads[index].1, tag, false)?;
        self.http2.send_data(stream, body, Bytes::new(), EndStream::Yes);
        Ok(())
    }

    /// Opens a bidirectional stream. Every message from the server will carry `tag`.
    ///
    /// # Errors
    /// As [`Calls::request`].
    pub fn open(&mut self, tag: u32) -> Result<StreamId> {
        self.begin(self.head, tag, true)
    }

    /// Sends a message on an open stream.
    pub fn send(&mut self, stream: StreamId, body: &[u8]) {
        self.http2.send_data(stream, body, Bytes::new(), EndStream::No);
    }

    /// Cancels every call. Their tags are not reported.
    pub fn cancel_all(&mut self) {
        self.calls.drain().for_each(|(stream, _)| self.http2.reset(stream, Reason::CANCEL));
    }

    fn begin(&mut self, head: Prepared, tag: u32, is_open: bool) -> Result<StreamId> {
        let stream = self.http2.open(head.into(), EndStream::No).context("the server allows no further stream")?;
        self.calls.insert(stream, Call { tag, is_open, body: self.spare.pop().unwrap_or_default() });
        Ok(stream)
    }

    /// Processes and removes all complete frames of `inbox`.
    ///
    /// # Errors
    /// When the server closes the connection or violates the protocol.
    pub fn receive(&mut self, inbox: &mut BytesMut, mut on_reply: impl FnMut(u32, Reply<'_>)) -> Result<()> {
        let mut input = &inbox[..];
        while let Some(event) = self.http2.receive(&mut input)? {
            let (stream, outcome) = match event {
                Event::Data { stream, data, is_end } => {
                    self.http2.release(stream, data.len());
                    self.calls.get_mut(&stream).context("data without a call")?.push(data, &mut on_reply);
                    if !is_end {
                        continue;
                    }
                    (stream, Err("no grpc-status".to_owned()))
                }
                Event::Headers { stream, is_end: true } => (stream, status(self.http2.fields())),
                Event::Reset { stream, reason } => (stream, Err(format!("stream reset, code {}", reason.0))),
                Event::GoAway { reason, text, .. } => {
                    bail!("the server ended the connection (code {}) {}", reason.0, String::from_utf8_lossy(text));
                }
                Event::Headers { .. } | Event::Request { .. } | Event::Pong => continue,
            };
            self.http2.abandon(stream);
            let Call { tag, is_open, mut body } = self.calls.remove(&stream).context("a reply without a call")?;
            let ended = || "the server ended the stream".to_owned();
            on_reply(tag, outcome.and_then(|()| if is_open { Err(ended()) } else { Ok(&body[..]) }));
            body.clear();
            self.spare.push(body);
        }
        inbox.advance(inbox.len() - input.len());
        Ok(())
    }
}

impl Call {
    /// Adds a part of the response. The messages of an open stream are reported as soon as they are complete.
    fn push(&mut self, data: &[u8], on_reply: &mut impl FnMut(u32, Reply<'_>)) {
        self.body.extend_from_slice(data);
        let mut at = 0;
        while let Some(message) = grpc::first_frame(&self.body[at..])
            && self.is_open
        {
            on_reply(self.tag, Ok(message));
            at += message.len();
        }
        self.body.drain(..at);
    }
}

fn prepare(http2: &mut Connection, path: &str, fields: &[(&'static str, String)]) -> Prepared {
    let others = fields.iter().map(|(name, value)| (*name, value.as_bytes()));
    http2.prepare(&[(":path", path.as_bytes())].into_iter().chain(others).collect::<Vec<_>>())
}

/// The outcome that the last header block of a response reports.
fn status(fields: &Fields) -> Result<(), String> {
    let text = |name| String::from_utf8_lossy(fields.get(name).unwrap_or_default());
    match fields.get("grpc-status") {
        Some(b"0") => Ok(()),
        Some(_) => Err(format!("grpc-status {} {}", text("grpc-status"), text("grpc-message"))),
        None => Err(format!("no grpc-status, HTTP status {}", text(":status"))),
    }
}
