//! Requests and addresses that Go's libraries accept, and ours only with additional code.

use crate::single::Single;
use testkit::{Cluster, Ports, http1, in_time};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Sends a request, closes the sending side, and reads until the member closes the connection.
async fn half_closed(port: u16, request: &str) -> String {
    let mut stream = http1::connect(port).await.expect("the member listens");
    stream.write_all(request.as_bytes()).await.expect("the connection is open");
    stream.shutdown().await.expect("the connection is open");
    let mut response = String::new();
    in_time("the end of the connection", stream.read_to_string(&mut response)).await.expect("a response");
    response
}

#[tokio::test]
async fn all_ports_answer_after_a_half_close_and_with_many_headers() {
    let ports = Ports::reserve();
    let metrics = format!("--listen-metrics-urls=http://127.0.0.1:{}", ports.port(0));
    let member = Single::start_as(testkit::our_program(), &[&metrics]).await;
    let headers: String = (0..1_000).map(|number| format!("X-{number}: a\r\n")).collect();
    for (port, path, expected) in [
        (member.client_port, "/version", "etcdserver"),
        (member.client_port, "/health", r#""health":"true""#),
        (member.peer_port, "/version", "etcdserver"),
        (ports.port(0), "/metrics", "etcd_server_version{"),
        (ports.port(0), "//health", "Location: /health"),
    ] {
        for (version, headers) in [("1.0", ""), ("1.1", ""), ("1.1", &*headers)].repeat(5) {
            let response = half_closed(port, &format!("GET {path} HTTP/{version}\r\nHost: a\r\n{headers}\r\n")).await;
            assert!(response.contains(expected), "{path} at {port}: {response}");
        }
    }
}

#[tokio::test]
async fn a_half_close_still_ends_a_watch() {
    let member = Single::start().await;
    let body = r#"{"create_request":{"key":"YQ=="}}"#;
    let watch = format!("POST /v3/watch HTTP/1.1\r\nHost: a\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    let response = half_closed(member.client_port, &format!("GET /version HTTP/1.1\r\nHost: a\r\n\r\n{watch}")).await;
    assert!(response.contains("etcdserver"), "{response}");
}

/// Most systems resolve it to `::1` first.
#[tokio::test]
async fn localhost_is_bound_with_ipv4() {
    let mut cluster = Cluster::plan("localhost", 1, &[]);
    let url = format!("--listen-client-urls=http://localhost:{}", cluster.members[0].client_port);
    cluster.members[0].flags(&[&url]);
    cluster.start_all();
    cluster.leader().await;
    cluster.members[0].logged(r#""address":"127.0.0.1:"#).await;
}
