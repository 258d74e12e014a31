//! The queues of the streams, and the order in which they are sent.

use http2::{EndStream, Reason};

use crate::peer::*;

/// Streams 1, 3 and 5 are open, and only the window of the connection limits them.
fn three_streams() -> Peer {
    Peer::after(&[settings(&[(INITIAL_WINDOW, 1 << 30)]), open(1), open(3), open(5)])
}

#[test]
fn long_responses_take_turns_of_one_frame_and_a_short_one_does_not_wait() {
    let mut peer = three_streams();
    peer.connection.send_data(1, &[], body(33_000), EndStream::Yes);
    peer.connection.send_data(3, &[], body(17_000), EndStream::Yes);
    peer.connection.send_data(5, &[], body(10), EndStream::Yes);
    assert_eq!(peer.read(), "DATA 5 10 end, DATA 1 16384, DATA 3 16384, DATA 1 16384, DATA 3 616 end, DATA 1 232 end");
}

#[test]
fn streams_share_a_scarce_window_of_the_connection() {
    let mut peer = three_streams();
    peer.connection.send_data(1, &[], body(100_000), EndStream::Yes);
    peer.frames();
    // A new stream cannot take the window before one that waits for it.
    peer.write(&window(0, 10));
    peer.connection.send_data(3, &[], body(10), EndStream::No);
    peer.connection.send_data(3, &[], body(10), EndStream::Yes);
    assert_eq!(peer.read(), "DATA 1 10");
    for expected in ["DATA 3 10", "DATA 1 10", "DATA 3 10 end", "DATA 1 10"] {
        assert_eq!(peer.send(&window(0, 10)), expected);
    }
}

#[test]
fn a_stream_gets_its_turn_while_a_long_response_fills_the_output() {
    let mut peer = three_streams();
    peer.write(&window(0, 1 << 30));
    peer.connection.send_data(1, &[], body(2 << 20), EndStream::Yes);
    let count = peer.connection.output().len();
    assert_eq!(peer.connection.is_writable(3), Some(false));
    assert_eq!(peer.connection.next_writable(), None);

    peer.connection.advance(count);
    let count = peer.connection.output().len();
    assert_eq!([peer.connection.next_writable(), peer.connection.next_writable()], [Some(3), None]);
    assert_eq!(peer.connection.is_writable(3), Some(true), "the turn lasts although the output is full");
    peer.connection.send_data(3, &[], body(10), EndStream::No);
    assert_eq!(peer.connection.is_writable(3), Some(false));

    peer.connection.advance(count);
    assert!(peer.read().starts_with("DATA 1 16384, DATA 3 10, DATA 1 16384"));
    assert_eq!(peer.connection.next_writable(), Some(3));
}

#[test]
fn a_stream_gets_its_turn_while_a_long_response_takes_the_window() {
    let mut peer = three_streams();
    peer.connection.send_data(1, &[], body(100_000), EndStream::Yes);
    peer.frames();
    assert_eq!(peer.connection.is_writable(3), Some(false));
    assert_eq!(peer.send(&window(0, 10)), "DATA 1 10");
    assert_eq!(peer.send(&window(0, 10)), "DATA 1 10");
    assert_eq!(peer.connection.next_writable(), Some(3));
    peer.connection.send_data(3, &[], body(10), EndStream::Yes);
    assert_eq!(peer.send(&window(0, 16_394)), "DATA 1 16384, DATA 3 10 end");
}

#[test]
fn a_stream_becomes_writable_when_its_window_opens() {
    for (update, expected) in [(window(1, 1), ""), (settings(&[(INITIAL_WINDOW, 1)]), "ACK")] {
        let mut peer = Peer::after(&[settings(&[(INITIAL_WINDOW, 0)]), open(1)]);
        assert_eq!(peer.connection.is_writable(1), Some(false));
        assert_eq!((peer.read().as_str(), peer.connection.next_writable()), ("", None));
        assert_eq!((peer.send(&update).as_str(), peer.connection.next_writable()), (expected, Some(1)));
    }
}

#[test]
fn a_waiting_stream_survives_the_removal_of_many_closed_ones() {
    let mut peer = three_streams();
    peer.connection.send_data(1, &[], body(65_536), EndStream::Yes);
    peer.frames();
    for id in (7..2000).step_by(2) {
        peer.write(&open(id));
        peer.connection.send_data(id, &[], body(1), EndStream::Yes);
        assert_eq!(peer.send(&reset(id)), format!("reset {id} CANCEL"));
    }
    assert_eq!(peer.send(&window(0, 100)), "DATA 1 1 end");
}

#[test]
fn queued_bytes_count_a_part_until_it_is_encoded_or_dropped() {
    let mut peer = Peer::after(&[settings(&[(INITIAL_WINDOW, 0)]), open(1), open(3), open(5), open(7)]);
    for id in [1, 3, 5, 7] {
        peer.connection.send_data(id, b"12345", body(95), EndStream::No);
    }
    peer.connection.send_headers(1, ok(), EndStream::Yes);
    assert_eq!(peer.connection.queued_bytes(), 400 + literal(":status", "200").len());
    for (input, expected) in [(window(1, 99), 413), (window(1, 1), 300), (reset(3), 200), (window(5, 0), 100)] {
        peer.send(&input);
        assert_eq!(peer.connection.queued_bytes(), expected);
    }
    peer.connection.reset(7, Reason::CANCEL);
    assert_eq!(peer.connection.queued_bytes(), 0);
}

#[test]
fn section_8_1_an_abandoned_stream_sends_a_complete_response_and_cancels_any_other() {
    for (request, is_complete, expected) in [
        (open(1), false, "RST 1 CANCEL"),
        (last_block(1, POST), false, "RST 1 CANCEL"),
        (open(1), true, "DATA 1 16384, DATA 1 1 end, RST 1 NO_ERROR"),
        (last_block(1, POST), true, "DATA 1 16384, DATA 1 1 end"),
    ] {
        let mut peer = Peer::after(&[request]);
        peer.connection.send_data(1, &[], body(16_385), EndStream::from(is_complete));
        peer.connection.abandon(1);
        peer.connection.abandon(1);
        assert_eq!(peer.read(), expected);
        assert_eq!((peer.connection.stream_count(), peer.connection.queued_bytes()), (0, 0));
    }
}

#[test]
fn a_long_payload_is_written_from_its_message_and_released_by_any_write() {
    let message: bytes::Bytes = (0..45_000u32).map(|number| (number % 251) as u8).collect();
    let sending = || {
        let mut peer = three_streams();
        peer.connection.send_data(1, b"first", message.clone(), EndStream::Yes);
        peer.connection.send_data(3, b"second", message.slice(..9_000), EndStream::Yes);
        peer.connection.send_data(5, &[], body(10), EndStream::Yes);
        assert!(peer.connection.encode_queued());
        peer.connection.ping();
        peer.connection
    };
    let expected = sending().output().to_vec();
    for count in [0, 4, 5_000, 30_000, expected.len() - 1, expected.len()] {
        let mut connection = sending();
        connection.with_output(|slices| {
            assert!(slices.iter().any(|slice| slice.as_ptr() == message.as_ptr()));
            assert!(slices.iter().flat_map(|slice| slice.iter()).eq(&expected));
        });
        connection.advance(count);
        assert!(message.is_unique(), "a peer that does not read keeps no message alive");
        assert_eq!(connection.output(), &expected[count..]);
    }
}
