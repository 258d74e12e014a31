//! A member or a gRPC proxy that stops completes the requests that it has accepted, and waits for no other client.

use crate::proxies::grpc_proxy;
use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::{SinkExt, StreamExt};
use http_body_util::BodyExt;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{
    LeaseGrantRequest, LeaseKeepAliveRequest, PutRequest, RangeRequest, RangeResponse, SnapshotRequest,
    WatchCreateRequest, WatchRequest,
};
use proto::methods::path;
use proto::v3electionpb::LeaderRequest;
use proto::v3lockpb::LockRequest;
use rustix::process::Signal;
use std::time::{Duration, Instant};
use testkit::http2::{self, Call, Client};
use testkit::{Cluster, Member, http1, in_time, put_request, until};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::{Message, Role, WebSocketConfig};

const FLAGS: [&str; 2] = ["--enable-v2", "--enable-console"];
/// So many values take more than the buffers of a connection hold. One exceeds the default window of HTTP/2.
const VALUES: usize = 8;
const VALUE_BYTES: usize = 1_000_000;
/// The list of all values, for the gateway.
const LIST_JSON: &str = r#"{"key":"aw==","range_end":"bA=="}"#;
/// How long a slow client pauses. This exceeds every wait of a stop for a client that is owed nothing.
const PAUSE: Duration = Duration::from_secs(2);

fn list() -> RangeRequest {
    RangeRequest { key: "k".into(), range_end: "l".into(), ..RangeRequest::default() }
}

async fn fill(member: &Member, values: usize) {
    for number in 0..values {
        let key = format!("k{number}").into();
        let value = vec![7; VALUE_BYTES].into();
        member.client().put(PutRequest { key, value, ..PutRequest::default() }).await.expect("a put");
    }
}

/// A connection whose kernel takes little data that the test does not read.
async fn narrow(port: u16) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(64 << 10).unwrap();
    socket.connect(([127, 0, 0, 1], port).into()).await.unwrap()
}

async fn websocket(port: u16, path: &str) -> WebSocketStream<TcpStream> {
    let mut stream = narrow(port).await;
    let fields = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: a2V5";
    stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n{fields}\r\n\r\n").as_bytes()).await.unwrap();

    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(in_time("the upgrade", stream.read_u8()).await.unwrap());
    }
    let config = WebSocketConfig::default().max_frame_size(None);
    WebSocketStream::from_raw_socket(stream, Role::Client, Some(config)).await
}

/// Sends SIGTERM, and returns a pause after the port has closed.
async fn stop_and_pause(server: &Member) {
    server.signal(Signal::TERM);
    until("the port closes", async || http1::connect(server.client_port).await.err()).await;
    tokio::time::sleep(PAUSE).await;
}

/// Reads a response of gRPC to its end. Returns its length, and the code of its status.
async fn read(mut body: h2::RecvStream) -> (usize, String) {
    let mut bytes = 0;
    while let Some(data) = http2::data(&mut body).await {
        bytes += data.len();
    }
    (bytes, http2::status(&body.trailers().await.unwrap().expect("trailers")).0)
}

/// Stops the server while its clients pause in a list, a streamed list and a snapshot.
async fn expect_downloads_to_complete(server: &mut Member) {
    let mut calls = [
        Client::connect(server.client_port).await.start(path::RANGE, &list()),
        Client::connect(server.client_port).await.start(path::RANGE_STREAM, &list()),
        Client::connect(server.client_port).await.start(path::SNAPSHOT, &SnapshotRequest {}),
    ];
    let bodies = join_all(calls.iter_mut().map(Call::body)).await;

    stop_and_pause(server).await;
    for (bytes, code) in join_all(bodies.into_iter().map(read)).await {
        assert!(bytes > VALUE_BYTES && code == "0", "{bytes} bytes, and the code {code}");
    }
    server.ended().await;
}

#[tokio::test]
async fn a_leader_completes_downloads_after_its_hand_over() {
    let mut cluster = Cluster::start("drain-grpc", 3, &[]).await;
    let leader = cluster.leader().await;
    fill(&cluster.members[leader], 1).await;

    expect_downloads_to_complete(&mut cluster.members[leader]).await;
}

#[tokio::test]
async fn the_grpc_proxy_completes_downloads() {
    let cluster = Cluster::start("drain-proxy", 1, &[]).await;
    fill(&cluster.members[0], 1).await;

    expect_downloads_to_complete(&mut grpc_proxy(&cluster, &[]).await).await;
}

