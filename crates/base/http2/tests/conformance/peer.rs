//! A peer that writes raw frames, and a text form of what follows: events in lower case, then frames in upper case.

use bytes::Bytes;
use http2::{Config, Connection, Event, Head, Reason};
pub use testkit::http2_frames::*;

pub const HAS_PRIORITY: u8 = 0x20;

pub const TABLE_SIZE: u16 = 1;
pub const ENABLE_PUSH: u16 = 2;
pub const STREAMS_MAX: u16 = 3;
pub const INITIAL_WINDOW: u16 = 4;
pub const FRAME_SIZE: u16 = 5;

pub const U31_MAX: u32 = 0x7fff_ffff;
/// The block of `POST http /`. Its size as a list is 124.
pub const POST: &[u8] = b"\x83\x86\x84";
pub const CONFIG: Config = Config {
    stream_window_bytes: 65_535,
    connection_window_bytes: 65_535,
    head_bytes_max: 16_384,
    streams_max: u32::MAX,
};

/// A request with a body.
pub fn open(stream: u32) -> Vec<u8> {
    frame(HEADERS, END_HEADERS, stream, POST)
}

/// A header block that ends its stream.
pub fn last_block(stream: u32, block: &[u8]) -> Vec<u8> {
    frame(HEADERS, END_HEADERS | END_STREAM, stream, block)
}

/// As many full DATA frames as `bytes` needs.
pub fn data(stream: u32, bytes: usize) -> Vec<u8> {
    vec![0; bytes].chunks(16_384).map(|part| frame(DATA, 0, stream, part)).collect::<Vec<_>>().concat()
}

pub fn reset(stream: u32) -> Vec<u8> {
    frame(RST_STREAM, 0, stream, &[0, 0, 0, 8])
}

pub fn settings(pairs: &[(u16, u32)]) -> Vec<u8> {
    let payload = pairs.iter().map(|(id, value)| [&id.to_be_bytes()[..], &value.to_be_bytes()].concat());
    frame(SETTINGS, 0, 0, &payload.collect::<Vec<_>>().concat())
}

pub fn ping() -> Vec<u8> {
    frame(PING, 0, 0, b"12345678")
}

pub fn body(bytes: usize) -> Bytes {
    vec![0; bytes].into()
}

pub fn ok() -> Head {
    Head::default().with(":status", b"200")
}

fn describe(frame: &Frame) -> String {
    let Frame { kind, flags, stream, ref payload } = *frame;
    let number = |at: usize| u32::from_be_bytes(*payload[at..].first_chunk().unwrap());
    let end = end(flags & END_STREAM != 0);
    let more = if flags & END_HEADERS == 0 { " more" } else { "" };
    // Sections 4.1, 4.2 and 6: any other flag, stream id or length is wrong.
    match (kind, flags, stream, payload.len()) {
        (DATA, 0 | 1, 1..=U31_MAX, length @ ..=16_384) => format!("DATA {stream} {length}{end}"),
        (HEADERS, 0 | 1 | 4 | 5, 1..=U31_MAX, ..=16_384) => format!("HEADERS {stream}{end}{more}"),
        (CONTINUATION, 0 | 4, 1..=U31_MAX, ..=16_384) => format!("CONTINUATION {stream}{more}"),
        (RST_STREAM, 0, 1..=U31_MAX, 4) => format!("RST {stream} {}", name(Reason(number(0)))),
        (SETTINGS, ACK, 0, 0) => "ACK".to_owned(),
        (SETTINGS, 0, 0, _) => {
            let pair = |at: usize| format!(" {}={}", payload[at + 1], number(at + 2));
            format!("SETTINGS{}", (0..payload.len()).step_by(6).map(pair).collect::<String>())
        }
        (PING, 0, 0, 8) => "PING".to_owned(),
        (PING, ACK, 0, 8) => format!("PONG {}", payload.escape_ascii()),
        (GOAWAY, 0, 0, 8..) => format!("GOAWAY {} {}", number(0), name(Reason(number(4)))),
        (WINDOW_UPDATE, 0, ..=U31_MAX, 4) => format!("WINDOW {stream} {}", number(0)),
        _ => panic!("an invalid frame: {frame:?}"),
    }
}

fn end(is_end: bool) -> &'static str {
    if is_end { " end" } else { "" }
}

