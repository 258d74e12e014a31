//! Plain text and TLS on one port, each with HTTP/1 and HTTP/2.

use crate::caller::{get, handshake, has, http2, put, tcp};
use proto::etcdserverpb::{RangeRequest, RangeResponse};
use proto::methods::path;
use testkit::certificates::{authority, flags, sign};
use testkit::http2::Client;
use testkit::{Cluster, put_request};
use tls::Stream;

#[tokio::test]
async fn one_port_accepts_plain_text_and_tls() {
    let mut cluster = Cluster::plan("shared-port", 1, &[]);
    let member = &mut cluster.members[0];
    let port = member.client_port;
    let pair = sign(&authority(&cluster.directory), "member", &["localhost"]);
    member.arguments.extend(flags("", &pair));
    member.flags(&["--listen-client-urls", &format!("http://127.0.0.1:{port},https://127.0.0.1:{port}")]);
    cluster.start_all();
    cluster.leader().await;

    let secure = handshake(tcp(port).await, &["h2", "http/1.1"], None).await.expect("a handshake");
    assert_eq!(secure.protocol(), Some(&b"h2"[..]));
    let mut secure = Client::new(secure).await;
    put(&mut secure, "by TLS").await;
    let mut plain = Client::new(Stream::Plain(tcp(port).await)).await;
    assert!(has(&mut plain, "by TLS").await);

    // The same connection serves plain HTTP, which curl and Prometheus use. Without TLS, all HTTP/2 is gRPC.
    let health = http2(&mut secure, "GET", "/health?serializable=true").await;
    assert_eq!((health.status.as_u16(), &health.body[..]), (200, &br#"{"health":"true","reason":""}"#[..]));
    let metrics = http2(&mut secure, "HEAD", "/metrics").await;
    assert_eq!((metrics.status.as_u16(), metrics.body.len()), (200, 0));
    assert_eq!(http2(&mut secure, "POST", "/version").await.status, 405);
    assert_eq!(http2(&mut secure, "GET", "/nothing").await.status, 404);
    assert_eq!(http2(&mut plain, "GET", "/health").await.status, 415);

    let secure = handshake(tcp(port).await, &["http/1.1"], None).await.expect("a handshake");
    for stream in [secure, Stream::Plain(tcp(port).await)] {
        let answer = get(stream, "/version").await;
        assert!(answer.contains("etcdserver"), "{answer}");
    }
}

/// The response exceeds the TLS buffers, so the server has to wait for the client.
#[tokio::test]
async fn a_long_answer_arrives_whole_over_tls() {
    let mut cluster = Cluster::plan("long-answer", 1, &["--auto-tls"]);
    let member = &mut cluster.members[0];
    let port = member.client_port;
    member.flags(&["--listen-client-urls", &format!("http://127.0.0.1:{port},https://127.0.0.1:{port}")]);
    cluster.start_all();
    cluster.leader().await;
    let mut client = Client::new(handshake(tcp(port).await, &["h2"], None).await.expect("a handshake")).await;
    let value = vec![b'v'; 1 << 20];
    for number in 0..8 {
        let put = put_request(number.to_string(), &value);
        cluster.client().put(put).await.expect("the put succeeds");
    }
    let range = RangeRequest { key: vec![0].into(), range_end: vec![0].into(), ..RangeRequest::default() };
    let found: RangeResponse = client.unary(path::RANGE, range).await;
    assert!(found.kvs.len() == 8 && found.kvs.iter().all(|kv| kv.value == value));
}
