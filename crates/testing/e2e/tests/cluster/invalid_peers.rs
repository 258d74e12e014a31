//! A non-member that knows the cluster id sends to the peer port. Invalid messages are refused and logged, and every
//! member keeps running.

use prost::Message as _;
use proto::etcdserverpb::{InternalRaftRequest, ResponseHeader};
use proto::raftpb::{Entry, Message, MessageType, Snapshot, SnapshotMetadata};
use testkit::load::{self, Load};
use testkit::peer_port::post;
use testkit::{Cluster, Member, get_request, http1, put_request};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

/// Starts sending a snapshot with this declared length.
async fn begin_snapshot(member: &Member, header: &ResponseHeader, from: u64, length: usize) -> TcpStream {
    let snapshot = Snapshot {
        metadata: Some(SnapshotMetadata { index: 1 << 40, term: header.raft_term, conf_state: None }),
        data: Vec::new().into(),
    };
    let message = Message {
        r#type: MessageType::MsgSnap.into(),
        to: header.member_id,
        from,
        term: header.raft_term,
        snapshot: Some(snapshot),
        ..Message::default()
    };
    let message = message.encode_to_vec();
    let head = format!(
        "POST /raft/snapshot HTTP/1.1\r\nHost: m\r\nConnection: close\r\nX-Server-From: {from:x}\r\n\
         X-Server-Version: 3.7.0\r\nX-Min-Cluster-Version: 3.0.0\r\nX-Etcd-Cluster-ID: {:x}\r\n\
         Content-Length: {}\r\n\r\n",
        header.cluster_id,
        8 + message.len() + length
    );
    let mut stream = http1::connect(member.peer_port).await.expect("a member listens");
    let begun = [head.as_bytes(), &(message.len() as u64).to_be_bytes(), &message, b"half of it"].concat();
    stream.write_all(&begun).await.expect("a member reads");
    stream
}

async fn first_line(stream: TcpStream) -> String {
    http1::exchange(stream, "").await.lines().next().expect("a response").to_owned()
}

/// The number of received snapshot files on the member's disk.
fn snapshots(member: &Member) -> usize {
    let files = std::fs::read_dir(member.data.join("member/snap")).into_iter().flatten().flatten();
    files.filter(|entry| entry.path().is_file()).count()
}

/// Snapshots that are never installed cannot fill the disk.
#[tokio::test]
async fn snapshots_from_non_members_leave_no_files() {
    let cluster = Cluster::start("strange-snapshots", 2, &["--raft-read-timeout=10m"]).await;
    let member = &cluster.members[0];
    let header = member.status().await.and_then(|status| status.header).expect("the process is running");
    let first = begin_snapshot(member, &header, 0x57a2, 1 << 30).await;
    testkit::until("the first one is being stored", async || (snapshots(member) == 1).then_some(())).await;
    for other in [0x57a2, 0x57a3] {
        let refused = first_line(begin_snapshot(member, &header, other, 1 << 30).await).await;
        assert!(refused.starts_with("HTTP/1.1 503"), "one at a time: {refused}");
    }
    assert_eq!(snapshots(member), 1);
    drop(first);
    testkit::until("half a snapshot is removed", async || (snapshots(member) == 0).then_some(())).await;
    for _ in 0..20 {
        let answer = testkit::until("the previous snapshot has ended", async || {
            let answer = first_line(begin_snapshot(member, &header, 0x57a2, 10).await).await;
            (!answer.starts_with("HTTP/1.1 503")).then_some(answer)
        })
        .await;
        assert!(answer.starts_with("HTTP/1.1 500"), "not a valid image: {answer}");
    }
    assert_eq!(snapshots(member), 0, "invalid snapshots are removed");

    let elsewhere = ResponseHeader { member_id: header.member_id ^ 1, ..header };
    let refused = first_line(begin_snapshot(member, &elsewhere, 0x57a2, 1 << 30).await).await;
    assert!(refused.starts_with("HTTP/1.1 403"), "for another member: {refused}");
    assert_eq!(snapshots(member), 0, "no part of the snapshot was stored");
}

