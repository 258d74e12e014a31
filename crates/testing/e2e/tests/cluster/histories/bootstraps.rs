//! Members that have lost their data, and whose flags begin a cluster.

use super::*;
use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::{AlarmRequest, AlarmType};

const WAITING: &str = "waiting for all initial members to confirm that this member has never run";

/// A majority is wiped, and takes `count` writes as a new cluster. Then the others return with 30 older keys.
async fn superseded(title: &str, size: u16, count: usize) -> Cluster {
    let mut cluster = start(title, size, &[]).await;
    write(&cluster.members[0], "old", 30).await;
    stop_all(&mut cluster).await;
    let majority = usize::from(size) / 2 + 1;
    for member in &mut cluster.members[..majority] {
        wipe(member);
        member.start();
    }
    write(&cluster.members[0], "new", count).await;
    cluster.start_all();
    for new in &cluster.members[..majority] {
        stops_serving(new).await;
        reports(new, usize::from(size) - majority).await;
    }
    for survivor in &cluster.members[majority..] {
        survivor.logged(APART).await;
        assert_eq!((stored(survivor, "old").await, stored(survivor, "new").await), (30, 0));
    }
    cluster
}

#[tokio::test]
async fn a_shorter_new_history_stops_and_the_survivor_can_continue() {
    let mut cluster = superseded("histories-shorter", 3, 1).await;
    cluster.crash_all();
    let survivor = &mut cluster.members[2];
    survivor.flags(&["--force-new-cluster"]);
    survivor.start();
    write(survivor, "later", 1).await;
    assert_eq!(stored(survivor, "old").await, 30);
}

#[tokio::test]
async fn a_longer_new_history_stops_until_an_operator_chooses_it() {
    let mut cluster = superseded("histories-longer", 5, SNAPSHOT_WRITES).await;
    let disarm =
        AlarmRequest { action: AlarmAction::Deactivate.into(), member_id: 0, alarm: AlarmType::Corrupt.into() };
    until("the alarm is disarmed", async || cluster.members[0].client().alarm(disarm).await.ok()).await;

    // An initial member that starts after the choice does not stop the cluster again.
    cluster.members[4].crash();
    let late = &mut cluster.members[3];
    wipe(late);
    late.start();
    write(late, "joined", 1).await;
    cluster.members[4].start();
    let late = &cluster.members[3];
    until("the marker is removed", async || (!late.data.join("member/unconfirmed").exists()).then_some(())).await;
    reports(late, 1).await;
    write(&cluster.members[0], "later", 20).await;
    assert_eq!(stored(&cluster.members[0], "new").await, SNAPSHOT_WRITES);
    assert_eq!((stored(&cluster.members[4], "old").await, stored(&cluster.members[4], "later").await), (30, 0));
}

#[tokio::test]
async fn a_member_that_joins_does_not_confirm_a_new_history() {
    let mut cluster = start("histories-joined", 3, &[]).await;
    write(&cluster.members[0], "old", 3).await;
    stop_all(&mut cluster).await;
    cluster.members[..2].iter_mut().for_each(wipe);
    cluster.members[0].start();
    let port = cluster.members[0].peer_port;
    let lists_all =
        async || http1::try_get(port, "/members").await.ok().filter(|it| it.text().matches("peerURLs").count() == 3);
    until("the first member lists all", lists_all).await;
    cluster.members[1].flags(&["--initial-cluster-state=existing"]);
    cluster.members[1].start();
    write(&cluster.members[1], "new", 1).await;
    cluster.members[2].start();
    for new in &cluster.members[..2] {
        stops_serving(new).await;
    }
    assert_eq!(stored(&cluster.members[2], "old").await, 3);
}

#[tokio::test]
async fn wiped_members_remember_that_they_have_run_until_all_are_wiped() {
    let mut cluster = start("histories-remember", 3, &[]).await;
    write(&cluster.members[0], "old", 3).await;
    cluster.wait_until_consistent().await;
    for member in &mut cluster.members[..2] {
        wipe(member);
        member.start();
        assert!(member.ended().await.log.contains("has already been bootstrapped"));
    }
    cluster.members[2].crash();
    cluster.members[..2].iter_mut().for_each(Member::start);
    for member in &cluster.members[..2] {
        member.logged("\"awaited\":\"m3\"").await;
        member.logged("ignored until all initial members have answered").await;
        assert!(member.data.join("member/first-start").exists());
    }

    wipe(&mut cluster.members[2]);
    cluster.members[2].start();
    write(&cluster.members[0], "new", 1).await;
    assert_eq!(stored(&cluster.members[0], "old").await, 0);
    assert!(!cluster.members[0].data.join("has-run").exists());
}

#[tokio::test]
async fn a_strict_start_waits_for_a_paused_survivor() {
    let mut cluster = start("histories-strict", 3, &["--strict-first-start"]).await;
    write(&cluster.members[0], "old", 3).await;
    cluster.wait_until_consistent().await;
    cluster.members[2].pause();
    for member in &mut cluster.members[..2] {
        wipe(member);
        member.clear_log();
        member.start();
    }
    for member in &cluster.members[..2] {
        member.logged(WAITING).await;
        member.logged("ignored until all initial members have answered").await;
    }
    cluster.members[2].signal(rustix::process::Signal::CONT);
    for member in &mut cluster.members[..2] {
        assert!(member.ended().await.log.contains("has already been bootstrapped"));
    }
    assert_eq!(stored(&cluster.members[2], "old").await, 3);
}

