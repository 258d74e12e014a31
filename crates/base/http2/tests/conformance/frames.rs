//! The preface, and the layout of each frame (sections 3, 4, 6 and 7).

use http2::{Config, Connection, EndStream, Reason};

use crate::peer::*;

const PROTOCOL: &str = "GOAWAY 1 PROTOCOL";
const SIZE: &str = "GOAWAY 1 FRAME_SIZE";

#[test]
fn section_3_4_the_server_begins_with_settings_and_acknowledges_those_of_the_client() {
    let config = Config { stream_window_bytes: 70_000, connection_window_bytes: 65_545, streams_max: 7, ..CONFIG };
    let mut peer = Peer::new(Connection::server(config));
    assert_eq!(peer.read(), "SETTINGS 3=7 4=70000 6=16384, WINDOW 0 10");
    for byte in PREFACE {
        assert!(!peer.connection.is_established());
        assert_eq!(peer.send(&[*byte]), "");
    }
    assert!(peer.connection.is_established());
    assert_eq!(peer.send(&settings(&[])), "ACK");
}

#[test]
fn section_3_4_an_invalid_preface_is_a_connection_error() {
    for at in 0..PREFACE.len() {
        let text = Peer::new(Connection::server(CONFIG)).send(&[&PREFACE[..at], b"?"].concat());
        assert_eq!(text, "SETTINGS 4=65535 6=16384, GOAWAY 0 PROTOCOL");
    }
}

#[test]
fn section_4_format_size_and_header_blocks() {
    let start = || frame(HEADERS, 0, 3, POST);
    let rows = [
        ("4.1, 5.5 an unknown type is ignored", frame(0xbe, 0xff, 9, b"x"), ""),
        ("4.1 unused flags of PING are ignored", frame(PING, 0xfe, 0, b"abcdefgh"), "PONG abcdefgh"),
        ("4.1 unused flags of DATA are ignored", frame(DATA, 0xf6, 1, b"x"), "data 1 1"),
        ("4.1 unused flags of HEADERS are ignored", frame(HEADERS, 0xd6, 3, POST), "request 3"),
        ("4.1 the reserved bit is ignored", frame(DATA, 0, 1 << 31 | 1, b"x"), "data 1 1"),
        ("4.2 16,384 bytes are accepted", data(1, 16_384), "data 1 16384"),
        ("4.2 DATA that is too long", frame(DATA, 0, 1, &[0; 16_385]), SIZE),
        ("4.2 HEADERS that is too long", frame(HEADERS, 0, 3, &[0x82; 16_385]), SIZE),
        ("4.2 an unknown frame that is too long", frame(0xbe, 0, 0, &[0; 16_385]), SIZE),
        ("4.3 a block that cannot be decoded", last_block(3, b"\x80"), "GOAWAY 1 COMPRESSION"),
        ("4.3, 6.2 DATA within a block", [start(), data(1, 1)].concat(), PROTOCOL),
        ("4.3, 6.2 HEADERS within a block", [start(), open(5)].concat(), PROTOCOL),
        ("4.3, 6.2 PRIORITY within a block", [start(), frame(PRIORITY, 0, 3, &[0; 5])].concat(), PROTOCOL),
        ("4.3, 6.2 PING within a block", [start(), ping()].concat(), PROTOCOL),
        ("5.5 an unknown frame within a block", [start(), frame(0xbe, 0, 3, &[])].concat(), PROTOCOL),
    ];
    check(&[open(1)], &rows);
}

#[test]
fn section_4_3_a_long_block_is_sent_in_contiguous_frames() {
    let mut peer = Peer::after(&[open(1), open(3)]);
    // The fields take 13 and 6 bytes beside the value.
    for (id, block_bytes, expected) in
        [(1, 16_384, "HEADERS 1 end"), (3, 40_000, "HEADERS 3 end more, CONTINUATION 3 more, CONTINUATION 3")]
    {
        peer.connection.send_headers(id, ok().with("x", &body(block_bytes - 19)), EndStream::Yes);
        assert_eq!(peer.read(), expected);
    }
}

