use super::*;
use raft::{ConfState, EntryKind, Snapshot, SnapshotMeta};

fn entry(index: u64, term: u64, data: &[u8]) -> Entry {
    Entry { kind: EntryKind::Normal, term: Term(term), index: Index(index), data: Bytes::copy_from_slice(data) }
}

fn append(index: u64, term: u64, log_term: u64, data: &[&[u8]]) -> Message {
    let mut message = Message::new(MessageKind::App, MemberId(2));
    (message.from, message.term, message.log_term, message.index, message.commit) =
        (MemberId(1), Term(term), Term(log_term), Index(index), Index(index));
    message.entries = data.iter().enumerate().map(|(at, data)| entry(index + 1 + at as u64, term, data)).collect();
    message
}

fn encode_all(kind: StreamKind, messages: &[Message]) -> Vec<u8> {
    let (mut encoder, mut out) = (Encoder::new(kind), Pieces::default());
    for message in messages {
        encoder.encode(message, &mut out);
    }
    collect(out)
}

fn collect(mut out: Pieces) -> Vec<u8> {
    let mut bytes = Vec::new();
    while let Some(piece) = out.pop() {
        bytes.extend_from_slice(&piece);
    }
    assert_eq!(out.len(), 0);
    bytes
}

/// Decodes the bytes in chunks of `step`.
fn decode_all(kind: StreamKind, bytes: &[u8], step: usize) -> Result<Vec<Received>, FrameError> {
    let mut decoder = Decoder::new(kind, MemberId(2), MemberId(1));
    let mut received = Vec::new();
    for part in bytes.chunks(step) {
        decoder.push(Bytes::copy_from_slice(part));
        while let Some(one) = decoder.next()? {
            received.push(one);
        }
    }
    Ok(received)
}

#[test]
fn appends_round_trip_at_any_chunk_size() {
    let large = vec![9u8; 40_000];
    let messages = [
        append(5, 3, 2, &[b"first"]),
        append(6, 3, 3, &[b"a", b"", &large]),
        append(9, 3, 3, &[]),
        append(4, 3, 3, &[b"again"]),
        append(5, 4, 3, &[b"new term"]),
        append(6, 4, 4, &[b"z"]),
    ];
    let bytes = encode_all(StreamKind::MsgApp, &messages);
    for step in [1, 7, 1000, bytes.len()] {
        let received = decode_all(StreamKind::MsgApp, &bytes, step).unwrap();
        let expected: Vec<_> = messages.iter().cloned().map(Received::Message).collect();
        assert_eq!(received, expected, "in parts of {step}");
    }
}

#[test]
fn a_consecutive_append_uses_the_short_frame() {
    let bytes = encode_all(StreamKind::MsgApp, &[append(5, 3, 2, &[b"x"]), append(6, 3, 3, &[b"y"])]);
    let first = 9 + wire::encode(&append(5, 3, 2, &[b"x"])).len();
    assert_eq!(bytes[0], 2);
    // Term 3, index 7, data "y". The entry type is 0 and therefore omitted.
    let entry = [0x10, 3, 0x18, 7, 0x22, 1, b'y'];
    let mut expected = vec![1];
    expected.extend(1u64.to_be_bytes());
    expected.extend((entry.len() as u64).to_be_bytes());
    expected.extend(entry);
    expected.extend(6u64.to_be_bytes());
    assert_eq!(bytes[first..], expected);
}

#[test]
fn every_field_round_trips_on_the_message_stream() {
    let mut snap = Message::new(MessageKind::Snap, MemberId(2));
    (snap.from, snap.term) = (MemberId(1), Term(7));
    let conf_state = ConfState {
        voters: [1, 2].map(MemberId).to_vec(),
        learners: vec![MemberId(3)],
        voters_outgoing: vec![MemberId(4)],
        learners_next: vec![MemberId(5)],
        auto_leave: true,
    };
    let meta = SnapshotMeta { index: Index(10), term: Term(6), conf_state };
    snap.snapshot = Some(Snapshot { meta, data: Bytes::from_static(b"v2") });
    let mut response = Message::new(MessageKind::AppResp, MemberId(2));
    (response.from, response.term, response.log_term, response.index) =
        (MemberId(1), Term(u64::MAX), Term(3), Index(4));
    (response.reject, response.reject_hint, response.commit, response.vote) = (true, Index(5), Index(6), MemberId(8));
    response.context = Bytes::from_static(b"context");
    let mut prop = Message::new(MessageKind::Prop, MemberId(2));
    prop.from = MemberId(1);
    prop.entries = vec![Entry { kind: EntryKind::ConfChange, ..Entry::default() }];

    let messages = [snap, response, prop];
    let bytes = encode_all(StreamKind::Message, &messages);
    for step in [1, 5, bytes.len()] {
        let received = decode_all(StreamKind::Message, &bytes, step).unwrap();
        assert_eq!(received, messages.clone().map(Received::Message), "in parts of {step}");
    }
}

