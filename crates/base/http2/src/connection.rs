//! The state of a connection, and the life cycle of the connection and its streams (RFC 9113, sections 3, 5 and 6.8).

mod receive;
mod send;

use std::collections::VecDeque;

use foldhash::HashMap;

use crate::error::{Error, Reason};
use crate::fields::Fields;
use crate::frame::{BlockStart, PREFACE, StreamId, U31_MAX, kind, setting};
use crate::hpack::decoder::Decoder;
use crate::output::Output;
use crate::stream::{ReceiveWindow, Stream};

/// The initial size of every flow-control window.
const DEFAULT_WINDOW_BYTES: u32 = 65_535;
/// How many streams are remembered after this side has reset them. Late frames for them are discarded.
const RESETS_REMEMBERED_MAX: usize = 1024;
/// Tables and lists of streams keep space for this many, however few are open.
const STREAMS_KEPT: usize = 256;
/// The payloads of the two kinds of PING that this side sends.
const KEEPALIVE_PING: [u8; 8] = *b"keepaliv";
const SHUTDOWN_PING: [u8; 8] = *b"shutdown";

/// The limits that this side announces and enforces.
#[derive(Clone, Copy, Debug)]
pub struct Config {
    /// The receive window of each stream: from 65,535 to 2^31 - 1.
    pub stream_window_bytes: u32,
    /// The receive window of the connection, in the same range.
    pub connection_window_bytes: u32,
    /// The limit on [`Fields::size_bytes`]. A larger request gets the status 431.
    pub head_bytes_max: u32,
    /// The limit on the concurrent streams that the peer opens. `u32::MAX` is not announced.
    pub streams_max: u32,
}

/// Undelivered output up to this size may consist of pings and the frames of a shutdown.
const CONTROL_BYTES: usize = 1024;

/// The steps of a graceful shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Shutdown {
    None,
    /// The first GOAWAY is sent. Requests are accepted until the peer answers the PING that follows it.
    Announced,
    /// The second GOAWAY is sent, with this last stream id.
    After(StreamId),
}

/// One end of a connection.
///
/// Methods that take a [`StreamId`] do nothing if that stream is closed, because the peer can reset it at any time.
#[derive(Debug)]
pub struct Connection {
    config: Config,
    is_server: bool,
    /// The part of the client's preface that has not arrived.
    preface: &'static [u8],
    shutdown: Shutdown,
    failure: Option<Error>,

    streams: HashMap<StreamId, Stream>,
    /// The highest id that the client has used.
    last_stream: StreamId,
    /// The streams that this side has reset, newest last.
    resets: VecDeque<StreamId>,

    decoder: Decoder,
    fields: Fields,
    /// The size of the header lists that may still be decoded.
    head_budget: u64,
    /// A header block that awaits CONTINUATION frames, and the number of its frames.
    unfinished: Option<(BlockStart, Vec<u8>, usize)>,
    receive_window: ReceiveWindow,
    /// The part of its receive window that a stream gets only when it is widened.
    withheld_bytes: u32,
    /// The stream errors in the lifetime of the connection, and the consecutive DATA frames without content.
    stream_errors: usize,
    empty_frames: usize,

    has_peer_settings: bool,
    peer_streams_max: u32,
    peer_stream_window: i64,
    /// That setting has grown, and the streams were not checked since.
    has_window_grown: bool,

    output: Output,
    send_window: i64,
    /// The streams that have work, in round-robin order, and those of them that wait for the connection's window. A
    /// stream that waits for its own window is in neither list. Both may contain closed streams.
    scheduled: VecDeque<StreamId>,
    blocked: VecDeque<StreamId>,
    /// The streams whose turn has come, until the caller takes them.
    writable: VecDeque<StreamId>,
    queued_bytes: usize,
    progress: u64,
    /// The data of lasting streams since the last data of another one.
    lasting_bytes: usize,
}

enum Role {
    Server,
    Client,
}

impl Connection {
    /// The server's end. Its settings are in the output.
    pub fn server(config: Config) -> Connection {
        Connection::new(config, Role::Server)
    }

