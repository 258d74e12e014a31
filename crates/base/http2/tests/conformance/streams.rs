//! The states of streams, and the shutdown of a connection (sections 5 and 6.8).

use http2::{Config, EndStream, Reason};

use crate::peer::*;

fn priority(stream: u32, parent: u8) -> Vec<u8> {
    frame(PRIORITY, 0, stream, &[0, 0, 0, parent, 0])
}

#[test]
fn section_5_1_idle_streams_and_their_ids() {
    let rows = [
        ("5.1 DATA", data(1, 1), "GOAWAY 0 PROTOCOL"),
        ("5.1 RST_STREAM", reset(1), "GOAWAY 0 PROTOCOL"),
        ("5.1 WINDOW_UPDATE", window(1, 1), "GOAWAY 0 PROTOCOL"),
        ("5.1 PRIORITY opens and closes nothing", [priority(5, 0), open(1)].concat(), "request 1"),
        ("5.1.1 an even id", open(2), "GOAWAY 0 PROTOCOL"),
        ("5.1.1 an even id stays idle", [open(3), data(2, 1)].concat(), "request 3, GOAWAY 3 PROTOCOL"),
        ("5.1.1 a lower id", [open(5), open(3)].concat(), "request 5, GOAWAY 5 PROTOCOL"),
        ("5.1.1 a skipped id is closed", [open(5), data(3, 1)].concat(), "request 5, RST 3 CLOSED"),
        ("5.1.1 the highest id", open(U31_MAX), "request 2147483647"),
    ];
    check(&[], &rows);
}

#[test]
fn section_5_1_half_closed_by_the_client() {
    let rows = [
        ("5.1 HEADERS", last_block(1, &[]), "reset 1 CLOSED, RST 1 CLOSED"),
        ("5.1 DATA", [data(1, 1), data(1, 1)].concat(), "reset 1 CLOSED, RST 1 CLOSED"),
        ("5.1 a second end", frame(DATA, END_STREAM, 1, &[]), "reset 1 CLOSED, RST 1 CLOSED"),
        ("5.1, 6.9 WINDOW_UPDATE and PRIORITY", [window(1, 1), priority(1, 0)].concat(), ""),
        ("5.1, 5.4.2 RST_STREAM is not answered", reset(1), "reset 1 CANCEL"),
    ];
    check(&[last_block(1, POST)], &rows);
    check(&[open(1), frame(DATA, END_STREAM, 1, &[])], &rows);
}

#[test]
fn section_5_1_half_closed_by_the_server() {
    let mut peer = Peer::after(&[open(1)]);
    assert!(peer.connection.send_headers(1, ok(), EndStream::Yes));
    assert!(!peer.connection.send_headers(1, ok(), EndStream::Yes));
    assert!(!peer.connection.send_data(1, b"x", body(0), EndStream::Yes));
    assert_eq!(peer.connection.is_writable(1), None);
    assert_eq!(peer.read(), "HEADERS 1 end");

    assert_eq!(peer.send(&[window(1, 1), priority(1, 0), data(1, 1)].concat()), "data 1 1");
    assert_eq!(peer.connection.stream_count(), 1);
    assert_eq!(peer.send(&frame(DATA, END_STREAM, 1, &[])), "data 1 0 end");
    assert_eq!(peer.connection.stream_count(), 0);
}

#[test]
fn section_5_1_closed_by_both_ends() {
    let mut peer = Peer::after(&[last_block(1, POST)]);
    peer.connection.send_headers(1, ok(), EndStream::Yes);
    peer.connection.reset(1, Reason::CANCEL);
    assert_eq!(peer.send(&[window(1, 1), priority(1, 0), reset(1)].concat()), "HEADERS 1 end");
    assert_eq!(peer.send(&data(1, 1)), "RST 1 CLOSED");
}

#[test]
fn section_5_1_closed_by_the_clients_reset() {
    let rows = [
        ("5.1, 6.1 DATA", data(1, 1), "RST 1 CLOSED"),
        ("5.1, 6.9 WINDOW_UPDATE and PRIORITY", [window(1, 1), priority(1, 0)].concat(), ""),
        ("5.4.2 RST_STREAM is not answered", reset(1), ""),
    ];
    check(&[open(1), reset(1)], &rows);
}

