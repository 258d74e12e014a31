//! A member that has learned of its removal serves no client without a quorum. No other member is kept from starting.

use crate::SHORT;
use crate::records::NO_QUORUM;
use std::time::Duration;
use testkit::{Cluster, Member, put_request, until};

/// Starts the member while its peers are down, and returns whether it answers after twice the usual wait.
async fn answers_alone(member: &mut Member) -> bool {
    member.flags(&SHORT);
    let log = member.log.rest();
    member.start();
    let client = member.client().with_timeout(Some(Duration::from_secs(1) + 6 * crate::SHORT_ELECTION));
    tokio::select! {
        _ = log.line(NO_QUORUM) => {}
        _ = until("it reports the missing quorum, or exits", async || member.exit_status()) => {}
    }
    client.status().await.is_ok()
}

/// Only a member that knows of its publication answers alone. The log records that commit with the next entry.
async fn put_at(member: &Member) {
    member.client().put(put_request("k", "")).await.unwrap();
}

#[tokio::test]
async fn a_removed_member_that_restarts_alone_refuses_clients() {
    // A member that was down has only the report of a peer.
    for is_down in [false, true] {
        let mut cluster = Cluster::start("removed-alone", 3, &["--strict-reconfig-check=false"]).await;
        cluster.make_leader(0).await;
        let id = cluster.id(2).await;
        put_at(&cluster.members[2]).await;
        if is_down {
            cluster.members[2].crash();
        }
        cluster.members[0].client().member_remove(id).await.unwrap();
        cluster.start_all();
        assert_eq!(cluster.members[2].ended().await.status.code(), Some(0));
        cluster.crash_all();
        assert!(!answers_alone(&mut cluster.members[2]).await);
    }
}

#[tokio::test]
async fn a_quorum_ends_the_effect_of_a_false_report() {
    let mut cluster = Cluster::start("removed-falsely", 3, &SHORT).await;
    cluster.kill_all_when_durable().await;
    cluster.members[2].flags(&["--force-new-cluster"]);
    cluster.members[2].start();
    cluster.leader().await;
    for member in &mut cluster.members[..2] {
        member.start();
        member.ended().await;
    }
    cluster.crash_all();

    let marker = cluster.members[0].data.join("member/removed");
    assert!(marker.exists());
    cluster.members[..2].iter_mut().for_each(Member::start);
    cluster.leader().await;
    until("the marker is deleted", async || (!marker.exists()).then_some(())).await;
    put_at(&cluster.members[0]).await;
    cluster.kill_all_when_durable().await;
    cluster.members[0].start();
    until("it answers alone", async || cluster.members[0].status().await).await;
}