#[test]
fn sections_6_1_to_6_4_frames_of_streams() {
    let headers = |flags, payload: &[u8]| frame(HEADERS, END_HEADERS | flags, 3, payload);
    let rows = [
        ("6.1 DATA on stream 0", frame(DATA, 0, 0, b"x"), PROTOCOL),
        ("6.1 padding is removed", frame(DATA, PADDED | END_STREAM, 1, b"\x02abc\0\0"), "data 1 3 end"),
        ("6.1 only padding", frame(DATA, PADDED, 1, b"\x02\0\0"), "data 1 0"),
        ("6.1 padding as long as the payload", frame(DATA, PADDED, 1, b"\x03\0\0"), PROTOCOL),
        ("4.2, 6.1 no length of the padding", frame(DATA, PADDED, 1, b""), SIZE),
        ("6.2 HEADERS on stream 0", open(0), PROTOCOL),
        (
            "6.2 padding and priority",
            headers(PADDED | HAS_PRIORITY, b"\x01\x80\0\0\x01\x07\x83\x86\x84\0"),
            "request 3",
        ),
        ("6.2 too much padding", headers(PADDED, b"\x04\x83\x86\x84"), PROTOCOL),
        ("6.2 padding that covers the priority", headers(PADDED | HAS_PRIORITY, &[1, 0, 0, 0, 0, 0]), PROTOCOL),
        ("4.2, 6.2 a short priority", headers(HAS_PRIORITY, &[0; 4]), SIZE),
        ("6.3 PRIORITY on stream 0", frame(PRIORITY, 0, 0, &[0, 0, 0, 1, 0]), PROTOCOL),
        ("6.3 PRIORITY on an open stream", frame(PRIORITY, 0, 1, &[0; 5]), ""),
        ("6.4 RST_STREAM on stream 0", reset(0), PROTOCOL),
        ("6.4 RST_STREAM on an idle stream", reset(3), PROTOCOL),
        ("6.4 a short RST_STREAM", frame(RST_STREAM, 0, 1, &[0; 3]), SIZE),
        ("6.4 a long RST_STREAM", frame(RST_STREAM, 0, 1, &[0; 5]), SIZE),
        ("7 an unknown error code", frame(RST_STREAM, 0, 1, &[0, 0, 0, 99]), "reset 1 99"),
    ];
    check(&[open(1)], &rows);
}

#[test]
fn section_6_5_settings() {
    let rows = [
        ("6.5 an acknowledgement is not answered", frame(SETTINGS, ACK, 0, &[]), ""),
        ("6.5 an acknowledgement with a payload", frame(SETTINGS, ACK, 0, &[0; 6]), SIZE),
        ("6.5 a stream id", frame(SETTINGS, 0, 1, &[]), PROTOCOL),
        ("6.5 a length that is no multiple of 6", frame(SETTINGS, 0, 0, &[0; 7]), SIZE),
        ("6.5.2 ENABLE_PUSH of 0 and 1", settings(&[(ENABLE_PUSH, 0), (ENABLE_PUSH, 1)]), "ACK"),
        ("6.5.2 ENABLE_PUSH of 2", settings(&[(ENABLE_PUSH, 2)]), PROTOCOL),
        ("6.5.2 the largest window", settings(&[(INITIAL_WINDOW, U31_MAX)]), "ACK"),
        ("6.5.2 a larger window", settings(&[(INITIAL_WINDOW, U31_MAX + 1)]), "GOAWAY 1 FLOW_CONTROL"),
        ("6.5.2 the range of frame sizes", settings(&[(FRAME_SIZE, 16_384), (FRAME_SIZE, 0xff_ffff)]), "ACK"),
        ("6.5.2 a smaller frame size", settings(&[(FRAME_SIZE, 16_383)]), PROTOCOL),
        ("6.5.2 a larger frame size", settings(&[(FRAME_SIZE, 0x100_0000)]), PROTOCOL),
        ("6.5.2 unknown settings are ignored", settings(&[(0, 1), (0x102, 7)]), "ACK"),
        ("6.5.3 each frame is acknowledged", settings(&[]).repeat(2), "ACK, ACK"),
    ];
    check(&[open(1)], &rows);
}

