//! What differs in the client's end.

use http2::{Connection, EndStream, Head};

use crate::peer::*;

/// A client that has sent a request on stream 1, to a server that allows two streams.
fn client() -> Peer {
    let mut peer = Peer::new(Connection::client(CONFIG));
    assert!(peer.connection.output().starts_with(PREFACE));
    peer.connection.advance(PREFACE.len());
    assert_eq!(peer.connection.open(Head::default(), EndStream::Yes), Some(1));
    assert!(!peer.connection.is_established());
    assert_eq!(peer.send(&settings(&[(STREAMS_MAX, 2)])), "SETTINGS 2=0 4=65535 6=16384, HEADERS 1 end, ACK");
    assert!(peer.connection.is_established());
    peer
}

#[test]
fn sections_5_1_1_and_5_1_2_ids_ascend_within_the_servers_limit() {
    let mut peer = client();
    assert_eq!(peer.connection.open(Head::default(), EndStream::Yes), Some(3));
    assert_eq!(peer.connection.open(Head::default(), EndStream::Yes), None);
    assert_eq!(peer.send(&last_block(1, b"\x88")), "headers 1 end, HEADERS 3 end");
    assert_eq!(peer.connection.open(Head::default(), EndStream::Yes), Some(5));
    assert!(!Connection::server(CONFIG).can_open());
}

#[test]
fn invalid_input_from_a_server() {
    for (title, input, expected) in [
        ("5.1.1 a server opens a stream", open(2), "GOAWAY 0 PROTOCOL"),
        ("5.1 a response on an idle stream", last_block(3, b"\x88"), "GOAWAY 0 PROTOCOL"),
        ("6.5.2 a server enables push", settings(&[(ENABLE_PUSH, 1)]), "GOAWAY 0 PROTOCOL"),
        ("6.6 a push", frame(PUSH_PROMISE, END_HEADERS, 1, &[0, 0, 0, 2]), "GOAWAY 0 PROTOCOL"),
        ("8.3 a field of requests", last_block(1, b"\x88\x84"), "reset 1 PROTOCOL, RST 1 PROTOCOL"),
    ] {
        assert_eq!(client().send(&input), expected, "{title}");
    }
}