/// The whole response fits the client's window, so its call has ended before the stop. The client's next frame would
/// make the kernel discard the rest, if the member had exited.
#[tokio::test]
async fn a_response_that_only_the_kernel_still_has_is_delivered() {
    let mut cluster = Cluster::start("drain-kernel", 1, &[]).await;
    let member = &mut cluster.members[0];
    fill(member, 1).await;

    let (near, far) = tokio::io::duplex(4096);
    let (mut from_member, mut to_member) = narrow(member.client_port).await.into_split();
    let (mut from_client, mut to_client) = tokio::io::split(far);
    tokio::spawn(async move { tokio::io::copy(&mut from_client, &mut to_member).await });
    let mut builder = h2::client::Builder::new();
    builder.initial_window_size(1 << 20).initial_connection_window_size(1 << 20);
    let call = Client::with(near, &builder).await.start(path::RANGE, &list());

    let mut first = vec![0; 10_000];
    in_time("the response begins", from_member.read_exact(&mut first)).await.unwrap();
    stop_and_pause(member).await;

    tokio::spawn(async move { tokio::io::copy(&mut first.as_slice().chain(from_member), &mut to_client).await });
    assert_eq!(call.answer().await.message::<RangeResponse>().kvs[0].value.len(), VALUE_BYTES);
    member.ended().await;
}

