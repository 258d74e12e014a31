//! Streams and the pipeline: ordering, message loss and reconnection.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use futures_util::FutureExt;
use member::ids::Term;
use raft::SnapshotOutcome;

use super::*;

#[tokio::test]
async fn two_members_exchange_messages() {
    let (mut one, mut two) = (node(1).await, node(2).await);
    one.set_peers(&[&two]);
    two.set_peers(&[&one]);
    one.wait_for_streams(&two).await;
    two.wait_for_streams(&one).await;
    assert!(one.peers.active_since(MemberId(2)).is_some() && one.peers.active_since(MemberId(3)).is_none());

    // Appends keep their order, whatever their size; so do other messages.
    let sizes = [10, 0, 100_000, 3, 2_000_000, 1];
    for (at, size) in sizes.into_iter().enumerate() {
        one.send(append(1, 2, at as u64, size));
    }
    for (at, size) in sizes.into_iter().enumerate() {
        assert_eq!(two.delivered().await, append(1, 2, at as u64, size));
    }
    for index in 0..100 {
        two.send(message(MessageKind::AppResp, 2, 1, index));
    }
    for index in 0..100 {
        assert_eq!(one.delivered().await, message(MessageKind::AppResp, 2, 1, index));
    }
    for (&id, remote) in &one.peers.transport.remotes.load().members {
        assert_eq!(id, MemberId(2));
        assert!(remote.counters.sent_bytes.load(Ordering::Relaxed) > 2_100_000);
    }
}

#[tokio::test]
async fn without_a_stream_a_message_uses_the_pipeline() {
    let (one, mut two) = (node(1).await, node(2).await);
    // The first member is not in the second's member list, so the second dials no streams.
    one.set_peers(&[&two]);
    for index in 0..20 {
        one.send(append(1, 2, index, 70_000));
    }
    let mut seen = BTreeSet::new();
    while seen.len() < 20 {
        seen.insert(two.delivered().await.index);
    }
    assert_eq!(seen, (0..20).map(Index).collect());
    // The second member has learned the sender's URL and can respond.
    let mut one = one;
    two.send(message(MessageKind::AppResp, 2, 1, 9));
    assert_eq!(one.delivered().await.index, Index(9));
}

#[tokio::test]
async fn a_member_that_is_listed_twice_keeps_its_first_link() {
    let (one, two) = (node(1).await, node(2).await);
    one.peers.set_remotes(vec![(MemberId(2), vec![two.url.clone()]), (MemberId(2), Vec::new())]);
    assert_eq!(one.peers.transport.member(MemberId(2)).unwrap().url(), Some(two.url.clone()));
}

/// A proposal that only the leader of term 3 may append.
fn bound(from: u64, to: u64, index: u64) -> Message {
    let mut message = message(MessageKind::Prop, from, to, index);
    (message.term, message.entries) = (Term(0), vec![Entry::default()]);
    message
}

#[tokio::test]
async fn a_bound_proposal_is_sent_only_to_a_peer_that_respects_its_term() {
    let (mut one, mut two) = (node(1).await, node(2).await);
    // Without a stream, the proposal is posted to a separate path.
    one.set_peers(&[&two]);
    one.send(bound(1, 2, 1));
    assert_eq!(two.delivered().await, bound(1, 2, 1));
    two.set_peers(&[&one]);
    one.wait_for_streams(&two).await;
    one.send(bound(1, 2, 2));
    assert_eq!(two.delivered().await, bound(1, 2, 2));
    // A stream that was dialled without the header, as etcd does.
    let remote = one.peers.transport.member(MemberId(2)).unwrap();
    let mut inbox = remote.attach(StreamKind::Message, false);
    one.send(bound(1, 2, 3));
    one.expect(Event::Unreachable(2)).await;
    let unbound = Message { log_term: Term(0), ..bound(1, 2, 4) };
    one.send(unbound.clone());
    assert_eq!(inbox.next().await, Some(unbound));
}

#[tokio::test]
async fn a_restarted_member_is_reconnected() {
    let ports = Ports::reserve();
    let (mut one, two) = (node(1).await, node_at(2, ports.port(0), None, test_timeouts()).await);
    one.set_peers(&[&two]);
    two.set_peers(&[&one]);
    one.wait_for_streams(&two).await;
    two.stop().await;
    // Its streams have ended, so raft is notified that messages may be lost.
    one.expect(Event::Unreachable(2)).await;

    let mut two = node_at(2, ports.port(0), None, test_timeouts()).await;
    two.set_peers(&[&one]);
    one.wait_for_streams(&two).await;
    two.wait_for_streams(&one).await;
    one.send(append(1, 2, 7, 10));
    assert_eq!(two.delivered().await.index, Index(7));
    two.send(message(MessageKind::AppResp, 2, 1, 8));
    assert_eq!(one.delivered().await.index, Index(8));
}