#[test]
fn section_6_4_nothing_is_sent_on_a_stream_after_the_clients_reset() {
    let mut peer = Peer::after(&[open(1), data(1, 30_000)]);
    peer.connection.send_data(1, &[], body(20_000), EndStream::No);
    assert_eq!(peer.send(&reset(1)), "reset 1 CANCEL");
    assert!(!peer.connection.send_headers(1, ok(), EndStream::Yes));
    peer.connection.release(1, 30_000);
    assert_eq!(peer.read(), "WINDOW 0 30000");
}

#[test]
fn sections_5_1_and_6_4_frames_after_the_servers_reset_only_update_the_table_and_the_window() {
    let mut peer = Peer::after(&[open(1)]);
    peer.connection.reset(1, Reason::INTERNAL_ERROR);
    assert_eq!(peer.read(), "RST 1 INTERNAL");
    let late = [data(1, 32_768), window(1, 1), last_block(1, b"\x40\x01a\x01b"), reset(1)];
    assert_eq!(peer.send(&late.concat()), "WINDOW 0 32768");
    assert_eq!(peer.send(&last_block(3, &[POST, b"\xbe"].concat())), "request 3 end");
    assert_eq!(peer.fields[3], "a: b");
}

#[test]
fn sections_5_1_2_and_8_7_a_stream_above_the_limit_is_refused_unprocessed() {
    let mut peer = Peer::of_server(Config { streams_max: 2, ..CONFIG });
    assert_eq!(peer.send(&[last_block(1, POST), open(3)].concat()), "request 1 end, request 3");
    // Half-closed streams count.
    peer.connection.send_headers(3, ok(), EndStream::Yes);
    assert_eq!(peer.send(&[open(5), data(5, 1)].concat()), "HEADERS 3 end, RST 5 REFUSED");
    peer.connection.send_headers(1, ok(), EndStream::Yes);
    assert_eq!(peer.send(&open(7)), "request 7, HEADERS 1 end");
}

#[test]
fn rfc_7540_section_5_3_1_a_stream_cannot_depend_on_itself() {
    let headers = frame(HEADERS, END_HEADERS | HAS_PRIORITY, 3, &[&[0, 0, 0, 3, 0], POST].concat());
    let rows =
        [("HEADERS", headers, "RST 3 PROTOCOL"), ("PRIORITY", priority(1, 1), "reset 1 PROTOCOL, RST 1 PROTOCOL")];
    check(&[open(1)], &rows);
}

/// Begins a shutdown, and returns the answer to its PING.
fn shut_down(peer: &mut Peer) -> Vec<u8> {
    peer.connection.shut_down();
    peer.connection.shut_down();
    let [go_away, ping] = &peer.frames()[..] else { panic!("a shutdown begins once") };
    assert_eq!((go_away.kind, &go_away.payload[..]), (GOAWAY, &b"\x7f\xff\xff\xff\0\0\0\0"[..]));
    assert_eq!(ping.kind, PING);
    frame(PING, ACK, 0, &ping.payload)
}

#[test]
fn section_6_8_a_graceful_shutdown_serves_requests_that_are_on_their_way() {
    let mut peer = Peer::after(&[]);
    let pong = shut_down(&mut peer);
    assert!(!peer.connection.is_finished());
    assert_eq!(peer.send(&[last_block(1, POST), pong].concat()), "request 1 end, GOAWAY 1 NO_ERROR");

    peer.connection.send_data(1, &[], body(20_000), EndStream::Yes);
    assert!(!peer.connection.is_finished());
    assert_eq!(peer.read(), "DATA 1 16384, DATA 1 3616 end");
    assert!(peer.connection.is_finished());
}

#[test]
fn section_6_8_later_streams_only_update_the_table_and_the_window() {
    let mut peer = Peer::after(&[open(1)]);
    let pong = shut_down(&mut peer);
    assert_eq!(peer.send(&pong), "GOAWAY 1 NO_ERROR");
    let late = [open(3), data(3, 32_768), last_block(3, b"\x40\x01a\x01b"), pong];
    assert_eq!(peer.send(&late.concat()), "WINDOW 0 32768");
    assert_eq!(peer.send(&last_block(1, b"\xbe")), "headers 1 end");
    assert_eq!(peer.fields, ["a: b"]);
    assert_eq!(peer.send(&open(0)), "GOAWAY 1 PROTOCOL", "the last stream id does not grow");
}