/// Logins and other unary calls wait in their handlers like these writes.
#[tokio::test]
async fn requests_that_the_member_is_slow_to_answer_are_completed() {
    let mut cluster = Cluster::plan("drain-slow", 1, &FLAGS);
    let disk = cluster.members[0].slow_disk();
    cluster.start_all();
    cluster.leader().await;
    let member = &mut cluster.members[0];
    let port = member.client_port;

    disk.hang(&member.data.join("member/log"));
    let mut client = Client::connect(port).await;
    let put = client.start(path::PUT, &put_request("k", ""));
    let lock = client.start(path::LOCK, &LockRequest { name: "free".into(), lease: 0 });
    let gateway = tokio::spawn(http1::post(port, "/v3/kv/put", r#"{"key":"YQ=="}"#));
    let v2 = tokio::spawn(http1::ask(port, http1::request("PUT", "/v2/keys/a?value=1", &[], "")));
    until("the writes are proposed", async || {
        let metrics = http1::get(port, "/metrics").await.text();
        metrics.contains("\netcd_server_proposals_pending 4\n").then_some(())
    })
    .await;

    stop_and_pause(member).await;
    disk.release();
    assert_eq!([put.answer().await.grpc().0, lock.answer().await.grpc().0], ["0", "0"]);
    assert_eq!([gateway.await.unwrap().status, v2.await.unwrap().status], [200, 201]);
    member.ended().await;
}

/// Opens a watch, a stream of renewals, an observer, and a wait for a lock that is held. Returns these calls.
async fn begin_waits(server: &Member, member: &Member) -> Vec<Call> {
    let mut client = Client::connect(server.client_port).await;
    let lease = member.client().lease_grant(LeaseGrantRequest { ttl: 600, id: 0 }).await.expect("a lease").id;
    assert_eq!(client.ask(path::LOCK, LockRequest { name: "held".into(), lease: 0 }).await.grpc().0, "0");

    let mut calls = vec![
        client.begin(path::WATCH, &[]),
        client.begin(path::LEASE_KEEP_ALIVE, &[]),
        client.start(path::ELECTION_OBSERVE, &LeaderRequest { name: "held".into() }),
        client.start(path::LOCK, &LockRequest { name: "held".into(), lease }),
    ];
    send(&mut calls[0], &watch());
    send(&mut calls[1], &LeaseKeepAliveRequest { id: lease });
    until("the lock is awaited", async || (waiters(member).await == 2).then_some(())).await;
    calls
}

fn watch() -> WatchRequest {
    let create = WatchCreateRequest { key: "k".into(), range_end: "l".into(), ..WatchCreateRequest::default() };
    WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }
}

fn send(call: &mut Call, message: &impl prost::Message) {
    call.send.send_data(Bytes::from(http2::frame(&message.encode_to_vec())), false).unwrap();
}

async fn waiters(member: &Member) -> i64 {
    let queue = RangeRequest { key: "held/".into(), range_end: "held0".into(), ..RangeRequest::default() };
    member.client().range(queue).await.expect("a range").count
}

#[tokio::test]
async fn a_wait_for_a_lock_ends_with_an_error_and_keeps_its_place() {
    let mut cluster = Cluster::start("drain-lock", 3, &[]).await;
    cluster.leader().await;
    let lock = begin_waits(&cluster.members[0], &cluster.members[0]).await.pop().expect("the last call");

    cluster.members[0].terminate().await;
    assert_eq!(lock.answer().await.grpc().1, "etcdserver: server stopped");
    assert_eq!(waiters(&cluster.members[1]).await, 2);
}

#[cfg(feature = "all")]
mod timed {
    use super::*;

    const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

    async fn silent_after(port: u16, bytes: &[u8]) -> TcpStream {
        let mut stream = narrow(port).await;
        stream.write_all(bytes).await.unwrap();
        stream
    }

    /// A watch of gRPC with wide windows, whose client reads nothing from its socket.
    async fn frozen_watch(port: u16) -> impl Sized {
        let (near, mut far) = tokio::io::duplex(4096);
        let (from_server, mut to_server) = narrow(port).await.into_split();
        tokio::spawn(async move { tokio::io::copy(&mut far, &mut to_server).await });

        let mut builder = h2::client::Builder::new();
        builder.initial_window_size(1 << 30).initial_connection_window_size(1 << 30);
        let mut call = Client::with(near, &builder).await.begin(path::WATCH, &[]);
        send(&mut call, &watch());
        (call, from_server)
    }

    /// Stops the server while it has clients that wait, are idle, or do not read their watches.
    async fn expect_prompt_stop(server: &mut Member, member: &Member) {
        let port = server.client_port;
        let mut idle = Vec::new();
        for bytes in [b"", PREFACE, b"GET /version HTTP/1.1\r\nHo", b"GET /version HTTP/1.1\r\nHost: a\r\n\r\n"] {
            idle.push(silent_after(port, bytes).await);
        }
        let _frozen = frozen_watch(port).await;
        let mut calls = begin_waits(server, member).await;
        // The watch among the calls reads only as far as its window reaches.
        fill(member, VALUES).await;

        let began = Instant::now();
        server.terminate().await;
        testkit::assert_in_time("the stop", began.elapsed(), Duration::from_secs(1));
        for call in calls.drain(1..3) {
            assert_eq!(call.answer().await.grpc().0, "14");
        }
    }

    #[tokio::test]
    async fn watches_renewals_locks_and_idle_clients_do_not_delay_a_member() {
        let mut cluster = Cluster::start("drain-idle", 3, &FLAGS).await;
        cluster.make_leader(1).await;
        let [server, member, _] = &mut cluster.members[..] else { panic!("three members") };

        let port = server.client_port;
        let watch = format!(r#"{{"create_request":{LIST_JSON}}}"#);
        let post = format!("POST /v3/watch HTTP/1.1\r\nHost: a\r\nContent-Length: {}\r\n\r\n{watch}", watch.len());
        let _watch = silent_after(port, post.as_bytes()).await;
        let _wait = silent_after(port, b"GET /v2/keys/a?wait=true HTTP/1.1\r\nHost: a\r\n\r\n").await;
        let mut sockets = [websocket(port, "/v3/watch").await, websocket(port, "/v3/kv/range").await];
        sockets[0].send(Message::text(watch)).await.unwrap();

        expect_prompt_stop(server, member).await;
    }

    #[tokio::test]
    async fn nor_do_they_delay_the_grpc_proxy() {
        let cluster = Cluster::start("drain-idle-proxy", 1, &[]).await;
        expect_prompt_stop(&mut grpc_proxy(&cluster, &[]).await, &cluster.members[0]).await;
    }

    #[tokio::test]
    async fn the_gateway_and_the_console_complete_lists() {
        let mut cluster = Cluster::start("drain-http", 1, &FLAGS).await;
        let member = &mut cluster.members[0];
        fill(member, VALUES).await;

        let mut responses = Vec::new();
        for path in ["/v3/kv/range", "/console/api/v3/kv/range"] {
            let request = http1::request("POST", path, &[("x-quorate-console", "1")], LIST_JSON);
            let begun = http1::begin(narrow(member.client_port).await, request.map(http_body_util::Full::new));
            responses.push(begun.await.unwrap());
        }

        stop_and_pause(member).await;
        for body in join_all(responses.into_iter().map(|response| response.collect())).await {
            assert!(body.expect("the whole response").to_bytes().len() > VALUES * VALUE_BYTES);
        }
        member.ended().await;
    }

    #[tokio::test]
    async fn a_list_over_a_websocket_is_completed() {
        let mut cluster = Cluster::start("drain-websocket", 1, &[]).await;
        let member = &mut cluster.members[0];
        fill(member, VALUES).await;
        let mut socket = websocket(member.client_port, "/v3/kv/range").await;
        socket.send(Message::text(LIST_JSON)).await.unwrap();
        in_time("the response begins", socket.get_ref().peek(&mut [0])).await.unwrap();

        stop_and_pause(member).await;
        let message = in_time("the list", socket.next()).await.expect("a message").expect("a whole message");
        assert!(message.len() > VALUES * VALUE_BYTES);
        member.ended().await;
    }

    #[tokio::test]
    async fn a_list_that_is_never_read_gets_ten_seconds() {
        let mut cluster = Cluster::start("drain-limit", 1, &[]).await;
        let member = &mut cluster.members[0];
        fill(member, 1).await;
        let mut call = Client::connect(member.client_port).await.start(path::RANGE, &list());
        let _unread = call.body().await;

        let began = Instant::now();
        member.terminate().await;
        assert!(began.elapsed() >= Duration::from_secs(10));
        testkit::assert_in_time("the stop", began.elapsed(), Duration::from_secs(12));
    }
}
