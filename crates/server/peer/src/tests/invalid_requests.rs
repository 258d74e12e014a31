//! Responses to unknown senders and malformed requests.

use super::*;
use crate::links::UNLISTED_MAX;

type Headers = [(&'static str, &'static str)];

/// The valid headers, with one value replaced.
fn replacing(old: &str, new: &'static str) -> Box<Headers> {
    VALID_HEADERS.iter().map(|&(name, value)| (name, if value == old { new } else { value })).collect()
}

#[tokio::test]
async fn a_stopping_member_does_not_call_its_peers_unknown() {
    let one = node(1).await;
    let two = node(2).await;
    two.set_peers(&[&one]);
    two.peers.stop();

    let headers = [VALID_HEADERS, &[("x-raft-to", "2")]].concat();
    let response = send_request(&two, "GET /raft/stream/message/1", &headers, "").await;
    assert_eq!(response, (503, "this member is stopping\n".to_owned()));
}

#[tokio::test]
async fn refused_peers_get_etcds_responses() {
    let (one, two) = (node(1).await, node(2).await);
    two.set_peers(&[&one]);
    two.local.removed.lock().unwrap().insert(MemberId(9));
    let other_cluster = replacing("c1", "c2");
    let too_new = replacing("3.0.0", "3.8.0");
    let to_me = [VALID_HEADERS, &[("x-raft-to", "2")]].concat();
    let sender = [&to_me[..], &[("x-peerurls", "http://127.0.0.1:1")]].concat();
    let cases: [(&str, &Headers, u16, &str); 12] = [
        ("GET /raft/stream/message/1", &other_cluster, 412, "cluster ID mismatch\n"),
        ("GET /raft/stream/message/1", &too_new, 412, "incompatible version\n"),
        ("GET /raft/stream/message/1", &[], 412, "incompatible version\n"),
        ("GET /raft/stream/message/1", VALID_HEADERS, 412, "to field mismatch\n"),
        ("GET /raft/stream/other/1", &to_me, 404, "invalid path\n"),
        ("GET /raft/stream/message/xyz", &to_me, 404, "invalid from\n"),
        ("GET /raft/stream/message/9", &to_me, 410, "removed member\n"),
        ("GET /raft/stream/message/77", &sender, 404, "error sender not found\n"),
        ("POST /raft", &other_cluster, 412, "cluster ID mismatch\n"),
        ("POST /raft/snapshot", &other_cluster, 412, "cluster ID mismatch\n"),
        ("GET /raft", VALID_HEADERS, 405, "Method Not Allowed\n"),
        ("GET /nothing", VALID_HEADERS, 404, "404 page not found\n"),
    ];
    for (line, headers, status, body) in cases {
        assert_eq!(send_request(&two, line, headers, "").await, (status, body.to_owned()), "{line}");
    }
    let has_link = |id| two.peers.transport.remotes.load().unlisted.iter().any(|sender| sender.id == id);
    assert!(has_link(MemberId(0x77)), "the sender has a link now");
    assert!(!has_link(MemberId(1)));
    // Invented ids cannot lock out a real sender.
    for id in 0x1000..0x1000 + UNLISTED_MAX {
        let line = format!("GET /raft/stream/message/{id:x}");
        assert_eq!(send_request(&two, &line, &sender, "").await.0, 404);
    }
    assert_eq!(two.peers.transport.remotes.load().unlisted.len(), UNLISTED_MAX);
    assert!(!has_link(MemberId(0x77)), "the oldest sender is evicted");
    assert_eq!(send_request(&two, "GET /raft/stream/message/77", &sender, "").await.0, 404);
    assert!(has_link(MemberId(0x77)), "the sender is added again");
}

#[tokio::test]
async fn malformed_bodies_are_refused() {
    let two = node(2).await;
    let post = |path: &'static str, body: &'static str| send_request(&two, path, VALID_HEADERS, body);
    assert_eq!(post("POST /raft", "\x7f\x7f").await, (400, "error unmarshalling raft message\n".to_owned()));
    assert_eq!(post("POST /raft", "").await.0, 500, "an empty message decodes as a local message type");
    let (status, body) = post("POST /raft/snapshot", "abc").await;
    assert_eq!((status, body.as_str()), (400, "failed to decode raft message (unexpected EOF)\n"));
    let (status, body) = post("POST /raft/snapshot", "\x7f\x7f\x7f\x7f\x7f\x7f\x7f\x7f").await;
    assert_eq!(status, 400, "{body}");
    assert!(body.contains("above the limit of 67108864"), "{body}");
    // MsgHeartbeat from 1 to 2 in front of a snapshot's body.
    let (status, body) = post("POST /raft/snapshot", "\0\0\0\0\0\0\0\x06\x08\x08\x10\x02\x18\x01").await;
    assert_eq!((status, body.as_str()), (400, "wrong raft message type\n"));
    // MsgHeartbeat from 1 to 5.
    let (status, body) = post("POST /raft", "\x08\x08\x10\x05\x18\x01").await;
    assert_eq!((status, body.as_str()), (403, "{\"message\":\"cannot process message to mismatch member\"}"));
    two.local.removed.lock().unwrap().insert(MemberId(1));
    let (status, body) = post("POST /raft", "\x08\x08\x10\x02\x18\x01").await;
    assert_eq!((status, body.as_str()), (403, "{\"message\":\"cannot process message from removed member\"}"));
    assert_eq!(post("POST /leases", "\x7f\x7f").await.0, 400);
}
