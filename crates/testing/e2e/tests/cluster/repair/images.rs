//! A member whose write-ahead log no longer has the damaged value takes a snapshot from a peer.

use super::support::{expect_refusal, expect_values, fill, flip, repairs};
use crate::SHORT;
use crate::rejoin::{REJOIN, expect_voter};
use prost::Message;
use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::{AlarmRequest, AlarmType};
use proto::quoratepb::PeerRequest;
use rustix::process::Signal;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use testkit::certificates::{self, authority, sign};
use testkit::damage::Log;
use testkit::relay::{CUT, Connection, PASS, Piece, Relay, unchanged};
use testkit::{Cluster, Member, http1, in_time, peer_port, until};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

const SENDING: &str = "sending database snapshot to a member that repairs";

/// Returns the indexes of a stopped follower with a damaged store, and of the two other members.
async fn damaged(title: &str) -> (Cluster, usize, Vec<usize>) {
    damage(Cluster::start(title, 3, &["--strict-reconfig-check=false"]).await).await
}

async fn damage(mut cluster: Cluster) -> (Cluster, usize, Vec<usize>) {
    fill(&cluster).await;
    let follower = cluster.others(cluster.leader().await)[0];
    let others = cluster.others(follower);
    let member = &mut cluster.members[follower];
    // The repaired log begins after all values, like one that has released them.
    member.terminate().await;
    flip(member, Log::WriteAhead, 20);
    member.start();
    expect_values(member).await;
    member.terminate().await;
    flip(member, Log::Revisions, 10);
    (cluster, follower, others)
}

#[tokio::test]
async fn one_peer_suffices_while_the_other_hangs() {
    let (mut cluster, follower, others) = damaged("image-hang").await;
    cluster.members[others[0]].pause();
    cluster.members[follower].start();
    cluster.members[follower].logged("store-from-peer").await;
    cluster.members[others[0]].signal(Signal::CONT);
    expect_values(&mut cluster.members[follower]).await;
    fill(&cluster).await;
    cluster.wait_until_consistent().await;
}

#[tokio::test]
async fn the_wait_for_a_peer_ends_with_a_signal_a_refusal_or_its_start() {
    let (mut cluster, follower, others) = damaged("image-wait").await;
    cluster.crash_all();
    let member = &mut cluster.members[follower];
    member.start();
    member.logged("will retry").await;
    assert!(!member.terminate().await.log.contains("failed to start"));

    member.flags(&["--heartbeat-interval=2", "--election-timeout=10"]);
    expect_refusal(member, &["needs a snapshot from a peer", "refused", "`etcdutl salvage DIR… --output FILE`"]).await;

    member.clear_log();
    member.flags(&SHORT);
    member.start();
    member.logged("will retry").await;
    cluster.members[others[0]].flags(&SHORT);
    cluster.members[others[0]].start();
    expect_values(&mut cluster.members[follower]).await;
    assert_eq!(repairs(&cluster.members[follower], 1).await, ["store-from-peer"]);
}

/// Accepts connections until one has a request about a snapshot.
async fn next_request(listener: &TcpListener) -> (TcpStream, Vec<u8>) {
    until("a snapshot is requested", async || {
        let (mut client, mut request) = (in_time("a connection", listener.accept()).await.unwrap().0, Vec::new());
        while !request.ends_with(b"\r\n\r\n") {
            request.push(client.read_u8().await.ok()?);
        }
        String::from_utf8_lossy(&request).contains(" /quorate/image").then_some((client, request))
    })
    .await
}

/// Changes a byte of the first snapshot, and cuts the second.
async fn damage_snapshots(mut connection: Connection, snapshots: Arc<AtomicUsize>) -> std::io::Result<()> {
    let mut is_counted = false;
    let damage = async move |piece: &mut Piece| {
        if !is_counted && let Some(offset) = piece.bytes.windows(6).position(|bytes| bytes == b"value ") {
            is_counted = true;
            match snapshots.fetch_add(1, Ordering::Relaxed) {
                0 => piece.bytes[offset] ^= 1,
                1 => {
                    piece.bytes.truncate(offset);
                    return CUT;
                }
                _ => {}
            }
        }
        PASS
    };
    connection.filter(damage, unchanged).await
}

