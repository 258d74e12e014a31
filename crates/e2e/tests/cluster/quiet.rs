//! A healthy member logs no warnings, and repeated warnings are rate-limited.

use testkit::{Cluster, Member, TIMEOUT};
use crate::invalid_peers::{first_line, post};
use proto::raftpb::{Message, MessageType};
use rustix::process::Signal;
use serde_json::Value;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

/// Keeps a busy machine from causing warnings about slow requests.
const NOT_SLOW: [&str; 2] = ["--warning-apply-duration=1m", "--warning-unary-request-duration=1m"];

fn records(output: &str) -> Vec<Value> {
    output.lines().map(|line| serde_json::from_str(line).unwrap_or_else(|_| panic!("no record: {line}"))).collect()
}

/// All warnings, except the one about disabled fsync that every test member logs.
fn warnings(output: &str) -> Vec<Value> {
    let is_expected = |record: &Value| record["msg"].as_str().is_some_and(|text| text.starts_with("fsync is off"));
    records(output).into_iter().filter(|record| record["level"] != "info" && !is_expected(record)).collect()
}

/// The members start with different delays between them.
#[tokio::test]
async fn a_normal_start_or_restart_logs_no_warnings() {
    for round in 0..3 {
        let mut cluster = Cluster::plan("quiet", 3, &NOT_SLOW);
        for number in 0..3 {
            cluster.members[number].start();
            if round > 0 {
                let member = &cluster.members[number];
                let message = ["starting an etcd server", "started remote peer"][round - 1];
                testkit::until("the member reaches this stage", async || {
                    member.output().contains(message).then_some(())
                })
                .await;
            }
        }
        cluster.leader().await;
        for member in &cluster.members {
            assert_eq!(warnings(&member.output()), Vec::<Value>::new(), "{} in round {round}", member.name);
        }
        let follower = cluster.others(cluster.leader().await)[0];
        let member = &mut cluster.members[follower];
        member.signal(Signal::TERM);
        member.ended().await;
        member.start();
        cluster.leader().await;
        // The other members warn about the lost peer, as in etcd.
        let member = &cluster.members[follower];
        assert_eq!(warnings(&member.output()), Vec::<Value>::new(), "{} in round {round}, restarted", member.name);
    }
}

async fn dial(member: &Member, path: &str, headers: &str) -> String {
    let head =
        format!("GET {path} HTTP/1.1\r\nHost: m\r\nConnection: close\r\nX-Server-Version: 3.7.0\r\n{headers}\r\n");
    let mut stream = TcpStream::connect(("127.0.0.1", member.peer_port)).await.expect("a member listens");
    stream.write_all(head.as_bytes()).await.expect("a member reads");
    first_line(stream).await
}

#[tokio::test]
async fn a_refused_peer_is_logged_once_with_the_reason() {
    let cluster = Cluster::start("quiet-refusals", 1, &NOT_SLOW).await;
    let member = &cluster.members[0];
    let header = member.status().await.and_then(|status| status.header).expect("the process is running");
    let (ours, theirs) = (format!("{:x}", header.cluster_id), format!("{:x}", header.cluster_id ^ 1));
    let from = "X-Min-Cluster-Version: 3.0.0\r\nX-PeerURLs: http://127.0.0.1:9\r\nX-Server-From: 57a2\r\n";
    let to = format!("X-Raft-To: {:x}\r\n", header.member_id);
    let stream = "/raft/stream/message/57a2";
    let cases = [
        (format!("{from}{to}X-Etcd-Cluster-ID: {ours}\r\n"), 404, "the peer is unknown"),
        (format!("{from}{to}X-Etcd-Cluster-ID: {theirs}\r\n"), 412, "--initial-cluster-token"),
        (
            format!("X-Server-From: 57a2\r\nX-Min-Cluster-Version: 9.0.0\r\n{to}X-Etcd-Cluster-ID: {ours}\r\n"),
            412,
            "version",
        ),
    ];
    for (headers, status, reason) in cases {
        let before = warnings(&member.output()).len();
        for _ in 0..20 {
            let answer = dial(member, stream, &headers).await;
            assert!(answer.starts_with(&format!("HTTP/1.1 {status}")), "{answer}");
        }
        let output = member.output();
        let new = &warnings(&output)[before..];
        assert_eq!(new.len(), 1, "{new:#?}");
        assert_eq!(new[0]["msg"], "refused a member at the peer port");
        assert_eq!(new[0]["remote-peer-id"], "57a2");
        assert!(new[0]["remote-addr"].as_str().is_some_and(|address| address.starts_with("127.0.0.1:")), "{}", new[0]);
        assert!(new[0]["reason"].as_str().is_some_and(|message| message.contains(reason)), "{reason}: {}", new[0]);
    }
}

#[tokio::test]
async fn messages_for_another_member_are_logged_once_with_the_reason() {
    let cluster = Cluster::start("quiet-messages", 1, &NOT_SLOW).await;
    let member = &cluster.members[0];
    let header = member.status().await.and_then(|status| status.header).expect("the process is running");
    let to = header.member_id ^ 1;
    let message = Message { r#type: MessageType::MsgHeartbeat.into(), to, from: 0x57a2, term: 9, ..Message::default() };
    for _ in 0..20 {
        let answer = post(member, header.cluster_id, &message).await;
        assert!(answer.starts_with("HTTP/1.1 403"), "{answer}");
    }
    let output = warnings(&member.output());
    assert_eq!(output.len(), 1, "{output:#?}");
    assert_eq!(output[0]["remote-peer-id"], "57a2");
    let reason = output[0]["reason"].as_str().expect("a reason");
    assert!(reason.contains(&format!("peer expects member {to:x}, this is {:x}", header.member_id)), "{reason}");
}

/// The members have different cluster tokens.
#[tokio::test]
async fn a_cluster_id_mismatch_is_logged_once_on_both_sides() {
    let mut cluster = Cluster::plan("quiet-two", 2, &[]);
    cluster.members[1].flags(&["--initial-cluster-token", "another"]);
    cluster.start_all();
    const NO_QUORUM: &str = "no leader: too few members are reachable for a quorum";
    for member in &cluster.members {
        let record = testkit::until("the warning is logged twice", async || {
            let lines: Vec<Value> =
                records(&member.output()).into_iter().filter(|record| record["msg"] == NO_QUORUM).collect();
            (lines.len() >= 2).then_some(lines)
        })
        .await
        .pop()
        .expect("a line");
        let unreachable = record["lacking"][0].as_str().expect("a reason").to_owned();
        assert!(
            unreachable.contains("cluster ID mismatch") && unreachable.contains("--initial-cluster-token"),
            "{unreachable}"
        );
        for message in ["refused a member at the peer port", "request sent was ignored by remote peer"] {
            let output = member.output();
            let lines: Vec<Value> = records(&output).into_iter().filter(|record| record["msg"] == message).collect();
            assert_eq!(lines.len(), 1, "{message:?} of {}: {lines:#?}", member.name);
        }
    }
    assert!(TIMEOUT.as_secs() < 60, "the test fits into one rate-limit interval");
}
