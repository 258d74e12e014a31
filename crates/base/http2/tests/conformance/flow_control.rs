//! The windows in both directions (sections 5.2 and 6.9).

use http2::{Config, EndStream};

use crate::peer::*;

#[test]
fn section_6_9_invalid_windows() {
    let full = U31_MAX - 65_535;
    let rows = [
        ("6.9 an increment of 0 for the connection", window(0, 0), "GOAWAY 1 PROTOCOL"),
        ("6.9 an increment of 0 for a stream", window(1, 0), "reset 1 PROTOCOL, RST 1 PROTOCOL"),
        ("6.9 the reserved bit is ignored", window(0, 1 << 31 | 1), ""),
        ("6.9.1 the largest windows", [window(0, full), window(1, full)].concat(), ""),
        ("6.9.1 the connection's window overflows", window(0, full + 1), "GOAWAY 1 FLOW_CONTROL"),
        ("6.9.1 a stream's window overflows", window(1, full + 1), "reset 1 FLOW_CONTROL, RST 1 FLOW_CONTROL"),
        (
            "6.9.2 a setting makes a window overflow",
            [window(1, full), settings(&[(INITIAL_WINDOW, 65_536)])].concat(),
            "ACK, GOAWAY 1 FLOW_CONTROL",
        ),
    ];
    check(&[open(1)], &rows);
}

#[test]
fn sections_5_2_1_and_6_9_1_data_stays_within_the_window_of_its_stream() {
    let mut peer = Peer::after(&[settings(&[(INITIAL_WINDOW, 3)]), open(1), open(3)]);
    peer.connection.send_data(1, b"ab", "cdefg".into(), EndStream::Yes);
    peer.connection.send_data(3, b"x", "yz".into(), EndStream::No);
    let payloads: Vec<_> = peer.frames().into_iter().map(|frame| frame.payload).collect();
    assert_eq!(payloads, [b"xyz", b"abc"]);
    assert_eq!(peer.send(&window(0, 100)), "");
    assert_eq!(peer.send(&window(1, 1)), "DATA 1 1");
    assert_eq!(peer.send(&window(1, 100)), "DATA 1 3 end");
}

#[test]
fn sections_4_2_and_6_9_1_data_stays_within_the_frame_size_and_the_window_of_the_connection() {
    let mut peer = Peer::after(&[settings(&[(INITIAL_WINDOW, 1 << 20)]), open(1)]);
    peer.connection.send_data(1, &[], body(65_540), EndStream::Yes);
    assert_eq!(peer.read(), "DATA 1 16384, DATA 1 16384, DATA 1 16384, DATA 1 16383");
    assert_eq!(peer.send(&settings(&[(INITIAL_WINDOW, 1 << 21)])), "ACK", "6.9.2 the setting is for streams");
    assert_eq!(peer.send(&window(0, 2)), "DATA 1 2");
    assert_eq!(peer.send(&window(0, 3)), "DATA 1 3 end");
}

#[test]
fn sections_5_2_1_and_6_9_1_only_data_needs_a_window() {
    let mut peer = Peer::after(&[settings(&[(INITIAL_WINDOW, 0)]), open(1), open(3), open(5)]);
    peer.connection.send_headers(1, ok(), EndStream::No);
    peer.connection.send_data(1, &[], body(0), EndStream::Yes);
    assert_eq!(peer.send(&ping()), "HEADERS 1, DATA 1 0 end, PONG 12345678");

    // The end waits only for the data before it.
    peer.connection.send_data(3, &[], body(1), EndStream::No);
    peer.connection.send_headers(3, ok(), EndStream::Yes);
    peer.connection.send_data(5, &[], body(1), EndStream::No);
    peer.connection.send_data(5, &[], body(0), EndStream::Yes);
    assert_eq!(peer.read(), "");
    assert_eq!(peer.send(&window(3, 1)), "DATA 3 1, HEADERS 3 end");
    assert_eq!(peer.send(&window(5, 1)), "DATA 5 1, DATA 5 0 end");
}

#[test]
fn sections_6_5_3_and_6_9_2_settings_apply_in_order_and_can_make_a_window_negative() {
    let mut peer = Peer::after(&[open(1), settings(&[(INITIAL_WINDOW, 100), (INITIAL_WINDOW, 10)])]);
    peer.connection.send_data(1, &[], body(100), EndStream::No);
    assert_eq!(peer.read(), "DATA 1 10");
    assert_eq!(peer.send(&settings(&[(INITIAL_WINDOW, 4)])), "ACK");
    assert_eq!(peer.send(&window(1, 6)), "");
    assert_eq!(peer.send(&window(1, 1)), "DATA 1 1");
    assert_eq!(peer.send(&settings(&[(INITIAL_WINDOW, 9)])), "ACK, DATA 1 5");
}

#[test]
fn section_6_9_1_data_above_the_window_of_the_connection_is_a_connection_error() {
    let mut peer = Peer::after(&[open(1), open(3), data(1, 65_535)]);
    assert_eq!(peer.send(&frame(DATA, END_STREAM, 1, &[])), "data 1 0 end");
    assert_eq!(peer.send(&data(3, 1)), "GOAWAY 3 FLOW_CONTROL");
}

#[test]
fn section_6_9_data_above_the_window_of_a_stream_is_a_stream_error_and_counts_for_the_connection() {
    let mut peer = Peer::of_server(Config { connection_window_bytes: 100_000, ..CONFIG });
    peer.send(&[open(1), data(1, 65_535)].concat());
    assert_eq!(peer.send(&data(1, 16_000)), "reset 1 FLOW_CONTROL, RST 1 FLOW_CONTROL, WINDOW 0 16000");
}

#[test]
fn section_6_1_padding_counts_and_is_released_without_the_caller() {
    let padded = frame(DATA, PADDED, 1, &[255; 257]);
    assert!(Peer::after(&[open(1)]).send(&padded.repeat(86)).ends_with("data 1 1, WINDOW 1 22016, WINDOW 0 22016"));
    assert_eq!(Peer::after(&[open(1), data(1, 65_535 - 256)]).send(&padded), "GOAWAY 1 FLOW_CONTROL");
}

#[test]
fn released_bytes_return_in_batches_and_not_to_a_stream_that_has_ended() {
    let mut peer = Peer::after(&[open(1), data(1, 30_000)]);
    peer.connection.release(1, 10_000);
    assert_eq!(peer.read(), "");
    peer.connection.release(1, 20_000);
    assert_eq!(peer.read(), "WINDOW 1 30000, WINDOW 0 30000");

    peer.send(&[data(1, 30_000), frame(DATA, END_STREAM, 1, &[])].concat());
    peer.connection.release(1, 30_000);
    assert_eq!(peer.read(), "WINDOW 0 30000");
}

#[test]
fn released_bytes_return_when_data_that_is_not_consumed_takes_the_rest_of_the_window() {
    let mut peer = Peer::after(&[open(1), open(3), data(1, 16_383)]);
    peer.connection.release(1, 16_383);
    assert_eq!(peer.read(), "");
    assert_eq!(peer.send(&data(3, 49_152)), "data 3 16384, data 3 16384, data 3 16384, WINDOW 0 16383");
}