#[test]
fn link_heartbeats_are_not_raft_messages() {
    for kind in StreamKind::ALL {
        let mut out = Pieces::default();
        Encoder::new(kind).heartbeat(&mut out);
        let bytes = collect(out);
        assert_eq!(decode_all(kind, &bytes, 1).unwrap(), [Received::Heartbeat]);
    }
    // Members up to 3.6 encode every scalar field and an empty snapshot.
    let old = [8, 8, 16, 0, 24, 0, 32, 0, 40, 0, 48, 0, 64, 0, 0x4a, 6, 0x12, 4, 0x0a, 0, 16, 0, 80, 0, 88, 0, 104, 0];
    let mut bytes = (old.len() as u64).to_be_bytes().to_vec();
    bytes.extend(old);
    assert_eq!(decode_all(StreamKind::Message, &bytes, 64).unwrap(), [Received::Heartbeat]);
}

#[test]
fn an_empty_snapshot_of_an_older_member_is_none() {
    let mut wire = wire::to_wire(&append(1, 1, 1, &[]));
    wire.snapshot = Some(Default::default());
    assert_eq!(wire::decode(Bytes::from(wire.encode_to_vec())).unwrap().snapshot, None);
}

#[test]
fn a_declared_length_above_the_limit_is_refused_at_once() {
    let huge = (FRAME_BYTES_MAX + 1).to_be_bytes();
    let too_large = FrameError::TooLarge { announced: FRAME_BYTES_MAX + 1, limit: FRAME_BYTES_MAX };
    assert_eq!(decode_all(StreamKind::Message, &huge, 8).unwrap_err(), too_large);
    for first in [1, 2] {
        let bytes = [&[first][..], &huge].concat();
        assert_eq!(decode_all(StreamKind::MsgApp, &bytes, 8).unwrap_err(), too_large, "type {first}");
    }
    let entry = [&[1][..], &1u64.to_be_bytes(), &huge].concat();
    assert_eq!(decode_all(StreamKind::MsgApp, &entry, 8).unwrap_err(), too_large);

    let mut decoder = Decoder::before_snapshot();
    decoder.push(Bytes::copy_from_slice(&(SNAPSHOT_MESSAGE_BYTES_MAX + 1).to_be_bytes()));
    assert!(matches!(decoder.next(), Err(FrameError::TooLarge { limit: SNAPSHOT_MESSAGE_BYTES_MAX, .. })));
}

#[test]
fn a_declared_length_within_the_limit_allocates_nothing() {
    let mut decoder = Decoder::new(StreamKind::MsgApp, MemberId(2), MemberId(1));
    decoder.push(Bytes::copy_from_slice(&[&[1][..], &FRAME_BYTES_MAX.to_be_bytes()].concat()));
    assert_eq!(decoder.next(), Ok(None));
    let State::Entries { message, left, .. } = &decoder.state else {
        panic!("the decoder should be waiting for entries")
    };
    assert_eq!((*left, message.entries.capacity()), (FRAME_BYTES_MAX, 0));
}

