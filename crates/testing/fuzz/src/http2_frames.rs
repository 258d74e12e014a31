//! One HTTP/2 connection, driven by both the peer's frames and the caller's actions.
//!
//! The first byte selects the role and the limits. Each step that follows is one of the codes below and its arguments.
//! A model of the peer checks all output.

use std::collections::{BTreeMap, VecDeque};
use std::sync::LazyLock;

use bytes::Bytes;
use http2::{Config, Connection, EndStream, Event, Head, Prepared, Reason, StreamId};
use testkit::http2_frames::{
    ACK, CONTINUATION, DATA, END_HEADERS, END_STREAM, Frame, GOAWAY, HEADERS, PING, PREFACE, RST_STREAM, SETTINGS,
    WINDOW_UPDATE, frame, split,
};

/// The peer's steps.
const PEER_BYTES: u8 = 0;
const PEER_FRAME: u8 = 1;
const PEER_HEADERS: u8 = 2;
const PEER_DATA: u8 = 3;
const PEER_WINDOW: u8 = 4;
const PEER_SETTING: u8 = 5;
const CHUNK_SIZE: u8 = 6;
/// The caller's steps.
const SEND_HEADERS: u8 = 7;
const SEND_DATA: u8 = 8;
const RESET: u8 = 9;
const ABANDON: u8 = 10;
const RELEASE: u8 = 11;
const ADVANCE: u8 = 12;
const ASK_TURN: u8 = 13;
const OPEN: u8 = 14;
const SHUT_DOWN: u8 = 15;

const DEFAULT_WINDOW_BYTES: i64 = 65_535;
const PAYLOAD_BYTES_MAX: usize = 16_384;
/// Every body repeats the bytes below this number.
const PERIOD: usize = 251;
static BODY: LazyLock<Bytes> = LazyLock::new(|| (0..PERIOD + 65_536).map(|at| (at % PERIOD) as u8).collect());

/// The rest of the input. It yields zeros after its end.
struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    fn byte(&mut self) -> u8 {
        self.0.split_off_first().copied().unwrap_or(0)
    }

    fn bytes(&mut self) -> &'a [u8] {
        let count = usize::from(self.byte()).min(self.0.len());
        self.0.split_off(..count).expect("the count is in range")
    }

    /// Up to 65,025. Small sizes are as likely as large ones.
    fn size(&mut self) -> usize {
        usize::from(self.byte()).pow(2)
    }

    fn stream(&mut self) -> StreamId {
        self.byte().into()
    }
}

fn u31(bytes: &[u8]) -> u32 {
    bytes.first_chunk().map_or(0, |bytes| u32::from_be_bytes(*bytes) & 0x7fff_ffff)
}

#[derive(Default)]
struct Stream {
    /// The peer's increments, minus the data in the output.
    credit: i64,
    /// The bytes that the caller has sent, and those of them that are in the output.
    given_bytes: usize,
    output_bytes: usize,
    /// The bytes that the caller has received and not released.
    held_bytes: usize,
    is_end_given: bool,
    is_end_in_output: bool,
    is_end_received: bool,
    /// The caller knows of a reset. Its frame may come later.
    is_reset: bool,
    is_reset_in_output: bool,
    awaits_turn: bool,
}

/// What the peer and the caller know.
#[derive(Default)]
struct Model {
    streams: BTreeMap<StreamId, Stream>,
    send_window: i64,
    receive_window: i64,
    stream_window: i64,
    /// The last SETTINGS_INITIAL_WINDOW_SIZE of each SETTINGS frame that is not acknowledged.
    settings: VecDeque<Option<u32>>,
    pings: VecDeque<Vec<u8>>,
    unfinished_block: Option<StreamId>,
    last_go_away: Option<StreamId>,
    has_error_in_output: bool,
}

impl Model {
    /// Accounts for a frame that the connection has consumed.
    fn on_input(&mut self, Frame { kind, flags, stream, payload }: Frame) {
        let stream = u31(&stream.to_be_bytes());
        match kind {
            DATA => self.receive_window -= payload.len() as i64,
            SETTINGS if flags & ACK == 0 => {
                let window = payload.as_chunks::<6>().0.iter().rfind(|setting| setting[..2] == [0, 4]);
                self.settings.push_back(window.map(|setting| u31(&setting[2..])));
            }
            PING if flags & ACK == 0 => self.pings.push_back(payload),
            WINDOW_UPDATE if stream == 0 => self.send_window += i64::from(u31(&payload)),
            WINDOW_UPDATE => self.streams.entry(stream).or_default().credit += i64::from(u31(&payload)),
            _ => {}
        }
    }