#[tokio::test]
async fn a_snapshot_that_is_changed_or_cut_in_transit_is_fetched_again() {
    let (mut cluster, follower, others) = damaged("image-transit").await;
    cluster.crash_all();
    let hidden = cluster.ports.port(6);
    cluster.members[others[0]].start();
    let member = &mut cluster.members[follower];
    member.flags(&["--listen-peer-urls", &format!("http://127.0.0.1:{hidden}")]);
    member.start();
    // Until the proxy runs, the member is not at its listed URL.
    member.logged("the requester does not answer at the peer URLs").await;
    assert!(!crate::records::mark(&cluster.members[others[0]]).await.contains(SENDING));
    let member = &mut cluster.members[follower];
    let snapshots = Arc::<AtomicUsize>::default();
    Relay::start(member.peer_port, hidden, move |connection| damage_snapshots(connection, snapshots.clone())).await;
    expect_values(member).await;
    member.logged("corrupted in transit").await;
    member.logged("the transfer was interrupted").await;
    assert_eq!(std::fs::read_dir(member.data.join("member/snap")).unwrap().count(), 1, "only the guard is left");
}

#[tokio::test]
async fn a_member_that_was_replaced_meanwhile_joins_as_its_successor() {
    let (mut cluster, follower, others) = damaged("image-replaced").await;
    let (client, url) = (cluster.client_of(&others), cluster.members[follower].peer_url());
    let members = client.member_list(Default::default()).await.unwrap().members;
    client.member_remove(members.iter().find(|member| member.peer_urls[0] == url).unwrap().id).await.unwrap();
    let successor = client.member_add_as_learner(vec![url]).await.unwrap().member.unwrap().id;
    cluster.wait_for_membership().await;
    cluster.members[follower].flags(&["--auto-rejoin"]);
    cluster.members[follower].start();
    expect_values(&mut cluster.members[follower]).await;
    assert_eq!(cluster.id(follower).await, successor);
}

/// Three members whose peer URLs have the scheme `https`.
fn plan_with_peer_tls(title: &str, flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::plan(title, 3, flags);
    for url in cluster.members.iter().map(Member::peer_url).collect::<Vec<_>>() {
        let arguments = cluster.members.iter_mut().flat_map(|member| &mut member.arguments);
        arguments.for_each(|argument| *argument = argument.replace(&url, &url.replace("http:", "https:")));
    }
    cluster
}

#[tokio::test]
async fn a_snapshot_is_pushed_with_generated_certificates() {
    let mut cluster = plan_with_peer_tls("image-auto-tls", &["--peer-auto-tls"]);
    cluster.start_all();
    let (mut cluster, follower, _) = damage(cluster).await;
    cluster.members[follower].start();
    expect_values(&mut cluster.members[follower]).await;
    assert_eq!(repairs(&cluster.members[follower], 2).await, ["wal", "store-from-peer"]);
}

#[tokio::test]
async fn a_verified_certificate_suffices_for_a_snapshot_but_not_for_a_rejoin() {
    let mut cluster = plan_with_peer_tls("image-certificate", &REJOIN);
    let authority = authority(&cluster.directory);
    let pair = sign(&authority, "member", &["127.0.0.1"]);
    for member in &mut cluster.members {
        member.arguments.extend(certificates::flags("peer-", &pair));
        member.flags(&[&format!("--peer-trusted-ca-file={}", authority.certificate().display())]);
    }
    cluster.start_all();
    let (mut cluster, follower, others) = damage(cluster).await;
    let old = cluster.members[others[0]].client().member_list(Default::default()).await.unwrap().members;
    let old = old.iter().find(|member| member.name == cluster.members[follower].name).unwrap().id;
    // Nothing that is pushed could arrive.
    let elsewhere = format!("--listen-peer-urls=https://127.0.0.1:{}", cluster.ports.port(6));
    cluster.members[follower].flags(&[&elsewhere]);
    cluster.members[follower].start();
    expect_values(&mut cluster.members[follower]).await;
    assert_eq!(repairs(&cluster.members[follower], 2).await, ["wal", "store-from-peer"]);

    let member = &mut cluster.members[follower];
    member.crash();
    testkit::damage::wipe(&member.data);
    member.start();
    member.logged("the requester does not answer at the peer URLs").await;
    member.crash();
    member.flags(&[&format!("--listen-peer-urls=https://127.0.0.1:{}", member.peer_port)]);
    member.start();
    expect_voter(&cluster, follower, old).await;
}

