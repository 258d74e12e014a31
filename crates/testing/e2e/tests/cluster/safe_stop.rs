//! With `--safe-stop-delay`, SIGTERM never costs a quorum that clients could still use.

use rustix::process::Signal;
use testkit::relay::{Connection, Relay};
use testkit::{Cluster, ELECTIONS, put, until};

const NEEDED: &str = "no quorum would remain without";

async fn start(title: &str) -> Cluster {
    let cluster = Cluster::start(title, 3, &[&ELECTIONS[..], &["--safe-stop-delay=1s"]].concat()).await;
    cluster.wait_for_membership().await;
    cluster
}

#[tokio::test]
async fn a_member_serves_until_the_one_that_is_down_has_returned() {
    let mut cluster = start("safe-stop-down").await;
    assert!(!cluster.members[0].terminate().await.log.contains(NEEDED));

    cluster.members[2].signal(Signal::TERM);
    cluster.members[2].logged(&format!("{NEEDED} {}", cluster.members[0].name)).await;
    put(&cluster.members[2].client(), "key", "1").await;

    cluster.members[0].start();
    cluster.members[2].ended().await;
    put(&cluster.client_of(&[0, 1]), "key", "2").await;
}

#[tokio::test]
async fn of_two_members_one_stops_and_all_stop_with_the_third() {
    let mut cluster = start("safe-stop-two").await;
    cluster.members[1..].iter().for_each(|member| member.signal(Signal::TERM));
    let first = until("a member has stopped", async || (1..3).find(|it| cluster.members[*it].exit_status().is_some()));
    let first = first.await;
    let second = 3 - first;

    cluster.members[second].logged(&format!("{NEEDED} {}", cluster.members[first].name)).await;
    put(&cluster.members[0].client(), "key", "1").await;

    cluster.members[0].terminate().await;
    cluster.members[second].ended().await;
}

#[tokio::test]
async fn a_member_that_serves_at_a_new_address_is_not_taken_for_down() {
    let mut cluster = start("safe-stop-moved").await;
    let moved = cluster.ports.port(6);
    cluster.members[0].terminate().await;
    cluster.members[0].flags(&["--listen-peer-urls", &format!("http://127.0.0.1:{moved}")]);
    cluster.members[0].start();
    put(&cluster.members[0].client(), "key", "1").await;

    cluster.members[1..].iter().for_each(|member| member.signal(Signal::TERM));
    for number in 1..3 {
        cluster.members[number].logged(&format!("{NEEDED} {}", cluster.members[0].name)).await;
    }
    put(&cluster.members[0].client(), "key", "2").await;

    // Its advertised address leads to it again.
    let _relay = Relay::start(cluster.members[0].peer_port, moved, Connection::forward).await;
    until("a member has stopped", async || (1..3).find(|it| cluster.members[*it].exit_status().is_some())).await;
    put(&cluster.members[0].client(), "key", "3").await;
}

#[tokio::test]
async fn a_member_without_a_quorum_stops() {
    let mut cluster = start("safe-stop-alone").await;
    cluster.members[..2].iter_mut().for_each(|member| member.crash());
    until("the leader is lost", async || cluster.members[2].status().await.filter(|it| it.leader == 0)).await;

    assert!(!cluster.members[2].terminate().await.log.contains(NEEDED));
}
