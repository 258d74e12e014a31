//! Members with a low limit of open files, and more connections than that.

use crate::caller::{has, put};
use prost::Message;
use proto::etcdserverpb::{LeaseTimeToLiveRequest, PutResponse, RangeRequest, RangeResponse};
use proto::methods::path;
use rustix::process::{Pid, Resource, Rlimit, Signal, prlimit};
use std::path::PathBuf;
use testkit::http2::{Client, frame};
use testkit::{Cluster, Member, appears, http1, in_time, put_request, until};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const LIMIT: usize = 200;
const VERSION: &str = "GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n";
const WEBSOCKET: &str = "GET /v3/watch HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
                         Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n";

/// Makes the member start with this hard limit, and a lower soft limit.
fn limit(member: &mut Member, files: usize) {
    let program = std::mem::replace(&mut member.program, PathBuf::from("sh")).display().to_string();
    let script = format!(r#"ulimit -n {files}; ulimit -Sn 64; exec "$0" "$@""#);
    member.arguments.splice(..0, ["-c".to_owned(), script, program]);
}

/// Connections that send a request and stay open.
async fn connections(port: u16, request: &str, count: usize) -> Vec<TcpStream> {
    let mut all = Vec::new();
    for _ in 0..count {
        let mut stream = http1::connect(port).await.expect("the member is listening");
        stream.write_all(request.as_bytes()).await.expect("the write succeeds");
        all.push(stream);
    }
    all
}

#[tokio::test]
async fn full_ports_leave_descriptors_for_the_logs_and_for_probes() {
    let mut cluster = Cluster::plan("full-ports", 1, &[]);
    let (http, metrics) = (cluster.ports.port(2), cluster.ports.port(3));
    let member = &mut cluster.members[0];
    member.flags(&["--listen-client-http-urls", &format!("http://127.0.0.1:{http}")]);
    member.flags(&["--listen-metrics-urls", &format!("http://127.0.0.1:{metrics}")]);
    limit(member, LIMIT);
    cluster.start_all();
    cluster.leader().await;
    let member = &cluster.members[0];
    let mut early = Client::connect(member.client_port).await;
    put(&mut early, "first").await;

    let started = std::time::Instant::now();
    let clients = (connections(http, WEBSOCKET, 120).await, connections(member.client_port, VERSION, 60).await);
    let _strangers = (connections(member.peer_port, VERSION, 40).await, connections(metrics, VERSION, 20).await);
    assert!(member.logged("too many client connections").await.contains(r#""open-files-limit":200"#));
    // Both logs begin a new segment.
    let request = put_request("large", vec![7; 1 << 20]);
    for _ in 0..70 {
        early.unary::<PutResponse>(path::PUT, request.clone()).await;
    }
    assert_eq!(http1::get(metrics, "/readyz").await.status, 200);

    let mut waiting = connections(member.client_port, VERSION, 1).await.remove(0);
    drop(clients);
    assert_eq!(in_time("a response", waiting.read_u8()).await.expect("the client is served"), b'H');
    let warnings = cluster.members[0].terminate().await.log.matches("too many client connections").count();
    assert!(warnings as u64 <= 1 + started.elapsed().as_secs() / 60, "{warnings} warnings");
}

#[tokio::test]
async fn unknown_peers_and_forwarded_requests_do_not_disconnect_members() {
    let mut cluster = Cluster::plan("full-peer-port", 3, &[]);
    cluster.members.iter_mut().for_each(|member| limit(member, LIMIT));
    cluster.start_all();
    let leader = cluster.leader().await;
    let follower = cluster.others(leader)[0];

    cluster.members[follower].crash();
    let unknown_peers = connections(cluster.members[leader].peer_port, VERSION, LIMIT).await;
    cluster.members[leader].logged("too many peer connections").await;
    cluster.members[follower].start();
    let port = cluster.members[follower].client_port;
    let mut client = Client::new(until("the follower to listen", async || http1::connect(port).await.ok()).await).await;
    put(&mut client, "through the follower").await;
    appears(&cluster.members[leader].client(), "through the follower").await;
    drop(unknown_peers);

    // A follower forwards each of these calls on a connection of its own.
    cluster.members[leader].pause();
    let request = frame(&LeaseTimeToLiveRequest { id: 1, keys: false }.encode_to_vec());
    let mut calls: Vec<_> = (0..LIMIT).map(|_| client.begin(path::LEASE_TIME_TO_LIVE, &[])).collect();
    calls.iter_mut().for_each(|call| call.send.send_data(request.clone().into(), true).expect("the call is open"));
    let range = RangeRequest { key: "a".into(), serializable: true, ..RangeRequest::default() };
    client.unary::<RangeResponse>(path::RANGE, range).await;
    let open = std::fs::read_dir(format!("/proc/{}/fd", cluster.members[follower].pid())).expect("it runs").count();
    cluster.members[leader].signal(Signal::CONT);
    assert!(open < LIMIT * 3 / 4, "{open} descriptors");
}

/// A lower limit has the same effect as more files of the member.
#[tokio::test]
async fn the_newest_clients_are_closed_when_the_member_needs_their_descriptors() {
    let mut cluster = Cluster::plan("fewer-descriptors", 1, &[]);
    limit(&mut cluster.members[0], 2 * LIMIT);
    cluster.start_all();
    cluster.leader().await;
    let member = &cluster.members[0];
    let mut early = Client::connect(member.client_port).await;
    put(&mut early, "first").await;
    let mut sockets = Vec::new();
    for _ in 0..140 {
        let mut socket = connections(member.client_port, WEBSOCKET, 1).await.remove(0);
        in_time("a response", socket.read_u8()).await.expect("the client is served");
        sockets.push(socket);
    }

    let lower = Rlimit { current: Some(LIMIT as u64), maximum: Some(LIMIT as u64) };
    prlimit(Pid::from_raw(member.pid() as i32), Resource::Nofile, lower).expect("a limit can be lowered");
    let mut newest = sockets.pop().expect("a connection");
    let _closed_or_reset = in_time("the end of the newest connection", newest.read_to_end(&mut Vec::new())).await;
    member.logged("too low for the member's files and its connections").await;
    assert!(has(&mut early, "first").await);
}

#[tokio::test]
async fn a_low_limit_is_reported_at_the_start() {
    let mut cluster = Cluster::plan("too-few-files", 1, &[]);
    let member = &mut cluster.members[0];
    limit(member, 100);
    member.start();
    assert_eq!(member.ended().await.status.code(), Some(1));
    member.logged("the limit of open files is 100, but a member needs at least 151").await;
    assert!(!member.data.exists());

    let mut cluster = Cluster::plan("too-few-files-for-quota", 1, &["--quota-backend-bytes=8000000000"]);
    limit(&mut cluster.members[0], 2 * LIMIT);
    cluster.start_all();
    cluster.members[0].logged("too low for --quota-backend-bytes").await;
}

#[cfg(feature = "all")]
mod timed {
    use super::*;
    use proto::etcdserverpb::{LeaseGrantRequest, LeaseKeepAliveRequest, LeaseKeepAliveResponse};
    use std::time::Duration;
    use testkit::relay::Relay;

    /// The follower has three connections for renewals, so the last ones wait for more than two election timeouts.
    #[tokio::test]
    async fn renewals_that_wait_for_a_connection_succeed() {
        let mut cluster = Cluster::plan("waiting-renewals", 2, &["--election-timeout", "1000"]);
        Relay::before_peer(&mut cluster.members[0], cluster.ports.port(4), |connection| {
            connection.pause(Duration::from_millis(50), Duration::ZERO)
        })
        .await;
        limit(&mut cluster.members[1], LIMIT);
        cluster.start_all();
        cluster.make_leader(0).await;
        cluster.client().lease_grant(LeaseGrantRequest { id: 1, ttl: 60 }).await.expect("a lease");

        let mut client = Client::connect(cluster.members[1].client_port).await;
        let request = frame(&LeaseKeepAliveRequest { id: 1 }.encode_to_vec());
        let mut calls: Vec<_> = (0..150).map(|_| client.begin(path::LEASE_KEEP_ALIVE, &[])).collect();
        calls.iter_mut().for_each(|call| call.send.send_data(request.clone().into(), true).expect("the call is open"));
        for call in calls {
            assert_eq!(call.answer().await.message::<LeaseKeepAliveResponse>().ttl, 60);
        }
    }
}