/// A committed entry that cannot be applied would crash every member at every start.
#[tokio::test]
async fn invalid_proposals_never_enter_the_log() {
    let cluster = Cluster::start("strange-proposals", 3, &[]).await;
    let headers: Vec<ResponseHeader> = futures_util::future::join_all(cluster.members.iter().map(|member| async {
        member.status().await.and_then(|status| status.header).expect("the process is running")
    }))
    .await;
    let put = InternalRaftRequest { put: Some(put_request("strange", "")), ..InternalRaftRequest::default() };
    for (member, header) in cluster.members.iter().zip(&headers) {
        let proposal = |from: u64, data: Vec<u8>| Message {
            r#type: MessageType::MsgProp.into(),
            to: header.member_id,
            from,
            entries: vec![Entry { data: data.into(), ..Entry::default() }],
            ..Message::default()
        };
        let peer = headers.iter().map(|other| other.member_id).find(|id| *id != header.member_id).expect("another");
        for data in [b"\xff\xff".to_vec(), Vec::from(b"\x0a\x00"), vec![0xf2, 0x7f, 0x01, 0x00]] {
            assert_eq!(post(member, header.cluster_id, &proposal(peer, data)).await, 400);
        }
        assert_eq!(post(member, header.cluster_id, &proposal(0x57a2, put.encode_to_vec())).await, 204);
        member.client().put(put_request("known", "")).await.expect("a put");
    }
    let forged_key = get_request("strange");
    assert_eq!(cluster.client().range(forged_key).await.expect("a range").kvs, [], "proposed by a non-member");
    // As a control, the same put is applied if a member forwards it, even next to an invalid entry.
    let (member, header) = (&cluster.members[0], &headers[0]);
    let entry = |data: Vec<u8>| Entry { data: data.into(), ..Entry::default() };
    let message = Message {
        r#type: MessageType::MsgProp.into(),
        to: header.member_id,
        from: headers[1].member_id,
        entries: vec![entry(b"\xff\xff".to_vec()), entry(put.encode_to_vec())],
        ..Message::default()
    };
    assert_eq!(post(member, header.cluster_id, &message).await, 204);
    testkit::until("it is written", async || {
        let forged_key = get_request("strange");
        cluster.client().range(forged_key).await.ok().filter(|answer| answer.count == 1)
    })
    .await;
    cluster.wait_until_consistent().await;
    expect_no_restart(cluster).await;
}

async fn expect_no_restart(mut cluster: Cluster) {
    for member in cluster.terminate_all().await {
        assert_eq!(member.log.matches("starting an etcd server").count(), 1, "the member did not restart");
    }
}

#[tokio::test]
async fn invalid_raft_messages_crash_no_member() {
    let cluster = Cluster::start("invalid-peers", 3, &[]).await;
    let load = Load::start(&cluster, "load", 4, &[0, 1, 2]);
    load.wait_for_writes(20).await;
    let non_member = 0x57a2;
    for member in &cluster.members {
        let header = member.status().await.and_then(|status| status.header).expect("the process is running");
        let (to, term) = (header.member_id, header.raft_term);
        let build = |kind: MessageType, change: fn(&mut Message)| {
            let mut message = Message { r#type: kind.into(), to, from: non_member, term, ..Message::default() };
            change(&mut message);
            message
        };
        for message in [
            build(MessageType::MsgHeartbeat, |_| {}),
            build(MessageType::MsgHeartbeat, |message| (message.term, message.commit) = (message.term + 1, 1 << 40)),
            build(MessageType::MsgApp, |message| {
                (message.term, message.index, message.log_term) = (message.term + 1, 1, 9)
            }),
            build(MessageType::MsgApp, |message| message.index = u64::MAX),
            build(MessageType::MsgVote, |message| message.term = u64::MAX),
        ] {
            assert_eq!(post(member, header.cluster_id, &message).await, 204);
        }
        assert_eq!(
            post(member, header.cluster_id ^ 1, &build(MessageType::MsgHeartbeat, |_| {})).await,
            412,
            "of another cluster"
        );
    }
    load.wait_for_writes(100).await;
    let acknowledged = load.stop().await;
    load::expect_all(&cluster.client(), "load", &acknowledged).await;
    cluster.wait_until_consistent().await;
    for member in &cluster.members {
        let record = member.logged("refused a Raft message").await;
        assert!(record.contains("\"remote-peer-id\":\"57a2\"") && record.contains("leads in that term"), "{record}");
    }
    expect_no_restart(cluster).await;
}
