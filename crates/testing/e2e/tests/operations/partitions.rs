//! The histories of five members that run on both sides of a partition.

mod network;
#[cfg(feature = "all")]
mod timed;

use crate::inspect::support::{Ran, run};
use network::Five;
use proto::etcdserverpb::RangeRequest;
use std::time::Duration;
use testkit::load::{Load, expect_all};
use testkit::{Cluster, ELECTION, Member, command, damage, ours, put_request, until};

const APART: &str = "a member has another history";
/// A side that can elect a leader does so within this time.
const ELECTED: Duration = ELECTION.saturating_mul(3);

async fn try_put(member: &Member, key: &'static str) -> Result<(), quorate_client::Error> {
    let put = put_request(key, key.repeat(1000));
    member.client().with_timeout(Some(ELECTED)).put(put).await.map(drop)
}

/// Writes a key with a value that spans sectors, and by which a test finds the entry in a log.
async fn mark(member: &Member, key: &'static str) {
    until("a put succeeds", async || try_put(member, key).await.ok()).await;
}

async fn read(member: &Member, key: &'static str) -> Result<bool, quorate_client::Error> {
    let range = RangeRequest { key: key.into(), serializable: true, ..RangeRequest::default() };
    Ok(member.client().range(range).await?.count == 1)
}

/// Whether the key is in the member's own store.
async fn has(member: &Member, key: &'static str) -> bool {
    until("a read succeeds", async || read(member, key).await.ok()).await
}

async fn stops_serving(member: &Member) {
    let is_stopped = |error: &quorate_client::Error| error.has_message("etcdserver: corrupt cluster");
    until("it stops serving", async || read(member, "key").await.err().filter(is_stopped)).await;
}

async fn logged(members: &[Member], text: &str) {
    for member in members {
        member.logged(text).await;
    }
}

fn wipe(member: &mut Member) {
    member.crash();
    damage::wipe(&member.data);
}

/// Runs `etcdutl` in the directory that has the data directories.
async fn etcdutl(cluster: &Cluster, line: &str) -> Ran {
    let mut etcdutl = command::new(ours("etcdutl"));
    etcdutl.args(line.split(' ')).current_dir(&cluster.directory);
    run(etcdutl).await
}

#[tokio::test]
async fn partitions_and_elections_leave_one_history() {
    let mut five = Five::start("partitions-healthy", &[]).await;
    let load = Load::start(&five, "load", 4, &[4]);
    for minority in [&[0, 1], &[2, 3]] {
        five.make_leader(minority[0]).await;
        five.cut_off(minority);
        load.wait_for_writes(100).await;
        five.heal();
    }
    expect_all(&five.members[4].client(), "load", &load.stop().await).await;
    five.wait_until_consistent().await;
    assert!(five.terminate_all().await.iter().all(|member| !member.log.contains(APART)));
}

#[tokio::test]
async fn a_wiped_majority_stops_when_the_partition_ends() {
    let mut five = Five::start("partitions-wiped", &[]).await;
    mark(&five.members[0], "old").await;
    five.wait_until_consistent().await;
    five.cut_off(&[3, 4]);
    five.members[..3].iter_mut().for_each(wipe);
    five.run(0..3);
    mark(&five.members[0], "new").await;
    five.heal();

    logged(&five.members, APART).await;
    for new in &five.members[..3] {
        stops_serving(new).await;
    }
    for survivor in &five.members[3..] {
        assert_eq!((has(survivor, "old").await, has(survivor, "new").await), (true, false));
    }
    five.crash_all();
    let compared = etcdutl(&five, "compare m1 m2 m3 m4 m5").await;
    compared.expect(1, &["two histories", "No revision is known to be shared"]);
}

#[tokio::test]
async fn a_running_minority_keeps_the_writes_that_a_rollback_has_lost() {
    let mut five = Five::start("partitions-rolled-back", &[]).await;
    five.wait_until_consistent().await;
    five.cut_off(&[1, 2]);
    let image = five.directory.join("image");
    five.members[0].terminate().await;
    damage::copy(&five.members[0].data, &image);
    five.run([0]);
    for keeper in &five.members[3..] {
        mark(keeper, "lost").await;
    }

    five.members[0].crash();
    five.cut_off(&[3, 4]);
    damage::copy(&image, &five.members[0].data);
    five.run([0]);
    let load = Load::start(&five, "load", 4, &[1]);
    load.wait_for_writes(100).await;
    five.heal();

    logged(&five.members, APART).await;
    load.wait_for_writes(50).await;
    expect_all(&five.members[1].client(), "load", &load.stop().await).await;
    assert!(!has(&five.members[1], "lost").await);
    for keeper in &five.members[3..] {
        assert!(has(keeper, "lost").await);
    }
}
