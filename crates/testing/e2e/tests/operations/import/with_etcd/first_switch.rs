//! A cluster with users and an old release of etcd gets its first member of Quorate only while it is stopped.

use crate::import::{files, refused};
use quorate_client::{Client, Config, Credentials};
use std::path::PathBuf;
use testkit::{Cluster, Member, command, etcd_3_5, etcd_3_7, our_program, ours, until};

const CAUSE: &str = "runs etcd 3.5.1, which checks permissions differently";
const UPGRADE: &str = "Upgrade all members of etcd to 3.5.33";

/// Three members of etcd with a key and the user root, and a fourth member that is not added.
async fn with_users(title: &str, etcd: PathBuf) -> Cluster {
    let mut cluster = Cluster::plan_of(title, vec![etcd; 4], &["--bcrypt-cost=4", "--strict-reconfig-check=false"]);
    cluster.start_first(3).await;
    cluster.make_leader(2).await;

    let client = cluster.client_of(&[2]);
    client.kv().put("name", "joe").await.expect("a write");
    client.user_add("root", "secret").await.expect("a user");
    client.user_grant_role("root", "root").await.expect("a role");
    client.auth_enable().await.expect("authentication");
    for member in &cluster.members[..3] {
        serves(member).await;
    }
    cluster
}

fn root(member: &Member) -> Client {
    Client::new(Config::to([member.endpoint()]).with_credentials(Credentials::user("root", "secret")))
        .expect("a client")
}

async fn serves(member: &Member) {
    let stored = until("the member serves root", async || root(member).kv().get("name").await.ok()).await;
    assert_eq!(stored.expect("the key").value, "joe");
}

async fn switch(member: &mut Member) {
    member.terminate().await;
    member.program = our_program();
    member.start();
    serves(member).await;
}

#[tokio::test]
async fn an_import_is_refused_until_all_members_have_stopped() {
    let mut cluster = with_users("first-switch", etcd_3_5("etcd")).await;
    let mut status = command::new(ours("etcdctl"));
    status.args(["migration", "status", "--user=root:secret", "--command-timeout=40s", "--endpoints"]);
    let status = command::run(status.arg(cluster.members[0].endpoint()), b"");
    let text = String::from_utf8_lossy(&status.stdout);
    assert!(!status.status.success() && text.contains("or switch with all members stopped"), "{text}");

    // The peers are known from the data, whatever the flags say.
    let member = &mut cluster.members[0];
    member.terminate().await;
    let before = files(&member.data);
    member.program = our_program();
    member.flags(&["--initial-cluster", &member.pair()]);
    let output = refused(member).await;
    assert!([CAUSE, UPGRADE, "or stop all members"].iter().all(|part| output.contains(part)), "{output}");
    assert_eq!(files(&member.data), before);

    // One running member is enough, also without a quorum.
    cluster.members[1].terminate().await;
    assert!(refused(&mut cluster.members[0]).await.contains(CAUSE));

    cluster.members[2].terminate().await;
    for member in &mut cluster.members[..3] {
        member.program = our_program();
        member.start();
    }
    for member in &cluster.members[..3] {
        serves(member).await;
    }
}

#[tokio::test]
async fn a_cluster_that_is_mixed_already_restarts_and_switches_the_rest() {
    let mut cluster = with_users("first-switch-mixed", etcd_3_5("etcd")).await;
    cluster.terminate_all().await;
    cluster.members[0].program = our_program();
    cluster.members[0].start();
    cluster.members[0].logged("took over the data of an etcd member").await;
    cluster.members[0].terminate().await;

    cluster.members[1..3].iter_mut().for_each(Member::start);
    serves(&cluster.members[1]).await;
    cluster.members[0].start();
    serves(&cluster.members[0]).await;

    switch(&mut cluster.members[1]).await;
}

#[tokio::test]
async fn a_new_member_is_refused_too() {
    let mut cluster = with_users("first-switch-join", etcd_3_5("etcd")).await;
    let added = root(&cluster.members[2]).member_add_as_learner(vec![cluster.members[3].peer_url()]).await;
    let remove = format!("etcdctl member remove {:x}", added.expect("a learner").member.expect("its entry").id);
    for member in &cluster.members[..3] {
        serves(member).await;
    }

    cluster.members[3].program = our_program();
    for _ in 0..2 {
        let output = refused(&mut cluster.members[3]).await;
        assert!([CAUSE, UPGRADE, &remove].iter().all(|part| output.contains(part)), "{output}");
    }
}

#[tokio::test]
async fn a_current_release_switches_live() {
    let mut cluster = with_users("first-switch-current", etcd_3_7("etcd")).await;
    switch(&mut cluster.members[0]).await;
}