#[tokio::test]
async fn a_stranger_gets_no_keys_while_a_member_is_down() {
    let mut cluster = Cluster::start("image-stranger", 3, &[]).await;
    fill(&cluster).await;
    let leader = cluster.leader().await;
    let follower = cluster.others(leader)[0];
    let from = cluster.id(follower).await;
    cluster.members[follower].crash();
    let source = &cluster.members[leader];
    let id = source.status().await.unwrap().header.unwrap().cluster_id;
    until("it is disconnected", async || (ask(source, id, from, "1").await == 200).then_some(())).await;

    let own = TcpListener::bind("127.0.0.1:0").await.unwrap().into_std().unwrap();
    let own_url = format!("http://{}", own.local_addr().unwrap());
    let headers = [("x-quorate-min-index", "1"), ("x-quorate-token", "a guess"), ("x-peerurls", &own_url)];
    let activity = PeerRequest { activity: Some(Default::default()), user: "root".to_owned(), ..Default::default() }
        .encode_to_vec();
    for (line, body, status, text) in [
        ("GET /quorate/image", &[][..], 401, "only to a verified peer certificate"),
        ("POST /quorate/image/push", &[], 424, "does not answer at the peer URLs"),
        ("POST /quorate/inspect", &activity, 403, "does not answer at the peer URLs"),
    ] {
        let answer = send(source, line, (id, from), &headers, body).await;
        assert!(answer.status == status && answer.text().contains(text), "{line}: {answer:?}");
    }
    let running = cluster.id(cluster.others(leader)[1]).await;
    let answer = send(source, "POST /quorate/inspect", (id, running), &headers, &activity).await;
    assert!(answer.status == 403 && answer.text().contains("another process answers"), "{answer:?}");
    assert_eq!(send(source, "POST /quorate/inspect", (id, running), &[], &activity).await.status, 403);
    assert!(own.accept().is_err(), "the URL in a request is never called");

    let activity = http1::post(source.client_port, "/v3/inspect/activity", "{}").await.json();
    assert_eq!(activity["missing"], serde_json::json!([cluster.members[follower].name]), "a member gets it");
    assert!(!cluster.members[leader].terminate().await.log.contains(SENDING));
}

#[tokio::test]
async fn the_port_of_a_repair_serves_only_its_own_request() {
    let (mut cluster, follower, others) = damaged("image-port").await;
    let id = cluster.members[others[0]].status().await.unwrap().header.unwrap().cluster_id;
    cluster.crash_all();
    let listener = TcpListener::bind(("127.0.0.1", cluster.members[others[0]].peer_port)).await.unwrap();
    let member = &mut cluster.members[follower];
    member.start();
    for status in ["200 OK", "401 Unauthorized"] {
        let (mut client, _) = next_request(&listener).await;
        assert!(http1::connect(member.peer_port).await.is_err(), "the port is closed until it is needed");
        let response = format!("HTTP/1.1 {status}\r\nx-etcd-cluster-id: {id:x}\r\ncontent-length: 0\r\n\r\n");
        client.write_all(response.as_bytes()).await.unwrap();
    }
    let (_client, push) = next_request(&listener).await;
    let push = String::from_utf8(push).unwrap();
    let token = push.lines().find_map(|line| line.strip_prefix("x-quorate-token: ")).unwrap();
    let call = async |method, path, token| {
        let request = http1::request(method, path, &[("x-quorate-token", token), ("x-quorate-size", "0")], "");
        http1::try_ask(member.peer_port, request).await.ok().map(|answer| answer.status.as_u16())
    };
    for path in ["/members", "/version", "/raft/probing", "/raft/stream/message/1"] {
        assert_eq!(call("GET", path, token).await, None, "{path}");
    }
    for path in ["/raft", "/raft/snapshot", "/quorate/image/delivery"] {
        assert_eq!(call("POST", path, "a guess").await, None, "{path}");
    }
    assert_eq!(call("GET", "/quorate/proof", "a guess").await, Some(403));
    assert_eq!(call("GET", "/quorate/proof", token).await, Some(200), "it still waits for its snapshot");
}

