//! Converts raft messages to and from the `raftpb` encoding.
//!
//! Decoding shares the data of large entries with the receive buffer. It also checks raft's preconditions:
//! known types and contiguous appends.

use bytes::Bytes;
use member::ids::{Index, MemberId, Term};
use prost::Message as _;
use proto::raftpb;
use raft::{ConfState, Entry, EntryKind, Message, MessageKind, Snapshot, SnapshotMeta};

/// Entries up to this size are copied out of the receive buffer. Raft keeps entries for a while, and a small entry must
/// not keep a whole buffer alive, which has up to 408 KiB.
const COPIED_BYTES_MAX: usize = 128 * 1024;

/// The size limit of a message's context, and of the entry of a read request. etcd and Quorate use 8 to 16 bytes.
const CONTEXT_BYTES_MAX: usize = 1024;

/// Why received bytes are not a valid message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// Protobuf decoding failed.
    #[error("cannot decode {what}: {reason}")]
    Malformed {
        /// Entry or message.
        what: &'static str,
        /// The decoder's error.
        reason: String,
    },
    /// A kind that no version of etcd sends.
    #[error("unknown {what} {number}")]
    Unknown {
        /// Entry type or message type.
        what: &'static str,
        /// The received value.
        number: i32,
    },
    /// The entries of an append are not consecutive from its index.
    #[error("append after index {index} has entry {found}, expected {expected}")]
    Gap {
        /// The message's index.
        index: Index,
        /// The expected index.
        expected: Index,
        /// The index found.
        found: Index,
    },
    /// A part that is always small exceeds its limit. It would otherwise bypass the size limits of queues.
    #[error("{what} has {bytes} bytes, above the limit of {limit}")]
    TooLarge {
        /// The part and the message type.
        what: String,
        /// Its length.
        bytes: usize,
        /// The limit.
        limit: usize,
    },
}

impl WireError {
    fn malformed(what: &'static str, error: prost::DecodeError) -> Self {
        WireError::Malformed { what, reason: error.to_string() }
    }
}

/// Converts an entry to `raftpb.Entry` without copying its data.
fn entry_to_wire(entry: &Entry) -> raftpb::Entry {
    raftpb::Entry { data: entry.data.clone(), ..entry_head(entry) }
}

