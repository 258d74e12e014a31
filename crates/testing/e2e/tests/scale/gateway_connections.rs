//! Many connections at the gateway of a member with little memory.

use http_body_util::Full;
use testkit::{Cluster, http1};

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