    fn on_event(&mut self, event: Event) {
        let (id, bytes, is_end, is_reset) = match event {
            Event::Request { stream, is_end } => {
                assert!(self.streams.insert(stream, Stream::default()).is_none(), "a stream opens once");
                assert!(self.last_go_away.is_none_or(|last| stream <= last), "no stream opens above a GOAWAY");
                (stream, 0, is_end, false)
            }
            Event::Headers { stream, is_end } => (stream, 0, is_end, false),
            Event::Data { stream, data, is_end } => (stream, data.len(), is_end, false),
            Event::Reset { stream, .. } => (stream, 0, true, true),
            Event::Pong | Event::GoAway { .. } => return,
        };
        let stream = self.streams.get_mut(&id).expect("the caller knows the stream of an event");
        assert!(!stream.is_reset, "no event follows a reset");
        assert!(is_reset || !stream.is_end_received, "only a reset follows the end");
        stream.held_bytes += bytes;
        (stream.is_end_received, stream.is_reset) = (is_end, is_reset);
    }

    fn on_output(&mut self, Frame { kind, flags, stream: id, payload }: Frame) {
        assert!(payload.len() <= PAYLOAD_BYTES_MAX);
        assert!(!self.has_error_in_output, "nothing follows a connection error");
        assert_eq!(self.unfinished_block, (kind == CONTINUATION).then_some(id), "a header block is contiguous");
        self.unfinished_block = (matches!(kind, HEADERS | CONTINUATION) && flags & END_HEADERS == 0).then_some(id);
        if id != 0 {
            return self.on_stream_output(Frame { kind, flags, stream: id, payload });
        }
        match (kind, flags) {
            (SETTINGS, ACK) => {
                assert!(payload.is_empty());
                let window = self.settings.pop_front().expect("only received settings are acknowledged");
                self.stream_window = window.map_or(self.stream_window, i64::from);
            }
            (SETTINGS, 0) => assert!(payload.len().is_multiple_of(6)),
            (PING, ACK) => assert_eq!(self.pings.pop_front(), Some(payload)),
            (PING, 0) => assert_eq!(payload.len(), 8),
            (GOAWAY, 0) => {
                assert!(self.last_go_away.is_none_or(|last| u31(&payload) <= last), "the last stream id never grows");
                self.last_go_away = Some(u31(&payload));
                self.has_error_in_output = payload[4..8] != [0; 4];
            }
            (WINDOW_UPDATE, 0) => {
                assert!(payload.len() == 4 && u31(&payload) > 0);
                self.receive_window += i64::from(u31(&payload));
            }
            other => panic!("an invalid frame of the connection: {other:?}"),
        }
    }

    fn on_stream_output(&mut self, Frame { kind, flags, stream: id, payload }: Frame) {
        assert!(id % 2 == 1, "only a client's streams are used");
        let stream = self.streams.entry(id).or_default();
        assert!(kind == RST_STREAM || !stream.is_reset_in_output, "only another reset follows a reset");
        if matches!(kind, DATA | HEADERS) {
            assert!(!stream.is_end_in_output, "no content follows the end");
            stream.is_end_in_output = flags & END_STREAM != 0;
        }
        match kind {
            DATA => {
                assert!(*payload == BODY[stream.output_bytes % PERIOD..][..payload.len()], "the body is intact");
                stream.output_bytes += payload.len();
                stream.credit -= payload.len() as i64;
                self.send_window -= payload.len() as i64;
                assert!(stream.output_bytes <= stream.given_bytes);
                assert!(self.send_window >= 0, "data fits the window of the connection");
                assert!(payload.is_empty() || self.stream_window + stream.credit >= 0, "data fits that of the stream");
            }
            HEADERS | CONTINUATION => {}
            RST_STREAM => {
                assert_eq!(payload.len(), 4);
                stream.is_reset_in_output = true;
            }
            WINDOW_UPDATE => assert!(payload.len() == 4 && u31(&payload) > 0),
            other => panic!("an invalid frame of a stream: {other}"),
        }
        assert!(!stream.is_end_in_output || stream.output_bytes == stream.given_bytes, "the end follows all data");
    }

