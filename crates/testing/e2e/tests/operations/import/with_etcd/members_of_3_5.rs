//! The database of etcd 3.5.1 lists members as they were added. Quorate must get the true list.

use crate::import::{files, refused};
use proto::etcdserverpb::{Member, MemberListRequest};
use testkit::{Cluster, put_request, until};

async fn list(cluster: &Cluster, number: usize) -> Vec<Member> {
    let client = cluster.members[number].client();
    until("a member list", async || client.member_list(MemberListRequest { linearizable: true }).await.ok())
        .await
        .members
}

/// Adds a member as kubeadm does: as a learner that is then promoted.
async fn grow(cluster: &mut Cluster, number: usize) {
    let (client, url) = (cluster.members[0].client(), cluster.members[number].peer_url());
    let added =
        until("the learner is added", async || client.member_add_as_learner(vec![url.clone()]).await.ok()).await;
    let pairs: Vec<String> = cluster.members[..=number].iter().map(testkit::Member::pair).collect();
    cluster.members[number].flags(&["--initial-cluster", &pairs.join(",")]);
    for earlier in 0..number {
        list(cluster, earlier).await;
    }
    cluster.members[number].start();
    cluster.leader().await;
    let id = added.member.expect("a member").id;
    until("the learner is promoted", async || client.member_promote(id).await.ok()).await;
}

/// Three members of etcd 3.5.1, and a fourth that is not started. The second has got one more peer URL.
async fn grown(title: &str, flags: &[&str]) -> Cluster {
    let mut cluster =
        Cluster::plan_of(title, vec![testkit::etcd_3_5("etcd"); 4], &[&testkit::ELECTIONS, flags].concat());
    cluster.start_first(1).await;
    grow(&mut cluster, 1).await;
    grow(&mut cluster, 2).await;
    let urls = vec![cluster.members[1].peer_url(), format!("http://localhost:{}", cluster.members[1].peer_port)];
    let (client, id) = (cluster.members[0].client(), cluster.id(1).await);
    until("the URLs are updated", async || client.member_update(id, urls.clone()).await.ok()).await;
    cluster
}

#[tokio::test]
async fn after_promotions_and_an_update() {
    let mut cluster = grown("members-imported", &[]).await;
    let expected = list(&cluster, 1).await;
    for number in [2, 0] {
        cluster.members[number].terminate().await;
        cluster.members[number].program = testkit::our_program();
        cluster.members[number].start();
        cluster.leader().await;
        assert_eq!(list(&cluster, number).await, expected);
        cluster.members[number].logged("the member list in etcd's database is stale").await;
    }
    // The two have a majority only as voters.
    cluster.members[1].crash();
    cluster.leader().await;
}

#[tokio::test]
async fn in_a_snapshot() {
    let mut cluster = grown("members-snapshot", &["--snapshot-count", "1000"]).await;
    // etcd 3.5.1 keeps 5,000 entries before its snapshot.
    let load = testkit::load::Load::start(&cluster, "load", 32, &[0]);
    load.wait_for_writes(6500).await;
    load.stop().await;
    let client = cluster.members[0].client();
    let url = cluster.members[3].peer_url();
    until("the member is added", async || client.member_add(vec![url.clone()]).await.ok()).await;
    cluster.wait_for_membership().await;
    cluster.members[3].program = testkit::our_program();
    cluster.members[3].start();
    cluster.leader().await;
    assert_eq!(list(&cluster, 3).await, list(&cluster, 0).await);
    cluster.any_logged("the snapshot", |line| line.contains("sending merged snapshot")).await;
}

#[tokio::test]
async fn after_a_forced_new_cluster() {
    let mut cluster = grown("members-forced", &[]).await;
    cluster.client_of(&[0]).put(put_request("key", "")).await.expect("a put");
    // The database is then ahead of the commit index in the log.
    let database = cluster.members[0].data.join("member/snap/db");
    let has_key = async || std::fs::read(&database).ok()?.windows(5).any(|bytes| bytes == b"\x0a\x03key").then_some(());
    until("the database has the key", has_key).await;
    cluster.crash_all();
    cluster.members[0].flags(&["--force-new-cluster"]);
    cluster.members[0].start();
    let expected = list(&cluster, 0).await;
    assert_eq!(expected.len(), 1);
    cluster.members[0].terminate().await;
    cluster.members[0].arguments.pop();
    cluster.members[0].program = testkit::our_program();
    cluster.members[0].start();
    assert_eq!(list(&cluster, 0).await, expected);
}

#[tokio::test]
async fn too_many_learners_are_refused_before_the_import() {
    let mut cluster = Cluster::plan_of("members-learners", vec![testkit::etcd_3_7("etcd")], &["--max-learners", "2"]);
    cluster.start_all();
    cluster.leader().await;
    for number in [2, 3] {
        let url = format!("http://127.0.0.1:{}", cluster.ports.port(number));
        cluster.client().member_add_as_learner(vec![url]).await.expect("a learner");
    }
    let member = &mut cluster.members[0];
    member.terminate().await;
    let before = files(&member.data);
    member.program = testkit::our_program();
    member.flags(&["--max-learners", "1"]);
    assert!(refused(member).await.contains("too many learner members"));
    assert_eq!(files(&member.data), before);
}
