//! When a peer is reported down.

use super::*;

async fn expect_down(node: &Node, id: u64) {
    until("the peer is reported down", async || node.local.down.lock().unwrap().remove(&MemberId(id)).then_some(()))
        .await;
}

/// Waits until an attempt to connect to the peer has failed.
async fn expect_refusal(node: &Node, id: u64) {
    let remote = node.peers.transport.member(MemberId(id)).unwrap();
    let is_refused = || remote.last_error().is_some_and(|error| error.starts_with("cannot reach"));
    until("a connection is refused", async || is_refused().then_some(())).await;
}

#[tokio::test]
async fn a_stopped_member_is_reported_repeatedly() {
    let ports = Ports::reserve();
    let (one, two) = (node(1).await, node_at(2, ports.port(0), None, test_timeouts()).await);
    one.set_peers(&[&two]);
    two.set_peers(&[&one]);
    one.wait_for_streams(&two).await;
    until("the peer is active", async || one.peers.active_since(MemberId(2))).await;
    two.stop().await;
    expect_down(&one, 2).await;
    expect_down(&one, 2).await;
}

#[tokio::test]
async fn a_member_that_never_had_a_stream_is_not_reported() {
    let (ports, one) = (Ports::reserve(), node(1).await);
    one.peers.set_remotes([(MemberId(2), vec![format!("http://127.0.0.1:{}", ports.port(0))])].into_iter().collect());
    expect_refusal(&one, 2).await;
    assert!(one.local.down.lock().unwrap().is_empty());
}

#[tokio::test]
async fn a_member_behind_a_stopped_proxy_is_reported_only_when_its_own_streams_close() {
    let ports = Ports::reserve();
    let (one, two) = (node(1).await, node_at(2, ports.port(0), None, test_timeouts()).await);
    let proxy = testkit::relay::Relay::start(ports.port(1), two.port, testkit::relay::Connection::forward).await;
    one.peers.set_remotes([(MemberId(2), vec![format!("http://127.0.0.1:{}", ports.port(1))])].into_iter().collect());
    two.set_peers(&[&one]);
    one.wait_for_streams(&two).await;
    until("the peer is active", async || one.peers.active_since(MemberId(2))).await;

    proxy.stop().await;
    expect_refusal(&one, 2).await;
    assert!(one.local.down.lock().unwrap().is_empty());
    two.stop().await;
    expect_down(&one, 2).await;
}