    /// Checks that only the peer's windows hold anything back, once the output is empty.
    fn assert_not_stalled(&self, config: Config) {
        assert!(self.settings.is_empty(), "all settings are acknowledged");
        assert!(self.pings.is_empty(), "all pings are answered");
        for stream in self.streams.values().filter(|stream| !stream.is_reset && !stream.is_reset_in_output) {
            let is_blocked = self.send_window <= 0 || self.stream_window + stream.credit <= 0;
            let has_data = stream.output_bytes < stream.given_bytes;
            assert!(is_blocked || !has_data, "data is sent if the windows allow it");
            assert!(has_data || stream.is_end_in_output || !stream.is_end_given, "the end needs no window");
            assert!(is_blocked || !stream.awaits_turn, "a stream gets its turn");
        }
        let held_bytes: usize = self.streams.values().map(|stream| stream.held_bytes).sum();
        let free_bytes = i64::from(config.connection_window_bytes) - held_bytes as i64;
        assert!(self.receive_window <= free_bytes, "only released bytes return to the window");
        assert!(2 * self.receive_window >= free_bytes, "released bytes return to the window");
    }
}

struct Driver {
    connection: Connection,
    config: Config,
    prepared: Prepared,
    model: Model,
    /// The input that the connection has not consumed, and the size of the parts in which it arrives.
    unconsumed: Vec<u8>,
    chunk_bytes: usize,
    /// The length of the prefix of the output that the model has seen.
    checked_bytes: usize,
    has_failed: bool,
}

impl Driver {
    fn new(mode: u8) -> Driver {
        let pick = |bit: u8, clear: u32, set: u32| if mode >> bit & 1 == 0 { clear } else { set };
        let config = Config {
            stream_window_bytes: pick(1, 65_535, 1 << 20),
            connection_window_bytes: pick(2, 65_535, 1 << 17),
            head_bytes_max: pick(3, 16_384, 200),
            streams_max: pick(4, u32::MAX, 2),
        };
        let is_server = mode & 1 == 0;
        let mut connection = if is_server { Connection::server(config) } else { Connection::client(config) };
        if is_server {
            assert_eq!(connection.receive(&mut &PREFACE[..]), Ok(None));
        } else {
            assert!(connection.output().starts_with(PREFACE));
            connection.advance(PREFACE.len());
        }
        let prepared = connection.prepare(&[(":status", b"200"), ("content-type", b"application/grpc")]);
        let window = DEFAULT_WINDOW_BYTES;
        let model = Model { send_window: window, receive_window: window, stream_window: window, ..Model::default() };
        let (unconsumed, chunk_bytes) = (Vec::new(), usize::MAX);
        Driver { connection, config, prepared, model, unconsumed, chunk_bytes, checked_bytes: 0, has_failed: false }
    }

    fn step(&mut self, input: &mut Input) {
        let code = input.byte();
        // The bits above the code are flags.
        let (is_end, is_other) = (code & 0x10 != 0, code & 0x20 != 0);
        match code & 0xf {
            PEER_BYTES => self.receive(input.bytes()),
            PEER_FRAME => self.receive_frame(input.byte(), input.byte(), input.stream(), input.bytes()),
            PEER_HEADERS => {
                let start: &[u8] = if is_other { b"\x88" } else { b"\x83\x86\x84" };
                let (stream, block) = (input.stream(), [start, input.bytes()].concat());
                self.receive_frame(HEADERS, END_HEADERS | u8::from(is_end), stream, &block);
            }
            PEER_DATA => self.receive_frame(DATA, is_end.into(), input.stream(), &BODY[..input.size() / 3]),
            PEER_WINDOW => {
                let increment = (input.size() as u32) << if is_other { 15 } else { 0 };
                self.receive_frame(WINDOW_UPDATE, 0, input.stream(), &increment.to_be_bytes());
            }
            PEER_SETTING => {
                let [a, b, c, d] = ((input.size() as u32) << if is_other { 15 } else { 0 }).to_be_bytes();
                self.receive_frame(SETTINGS, 0, 0, &[0, input.byte(), a, b, c, d]);
            }
            CHUNK_SIZE => self.chunk_bytes = input.size().max(1),
            RELEASE => self.release(input.stream(), input.size()),
            ADVANCE => _ = self.advance(input.size() * if is_other { 16 } else { 1 }),
            OPEN => {
                if let Some(id) = self.connection.open(self.prepared.into(), EndStream::from(is_end)) {
                    self.model.streams.insert(id, Stream { is_end_given: is_end, ..Stream::default() });
                }
            }
            SHUT_DOWN if is_other => self.connection.ping(),
            SHUT_DOWN => self.connection.shut_down(),
            code => self.act_on_stream(code, is_end, input),
        }
        assert!(!self.has_failed || self.connection.stream_count() == 0, "an error closes all streams");
    }