#[tokio::test]
async fn a_full_queue_drops_and_reports() {
    let (mut one, two) = (node(1).await, node(2).await);
    one.set_peers(&[&two]);
    let remote = one.peers.transport.member(MemberId(2)).unwrap();
    // A stream whose queue is never drained.
    let _inbox = remote.attach(StreamKind::Message, false);
    let mut burst: Vec<Message> =
        (0..=crate::outbox::STREAM_QUEUE_MAX as u64).map(|index| message(MessageKind::AppResp, 1, 2, index)).collect();
    one.peers.send(burst.drain(..));
    assert!(burst.is_empty());
    assert_eq!(one.next().await, Event::Unreachable(2));
    assert_eq!(remote.counters.sent_failures.load(Ordering::Relaxed), 1);
    // The port is closed: the pipeline fails and reports it.
    drop(two);
    let ports = Ports::reserve();
    one.peers.set_remotes(vec![(MemberId(3), vec![format!("http://127.0.0.1:{}", ports.port(0))])]);
    one.send(message(MessageKind::Heartbeat, 1, 3, 0));
    one.expect(Event::Unreachable(3)).await;
    // Messages to an unknown member are dropped. A snapshot must be reported as failed, or raft would wait for it.
    one.send(message(MessageKind::Heartbeat, 1, 99, 0));
    one.send(message(MessageKind::Snap, 1, 99, 0));
    one.expect(Event::SnapshotSent(99, SnapshotOutcome::Failed)).await;
}

#[test]
fn other_messages_do_not_displace_proposals_from_the_pipeline() {
    let (remote, _inbox) = crate::remote::Remote::new(MemberId(2), Vec::new());
    let queued = |kind| (0..1000).filter(|&index| remote.send(message(kind, 1, 2, index)) == Sent::Queued).count();
    assert_eq!((queued(MessageKind::AppResp), queued(MessageKind::Prop)), (64, 1000));
}

#[tokio::test]
async fn a_silent_stream_is_dialled_again() {
    let timeouts = Timeouts { read: Duration::from_millis(60), ..test_timeouts() };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let one = node_at(1, 0, None, timeouts).await;
    one.peers.set_remotes(vec![(MemberId(2), vec![url])]);
    // Each connection gets response headers and no data. The member must reconnect.
    let mut paths = Vec::new();
    let mut open = Vec::new();
    let deadline = Instant::now() + TIMEOUT;
    let dials = |paths: &[String], kind| {
        paths.iter().filter(|path| **path == format!("get /raft/stream/{kind}/1 http/1.1")).count()
    };
    while dials(&paths, "msgapp") < 2 || dials(&paths, "message") < 2 {
        assert!(Instant::now() < deadline, "a stream is not dialled again: {paths:?}");
        let (mut stream, _) = in_time("a connection", listener.accept()).await.unwrap();
        let mut head = vec![0; 2048];
        let read = stream.read(&mut head).await.unwrap();
        let head = String::from_utf8_lossy(&head[..read]).to_lowercase();
        stream.write_all(b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n").await.unwrap();
        if head.starts_with("get /raft/stream/") {
            for header in [
                "x-server-from: 1\r\n",
                "x-raft-to: 2\r\n",
                "x-etcd-cluster-id: c1\r\n",
                "x-server-version: 3.7.5\r\n",
                "x-min-cluster-version: 3.0.0\r\n",
            ] {
                assert!(head.contains(header), "{header} in {head}");
            }
            assert!(head.contains(&format!("x-peerurls: {}\r\n", one.url)), "{head}");
            paths.push(head.lines().next().unwrap().to_owned());
        }
        open.push(stream);
    }
}

#[tokio::test]
async fn a_corrupt_stream_is_closed_and_counted() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let one = node(1).await;
    one.peers.set_remotes(vec![(MemberId(2), vec![format!("http://{}", listener.local_addr().unwrap())])]);
    let remote = one.peers.transport.member(MemberId(2)).unwrap();
    let failures = || remote.counters.received_failures.load(Ordering::Relaxed);
    let deadline = Instant::now() + TIMEOUT;
    while failures() < 2 {
        assert!(Instant::now() < deadline, "the corrupt streams are not counted");
        let (mut stream, _) = in_time("a connection", listener.accept()).await.unwrap();
        let mut head = vec![0; 2048];
        assert!(stream.read(&mut head).await.unwrap() > 0);
        stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n\xff\xff\xff\xff\xff\xff\xff\xff\xff").await.unwrap();
        // The member closes the connection.
        let mut rest = Vec::new();
        let _ = in_time("the end of the connection", stream.read_to_end(&mut rest)).await;
    }
}

#[tokio::test]
async fn a_removed_member_is_notified() {
    let (mut one, two) = (node(1).await, node(2).await);
    two.set_peers(&[&one]);
    two.local.removed.lock().unwrap().insert(MemberId(1));
    one.set_peers(&[&two]);
    one.expect(Event::Removed).await;
}

#[tokio::test]
async fn the_link_to_a_removed_member_is_stopped() {
    let (one, mut two) = (node(1).await, node(2).await);
    one.set_peers(&[&two]);
    two.set_peers(&[&one]);
    one.wait_for_streams(&two).await;
    one.peers.set_remotes(Vec::new());
    two.expect(Event::Unreachable(1)).await;
    assert!(one.peers.transport.member(MemberId(2)).is_none());
    assert!(one.peers.active_since(MemberId(2)).is_none());
}

#[tokio::test]
async fn a_replaced_stream_ends_only_when_its_peer_is_removed() {
    let (one, two) = (node(1).await, node(2).await);
    one.set_peers(&[&two]);
    let remote = one.peers.transport.member(MemberId(2)).unwrap();
    let mut inboxes = [(); 2].map(|()| remote.attach(StreamKind::Message, false));
    assert_eq!(inboxes[0].next().now_or_never(), None);
    one.set_peers(&[]);
    for inbox in &mut inboxes {
        assert_eq!(inbox.next().now_or_never(), Some(None));
    }
}