/// The fields of an entry that precede its data.
pub(super) fn entry_head(entry: &Entry) -> raftpb::Entry {
    raftpb::Entry { r#type: entry.kind as i32, term: entry.term.0, index: entry.index.0, data: Bytes::new() }
}

fn entry_from_wire(entry: raftpb::Entry) -> Result<Entry, WireError> {
    let kind = EntryKind::try_from(entry.r#type)
        .map_err(|unknown| WireError::Unknown { what: "entry type", number: unknown.0 })?;
    let data = if entry.data.len() <= COPIED_BYTES_MAX { Bytes::copy_from_slice(&entry.data) } else { entry.data };
    Ok(Entry { kind, term: Term(entry.term), index: Index(entry.index), data })
}

/// Decodes one entry.
pub(super) fn decode_entry(bytes: Bytes) -> Result<Entry, WireError> {
    entry_from_wire(raftpb::Entry::decode(bytes).map_err(|error| WireError::malformed("entry", error))?)
}

/// Converts a message to `raftpb.Message` without copying its data.
pub(super) fn to_wire(message: &Message) -> raftpb::Message {
    raftpb::Message {
        r#type: message.kind as i32,
        to: message.to.0,
        from: message.from.0,
        term: message.term.0,
        log_term: message.log_term.0,
        index: message.index.0,
        entries: message.entries.iter().map(entry_to_wire).collect(),
        commit: message.commit.0,
        snapshot: message.snapshot.as_ref().map(snapshot_to_wire),
        reject: message.reject,
        reject_hint: message.reject_hint.0,
        context: message.context.clone(),
        vote: message.vote.0,
        responses: Vec::new(),
    }
}

/// Encodes a message into one buffer.
pub(super) fn encode(message: &Message) -> Bytes {
    Bytes::from(to_wire(message).encode_to_vec())
}

/// Decodes one message.
pub(super) fn decode(bytes: Bytes) -> Result<Message, WireError> {
    let wire = raftpb::Message::decode(bytes).map_err(|error| WireError::malformed("message", error))?;
    let kind = MessageKind::try_from(wire.r#type)
        .map_err(|unknown| WireError::Unknown { what: "message type", number: unknown.0 })?;
    let message = Message {
        kind,
        to: MemberId(wire.to),
        from: MemberId(wire.from),
        term: Term(wire.term),
        log_term: Term(wire.log_term),
        index: Index(wire.index),
        entries: wire.entries.into_iter().map(entry_from_wire).collect::<Result<_, _>>()?,
        commit: Index(wire.commit),
        vote: MemberId(wire.vote),
        // Members up to 3.6 send an empty snapshot with every message.
        snapshot: wire.snapshot.filter(|_| kind == MessageKind::Snap).map(snapshot_from_wire),
        reject: wire.reject,
        reject_hint: Index(wire.reject_hint),
        context: wire.context,
    };
    check(&message)?;
    Ok(message)
}

/// Checks that a message is well-formed for its type.
pub(super) fn check(message: &Message) -> Result<(), WireError> {
    check_size(message)?;
    if message.kind == MessageKind::App { check_append(message) } else { Ok(()) }
}

/// Only appends and proposals may be large, and queues account for their size. Reads carry a request number, which
/// heartbeats repeat, and votes carry a short tag.
fn check_size(message: &Message) -> Result<(), WireError> {
    let check_limit = |what, bytes, limit| match bytes <= limit {
        true => Ok(()),
        false => Err(WireError::TooLarge { what: format!("{what} of {:?}", message.kind), bytes, limit }),
    };
    check_limit("a context", message.context.len(), CONTEXT_BYTES_MAX)?;
    // Count one extra byte per entry, so that empty entries are limited too.
    let bytes = message.entries.iter().map(|entry| 1 + entry.data.len()).sum();
    match message.kind {
        MessageKind::App | MessageKind::Prop => Ok(()),
        MessageKind::ReadIndex | MessageKind::ReadIndexResp => check_limit("an entry", bytes, CONTEXT_BYTES_MAX),
        _ => check_limit("the entry list", bytes, 0),
    }
}

/// Checks that an append's entries are consecutive from its index.
fn check_append(message: &Message) -> Result<(), WireError> {
    let mut expected = message.index;
    for entry in &message.entries {
        expected = Index(expected.0.wrapping_add(1));
        if entry.index != expected {
            return Err(WireError::Gap { index: message.index, expected, found: entry.index });
        }
    }
    Ok(())
}

fn snapshot_to_wire(snapshot: &Snapshot) -> raftpb::Snapshot {
    let meta = &snapshot.meta;
    let numbers = |ids: &[MemberId]| ids.iter().map(|id| id.0).collect();
    let conf_state = raftpb::ConfState {
        voters: numbers(&meta.conf_state.voters),
        learners: numbers(&meta.conf_state.learners),
        voters_outgoing: numbers(&meta.conf_state.voters_outgoing),
        learners_next: numbers(&meta.conf_state.learners_next),
        auto_leave: meta.conf_state.auto_leave,
    };
    let metadata = raftpb::SnapshotMetadata { conf_state: Some(conf_state), index: meta.index.0, term: meta.term.0 };
    raftpb::Snapshot { data: snapshot.data.clone(), metadata: Some(metadata) }
}

fn snapshot_from_wire(snapshot: raftpb::Snapshot) -> Snapshot {
    let metadata = snapshot.metadata.unwrap_or_default();
    let conf_state = metadata.conf_state.unwrap_or_default();
    let ids = |numbers: Vec<u64>| numbers.into_iter().map(MemberId).collect();
    Snapshot {
        meta: SnapshotMeta {
            index: Index(metadata.index),
            term: Term(metadata.term),
            conf_state: ConfState {
                voters: ids(conf_state.voters),
                learners: ids(conf_state.learners),
                voters_outgoing: ids(conf_state.voters_outgoing),
                learners_next: ids(conf_state.learners_next),
                auto_leave: conf_state.auto_leave,
            },
        },
        data: snapshot.data,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(bytes: usize) -> Entry {
        Entry { kind: EntryKind::Normal, term: Term(1), index: Index(1), data: vec![7; bytes].into() }
    }

    #[test]
    fn only_appends_and_proposals_are_large() {
        let round_trip = |kind: MessageKind, context: usize, entries: Vec<Entry>| {
            let message = Message { context: vec![7; context].into(), entries, ..Message::new(kind, MemberId(2)) };
            decode(encode(&message)).map(|_| ())
        };
        for kind in [MessageKind::App, MessageKind::Prop] {
            assert_eq!(round_trip(kind, 0, vec![entry(1 << 20)]), Ok(()), "{kind:?}");
        }
        for kind in [MessageKind::ReadIndex, MessageKind::ReadIndexResp] {
            assert_eq!(round_trip(kind, 0, vec![entry(16)]), Ok(()), "{kind:?}");
            assert!(round_trip(kind, 0, vec![entry(1024)]).is_err(), "{kind:?}");
            assert!(round_trip(kind, 0, vec![entry(0); 1025]).is_err(), "{kind:?}");
        }
        for kind in [MessageKind::Heartbeat, MessageKind::HeartbeatResp, MessageKind::Vote, MessageKind::App] {
            assert_eq!(round_trip(kind, 1024, Vec::new()), Ok(()), "{kind:?}");
            let error = round_trip(kind, 1025, Vec::new()).expect_err("too long").to_string();
            assert_eq!(error, format!("a context of {kind:?} has 1025 bytes, above the limit of 1024"));
        }
        for kind in [MessageKind::Heartbeat, MessageKind::Vote, MessageKind::AppResp] {
            assert!(round_trip(kind, 0, vec![entry(0)]).is_err(), "{kind:?}");
        }
    }
}
