//! etcd's framing of messages on the two streams.
//!
//! ```text
//! message   │ length u64 │ raftpb.Message │                    link heartbeat: MsgHeartbeat without from and to
//!
//! msgappv2  │ 0 │                                             link heartbeat
//!           │ 1 │ count u64 │ { size u64 │ raftpb.Entry }… │ commit u64 │
//!           │ 2 │ size u64 │ raftpb.Message │
//! ```
//!
//! Numbers are big-endian. Type 1 is an append that continues the previous one in the same term, so both ends track
//! term and index. It has no sender or receiver.
//!
//! A declared length is checked against its limit. No memory is allocated for it before the bytes arrive.

use std::collections::VecDeque;

use bytes::{BufMut, Bytes, BytesMut};
use member::ids::{Index, MemberId, Term};
use prost::Message as _;
use prost::encoding::{WireType, encode_key, encode_varint};
use raft::{Entry, Message, MessageKind};

use super::chunks::Chunks;
use super::wire::{self, WireError};

/// The size limit of a message on a stream (etcd's value).
pub const FRAME_BYTES_MAX: u64 = 512 * 1024 * 1024;
/// The size limit of the message that precedes a snapshot's body.
pub const SNAPSHOT_MESSAGE_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// The overhead per entry that counts towards a frame's size limit.
const ENTRY_OVERHEAD_BYTES: u64 = 64;
/// The data of an entry is sent without a copy if it has at least this size. It then takes an HTTP chunk of its own.
const SHARED_BYTES_MIN: usize = 64 * 1024;
/// The field of `raftpb.Message` that holds the entries.
const ENTRIES: u32 = 7;
/// The last field of `raftpb.Entry`.
const DATA: u32 = 4;

/// The type of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum StreamKind {
    /// Appends from leader to follower.
    MsgApp,
    /// All other messages.
    Message,
}

impl StreamKind {
    /// Both types.
    pub const ALL: [StreamKind; 2] = [StreamKind::MsgApp, StreamKind::Message];

    /// The URL path, without the id of the dialling member.
    pub fn path(self) -> &'static str {
        match self {
            StreamKind::MsgApp => "/raft/stream/msgapp",
            StreamKind::Message => "/raft/stream/message",
        }
    }

    /// The name in log records.
    pub fn title(self) -> &'static str {
        match self {
            StreamKind::MsgApp => "stream MsgApp v2",
            StreamKind::Message => "stream Message",
        }
    }
}

/// A fatal error in a stream's data.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// A declared length exceeds the limit.
    #[error("a frame of {announced} bytes is above the limit of {limit}")]
    TooLarge {
        /// The declared length.
        announced: u64,
        /// The limit.
        limit: u64,
    },
    /// An unknown msgappv2 frame type.
    #[error("failed to parse type {0} in msgappv2 stream")]
    UnknownType(u8),
    /// The frame does not contain a valid message.
    #[error(transparent)]
    Wire(#[from] WireError),
}

/// Buffers to be sent, in order. Small writes are coalesced, and large ones keep their own buffer.
#[derive(Default)]
pub(super) struct Pieces {
    ready: VecDeque<Bytes>,
    open: BytesMut,
    len: usize,
}

impl Pieces {
    /// Bytes not yet popped.
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn pop(&mut self) -> Option<Bytes> {
        if self.ready.is_empty() && !self.open.is_empty() {
            self.ready.push_back(self.open.split().freeze());
        }
        let piece = self.ready.pop_front()?;
        self.len -= piece.len();
        Some(piece)
    }

    fn write(&mut self, bytes: usize, fill: impl FnOnce(&mut BytesMut)) {
        let before = self.open.len();
        self.open.reserve(bytes);
        fill(&mut self.open);
        self.len += self.open.len() - before;
    }

    /// Writes entries as `raftpb.Entry`, each after the `prefix` for its encoded length.
    fn write_entries(&mut self, entries: &[Entry], prefix: impl Fn(u64, &mut BytesMut)) {
        let copied = entries.iter().filter(|entry| !is_shared(entry)).map(|entry| entry.data.len()).sum::<usize>();
        self.open.reserve(copied + entries.len() * ENTRY_OVERHEAD_BYTES as usize);
        for entry in entries {
            self.write(0, |open| {
                let head = wire::entry_head(entry);
                if entry.data.is_empty() {
                    prefix(head.encoded_len() as u64, open);
                    return head.encode_raw(open);
                }
                prefix((head.encoded_len() + prost::encoding::bytes::encoded_len(DATA, &entry.data)) as u64, open);
                head.encode_raw(open);
                encode_key(DATA, WireType::LengthDelimited, open);
                encode_varint(entry.data.len() as u64, open);
                if !is_shared(entry) {
                    open.extend_from_slice(&entry.data);
                }
            });
            if is_shared(entry) {
                self.ready.extend([self.open.split().freeze(), entry.data.clone()]);
                self.len += entry.data.len();
            }
        }
    }
}

