//! Many connections to a member with little memory.

use http_body_util::Full;
use proto::etcdserverpb::{StatusRequest, StatusResponse};
use proto::methods::path;
use testkit::{Cluster, http1, http2};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

#[tokio::test]
async fn watches_at_the_gateway_are_refused_before_they_fill_the_memory() {
    let cluster = Cluster::start("memory-gateway", 1, &["--memory-limit-bytes=134217728"]).await;
    let mut responses = Vec::new();
    for _ in 0..513 {
        let request = http1::request("POST", "/v3/watch", &[], r#"{"create_request":{"key":"aw=="}}"#);
        let connection = http1::connect(cluster.members[0].client_port).await.expect("a connection");
        responses.push(http1::begin(connection, request.map(Full::new)).await.expect("a response"));
    }
    assert_eq!([447, 512].map(|number| responses[number].status().as_u16()), [200, 429]);
    let activity = cluster.client().activity(Default::default()).await.expect("the activity");
    assert_eq!(activity.delayed[0].resource, "gateway_connections");
}

/// etcd holds that many in the same memory.
#[tokio::test]
async fn idle_connections_are_accepted_while_memory_is_free() {
    let cluster = Cluster::start("memory-idle", 1, &["--memory-limit-bytes=134217728"]).await;
    let mut connections = Vec::new();
    for _ in 0..2_500 {
        let mut connection = http2::Client::connect(cluster.members[0].client_port).await;
        assert_ne!(connection.unary::<StatusResponse>(path::STATUS, StatusRequest {}).await.leader, 0);
        connections.push(connection);
    }
}

#[tokio::test]
async fn idle_clients_of_the_gateway_lock_out_no_other() {
    let cluster = Cluster::start("memory-idle-gateway", 1, &["--memory-limit-bytes=134217728"]).await;
    let (mut connections, mut status) = (Vec::new(), [0; 12]);
    for _ in 0..1_000 {
        let mut connection = http1::connect(cluster.members[0].client_port).await.expect("a connection");
        let request = b"POST /v3/maintenance/status HTTP/1.1\r\nHost: localhost\r\n\r\n";
        connection.write_all(request).await.expect("an open connection");
        connection.read_exact(&mut status).await.expect("a response");
        assert_eq!(&status, b"HTTP/1.1 200");
        connections.push(connection);
    }
}