    /// The client's end. Its preface and its settings are in the output.
    pub fn client(config: Config) -> Connection {
        Connection::new(config, Role::Client)
    }

    fn new(config: Config, role: Role) -> Connection {
        let is_server = matches!(role, Role::Server);
        assert!((DEFAULT_WINDOW_BYTES..=U31_MAX).contains(&config.stream_window_bytes));
        assert!((DEFAULT_WINDOW_BYTES..=U31_MAX).contains(&config.connection_window_bytes));
        let settings = [
            (!is_server).then_some((setting::ENABLE_PUSH, 0)),
            (config.streams_max < u32::MAX).then_some((setting::MAX_CONCURRENT_STREAMS, config.streams_max)),
            Some((setting::INITIAL_WINDOW_SIZE, config.stream_window_bytes)),
            Some((setting::MAX_HEADER_LIST_SIZE, config.head_bytes_max)),
        ];
        let encode = |(id, value): (u16, u32)| id.to_be_bytes().into_iter().chain(value.to_be_bytes());
        let mut output = Output::new(if is_server { &[] } else { PREFACE });
        output.frame(kind::SETTINGS, 0, 0, &[&settings.into_iter().flatten().flat_map(encode).collect::<Vec<_>>()]);
        if let increment @ 1.. = config.connection_window_bytes - DEFAULT_WINDOW_BYTES {
            output.frame(kind::WINDOW_UPDATE, 0, 0, &[&increment.to_be_bytes()]);
        }
        Connection {
            config,
            is_server,
            preface: if is_server { PREFACE } else { &[] },
            shutdown: Shutdown::None,
            failure: None,
            streams: HashMap::default(),
            last_stream: 0,
            resets: VecDeque::new(),
            decoder: Decoder::new(),
            fields: Fields::default(),
            head_budget: u64::MAX,
            unfinished: None,
            receive_window: ReceiveWindow::new(config.connection_window_bytes),
            withheld_bytes: 0,
            stream_errors: 0,
            empty_frames: 0,
            has_peer_settings: false,
            peer_streams_max: u32::MAX,
            peer_stream_window: DEFAULT_WINDOW_BYTES.into(),
            has_window_grown: false,
            output,
            send_window: DEFAULT_WINDOW_BYTES.into(),
            scheduled: VecDeque::new(),
            blocked: VecDeque::new(),
            writable: VecDeque::new(),
            queued_bytes: 0,
            progress: 0,
            lasting_bytes: 0,
        }
    }

    /// Whether a server has received the client's preface, or a client the server's settings.
    pub fn is_established(&self) -> bool {
        if self.is_server { self.preface.is_empty() } else { self.has_peer_settings }
    }

    /// The number of streams that are open or half-closed.
    pub fn stream_count(&self) -> usize {
        self.streams.len()
    }

    /// Sends a PING. [`Event::Pong`](crate::Event::Pong) reports the answer.
    pub fn ping(&mut self) {
        if self.failure.is_none() {
            self.output.frame(kind::PING, 0, 0, &[&KEEPALIVE_PING]);
        }
    }

    /// Begins the graceful shutdown of a server. Requests that are on their way are still served.
    pub fn shut_down(&mut self) {
        if self.shutdown == Shutdown::None && self.failure.is_none() {
            self.shutdown = Shutdown::Announced;
            self.go_away(U31_MAX, Reason::NO_ERROR, "");
            self.output.frame(kind::PING, 0, 0, &[&SHUTDOWN_PING]);
        }
    }

    /// Refuses further requests, and tells the peer which was the last. A shutdown does so by itself when the peer has
    /// answered its PING.
    pub fn refuse_requests(&mut self) {
        if self.shutdown == Shutdown::Announced && self.failure.is_none() {
            self.shutdown = Shutdown::After(self.last_processed());
            self.go_away(self.last_processed(), Reason::NO_ERROR, "");
        }
    }

    /// Marks a stream that has no end of its own, such as a subscription.
    pub fn set_lasting(&mut self, id: StreamId) {
        if let Some(stream) = self.streams.get_mut(&id) {
            stream.is_lasting = true;
        }
    }

