//! A member whose write-ahead log no longer has the damaged value takes a snapshot from a peer.

use super::support::{await_log, expect_refusal, expect_values, fill, flip, repairs};
use crate::SHORT;
use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::{AlarmRequest, AlarmType};
use rustix::process::Signal;
use testkit::damage::Log;
use testkit::{Cluster, Member, http1, in_time, until};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// Returns the indexes of a stopped follower with a damaged store, and of the two other members.
async fn damaged(title: &str) -> (Cluster, usize, Vec<usize>) {
    let mut cluster = Cluster::start(title, 3, &["--strict-reconfig-check=false"]).await;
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
    await_log(&cluster.members[follower], "store-from-peer").await;
    cluster.members[others[0]].signal(Signal::CONT);
    expect_values(&mut cluster.members[follower]).await;
    fill(&cluster).await;
    cluster.wait_until_consistent().await;
}

#[tokio::test]
async fn the_wait_for_a_peer_ends_with_a_signal_a_refusal_or_its_start() {
    let (mut cluster, follower, others) = damaged("image-wait").await;
    cluster.kill_all();
    let member = &mut cluster.members[follower];
    member.start();
    await_log(member, "will retry").await;
    member.terminate().await;
    assert!(!member.output().contains("failed to start"));

    member.flags(&["--heartbeat-interval=2", "--election-timeout=10"]);
    expect_refusal(member, &["needs a snapshot from a peer", "refused", "`etcdutl salvage DIR… --output FILE`"]).await;

    std::fs::write(&member.log, "").unwrap();
    member.flags(&SHORT);
    member.start();
    await_log(member, "will retry").await;
    cluster.members[others[0]].flags(&SHORT);
    cluster.members[others[0]].start();
    expect_values(&mut cluster.members[follower]).await;
    assert_eq!(repairs(&cluster.members[follower]), ["store-from-peer"]);
}

/// Accepts connections until one has a request about a snapshot.
async fn next_request(listener: &TcpListener) -> (TcpStream, Vec<u8>) {
    until("a snapshot is requested", async || {
        let (mut client, mut request) = (in_time("a connection", listener.accept()).await.unwrap().0, Vec::new());
        while !request.ends_with(b"\r\n\r\n") {
            request.push(client.read_u8().await.ok()?);
        }
        request.starts_with(b"GET /quorate/image").then_some((client, request))
    })
    .await
}

/// Forwards the requests at `listener` to `port`. It changes a byte of the first snapshot, and cuts the second.
async fn faulty_proxy(listener: TcpListener, port: u16) {
    let mut snapshots = 0;
    while snapshots < 3 {
        let (mut client, request) = next_request(&listener).await;
        let (mut server, mut response) = (TcpStream::connect(("127.0.0.1", port)).await.unwrap(), Vec::new());
        server.write_all(&[&request[..request.len() - 2], b"connection: close\r\n\r\n"].concat()).await.unwrap();
        server.read_to_end(&mut response).await.unwrap();
        if let Some(offset) = response.windows(6).position(|bytes| bytes == b"value ") {
            snapshots += 1;
            match snapshots {
                1 => response[offset] ^= 1,
                2 => response.truncate(offset),
                _ => {}
            }
        }
        client.write_all(&response).await.unwrap();
    }
}

#[tokio::test]
async fn a_snapshot_that_is_changed_or_cut_in_transit_is_fetched_again() {
    let (mut cluster, follower, others) = damaged("image-transit").await;
    cluster.kill_all();
    let (source, hidden) = (&mut cluster.members[others[0]], cluster.ports.port(6));
    source.flags(&["--listen-peer-urls", &format!("http://127.0.0.1:{hidden}")]);
    source.start();
    until("the peer serves", async || http1::try_get(hidden, "/version").await.ok()).await;
    let listener = TcpListener::bind(("127.0.0.1", source.peer_port)).await.unwrap();
    let member = &mut cluster.members[follower];
    member.flags(&SHORT);
    member.start();
    in_time("three snapshots", faulty_proxy(listener, hidden)).await;
    expect_values(member).await;
    let output = member.output();
    assert!(output.contains("corrupted in transit") && output.contains("the transfer was interrupted"), "{output}");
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

async fn ask(source: &Member, cluster_id: u64, from: u64, index_min: &str) -> u16 {
    let (cluster_id, from) = (format!("{cluster_id:x}"), format!("{from:x}"));
    let headers = [
        ("x-etcd-cluster-id", &*cluster_id),
        ("x-server-from", &from),
        ("x-server-version", syntax::version::SERVER),
        ("x-min-cluster-version", syntax::version::MIN_CLUSTER),
        ("x-quorate-min-index", index_min),
    ];
    http1::ask(source.peer_port, http1::request("GET", "/quorate/image", &headers, "")).await.status.as_u16()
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
    cluster.members[follower].kill();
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

mod timed {
    use super::*;

    #[tokio::test]
    async fn a_peer_that_agrees_and_then_hangs_loses_its_turn() {
        let (mut cluster, follower, others) = damaged("image-turn").await;
        let id = cluster.members[others[0]].status().await.unwrap().header.unwrap().cluster_id;
        cluster.kill_all();
        cluster.members.iter_mut().for_each(|member| member.flags(&SHORT));
        let listener = TcpListener::bind(("127.0.0.1", cluster.members[others[0]].peer_port)).await.unwrap();
        cluster.members[follower].start();
        let consent = format!("HTTP/1.1 200 OK\r\nx-etcd-cluster-id: {id:x}\r\ncontent-length: 0\r\n\r\n");
        next_request(&listener).await.0.write_all(consent.as_bytes()).await.unwrap();
        let _transfer = next_request(&listener).await;
        cluster.members[others[1]].start();
        expect_values(&mut cluster.members[follower]).await;
        assert!(cluster.members[follower].output().contains("failed to receive a snapshot for the repair"));
    }
}

mod with_etcd {
    use super::*;

    #[tokio::test]
    async fn a_peer_that_runs_etcd_is_skipped() {
        let programs = vec![testkit::our_program(), testkit::our_program(), testkit::etcd_3_7("etcd")];
        let mut cluster = Cluster::plan_of("image-etcd", programs, &testkit::ELECTIONS);
        cluster.start_all();
        fill(&cluster).await;
        cluster.members[1].kill();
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