    fn act_on_stream(&mut self, code: u8, is_end: bool, input: &mut Input) {
        let id = input.stream();
        let mut unknown = Stream { is_reset: true, ..Stream::default() };
        let stream = self.model.streams.get_mut(&id).unwrap_or(&mut unknown);
        let is_closed = stream.is_reset || stream.is_end_given || self.has_failed;
        match code {
            SEND_HEADERS | SEND_DATA => {
                let bytes = input.size();
                let mut body = BODY.slice(stream.given_bytes % PERIOD..).split_to(bytes);
                let is_sent = if code == SEND_HEADERS {
                    self.connection.send_headers(
                        id,
                        Head::from(self.prepared).with("x", &body),
                        EndStream::from(is_end),
                    )
                } else {
                    self.connection.send_data(id, &body.split_to(bytes.min(5)), body, EndStream::from(is_end))
                };
                assert!(!(is_sent && is_closed), "a closed side sends nothing");
                stream.given_bytes += if is_sent && code == SEND_DATA { bytes } else { 0 };
                stream.is_end_given |= is_sent && is_end;
                stream.awaits_turn &= !stream.is_end_given;
            }
            RESET => {
                self.connection.reset(id, Reason::CANCEL);
                stream.is_reset = true;
            }
            ABANDON => {
                self.connection.abandon(id);
                stream.is_reset |= !stream.is_end_given;
            }
            ASK_TURN => stream.awaits_turn = self.connection.is_writable(id) == Some(false),
            _ => unreachable!("a code has four bits"),
        }
    }

    fn receive_frame(&mut self, kind: u8, flags: u8, stream: StreamId, payload: &[u8]) {
        self.receive(&frame(kind, flags, stream, payload));
    }

    fn receive(&mut self, bytes: &[u8]) {
        // Long input arrives in at most 64 parts, which bounds the time of a step.
        for chunk in bytes.chunks(self.chunk_bytes.max(bytes.len().div_ceil(64))) {
            self.unconsumed.extend_from_slice(chunk);
            let mut rest = &self.unconsumed[..];
            loop {
                let before = rest;
                let outcome = self.connection.receive(&mut rest);
                assert!(!self.has_failed || outcome.is_err(), "an error is final");
                let mut consumed = &before[..before.len() - rest.len()];
                while let Some(frame) = split(&mut consumed) {
                    self.model.on_input(frame);
                }
                assert!(consumed.is_empty(), "only whole frames are consumed");
                self.has_failed = outcome.is_err();
                let Ok(Some(event)) = outcome else { break };
                if matches!(event, Event::Request { .. } | Event::Headers { .. }) {
                    assert_valid_fields(&self.connection, self.config);
                }
                self.model.on_event(event);
            }
            let count = if self.has_failed { 0 } else { rest.len() };
            assert!(count <= Connection::UNCONSUMED_BYTES_MAX);
            self.unconsumed.drain(..self.unconsumed.len() - count);
        }
    }

    fn release(&mut self, id: StreamId, bytes: usize) {
        let Some(stream) = self.model.streams.get_mut(&id) else { return };
        let bytes = bytes.min(stream.held_bytes);
        stream.held_bytes -= bytes;
        self.connection.release(id, bytes);
    }

    /// Checks new output, and sends up to `bytes_max`. Returns how much was sent.
    fn advance(&mut self, bytes_max: usize) -> usize {
        let output = self.connection.output();
        let mut unchecked = &output[self.checked_bytes..];
        while let Some(frame) = split(&mut unchecked) {
            self.model.on_output(frame);
        }
        assert!(unchecked.is_empty(), "the output consists of whole frames");
        assert_eq!(self.model.unfinished_block, None, "the output consists of whole header blocks");
        let bytes = bytes_max.min(output.len());
        self.checked_bytes = output.len() - bytes;
        self.connection.advance(bytes);
        while let Some(id) = self.connection.next_writable() {
            assert_ne!(self.connection.is_writable(id), Some(false), "a reported stream is writable or closed");
            self.model.streams.get_mut(&id).expect("only known streams are reported").awaits_turn = false;
        }
        bytes
    }