#[test]
fn invalid_input_is_an_error() {
    assert_eq!(decode_all(StreamKind::MsgApp, &[7], 1).unwrap_err(), FrameError::UnknownType(7));
    let garbage = [&8u64.to_be_bytes()[..], &[0xff; 8]].concat();
    assert!(matches!(decode_all(StreamKind::Message, &garbage, 3), Err(FrameError::Wire(_))));
    let unknown = [&2u64.to_be_bytes()[..], &[8, 99]].concat();
    let error = decode_all(StreamKind::Message, &unknown, 3).unwrap_err();
    assert_eq!(error.to_string(), "unknown message type 99");

    let mut gap = append(5, 3, 2, &[b"a", b"b"]);
    gap.entries[1].index = Index(9);
    let error = decode_all(StreamKind::Message, &encode_all(StreamKind::Message, &[gap]), 9).unwrap_err();
    assert_eq!(error.to_string(), "append after index 5 has entry 9, expected 7");

    // A short frame with the wrong index. It is the first frame, so index 1 is expected.
    let entry = [0x10, 3, 0x18, 7];
    let bytes = [&[1][..], &1u64.to_be_bytes(), &4u64.to_be_bytes(), &entry, &0u64.to_be_bytes()].concat();
    assert!(matches!(decode_all(StreamKind::MsgApp, &bytes, 2), Err(FrameError::Wire(WireError::Gap { .. }))));
}

#[test]
fn truncated_and_corrupt_streams_do_not_panic() {
    let messages = [append(5, 3, 2, &[b"first"]), append(6, 3, 3, &[b"a", b"b"])];
    let bytes = encode_all(StreamKind::MsgApp, &messages);
    for end in 0..bytes.len() {
        assert!(decode_all(StreamKind::MsgApp, &bytes[..end], 3).unwrap().len() < 2, "cut at {end}");
    }
    let intact = decode_all(StreamKind::MsgApp, &bytes, 11).unwrap();
    // Flip every byte once: an error, or another message, but never a panic.
    for at in 0..bytes.len() {
        let mut corrupt = bytes.clone();
        corrupt[at] ^= 0x55;
        let outcome = decode_all(StreamKind::MsgApp, &corrupt, 11);
        assert!(!outcome.is_ok_and(|received| received == intact), "the flip at {at} has no effect");
    }
}

#[test]
fn large_entries_are_sent_without_a_copy() {
    let large = vec![1u8; SHARED_BYTES_MIN];
    // The entries of a proposal have no index and no term, so these fields are omitted.
    let proposal = Message {
        from: MemberId(1),
        entries: vec![entry(0, 0, &large)],
        ..Message::new(MessageKind::Prop, MemberId(2))
    };
    // The second append continues the first, and has the short form on the stream of appends.
    let messages = [append(6, 3, 2, &[b"a", &large, b""]), append(9, 3, 3, &[&large, b"", &large, b"b"]), proposal];
    for kind in StreamKind::ALL {
        let (mut encoder, mut out) = (Encoder::new(kind), Pieces::default());
        messages.iter().for_each(|message| encoder.encode(message, &mut out));
        for entry in messages.iter().flat_map(|message| &message.entries).filter(|entry| entry.data == large) {
            assert!(out.ready.iter().any(|piece| piece.as_ptr() == entry.data.as_ptr()), "{kind:?}");
        }
        assert_eq!(decode_all(kind, &collect(out), 1000).unwrap(), messages.clone().map(Received::Message));
    }
}

#[test]
fn a_received_entry_does_not_keep_the_receive_buffer_alive() {
    let buffer = Bytes::from(encode_all(StreamKind::MsgApp, &[append(6, 3, 3, &[&[7; 4096]])]));
    let mut decoder = Decoder::new(StreamKind::MsgApp, MemberId(2), MemberId(1));
    decoder.push(buffer.clone());
    let Ok(Some(Received::Message(message))) = decoder.next() else { panic!("a message") };
    assert!(!buffer.as_ptr_range().contains(&message.entries[0].data.as_ptr()));
}

#[test]
fn the_bytes_after_a_snapshot_message_are_its_body() {
    let mut snap = Message::new(MessageKind::Snap, MemberId(2));
    snap.from = MemberId(1);
    snap.snapshot = Some(Snapshot::default());
    let mut decoder = Decoder::before_snapshot();
    decoder.push(framed(&snap));
    decoder.push(Bytes::from_static(b"body"));
    assert_eq!(decoder.next().unwrap(), Some(Received::Message(snap)));
    assert_eq!(decoder.rest(), ["body"]);
}