fn is_shared(entry: &Entry) -> bool {
    entry.data.len() >= SHARED_BYTES_MIN
}

/// The writing end of a stream.
pub(super) struct Encoder {
    kind: StreamKind,
    /// The term and last index of the previous append on this stream.
    term: Term,
    index: Index,
}

impl Encoder {
    pub fn new(kind: StreamKind) -> Self {
        Encoder { kind, term: Term(0), index: Index(0) }
    }

    pub fn encode(&mut self, message: &Message, out: &mut Pieces) {
        match self.kind {
            StreamKind::Message => write_message(message, out),
            StreamKind::MsgApp => self.encode_append(message, out),
        }
    }

    fn encode_append(&mut self, message: &Message, out: &mut Pieces) {
        let follows = message.kind == MessageKind::App
            && (message.index, message.log_term) == (self.index, self.term)
            && message.log_term == message.term;
        if follows {
            out.write(9, |open| {
                open.put_u8(1);
                open.put_u64(message.entries.len() as u64);
            });
            out.write_entries(&message.entries, |len, open| open.put_u64(len));
            out.write(8, |open| open.put_u64(message.commit.0));
            self.index += message.entries.len() as u64;
            return;
        }
        out.write(1, |open| open.put_u8(2));
        write_message(message, out);
        self.term = message.term;
        self.index = message.entries.last().map_or(message.index, |entry| entry.index);
    }

    /// Encodes a link heartbeat, which shows that an idle stream is alive.
    pub fn heartbeat(&self, out: &mut Pieces) {
        match self.kind {
            StreamKind::MsgApp => out.write(1, |open| open.put_u8(0)),
            StreamKind::Message => write_message(&Message::new(MessageKind::Heartbeat, MemberId::NONE), out),
        }
    }
}

fn write_message(message: &Message, out: &mut Pieces) {
    let mut wire = wire::to_wire(message);
    let len = wire.encoded_len();
    // Protobuf allows fields in any order, so entries that are not copied can follow the rest.
    let has_shared = message.entries.iter().any(is_shared);
    if has_shared {
        wire.entries.clear();
    }
    out.write(if has_shared { 0 } else { 8 + len }, |open| {
        open.put_u64(len as u64);
        wire.encode_raw(open);
    });
    if has_shared {
        out.write_entries(&message.entries, |len, open| {
            encode_key(ENTRIES, WireType::LengthDelimited, open);
            encode_varint(len, open);
        });
    }
}

/// Encodes a message with a length prefix, as it precedes a snapshot's body.
pub(super) fn framed(message: &Message) -> Bytes {
    let encoded = wire::encode(message);
    [&(encoded.len() as u64).to_be_bytes()[..], &encoded].concat().into()
}

/// A decoded frame.
#[derive(Debug, PartialEq)]
#[allow(clippy::large_enum_variant, reason = "the value is short-lived; a box per message would cost more")]
pub(super) enum Received {
    /// A link heartbeat.
    Heartbeat,
    /// A raft message.
    Message(Message),
}

/// Decodes a whole stream and returns the number of messages, including link heartbeats. Used by the fuzzer.
///
/// # Errors
/// The text of the first error.
pub fn read_all(kind: StreamKind, chunks: impl IntoIterator<Item = Bytes>) -> Result<usize, String> {
    let mut decoder = Decoder::new(kind, MemberId(1), MemberId(2));
    let mut count = 0;
    for chunk in chunks {
        decoder.push(chunk);
        while decoder.next().map_err(|error| error.to_string())?.is_some() {
            count += 1;
        }
    }
    Ok(count)
}

/// The reading end of a stream.
pub(super) struct Decoder {
    chunks: Chunks,
    kind: StreamKind,
    local: MemberId,
    remote: MemberId,
    term: Term,
    index: Index,
    limit: u64,
    state: State,
}

enum State {
    /// Between frames.
    Idle,
    /// Type 2, or the message stream: the length is known.
    Message { size: u64 },
    /// Type 2: the length is next.
    MessageSize,
    /// Type 1: the number of entries is next.
    Count,
    /// Type 1: `left` entries remain, and `counted` bytes count towards the limit so far.
    Entries { left: u64, size: Option<u64>, counted: u64, message: Box<Message> },
}

impl Decoder {
    /// A decoder for the messages that `remote` sends to `local`.
    pub fn new(kind: StreamKind, local: MemberId, remote: MemberId) -> Self {
        let chunks = Chunks::default();
        Decoder {
            chunks,
            kind,
            local,
            remote,
            term: Term(0),
            index: Index(0),
            limit: FRAME_BYTES_MAX,
            state: State::Idle,
        }
    }