/// Whether there is a snapshot for this requester.
async fn ask(source: &Member, cluster_id: u64, from: u64, index_min: &str) -> u16 {
    let headers = [("x-quorate-min-index", index_min)];
    send(source, "GET /quorate/image/check", (cluster_id, from), &headers, b"").await.status.as_u16()
}

/// Sends a request such as `GET /members` in the name of a member.
async fn send(source: &Member, line: &str, sender: (u64, u64), more: &[(&str, &str)], body: &[u8]) -> http1::Answer {
    http1::ask(source.peer_port, peer_port::request(line, sender, more, body)).await
}

#[tokio::test]
async fn only_a_listed_member_that_is_down_gets_a_snapshot() {
    let mut cluster = Cluster::start("image-checks", 3, &["--strict-reconfig-check=false"]).await;
    let leader = cluster.leader().await;
    let follower = cluster.others(leader)[0];
    let from = cluster.id(follower).await;
    let header = cluster.members[leader].status().await.unwrap().header.unwrap();
    let id = header.cluster_id;
    until("it is connected", async || (ask(&cluster.members[leader], id, from, "1").await == 409).then_some(())).await;
    cluster.members[follower].crash();
    let source = &cluster.members[leader];
    until("it is disconnected", async || (ask(source, id, from, "1").await == 200).then_some(())).await;
    assert_eq!(ask(source, id ^ 1, from, "1").await, 412);
    assert_eq!(ask(source, id, from ^ 1, "1").await, 403);
    assert_eq!(ask(source, id, header.member_id, "1").await, 403);
    assert_eq!(ask(source, id, from, "x").await, 400);
    assert_eq!(ask(source, id, from, "1000").await, 503);
    for (action, status) in [(AlarmAction::Activate, 503), (AlarmAction::Deactivate, 200)] {
        let alarm =
            AlarmRequest { action: action.into(), member_id: header.member_id, alarm: AlarmType::Corrupt.into() };
        source.client().alarm(alarm).await.unwrap();
        assert_eq!(ask(source, id, from, "1").await, status);
    }
    source.client().member_remove(from).await.unwrap();
    assert_eq!(ask(source, id, from, "1").await, 410);
}

#[cfg(feature = "all")]
mod timed {
    use super::*;

    #[tokio::test]
    async fn a_peer_that_agrees_and_then_hangs_loses_its_turn() {
        let (mut cluster, follower, others) = damaged("image-turn").await;
        let id = cluster.members[others[0]].status().await.unwrap().header.unwrap().cluster_id;
        cluster.crash_all();
        cluster.members.iter_mut().for_each(|member| member.flags(&SHORT));
        let listener = TcpListener::bind(("127.0.0.1", cluster.members[others[0]].peer_port)).await.unwrap();
        cluster.members[follower].start();
        let consent = format!("HTTP/1.1 200 OK\r\nx-etcd-cluster-id: {id:x}\r\ncontent-length: 0\r\n\r\n");
        next_request(&listener).await.0.write_all(consent.as_bytes()).await.unwrap();
        let _transfer = next_request(&listener).await;
        cluster.members[others[1]].start();
        expect_values(&mut cluster.members[follower]).await;
        cluster.members[follower].logged("failed to receive a snapshot for the repair").await;
    }
}

#[cfg(feature = "all")]
mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn a_peer_that_runs_etcd_is_skipped() {
        let programs = vec![testkit::our_program(), testkit::our_program(), testkit::etcd_3_7("etcd")];
        let mut cluster = Cluster::plan_of("image-etcd", programs, &testkit::ELECTIONS);
        cluster.start_all();
        fill(&cluster).await;
        cluster.members[1].crash();
        let member = &mut cluster.members[0];
        member.terminate().await;
        flip(member, Log::WriteAhead, 10);
        flip(member, Log::Revisions, 10);
        member.flags(&["--heartbeat-interval=2", "--election-timeout=10"]);
        expect_refusal(member, &["the peer runs etcd", "`etcdctl member replace "]).await;
        member.flags(&testkit::ELECTIONS);
        cluster.start_all();
        expect_values(&mut cluster.members[0]).await;
        cluster.wait_until_consistent().await;
    }
}
