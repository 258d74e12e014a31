//! Members that begin again, with an empty directory or a backup.

use super::*;
use crate::inspect::support::etcdctl;
use testkit::damage::Log;

const HAS_RUN: &str = "has already been bootstrapped";

/// m5 is cut off with the last copy, and the others are wiped. The first `told` of them have reached it before.
async fn wait_for_the_survivor(title: &str, flags: &[&str], told: usize) -> Five {
    let mut five = Five::start(title, flags).await;
    mark(&five.members[4], "old").await;
    five.members[..4].iter_mut().for_each(wipe);
    for member in &mut five.members[..told] {
        member.start();
        assert!(member.ended().await.log.contains(HAS_RUN));
    }
    five.cut_off(&[4]);
    five.members[..4].iter_mut().for_each(testkit::Member::clear_log);
    five.run(0..4);
    logged(&five.members[..2], "\"awaited\":\"m5\"").await;
    logged(&five.members, "no leader").await;
    acknowledge_nothing(&five.members).await;
    five
}

#[tokio::test]
async fn a_strict_majority_waits_for_the_only_survivor() {
    let mut five = wait_for_the_survivor("partitions-strict", &["--strict-first-start"], 0).await;
    five.heal();
    for member in &mut five.members[..4] {
        assert!(member.ended().await.log.contains(HAS_RUN));
    }
    assert!(has(&five.members[4], "old").await);
}

/// Two members are the fewest that leave the others without a quorum.
#[tokio::test]
async fn members_remember_that_they_have_run_while_the_survivor_is_forced() {
    let mut five = wait_for_the_survivor("partitions-remember", &[], 2).await;
    five.members[4].crash();
    five.members[4].flags(&["--force-new-cluster"]);
    five.run([4]);
    let load = load_at(&five.members[4]).await;
    acknowledge_nothing(&five.members[..4]).await;

    five.heal();
    for member in &mut five.members[..4] {
        member.ended().await;
    }
    expect_load(load, &five.members[4..]).await;
    assert!(has(&five.members[4], "old").await);
}

#[tokio::test]
async fn the_first_member_of_a_grown_cluster_splits_it_neither_by_a_repair_nor_by_a_wipe() {
    let mut five = Five::plan("partitions-grown", &[UNCHECKED, "--max-learners=2"]).await;
    five.start_first(1).await;
    let spare = add_learner(&five, spare_url(&five)).await;
    for number in 1..5 {
        five.make_leader(0).await;
        let id = add_learner(&five, five.members[number].peer_url()).await;
        let pairs = five.members[..=number].iter().map(Member::pair).collect::<Vec<_>>().join(",");
        let flag = format!("--initial-cluster={pairs},spare={}", spare_url(&five));
        five.members[number].flags(&[&flag]);
        five.run([number]);
        until("it is promoted", async || five.members[0].client().member_promote(id).await.ok()).await;
        five.wait_for_membership().await;
    }
    five.client().member_remove(spare).await.expect("a removal");
    five.wait_for_membership().await;
    let before = roles(&five.members[0]).await;

    // The replay has a lower limit, and no peer can correct it.
    five.cut_off(&[0]);
    let load = load_at(&five.members[4]).await;
    let first = &mut five.members[0];
    first.terminate().await;
    first.arguments.retain(|argument| argument != "--max-learners=2");
    let (file, offset) = damage::find(&first.data, Log::Revisions, b"peerURLs");
    damage::flip_bit(&file, offset);
    five.run([0]);
    logged(&five.members[..1], "store-from-log").await;
    refuse_writes(&five.members[..1]).await;
    assert_eq!(roles(&five.members[0]).await, before);
    five.heal();
    expect_load(load, &five.members).await;
    five.wait_until_consistent().await;

    // Alone, it cannot know of its peers. One of them suffices to stop it, even without a quorum.
    five.cut_off(&[0]);
    wipe(&mut five.members[0]);
    five.run([0]);
    mark(&five.members[0], "new").await;
    five.cut_off(&[0, 1]);
    stops_serving(&five.members[0]).await;
    mark(&five.members[4], "old").await;
    five.heal();
    logged(&five.members[1..], APART).await;
    for member in &five.members[1..] {
        mark(member, "last").await;
        assert_eq!((has(member, "old").await, has(member, "new").await), (true, false));
    }
    stops_serving(&five.members[0]).await;
}

#[tokio::test]
async fn auto_rejoin_undoes_no_step_of_a_rolling_restore() {
    const TITLE: &str = "partitions-restore";
    let mut five = Five::start(TITLE, &REJOIN).await;
    mark(&five.members[0], "saved").await;
    let save = format!("snapshot save {}", five.directory.join("backup.db").display());
    etcdctl(&five.members[0], &save).await.expect(0, &[]);
    mark(&five.members[0], "unsaved").await;
    let pairs = five.members.iter().map(Member::pair).collect::<Vec<_>>().join(",");
    let restore = async |five: &mut Five, number: usize| {
        let member = &mut five.members[number];
        wipe(member);
        let own =
            format!("--name {0} --data-dir {0} --initial-advertise-peer-urls {1}", member.name, member.peer_url());
        let line =
            format!("snapshot restore backup.db {own} --initial-cluster {pairs} --initial-cluster-token {TITLE}");
        etcdutl(five, &line).await.expect(0, &[]);
        five.run([number]);
    };

    // Two restored members meet a leader that could replace them.
    five.cut_off(&[0, 1]);
    restore(&mut five, 0).await;
    restore(&mut five, 1).await;
    let load = load_at(&five.members[4]).await;
    five.heal();
    logged(&five.members, APART).await;
    acknowledge_nothing(&five.members[..2]).await;
    expect_load(load, &five.members[2..]).await;

    // A restored majority meets the last copies of the later writes.
    five.cut_off(&[3, 4]);
    restore(&mut five, 2).await;
    mark(&five.members[0], "restored").await;
    five.heal();
    refuse_writes(&five.members[3..]).await;
    for keeper in &five.members[3..] {
        assert_eq!((has(keeper, "later").await, has(keeper, "restored").await), (true, false));
    }

    restore(&mut five, 3).await;
    restore(&mut five, 4).await;
    for member in &five.members {
        mark(member, "last").await;
        assert!(has(member, "saved").await && has(member, "restored").await && !has(member, "unsaved").await);
    }
}