    /// Whether a stream is open that is not lasting. Takes time linear in the others.
    pub fn has_requests(&self) -> bool {
        self.streams.values().any(|stream| !stream.is_lasting)
    }

    /// Whether the peer still lacks data of such a stream, which may be closed. `undelivered_bytes` of the output that
    /// was taken have not reached it.
    pub fn has_undelivered_response(&self, undelivered_bytes: usize) -> bool {
        // Framing and encryption at most double the data that has followed the last response.
        let later_bytes = self.lasting_bytes.saturating_mul(2).saturating_add(CONTROL_BYTES);
        self.output.unsent_bytes() + undelivered_bytes > later_bytes
            || self.streams.values().any(|stream| !stream.is_lasting && !stream.queue.is_empty())
    }

    /// Whether a graceful shutdown is complete. The caller sends the remaining output and closes the socket.
    pub fn is_finished(&self) -> bool {
        matches!(self.shutdown, Shutdown::After(_)) && self.streams.is_empty()
    }

    /// Resets a stream and drops its queued output.
    pub fn reset(&mut self, id: StreamId, reason: Reason) {
        if self.remove(id) {
            self.send_reset(id, reason);
        }
    }

    /// Gives up a stream. If this side has ended, its queued output is still sent, and a peer that has not ended is
    /// then asked to stop. Otherwise the stream is cancelled.
    pub fn abandon(&mut self, id: StreamId) {
        match self.streams.get_mut(&id) {
            Some(stream) if stream.is_sending => self.reset(id, Reason::CANCEL),
            Some(stream) => {
                stream.is_abandoned = true;
                self.close_if_done(id);
            }
            None => {}
        }
    }

    fn close_if_done(&mut self, id: StreamId) {
        match self.streams.get(&id).filter(|stream| stream.has_sent_all()) {
            Some(stream) if !stream.is_receiving => drop(self.remove(id)),
            Some(stream) if stream.is_abandoned => self.reset(id, Reason::NO_ERROR),
            Some(_) | None => {}
        }
    }

    /// Closes a stream without a frame. Returns whether it was open.
    fn remove(&mut self, id: StreamId) -> bool {
        let Some(stream) = self.streams.remove(&id) else { return false };
        self.queued_bytes -= stream.queue.iter().map(|(_, bytes)| bytes).sum::<usize>();
        let count_max = 4 * self.streams.len() + STREAMS_KEPT;
        if self.streams.capacity() > 2 * count_max {
            self.streams.shrink_to(count_max / 2);
        }
        // A peer that never reads could otherwise fill the lists with closed streams.
        if self.scheduled.len() + self.blocked.len() > count_max {
            self.scheduled.retain(|id| self.streams.contains_key(id));
            self.blocked.retain(|id| self.streams.contains_key(id));
        }
        true
    }

    fn send_reset(&mut self, id: StreamId, reason: Reason) {
        self.output.frame(kind::RST_STREAM, 0, id, &[&reason.0.to_be_bytes()]);
        if self.resets.len() == RESETS_REMEMBERED_MAX {
            self.resets.pop_front();
        }
        self.resets.push_back(id);
    }

    fn go_away(&mut self, last: StreamId, reason: Reason, text: &str) {
        self.output.frame(kind::GOAWAY, 0, 0, &[&last.to_be_bytes(), &reason.0.to_be_bytes(), text.as_bytes()]);
    }

    /// The last stream id of a GOAWAY. It never grows once it was sent.
    fn last_processed(&self) -> StreamId {
        match self.shutdown {
            Shutdown::After(last) => last,
            Shutdown::None | Shutdown::Announced if self.is_server => self.last_stream,
            Shutdown::None | Shutdown::Announced => 0,
        }
    }

    /// Closes all streams, and sends the last frame of the connection.
    fn fail(&mut self, error: Error) {
        self.failure = Some(error);
        self.streams.clear();
        self.queued_bytes = 0;
        self.go_away(self.last_processed(), error.reason, error.text);
    }
}
