//! The limits on what a peer can make the server hold or do (section 10.5).

use http2::{Config, Connection, EndStream, Reason};

use crate::peer::*;

#[test]
fn a_block_has_at_most_32_frames() {
    let block = |frames: usize| {
        let middle = frame(CONTINUATION, 0, 1, &[]).repeat(frames - 2);
        [frame(HEADERS, 0, 1, POST), middle, frame(CONTINUATION, END_HEADERS, 1, &[])].concat()
    };
    check(&[], &[("32 frames", block(32), "request 1"), ("33 frames", block(33), "GOAWAY 0 CALM")]);
}

#[test]
fn at_most_1024_empty_data_frames_follow_each_other() {
    let empty = frame(DATA, 0, 1, &[]);
    let mut peer = Peer::after(&[open(1), empty.repeat(1024), data(1, 1), empty.repeat(1024)]);
    assert_eq!(peer.send(&empty), "GOAWAY 1 CALM");
}

#[test]
fn a_connection_has_at_most_50_000_stream_errors() {
    let mut peer = Peer::after(&[]);
    let mut malformed = last_block(1, &[]);
    for id in (1..100_000_u32).step_by(2) {
        malformed[5..].copy_from_slice(&id.to_be_bytes());
        assert_eq!(peer.connection.receive(&mut &malformed[..]), Ok(None));
    }
    let error = peer.connection.receive(&mut &last_block(100_001, &[])[..]).unwrap_err();
    assert_eq!(error.reason, Reason::ENHANCE_YOUR_CALM);
}

#[test]
fn the_latest_1024_resets_are_remembered() {
    let mut peer = Peer::after(&[]);
    for id in (1..=2049).step_by(2) {
        peer.write(&open(id));
        peer.connection.reset(id, Reason::CANCEL);
    }
    assert_eq!(peer.frames().len(), 1025);
    assert_eq!(peer.send(&[data(3, 1), data(1, 1)].concat()), "RST 1 CLOSED");
}

#[test]
fn section_10_5_1_a_large_request_gets_431_and_updates_the_table() {
    let mut peer = Peer::of_server(Config { head_bytes_max: 124 + 34, ..CONFIG });
    assert_eq!(peer.send(&last_block(1, &[POST, &literal("a", "1")].concat())), "request 1 end");

    let large = [POST, &literal("a", "12"), b"\x40\x01b\x012"].concat();
    assert_eq!(peer.write(&last_block(3, &large)), [""; 0]);
    let [response] = &peer.frames()[..] else { panic!("the response is one frame") };
    assert_eq!((response.flags, &response.payload), (END_HEADERS | END_STREAM, &literal(":status", "431")));

    let with_body = [frame(HEADERS, END_HEADERS, 5, &large), data(5, 1)].concat();
    assert_eq!(peer.send(&with_body), "HEADERS 5 end, RST 5 NO_ERROR");
    assert_eq!(peer.connection.stream_count(), 1);
    assert_eq!(peer.send(&last_block(7, &[POST, b"\xbe"].concat())), "request 7 end");
    assert_eq!(peer.fields[3], "b: 2");
}

#[test]
fn section_10_5_1_large_trailers_are_a_stream_error() {
    check(&[open(1)], &[("trailers", last_block(1, &[0x90; 300]), "reset 1 PROTOCOL, RST 1 PROTOCOL")]);
}

#[test]
fn references_to_a_long_entry_are_not_expanded_above_the_limit() {
    let entry = [&[0x40][..], &string(&[b'a'; 4000]), &[0]].concat();
    // Each pair refers to the whole entry and to its name. The list has a size of 32 MB.
    let input = [last_block(1, &[POST, &entry, &b"\xbe\x7e\x00".repeat(4000)].concat()), frame(GOAWAY, 0, 0, &[0; 8])];
    let mut connection = Connection::server(CONFIG);
    assert!(matches!(connection.receive(&mut &[PREFACE, &input.concat()].concat()[..]), Ok(Some(_))));
    assert_eq!(connection.fields().size_bytes(), 124 + 8001 * 4032);
    assert_eq!(connection.fields().iter().count(), 3 + 4);
}

#[test]
fn unread_answers_congest_the_connection_until_they_are_sent() {
    for flood in [ping(), settings(&[])] {
        let mut peer = Peer::after(&[]);
        let input = flood.repeat(1000);
        // An answer is as long as its frame.
        for _ in 0..(2_usize << 20).div_ceil(input.len()) {
            assert!(!peer.connection.is_congested());
            peer.write(&input);
        }
        assert!(peer.connection.is_congested());
        peer.connection.advance(input.len());
        assert!(!peer.connection.is_congested());
    }
}

#[test]
fn a_long_response_does_not_congest_the_connection() {
    let mut peer = Peer::after(&[settings(&[(INITIAL_WINDOW, 1 << 30)]), window(0, 1 << 30), open(1)]);
    peer.connection.send_data(1, &[], body(4 << 20), EndStream::Yes);
    assert!((256 << 10..280 << 10).contains(&peer.connection.output().len()));
    assert!(!peer.connection.is_congested());
}
