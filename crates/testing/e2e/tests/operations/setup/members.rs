//! `add-member`, and members that lose their data.

use super::{Setup, plan_member};
use proto::etcdserverpb::MemberListRequest;
use rustix::process::Signal;
use testkit::{damage, until};

/// Changes of the membership otherwise wait for five or ten seconds.
pub(super) const NO_RECONFIG_DELAYS: &str = "strict-reconfig-check: false\nauto-rejoin-interval: 0s\n";

pub(super) async fn start(title: &str, count: usize) -> Setup {
    let mut setup = Setup::plan(title, &vec!["127.0.0.1"; count], "").await;
    (0..count).for_each(|number| setup.configure(number, NO_RECONFIG_DELAYS));
    setup.settings += NO_RECONFIG_DELAYS;
    setup.start_all().await;
    setup
}

/// Starts a member, and waits until it votes. Returns its id.
pub(super) async fn join(setup: &mut Setup, number: usize) -> u64 {
    let member = &mut setup.cluster.members[number];
    member.start();
    // A learner refuses this call.
    let list = async || member.client().member_list(MemberListRequest { linearizable: true }).await.ok();
    until("the member votes", list).await.header.expect("a header").member_id
}

#[tokio::test]
async fn an_interrupted_addition_is_repeated() {
    let mut setup = start("setup-add", 1).await;
    let add = format!("etcdutl cluster add-member {}", plan_member(&mut setup.cluster, "127.0.0.1"));
    // The command is interrupted after it has added the learner.
    let learner =
        setup.cluster.members[0].client().member_add_as_learner(vec![setup.cluster.members[1].peer_url()]).await;
    setup.admin(&add).await;
    // An editor may add this marker, which would end the document in the middle of `etcd.yaml`.
    setup.page.run("sed -i '1i ---' cluster/admin/common.yaml").await;
    setup.admin(&format!("rm -r cluster/m2; {add}")).await;
    setup.install(1);
    assert_eq!(join(&mut setup, 1).await, learner.expect("a learner").member.expect("a member").id);
    assert_eq!(setup.admin("etcdctl endpoint health").await.matches("is healthy").count(), 2);

    let (used, free) = (setup.cluster.members[1].client_port, setup.cluster.ports.port(4));
    for (member, cause) in
        [(format!("m2=127.0.0.1:{free}"), "used twice"), (format!("m3=127.0.0.1:{used}"), "would both use")]
    {
        setup.refused(&format!("etcdutl cluster add-member --output new {member}"), cause).await;
    }
    assert_eq!(setup.admin("test ! -e new; etcdctl member list").await.lines().count(), 2);
}

#[tokio::test]
async fn wiped_members_rejoin_also_after_the_cluster_has_grown() {
    let mut setup = start("setup-rejoin", 3).await;
    setup.cluster.make_leader(0).await;
    setup.admin("etcdctl put key value").await;
    wipe_and_rejoin(&mut setup, 1).await;

    let member = plan_member(&mut setup.cluster, "127.0.0.1");
    setup.admin(&format!("etcdutl cluster add-member {member}")).await;
    let finding = setup.expect_finding("", "not-started").await;
    assert!(finding.contains("m4 (member "), "{finding}");
    setup.install(3);
    join(&mut setup, 3).await;
    // The configuration of m3 lacks m4, and that of m4 is for joining.
    wipe_and_rejoin(&mut setup, 2).await;
    wipe_and_rejoin(&mut setup, 3).await;
    assert_eq!(setup.admin("etcdctl member list").await.matches(", started,").count(), 4);
}

async fn wipe_and_rejoin(setup: &mut Setup, number: usize) {
    setup.cluster.wait_for_membership().await;
    let old = setup.cluster.id(number).await;
    setup.cluster.members[number].crash();
    damage::wipe(&setup.cluster.members[number].data);
    assert_ne!(join(setup, number).await, old);
    let client = setup.cluster.members[number].client();
    assert_eq!(client.kv().get("key").await.expect("a read").expect("the key").value, "value");
    assert!(client.auth_status().await.expect("a status").enabled);
}