fn name(Reason(code): Reason) -> String {
    let names =
        "NO_ERROR PROTOCOL INTERNAL FLOW_CONTROL TIMEOUT CLOSED FRAME_SIZE REFUSED CANCEL COMPRESSION CONNECT CALM";
    names.split(' ').nth(code as usize).map_or(code.to_string(), str::to_owned)
}

pub struct Peer {
    pub connection: Connection,
    /// The fields of the latest block, as `name: value`.
    pub fields: Vec<String>,
    unconsumed: Vec<u8>,
}

impl Peer {
    pub fn new(connection: Connection) -> Peer {
        Peer { connection, fields: Vec::new(), unconsumed: Vec::new() }
    }

    /// The peer of a server, after both prefaces.
    pub fn of_server(config: Config) -> Peer {
        let mut peer = Peer::new(Connection::server(config));
        assert!(peer.send(&[PREFACE, &settings(&[]), &frame(SETTINGS, ACK, 0, &[])].concat()).ends_with(", ACK"));
        peer
    }

    /// The same, after it has sent these frames, which cause no error.
    pub fn after(frames: &[Vec<u8>]) -> Peer {
        let mut peer = Peer::of_server(CONFIG);
        let text = peer.send(&frames.concat());
        assert!(!text.contains("GOAWAY") && !text.contains("RST"), "{text}");
        peer
    }

    /// Passes bytes to the connection, and returns its events. No data is released.
    pub fn write(&mut self, bytes: &[u8]) -> Vec<String> {
        self.unconsumed.extend_from_slice(bytes);
        let (mut rest, mut events) = (&self.unconsumed[..], Vec::new());
        while let Ok(Some(event)) = self.connection.receive(&mut rest) {
            if matches!(event, Event::Request { .. } | Event::Headers { .. }) {
                let text = |(name, value)| String::from_utf8_lossy(&[name, &b": "[..], value].concat()).into_owned();
                self.fields = self.connection.fields().iter().map(text).collect();
            }
            events.push(match event {
                Event::Request { stream, is_end } => format!("request {stream}{}", end(is_end)),
                Event::Headers { stream, is_end } => format!("headers {stream}{}", end(is_end)),
                Event::Data { stream, data, is_end } => format!("data {stream} {}{}", data.len(), end(is_end)),
                Event::Reset { stream, reason } => format!("reset {stream} {}", name(reason)),
                Event::Pong => "pong".to_owned(),
                Event::GoAway { last, reason, text } => {
                    format!("goaway {last} {} '{}'", name(reason), text.escape_ascii())
                }
            });
        }
        self.unconsumed.drain(..self.unconsumed.len() - rest.len());
        events
    }

    /// Removes all frames that the connection can send.
    pub fn frames(&mut self) -> Vec<Frame> {
        let mut frames = Vec::new();
        while let mut rest @ [_, ..] = self.connection.output() {
            let count = rest.len();
            frames.extend(std::iter::from_fn(|| split(&mut rest)));
            assert!(rest.is_empty(), "the output consists of whole frames");
            self.connection.advance(count);
        }
        frames
    }

    /// The same as text.
    pub fn read(&mut self) -> String {
        self.send(&[])
    }

    /// Passes bytes to the connection, and returns its events and frames.
    pub fn send(&mut self, bytes: &[u8]) -> String {
        self.send_in_parts(bytes, usize::MAX)
    }

    fn send_in_parts(&mut self, bytes: &[u8], part_bytes: usize) -> String {
        let mut texts: Vec<String> = bytes.chunks(part_bytes).flat_map(|part| self.write(part)).collect();
        texts.extend(self.frames().iter().map(describe));
        texts.join(", ")
    }
}

/// A title, the input, and what follows.
pub type Row<'a> = (&'a str, Vec<u8>, &'a str);

/// Sends each row to a new server that has received `before`: at once, and in small parts.
#[track_caller]
pub fn check(before: &[Vec<u8>], rows: &[Row]) {
    for (title, input, expected) in rows {
        for part_bytes in [usize::MAX, 1 + input.len() / 100] {
            let mut peer = Peer::after(before);
            assert_eq!(peer.send_in_parts(input, part_bytes), *expected, "{title}");
            let probe = if expected.contains("GOAWAY") { "" } else { "PONG 12345678" };
            assert_eq!(peer.send(&ping()), probe, "{title}: only a connection error ends the connection (5.4)");
        }
    }
}
