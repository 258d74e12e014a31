//! Complete and interrupted snapshot transfers.

use member::ids::Term;
use raft::SnapshotOutcome;

use super::*;

#[tokio::test]
async fn a_snapshot_is_stored_before_its_message_is_delivered() {
    let (mut one, mut two) = (node(1).await, node(2).await);
    one.set_peers(&[&two]);
    let mut wanted = message(MessageKind::Snap, 1, 2, 0);
    wanted.snapshot = Some(Snapshot {
        meta: SnapshotMeta { index: Index(40), term: Term(3), ..Default::default() },
        ..Default::default()
    });
    one.send(wanted.clone());
    assert_eq!(two.next().await, Event::SnapshotStored(42, vec![5; 1_000_000]));
    let Event::Delivered(delivered) = two.next().await else {
        panic!("the message is delivered after the body is stored")
    };
    let snapshot = delivered.snapshot.unwrap();
    assert_eq!(
        (snapshot.meta.index, &snapshot.data[..]),
        (Index(42), &b"v2"[..]),
        "the snapshot has the current index, not the requested one"
    );
    assert_eq!(one.next().await, Event::SnapshotSent(2, SnapshotOutcome::Delivered));
}

#[tokio::test]
async fn a_truncated_snapshot_is_never_delivered() {
    let ports = Ports::reserve();
    let mut one = node_at(1, 0, None, test_timeouts()).await;
    let mut two = node_at(2, ports.port(0), None, test_timeouts()).await;
    one.set_peers(&[&two]);
    one.send(message(MessageKind::Snap, 1, 2, 0));
    one.expect(Event::SnapshotSent(2, SnapshotOutcome::Failed)).await;
    assert_eq!(two.next().await, Event::SnapshotAbandoned(42));
    // An unreachable peer is also reported as a failure.
    two.stop().await;
    one.send(message(MessageKind::Snap, 1, 2, 0));
    one.expect(Event::SnapshotSent(2, SnapshotOutcome::Failed)).await;
}

#[test]
fn the_receiver_has_more_time_to_verify_a_larger_snapshot() {
    let seconds = |size_bytes| crate::snapshot::response_timeout(Duration::from_secs(120), size_bytes).as_secs();
    assert_eq!([1 << 20, 1 << 30, 20 << 30].map(seconds), [120, 248, 2680]);
}

/// The body of a request with a complete snapshot at index 42.
fn snapshot_body(to: &Node) -> Vec<u8> {
    let mut snap = message(MessageKind::Snap, 1, to.id, 0);
    let meta = SnapshotMeta { index: Index(42), term: Term(3), ..SnapshotMeta::default() };
    snap.snapshot = Some(Snapshot { meta, data: Bytes::from_static(b"v2") });
    [&frame::framed(&snap)[..], b"state"].concat()
}

async fn send_snapshot(to: &Node) -> u16 {
    send_request(to, "POST /raft/snapshot", VALID_HEADERS, snapshot_body(to)).await.0
}

/// Writes the same request by hand, so that the test can close one direction of the connection.
async fn begin_snapshot(to: &Node) -> TcpStream {
    let body = snapshot_body(to);
    let headers: String = VALID_HEADERS.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
    let head = format!("POST /raft/snapshot HTTP/1.1\r\nhost: m\r\n{headers}content-length: {}\r\n\r\n", body.len());
    let mut stream = http1::connect(to.port).await.unwrap();
    stream.write_all(&[head.as_bytes(), &body].concat()).await.unwrap();
    stream
}

/// The sender disconnects while the snapshot is synced. The snapshot is never delivered, so its files are deleted.
/// Until the sync ends, further snapshots from the same sender are refused.
#[tokio::test]
async fn a_snapshot_is_discarded_if_its_sender_disconnects() {
    let mut node = node(2).await;
    let (resume, slow_disk) = std::sync::mpsc::channel();
    *node.local.slow_disk.lock().unwrap() = Some(slow_disk);
    let mut first = begin_snapshot(&node).await;
    assert_eq!(node.next().await, Event::SnapshotComplete(42));
    first.shutdown().await.unwrap();
    let read = in_time("the end of the connection", first.read(&mut [0])).await.unwrap();
    assert_eq!(read, 0, "the connection is closed, and the request with it");
    assert_eq!(send_snapshot(&node).await, 503, "the first snapshot is still being stored");
    resume.send(()).unwrap();
    assert_eq!(node.next().await, Event::SnapshotStored(42, b"state".to_vec()));
    assert_eq!(node.next().await, Event::SnapshotDiscarded(42));
    assert_eq!(send_snapshot(&node).await, 204);
    assert_eq!(node.next().await, Event::SnapshotStored(42, b"state".to_vec()));
    let delivered = node.next().await;
    assert!(matches!(&delivered, Event::Delivered(message) if message.kind == MessageKind::Snap), "{delivered:?}");
}