#[tokio::test]
async fn the_folders_follow_a_cluster_that_grows_from_one_member_and_shrinks() {
    let mut setup = start("setup-grown", 1).await;
    setup.admin("etcdctl put key value").await;
    let mut last = 0;
    for number in 1..3 {
        let member = plan_member(&mut setup.cluster, "127.0.0.1");
        setup.admin(&format!("etcdutl cluster add-member {member}")).await;
        setup.install(number);
        last = join(&mut setup, number).await;
    }
    let finding = "--initial-cluster lists no other member";
    setup.refused("etcdctl doctor --production", finding).await;

    // The first host loses its disk, and gets its folder again.
    setup.cluster.make_leader(1).await;
    setup.cluster.wait_for_membership().await;
    setup.cluster.members[0].crash();
    setup.page.run("rm -r hosts/m1").await;
    setup.install(0);
    join(&mut setup, 0).await;
    assert!(setup.cluster.members[0].client().kv().get("key").await.expect("a read").is_some());
    let report = setup.try_as("admin", "etcdctl doctor --production").await.expect_err("there is no backup");
    assert!(!report.contains(finding), "{report}");

    setup.cluster.members[1].client().member_remove(last).await.expect("a removal");
    assert!(setup.admin("etcdutl cluster renew").await.contains("m3 is skipped"));
    let endpoints = setup.admin("cat cluster/admin/endpoints").await;
    assert_eq!(endpoints.trim(), [0, 1].map(|number| setup.cluster.members[number].client_url()).join(","));
}

#[tokio::test]
async fn a_majority_from_renewed_folders_does_not_begin_an_empty_cluster() {
    let mut setup = start("setup-majority", 3).await;
    setup.admin("etcdutl cluster renew").await;
    setup.cluster.crash_all();
    setup.page.run("rm -r hosts/m1 hosts/m2").await;
    for number in 0..2 {
        setup.install(number);
        setup.cluster.members[number].start();
    }
    for member in &setup.cluster.members[..2] {
        member.logged("waiting to rejoin the cluster").await;
        assert!(!member.data.join("member").exists());
    }
}

#[tokio::test]
async fn a_majority_without_data_waits_for_the_paused_survivor() {
    let mut setup = start("setup-strict", 3).await;
    setup.cluster.wait_for_membership().await;
    setup.admin("etcdctl put key value").await;
    testkit::appears(&setup.cluster.members[2].client(), "key").await;
    setup.cluster.members[2].pause();
    for member in &mut setup.cluster.members[..2] {
        member.crash();
        damage::wipe(&member.data);
    }
    setup.cluster.members[..2].iter_mut().for_each(testkit::Member::start);
    for member in &setup.cluster.members[..2] {
        let is_waiting = |line: &str| {
            line.contains("waiting for all initial members to confirm that this member has never run")
                && serde_json::from_str::<serde_json::Value>(line)
                    .is_ok_and(|it| it["awaited"].to_string().contains("m3"))
        };
        member.log.line_where("the member waits for m3", is_waiting).await;
    }
    setup.try_as("admin", "ETCDCTL_COMMAND_TIMEOUT=1s etcdctl put other value").await.expect_err("no member serves");

    // They learn that they have run, and cannot rejoin without a quorum.
    setup.cluster.members[2].signal(Signal::CONT);
    for member in &mut setup.cluster.members[..2] {
        let knows = |line: &str| ["already been bootstrapped", "waiting to rejoin"].iter().any(|it| line.contains(it));
        member.log.line_where("the member knows that it has run", knows).await;
    }
    setup.cluster.crash_all();
    setup.configure(2, "force-new-cluster: true\n");
    let survivor = &mut setup.cluster.members[2];
    survivor.start();
    assert_eq!(testkit::appears(&survivor.client(), "key").await.value, "value");
    assert_eq!(survivor.client().kv().get("other").await.expect("a read"), None);
}
