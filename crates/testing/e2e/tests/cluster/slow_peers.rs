//! A member joins although each new connection to a peer takes more than a second, as with a slow name lookup.

use crate::rejoin::{REJOIN, expect_voter, wipe};
use std::time::Duration;
use testkit::Cluster;
use testkit::relay::Relay;

const DELAY: Duration = Duration::from_millis(1200);

/// Forwards each connection to `port` after the delay, and returns the URL of this relay.
async fn slow_relay(port: u16) -> String {
    let relay = Relay::start(0, port, async |connection| {
        tokio::time::sleep(DELAY).await;
        connection.forward().await
    });
    format!("http://{}", relay.await.address)
}

#[tokio::test]
async fn a_member_rejoins_through_slow_connections() {
    // The dial timeout is a second longer than the election timeout. The rest of it is a reserve for a busy machine.
    let mut cluster = Cluster::start("slow-peers", 3, &[&REJOIN[..], &["--election-timeout=3000"]].concat()).await;
    cluster.make_leader(0).await;
    let old = wipe(&mut cluster, 2).await;

    let mut pairs = vec![cluster.members[2].pair()];
    for member in &cluster.members[..2] {
        pairs.push(format!("{}={}", member.name, slow_relay(member.peer_port).await));
    }
    let member = &mut cluster.members[2];
    member.flags(&["--initial-cluster", &pairs.join(","), "--initial-cluster-state=existing"]);
    member.start();
    expect_voter(&cluster, 2, old).await;
}
