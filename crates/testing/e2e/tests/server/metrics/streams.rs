//! Failed streams are counted. Streams that a client cancels are not.

use super::page::Page;
use proto::methods::path;
use testkit::Cluster;
use testkit::http2::{Client, frame};

#[tokio::test]
async fn an_undecodable_stream_counts_as_failed() {
    let cluster = Cluster::start("metrics-streams", 1, &[]).await;
    let member = &cluster.members[0];
    let mut client = Client::connect(member.client_port).await;
    // The client resets this stream after the member has accepted it.
    drop(client.begin(path::WATCH, &[]).body().await);
    let unreadable = client.call(path::WATCH, &[], frame(&[0xff])).await;
    assert_eq!(unreadable.grpc().0, "13", "{unreadable:?}");
    let page = Page::of(member).await.expect("the process is running");
    let failures =
        |api| page.value(&format!(r#"etcd_network_server_stream_failures_total{{API="{api}",Type="receive"}}"#));
    assert_eq!((failures("watch"), failures("lease-keepalive")), (Some(1.0), Some(0.0)));
    assert!(!page.0.contains_key("grpc_server_handling_seconds"), "only --metrics=extensive measures that");
}