#[tokio::test]
async fn a_strict_join_waits_for_all_voters_while_there_is_no_leader() {
    let flags = [&ELECTIONS[..], &["--strict-first-start", "--strict-reconfig-check=false"]].concat();
    let mut cluster = Cluster::plan("histories-strict-join", 3, &flags);
    cluster.start_first(2).await;
    cluster.make_leader(0).await;
    cluster.members[0].client().member_add(vec![cluster.members[2].peer_url()]).await.expect("it is added");
    write(&cluster.members[1], "added", 1).await;
    let awaited = format!("\"awaited\":\"{:x}\"", cluster.id(1).await);
    cluster.members[1].pause();
    until("the leader steps down", async || cluster.members[0].status().await.filter(|it| it.leader == 0)).await;

    // For all that it knows, it has served with m2 before it lost its data, while m1 was cut off.
    cluster.members[2].start();
    cluster.members[2].logged(&awaited).await;
    cluster.members[1].signal(rustix::process::Signal::CONT);
    write(&cluster.members[2], "joined", 1).await;
}

#[tokio::test]
async fn a_forgotten_machine_does_not_stop_a_cluster_that_began_anew() {
    let mut cluster = start("histories-forgotten", 3, &[]).await;
    write(&cluster.members[0], "old", 3).await;
    stop_all(&mut cluster).await;
    // It calls in the name of the third member, from other ports.
    let [client, peer] = [6, 7].map(|number| cluster.ports.port(number));
    let mut forgotten = Member::new("forgotten", testkit::our_program(), &cluster.directory, client, peer);
    forgotten.add_identity_flags();
    forgotten.flags(&crate::SHORT);
    damage::copy(&cluster.members[2].data, &forgotten.data);
    cluster.members.iter_mut().for_each(wipe);
    cluster.start_all();
    cluster.leader().await;

    forgotten.start();
    forgotten.logged(APART).await;
    for member in &cluster.members {
        write(member, "new", 1).await;
        reports(member, 0).await;
    }
    cluster.members[0].logged("they serve separate data").await;
    assert_eq!((stored(&forgotten, "old").await, stored(&forgotten, "new").await), (3, 0));
}

#[tokio::test]
async fn a_member_that_has_missed_an_export_and_an_import_catches_up() {
    let mut cluster = start("histories-round-trip", 3, &[]).await;
    stop_all(&mut cluster).await;
    for member in &mut cluster.members[..2] {
        export(member);
        member.start();
    }
    write(&cluster.members[0], "missed", 1).await;
    cluster.members[2].start();
    write(&cluster.members[2], "later", 1).await;
    assert!(!cluster.members[2].terminate().await.log.contains(APART));
}

#[tokio::test]
async fn an_imported_member_does_not_take_over_a_shorter_new_history() {
    let mut cluster = start("histories-imported", 3, &[]).await;
    write(&cluster.members[0], "old", 30).await;
    stop_all(&mut cluster).await;
    for member in &mut cluster.members {
        export(member);
        // The cluster now looks like one that has begun on etcd.
        std::fs::remove_file(member.data.join("member/lineage")).expect("the record exists");
        member.start();
    }
    write(&cluster.members[0], "old", 1).await;
    stop_all(&mut cluster).await;
    let old = cluster.directory.join("old");
    damage::copy(&cluster.members[2].data, &old);
    cluster.members.iter_mut().for_each(wipe);
    cluster.start_all();
    cluster.wait_for_membership().await;
    write(&cluster.members[0], "new", 1).await;
    stop_all(&mut cluster).await;

    damage::copy(&old, &cluster.members[2].data);
    cluster.members[1..].iter_mut().for_each(Member::start);
    cluster.members[1].logged(APART).await;
    cluster.members[0].start();
    write(&cluster.members[0], "new", 2).await;
    assert_eq!((stored(&cluster.members[0], "old").await, stored(&cluster.members[0], "new").await), (0, 2));
    assert_eq!((stored(&cluster.members[2], "old").await, stored(&cluster.members[2], "new").await), (30, 0));
}

#[tokio::test]
async fn a_removal_in_a_former_history_does_not_count() {
    let mut cluster = start("histories-removed", 3, &["--strict-reconfig-check=false"]).await;
    let id = cluster.id(0).await;
    cluster.make_leader(2).await;
    cluster.members[2].client().member_remove(id).await.expect("m1 is removed");
    cluster.members[0].ended().await;
    stop_all(&mut cluster).await;
    let old = cluster.directory.join("old");
    damage::copy(&cluster.members[2].data, &old);
    cluster.members.iter_mut().for_each(wipe);
    cluster.start_all();
    cluster.leader().await;
    cluster.wait_for_membership().await;
    stop_all(&mut cluster).await;

    damage::copy(&old, &cluster.members[2].data);
    cluster.members[2].start();
    cluster.members[0].start();
    cluster.members[0].logged(APART).await;
    cluster.members[1].start();
    write(&cluster.members[0], "new", 1).await;
}

/// A new single member is unconfirmed, so a claim alone must not stop it.
#[tokio::test]
async fn a_forged_request_is_refused_and_stops_nothing() {
    let cluster = start("histories-forged", 1, &[]).await;
    let member = &cluster.members[0];
    let cluster_id = format!("{:x}", member.status().await.and_then(|it| it.header).expect("it runs").cluster_id);
    let own_url = member.peer_url();
    let headers = [
        ("x-server-from", "77"),
        ("x-etcd-cluster-id", &cluster_id),
        ("x-server-version", "3.7.0"),
        ("x-peerurls", &own_url),
        ("x-quorate-history", "77 1 1 1 - 99.9.99,1.1234"),
    ];
    let answer = http1::ask(member.peer_port, http1::request("GET", "/raft/stream/message/77", &headers, "")).await;
    assert_eq!(answer.text().trim(), "history mismatch");
    reports(member, 1).await;
    write(member, "later", 50).await;
    assert!(member.data.join("member/unconfirmed").exists());
}
