//! Replicas in generated folders, and members whose cluster was replaced. `install/apply/sites.rs` has the hosts.

use super::members::{NO_RECONFIG_DELAYS, join, start};
use super::{Setup, mint, plan_member, released};
use std::fs;
use testkit::{Member, until};

fn read(setup: &Setup, file: &str) -> String {
    fs::read_to_string(setup.path(&format!("cluster/{file}"))).expect("a file").trim().to_owned()
}

async fn add(setup: &mut Setup, flag: &str) -> String {
    let member = plan_member(&mut setup.cluster, "127.0.0.1");
    let output = setup.admin(&format!("etcdutl cluster add-member {member} {flag}")).await;

    let number = setup.cluster.members.len() - 1;
    setup.install(number);
    join(setup, number).await;
    output
}

#[tokio::test]
async fn the_folders_record_the_roles_and_an_application_keeps_the_replica_that_it_names() {
    let mut setup = start("setup-replica", 1).await;
    setup.admin("etcdutl cluster add-client far --prefix /app/; etcdutl cluster add-client near --prefix /app/").await;
    let output = add(&mut setup, "--replica").await;
    let [voter, replica] = [0, 1].map(|number| setup.cluster.members[number].client_url());
    assert!(output.contains(&replica) && !output.contains("even"), "{output}");

    setup.page.run(&format!("echo {replica} >cluster/near/endpoints")).await;
    setup.expect_access("near").await;
    setup.refused("etcdutl cluster remove-member m1", "m1 is the last voter").await;

    assert!(!add(&mut setup, "").await.contains("names no member"));
    assert!(read(&setup, "admin/roles.yaml").ends_with("voters: m1,m3\nreplicas: m2"));
    assert_eq!(read(&setup, "near/endpoints"), replica);
    assert!(read(&setup, "far/endpoints").contains(&voter) && !read(&setup, "far/endpoints").contains(&replica));

    // The roles decide, also if the operator works through a replica.
    setup.page.run(&format!("echo {replica} >cluster/admin/endpoints")).await;
    let output = setup.admin("etcdctl snapshot save s.db; etcdutl cluster restore s.db --output new --yes").await;
    assert!(output.contains("etcdctl member add m2 --replica"), "{output}");
    setup.page.run("test -d new/m3/data; test ! -e new/m2/data; cmp new/near/endpoints cluster/near/endpoints").await;
    setup.page.run("cmp new/admin/roles.yaml cluster/admin/roles.yaml").await;

    setup.page.run(&format!("echo {voter} >cluster/admin/endpoints")).await;
    let output = setup.admin("etcdutl cluster remove-member m2").await;
    assert!(output.contains("near/endpoints names no member"), "{output}");
    assert!(!read(&setup, "admin/roles.yaml").contains("m2"));
}

#[tokio::test]
async fn a_member_stops_for_good_when_it_meets_the_cluster_that_has_replaced_its_own() {
    let meeting = async |setup: &Setup| {
        let has_met = async || setup.admin("etcdctl doctor || true").await.contains("unknown authority").then_some(());
        until("the old voter has met it", has_met).await;
    };
    expect_replacement(start("setup-replaced", 1).await, meeting).await;
}

/// A restore keeps the peer authority of these folders. An adopted cluster without the key keeps its own too.
#[tokio::test]
async fn a_member_also_stops_if_it_trusts_the_certificates_of_its_successor() {
    let mut setup = released::plan("released").await;
    mint::client(&setup.path("hosts/m1"), "root", &setup.pair("cluster/admin"));
    setup.configure(0, NO_RECONFIG_DELAYS);
    setup.start_all().await;

    let meeting = async |setup: &Setup| drop(setup.cluster.members[0].logged("due to cluster ID mismatch").await);
    let mut setup = expect_replacement(setup, meeting).await;

    // After a rotation, it no longer trusts them.
    setup.cluster.crash_all();
    setup.page.run(". new/admin/env; etcdutl cluster rotate --force; etcdutl cluster rotate --finish --force").await;
    setup.page.run("for name in m2 m3; do cp new/$name/authority/* hosts/$name/authority; done").await;
    setup.cluster.members.iter_mut().for_each(Member::start);
    assert!(setup.cluster.members[0].ended().await.status.success());
    assert!(setup.cluster.members[0].data.join("member/replaced").exists());
}

#[tokio::test]
async fn a_restore_replaces_only_the_cluster_of_the_old_folders_and_its_predecessors() {
    let setup = start("setup-copied", 1).await;
    setup.admin("etcdctl snapshot save s.db").await;
    let restore = "etcdutl cluster restore s.db --yes --output";
    setup.admin(&format!("{restore} own; {restore} rehearsed --rehearsal m1=127.0.0.2")).await;
    setup.admin(&format!("etcdutl cluster init --output test m1=127.0.0.2; {restore} copied --admin test/admin")).await;

    setup.admin(&format!("{restore} again --admin own/admin")).await;

    let marks = ["own", "rehearsed", "copied", "again"].map(|folder| {
        let settings = fs::read_to_string(setup.path(&format!("{folder}/m1/etcd.yaml"))).expect("the settings");
        settings.matches("-replaces-").count()
    });
    assert_eq!(marks, [1, 0, 0, 2]);
}

/// `meeting` waits until the old voter has reached a member of the new cluster.
async fn expect_replacement(mut setup: Setup, meeting: impl AsyncFn(&Setup)) -> Setup {
    add(&mut setup, "--replica").await;
    setup.admin("etcdctl put key value; etcdctl snapshot save s.db").await;

    // The restored cluster has the replica's host and a new one, so the old voter keeps its quorum.
    setup.cluster.members[1].crash();
    let reused = format!("m2=127.0.0.1:{}", setup.cluster.members[1].client_port);
    let new = plan_member(&mut setup.cluster, "127.0.0.1");
    setup.admin(&format!("etcdutl cluster restore s.db --output new --yes {reused} {new}")).await;
    setup.page.run("rm -r hosts/m2; cp -r new/m2 new/m3 hosts").await;

    // Half of it replaces nothing.
    setup.cluster.members[1].start();
    meeting(&setup).await;
    setup.admin("etcdctl put key later").await;
    setup.cluster.members[2].start();

    let old = &mut setup.cluster.members[0];
    old.logged("a restored cluster has replaced this one").await;
    assert!(old.ended().await.status.success());
    let get = async || setup.try_as("../new/admin", "etcdctl get key").await.ok();
    assert_eq!(until("the restored cluster serves", get).await, "key\nvalue\n");

    setup.cluster.crash_all();
    let old = &mut setup.cluster.members[0];
    old.start();
    old.logged("data/member/replaced").await;
    assert!(old.ended().await.status.success());

    fs::remove_file(old.data.join("member/replaced")).expect("the marker");
    old.start();
    let get = async || setup.try_as("admin", "etcdctl get key").await.ok();
    assert_eq!(until("the old cluster serves again", get).await, "key\nlater\n");
    setup
}