#[test]
fn sections_6_6_to_6_10_other_frames() {
    let start = || frame(HEADERS, END_STREAM, 3, &POST[..1]);
    let more = |flags, stream, block: &[u8]| frame(CONTINUATION, flags, stream, block);
    let rows = [
        ("6.6, 8.4 a client cannot push", frame(PUSH_PROMISE, END_HEADERS, 1, b"\0\0\0\x02\x82\x86\x84"), PROTOCOL),
        ("6.6 PUSH_PROMISE on stream 0", frame(PUSH_PROMISE, END_HEADERS, 0, &[0, 0, 0, 2]), PROTOCOL),
        ("6.7 PING is answered with its payload", ping(), "PONG 12345678"),
        ("6.7 an answer is not answered", frame(PING, ACK, 0, &[0; 8]), ""),
        ("6.7 PING with a stream id", frame(PING, 0, 1, &[0; 8]), PROTOCOL),
        ("6.7 a short PING", frame(PING, 0, 0, &[0; 7]), SIZE),
        ("6.7 a long PING", frame(PING, 0, 0, &[0; 9]), SIZE),
        ("6.8 GOAWAY with a stream id", frame(GOAWAY, 0, 1, &[0; 8]), PROTOCOL),
        ("4.2, 6.8 a short GOAWAY", frame(GOAWAY, 0, 0, &[0; 7]), SIZE),
        ("6.8, 7 an unknown code", frame(GOAWAY, 0, 0, b"\x80\0\0\x02\0\0\0\x63why"), "goaway 2 99 'why'"),
        ("6.9 a short WINDOW_UPDATE", frame(WINDOW_UPDATE, 0, 0, &[1; 3]), SIZE),
        ("6.9 a long WINDOW_UPDATE", frame(WINDOW_UPDATE, 0, 1, &[1; 5]), SIZE),
        ("6.10 three frames", [start(), more(0, 3, &[]), more(END_HEADERS, 3, &POST[1..])].concat(), "request 3 end"),
        ("6.10 stream 0", [start(), more(END_HEADERS, 0, &POST[1..])].concat(), PROTOCOL),
        ("6.10 another stream", [start(), more(END_HEADERS, 1, &POST[1..])].concat(), PROTOCOL),
        ("6.10 another frame after CONTINUATION", [start(), more(0, 3, &[]), data(1, 1)].concat(), PROTOCOL),
        ("6.10 CONTINUATION after END_HEADERS", more(END_HEADERS, 1, &[]), PROTOCOL),
        ("6.10 CONTINUATION on an idle stream", more(END_HEADERS, 3, POST), PROTOCOL),
    ];
    check(&[open(1)], &rows);
}

#[test]
fn section_6_7_the_answer_to_a_ping_is_reported() {
    let mut peer = Peer::after(&[]);
    peer.connection.ping();
    let sent = peer.frames().remove(0);
    assert_eq!((sent.kind, sent.flags), (PING, 0));
    assert_eq!(peer.send(&frame(PING, ACK, 0, &sent.payload)), "pong");
}

#[test]
fn section_5_4_1_nothing_follows_a_connection_error() {
    let mut peer = Peer::after(&[open(1), open(3), data(3, 40_000)]);
    peer.connection.send_data(1, &[], body(100_000), EndStream::No);
    let error = peer.connection.receive(&mut &open(0)[..]).unwrap_err();
    assert_eq!(error.reason, Reason::PROTOCOL_ERROR);

    assert!(!peer.connection.send_headers(3, ok(), EndStream::Yes));
    peer.connection.release(3, 40_000);
    peer.connection.reset(3, Reason::CANCEL);
    peer.connection.ping();
    peer.connection.shut_down();
    assert_eq!(peer.read(), "GOAWAY 3 PROTOCOL");
    assert_eq!(peer.connection.receive(&mut &ping()[..]), Err(error));
    assert_eq!((peer.connection.stream_count(), peer.connection.queued_bytes()), (0, 0));
}