    /// A decoder for the message that precedes a snapshot's body.
    pub fn before_snapshot() -> Self {
        Decoder {
            limit: SNAPSHOT_MESSAGE_BYTES_MAX,
            ..Decoder::new(StreamKind::Message, MemberId::NONE, MemberId::NONE)
        }
    }

    pub fn push(&mut self, chunk: Bytes) {
        self.chunks.push(chunk);
    }

    /// Whether a part of a frame has been decoded.
    pub fn is_within_frame(&self) -> bool {
        !matches!(self.state, State::Idle)
    }

    /// The bytes received after the last decoded message.
    pub fn rest(mut self) -> Vec<Bytes> {
        self.chunks.drain().collect()
    }

    /// The next frame, if it is complete. After an error the stream must be closed.
    pub fn next(&mut self) -> Result<Option<Received>, FrameError> {
        loop {
            let before = self.chunks.len();
            match self.step()? {
                Some(received) => return Ok(Some(received)),
                None if self.chunks.len() == before => return Ok(None),
                None => {}
            }
        }
    }

    /// Advances the state machine by one step, if enough bytes have arrived.
    fn step(&mut self) -> Result<Option<Received>, FrameError> {
        match std::mem::replace(&mut self.state, State::Idle) {
            State::Idle if self.kind == StreamKind::Message => self.read_size(),
            State::Idle => match self.chunks.take_u8() {
                None => Ok(None),
                Some(0) => Ok(Some(Received::Heartbeat)),
                Some(1) => self.wait(State::Count),
                Some(2) => self.wait(State::MessageSize),
                Some(other) => Err(FrameError::UnknownType(other)),
            },
            State::MessageSize => self.read_size(),
            State::Message { size } => self.read_message(size),
            State::Count => match self.chunks.take_u64() {
                None => self.wait(State::Count),
                Some(left) => {
                    self.check(left)?;
                    let mut message = Box::new(Message::new(MessageKind::App, self.local));
                    message.from = self.remote;
                    message.term = self.term;
                    message.log_term = self.term;
                    message.index = self.index;
                    self.wait(State::Entries { left, size: None, counted: 0, message })
                }
            },
            State::Entries { left, size, counted, message } => self.read_entries(left, size, counted, message),
        }
    }

    fn wait(&mut self, state: State) -> Result<Option<Received>, FrameError> {
        self.state = state;
        Ok(None)
    }

    fn check(&self, announced: u64) -> Result<(), FrameError> {
        let limit = self.limit;
        if announced > limit { Err(FrameError::TooLarge { announced, limit }) } else { Ok(()) }
    }

    fn read_size(&mut self) -> Result<Option<Received>, FrameError> {
        match self.chunks.take_u64() {
            None if self.kind == StreamKind::Message => self.wait(State::Idle),
            None => self.wait(State::MessageSize),
            Some(size) => {
                self.check(size)?;
                self.read_message(size)
            }
        }
    }

    fn read_message(&mut self, size: u64) -> Result<Option<Received>, FrameError> {
        let Some(bytes) = self.chunks.take(size as usize) else {
            return self.wait(State::Message { size });
        };
        let message = wire::decode(bytes)?;
        if message.kind == MessageKind::Heartbeat && message.from == MemberId::NONE && message.to == MemberId::NONE {
            return Ok(Some(Received::Heartbeat));
        }
        if self.kind == StreamKind::MsgApp {
            self.term = message.term;
            self.index = message.entries.last().map_or(message.index, |entry| entry.index);
        }
        Ok(Some(Received::Message(message)))
    }

    fn read_entries(
        &mut self,
        mut left: u64,
        mut size: Option<u64>,
        mut counted: u64,
        mut message: Box<Message>,
    ) -> Result<Option<Received>, FrameError> {
        while left > 0 {
            let Some(bytes_wanted) = size.or_else(|| self.chunks.take_u64()) else { break };
            if size.is_none() {
                self.check(bytes_wanted)?;
                counted += bytes_wanted + ENTRY_OVERHEAD_BYTES;
                self.check(counted)?;
            }
            let Some(bytes) = self.chunks.take(bytes_wanted as usize) else {
                size = Some(bytes_wanted);
                break;
            };
            size = None;
            left -= 1;
            self.index = Index(self.index.0.wrapping_add(1));
            message.entries.push(wire::decode_entry(bytes)?);
        }
        let commit = if left == 0 { self.chunks.take_u64() } else { None };
        let Some(commit) = commit else {
            return self.wait(State::Entries { left, size, counted, message });
        };
        message.commit = Index(commit);
        wire::check(&message)?;
        Ok(Some(Received::Message(*message)))
    }
}

#[cfg(test)]
mod tests;