    fn finish(mut self) {
        while self.advance(usize::MAX) > 0 {}
        assert_eq!(self.model.has_error_in_output, self.has_failed, "an error is reported to both sides");
        if !self.has_failed {
            self.model.assert_not_stalled(self.config);
        }
        self.model.streams.keys().for_each(|id| self.connection.reset(*id, Reason::CANCEL));
        while self.advance(usize::MAX) > 0 {}
        assert_eq!(self.connection.stream_count(), 0);
        assert_eq!(self.connection.queued_bytes(), 0);
        assert!(!self.connection.is_congested());
    }
}

fn assert_valid_fields(connection: &Connection, config: Config) {
    let mut size_bytes = 0;
    for (name, value) in connection.fields().iter() {
        let token = name.strip_prefix(b":").unwrap_or(name);
        assert!(!token.is_empty());
        assert!(token.iter().all(|byte| byte.is_ascii_graphic() && !byte.is_ascii_uppercase() && *byte != b':'));
        assert!(!value.iter().any(|byte| b"\0\r\n".contains(byte)));
        size_bytes += name.len() + value.len() + 32;
    }
    assert_eq!(size_bytes, connection.fields().size_bytes());
    assert!(size_bytes <= config.head_bytes_max as usize);
}

/// Runs the steps, sends all output, and closes all streams.
pub fn run(bytes: &[u8]) {
    let mut input = Input(bytes);
    let mut driver = Driver::new(input.byte());
    while !input.0.is_empty() {
        driver.step(&mut input);
    }
    driver.finish();
}

/// A small call, long responses, long requests, a split header block, a shutdown, and a client.
pub fn seeds() -> Vec<Vec<u8>> {
    const END: u8 = 0x10;
    const OTHER: u8 = 0x20;
    let two_requests: &[u8] = &[PEER_HEADERS, 1, 0, PEER_HEADERS, 3, 0];
    let steps: [&[&[u8]]; 6] = [
        &[
            &[0, CHUNK_SIZE, 2, PEER_SETTING, 8, 1, PEER_HEADERS, 1, 5, 0x40, 1, b'a', 1, b'b'],
            &[PEER_DATA | END, 1, 9, RELEASE, 1, 9, SEND_HEADERS, 1, 1, SEND_DATA, 1, 9, SEND_HEADERS | END, 1, 1],
        ],
        &[
            &[0],
            two_requests,
            &[SEND_HEADERS, 1, 200, SEND_DATA, 1, 255, SEND_DATA, 1, 255, SEND_HEADERS | END, 1, 2, ADVANCE, 255],
            &[ASK_TURN, 3, ABANDON, 1, PEER_WINDOW | OTHER, 4, 0, ADVANCE | OTHER, 255, PEER_SETTING | OTHER, 4, 4],
            &[SEND_DATA, 3, 255, PEER_SETTING, 0, 4, PEER_WINDOW, 100, 3, RESET, 3],
        ],
        &[
            &[0],
            two_requests,
            &[PEER_DATA, 1, 221, RELEASE, 1, 255, PEER_DATA, 3, 221, PEER_DATA, 3, 221, PEER_DATA, 3, 221],
            &[PEER_FRAME, RST_STREAM, 0, 1, 4, 0, 0, 0, 8],
        ],
        &[
            &[0x18, PEER_FRAME, HEADERS, 0x28, 1, 9, 1, 0, 0, 0, 0, 7, 0x82, 0x86, 0],
            &[PEER_FRAME, CONTINUATION, END_HEADERS, 1, 9, 0x84, 0x58, 0x86, 0xa8, 0xeb, 0x10, 0x64, 0x9c, 0xbf],
            &[PEER_HEADERS, 3, 2, 0xbe, 0xbe, PEER_BYTES, 9, 0, 0, 0, SETTINGS, ACK, 0, 0, 0, 0],
        ],
        &[
            &[0, PEER_HEADERS | END, 1, 0, SHUT_DOWN, PEER_FRAME, PING, ACK, 0, 8],
            b"shutdown",
            &[PEER_HEADERS, 3, 0, SEND_HEADERS | END, 1, 0, SHUT_DOWN | OTHER, PEER_FRAME, PING, 0, 0, 8],
            b"keepaliv",
        ],
        &[&[1, OPEN, SEND_DATA | END, 1, 200, PEER_HEADERS | OTHER, 1, 0, PEER_DATA | END, 1, 50, RELEASE, 1, 50]],
    ];
    steps.map(<[&[u8]]>::concat).to_vec()
}
