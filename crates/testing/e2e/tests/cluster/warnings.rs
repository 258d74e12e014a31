//! A healthy member logs no warnings, and repeated warnings are rate-limited.

use crate::SHORT;
use crate::records::{NO_QUORUM, all_records, first_records, mark, records};
use proto::raftpb::{Message, MessageType};
use rustix::process::Signal;
use serde_json::Value;
use std::time::Instant;
use testkit::peer_port::post;
use testkit::{Cluster, http1};

/// Keeps a busy machine from causing warnings about slow requests.
const NOT_SLOW: [&str; 2] = ["--warning-apply-duration=1m", "--warning-unary-request-duration=1m"];

/// All warnings, except those about disabled fsync and about a busy machine.
fn warnings(log: &str) -> Vec<Value> {
    let is_expected = |record: &Value| {
        let starts = |start| record["msg"].as_str().is_some_and(|text| text.starts_with(start));
        starts("fsync is off") || starts("leader failed to send out heartbeat on time")
    };
    all_records(log).into_iter().filter(|record| record["level"] != "info" && !is_expected(record)).collect()
}

/// Starts members with different delays between them, and restarts one. Returns their warnings.
async fn start_and_restart() -> Vec<Value> {
    let mut all = Vec::new();
    for round in 0..3 {
        let mut cluster = Cluster::plan("quiet", 3, &NOT_SLOW);
        for member in &mut cluster.members {
            member.start();
            if round > 0 {
                let message = ["starting an etcd server", "started remote peer"][round - 1];
                member.logged(message).await;
            }
        }
        cluster.leader().await;
        for member in &cluster.members {
            all.extend(warnings(&mark(member).await));
        }
        let follower = cluster.others(cluster.leader().await)[0];
        let member = &mut cluster.members[follower];
        member.signal(Signal::TERM);
        member.ended().await;
        member.start();
        cluster.leader().await;
        // The other members warn about the lost peer, as in etcd.
        all.extend(warnings(&mark(&cluster.members[follower]).await));
    }
    all
}

#[tokio::test]
async fn a_normal_start_or_restart_logs_no_warnings() {
    for warning in start_and_restart().await {
        // A member that stalls for a second during its start serves the peer port before it knows its peers.
        let is_early = |field: &str, text: &str| warning[field].as_str().is_some_and(|value| value.contains(text));
        assert!(
            is_early("reason", "the peer is unknown") || is_early("error", "failed to find local member"),
            "{warning}"
        );
    }
}

#[tokio::test]
async fn a_refused_peer_is_logged_once_with_the_reason() {
    let mut cluster = Cluster::start("quiet-refusals", 1, &NOT_SLOW).await;
    let member = &cluster.members[0];
    let header = member.status().await.and_then(|status| status.header).expect("the process is running");
    let (ours, theirs) = (format!("{:x}", header.cluster_id), format!("{:x}", header.cluster_id ^ 1));
    let to = format!("{:x}", header.member_id);
    let cases = [
        (&ours, "3.0.0", 404, "the peer is unknown"),
        (&theirs, "3.0.0", 412, "--initial-cluster-token"),
        (&ours, "9.0.0", 412, "version"),
    ];
    for (cluster_id, version_min, status, reason) in cases {
        let headers = [
            ("x-server-from", "57a2"),
            ("x-server-version", "3.7.0"),
            ("x-min-cluster-version", version_min),
            ("x-peerurls", &format!("http://127.0.0.1:{}", cluster.ports.port(2))),
            ("x-raft-to", &to),
            ("x-etcd-cluster-id", cluster_id),
        ];
        let before = warnings(&mark(member).await).len();
        for _ in 0..20 {
            let request = http1::request("GET", "/raft/stream/message/57a2", &headers, "");
            assert_eq!(http1::ask(member.peer_port, request).await.status.as_u16(), status, "{reason}");
        }
        let logged = async || Some(warnings(&mark(member).await)).filter(|all| all.len() > before);
        let new = &testkit::until("the refusal is logged", logged).await[before..];
        assert_eq!(new.len(), 1, "{new:#?}");
        assert_eq!(new[0]["msg"], "refused a member at the peer port");
        assert_eq!(new[0]["remote-peer-id"], "57a2");
        assert!(new[0]["remote-addr"].as_str().is_some_and(|address| address.starts_with("127.0.0.1:")), "{}", new[0]);
        assert!(new[0]["reason"].as_str().is_some_and(|message| message.contains(reason)), "{reason}: {}", new[0]);
    }
    let log = cluster.members[0].terminate().await.log;
    assert_eq!(records(&log, "refused a member at the peer port").len(), cases.len());
}

#[tokio::test]
async fn messages_for_another_member_are_logged_once_with_the_reason() {
    let mut cluster = Cluster::start("quiet-messages", 2, &NOT_SLOW).await;
    let member = &cluster.members[0];
    let header = member.status().await.and_then(|status| status.header).expect("the process is running");
    let to = header.member_id ^ 1;
    let message = Message { r#type: MessageType::MsgHeartbeat.into(), to, from: 0x57a2, term: 9, ..Message::default() };
    for _ in 0..20 {
        assert_eq!(post(member, header.cluster_id, &message).await, 403);
    }
    let mut output = warnings(&cluster.members[0].terminate().await.log);
    output.retain(|warning| warning["remote-peer-id"] == "57a2");
    assert_eq!(output.len(), 1, "{output:#?}");
    let reason = output[0]["reason"].as_str().expect("a reason");
    assert!(reason.contains(&format!("peer expects member {to:x}, this is {:x}", header.member_id)), "{reason}");
}

/// The members have different cluster tokens.
#[tokio::test]
async fn a_cluster_id_mismatch_is_logged_once_on_both_sides() {
    let mut cluster = Cluster::plan("quiet-two", 2, &SHORT);
    cluster.members[1].flags(&["--initial-cluster-token", "another"]);
    let begun = Instant::now();
    cluster.start_all();
    for member in &cluster.members {
        // On a busy machine, an early warning can name another reason.
        let names_the_mismatch = |record: &Value| {
            let reason = record["lacking"][0].as_str().expect("a reason");
            reason.contains("cluster ID mismatch") && reason.contains("--initial-cluster-token")
        };
        member.logged(NO_QUORUM).await;
        testkit::until("a repeated warning names the mismatch", async || {
            records(&mark(member).await, NO_QUORUM).iter().skip(1).any(names_the_mismatch).then_some(())
        })
        .await;
        let refusal = &first_records(member, "refused a member at the peer port", 1).await[0];
        assert_eq!(refusal["error"], "request cluster ID mismatch", "Bitnami's script must not delete the data");
        for message in ["refused a member at the peer port", "request sent was ignored by remote peer"] {
            first_records(member, message, 1).await;
            let lines = records(&mark(member).await, message);
            let once_a_minute = 1..=1 + begun.elapsed().as_secs() / 60;
            assert!(once_a_minute.contains(&(lines.len() as u64)), "{message:?} of {}: {lines:#?}", member.name);
        }
    }
}

#[cfg(feature = "all")]
mod timed {
    use super::*;

    #[tokio::test]
    async fn a_starting_member_refuses_no_peer() {
        assert_eq!(start_and_restart().await, Vec::<Value>::new());
    }
}
