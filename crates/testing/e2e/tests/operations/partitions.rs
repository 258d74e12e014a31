//! The histories of five members that run on both sides of a partition.

use crate::inspect::relays::{Fault, Rule, behind_relays, sender};
use proto::etcdserverpb::{PutRequest, RangeRequest};
use testkit::load::{Load, expect_all};
use testkit::{Cluster, ELECTIONS, Member, damage, until};
use tokio::sync::watch;

const APART: &str = "a member has another history";

struct Network {
    rule: watch::Sender<Rule>,
    senders: Vec<String>,
}

impl Network {
    /// Separates the `minority` from the others. A request that names no sender reaches only the others.
    fn cut_off(&self, minority: &'static [usize]) {
        let senders = self.senders.clone();
        _ = self.rule.send_replace(Box::new(move |to, head| {
            let is_from_minority = minority.iter().any(|&from| head.contains(&senders[from]));
            if minority.contains(&to) == is_from_minority { Fault::None } else { Fault::Reset }
        }));
    }
}

async fn start(title: &str) -> (Cluster, Network) {
    let flags = [&ELECTIONS[..], &["--snapshot-count=20", "--snapshot-catchup-entries=5"]].concat();
    let (cluster, rule) = behind_relays(Cluster::plan(title, 5, &flags)).await;
    let mut senders = Vec::new();
    for number in 0..5 {
        senders.push(sender(&cluster, number).await);
    }
    cluster.wait_for_membership().await;
    (cluster, Network { rule, senders })
}

async fn put(member: &Member, key: &'static str) {
    let put = PutRequest { key: key.into(), ..PutRequest::default() };
    until("a put succeeds", async || member.client().put(put.clone()).await.ok()).await;
}

/// Whether the key is in the member's own store.
async fn has(member: &Member, key: &'static str) -> Result<bool, client::Error> {
    let range = RangeRequest { key: key.into(), serializable: true, ..RangeRequest::default() };
    Ok(member.client().range(range).await?.count == 1)
}

async fn expect_apart(members: &[Member]) {
    for member in members {
        until(APART, async || member.output().contains(APART).then_some(())).await;
    }
}

#[tokio::test]
async fn partitions_and_elections_leave_one_history() {
    let (cluster, network) = start("partitions-healthy").await;
    let load = Load::start(&cluster, "load", 4, &[4]);
    for minority in [&[0, 1], &[2, 3]] {
        cluster.make_leader(minority[0]).await;
        network.cut_off(minority);
        load.wait_for_writes(100).await;
        network.cut_off(&[]);
    }
    expect_all(&cluster.members[4].client(), "load", &load.stop().await).await;
    cluster.wait_until_consistent().await;
    assert!(cluster.members.iter().all(|member| !member.output().contains(APART)));
}

#[tokio::test]
async fn a_wiped_majority_stops_when_the_partition_ends() {
    let (mut cluster, network) = start("partitions-wiped").await;
    put(&cluster.members[0], "old").await;
    cluster.wait_until_consistent().await;
    network.cut_off(&[3, 4]);
    for member in &mut cluster.members[..3] {
        member.kill();
        damage::wipe(&member.data);
    }
    cluster.start_all();
    put(&cluster.members[0], "new").await;
    network.cut_off(&[]);

    expect_apart(&cluster.members).await;
    for new in &cluster.members[..3] {
        let is_stopped = |error: &client::Error| error.has_message("etcdserver: corrupt cluster");
        until("it stops serving", async || has(new, "new").await.err().filter(is_stopped)).await;
    }
    for survivor in &cluster.members[3..] {
        assert_eq!((has(survivor, "old").await.unwrap(), has(survivor, "new").await.unwrap()), (true, false));
    }
}

#[tokio::test]
async fn a_running_minority_keeps_the_writes_that_a_rollback_has_lost() {
    let (mut cluster, network) = start("partitions-rolled-back").await;
    cluster.wait_until_consistent().await;
    network.cut_off(&[1, 2]);
    let image = cluster.directory.join("image");
    cluster.members[0].terminate().await;
    damage::copy(&cluster.members[0].data, &image);
    cluster.members[0].start();
    for keeper in &cluster.members[3..] {
        put(keeper, "lost").await;
    }

    cluster.members[0].kill();
    network.cut_off(&[3, 4]);
    damage::copy(&image, &cluster.members[0].data);
    cluster.members[0].start();
    let load = Load::start(&cluster, "load", 4, &[1]);
    load.wait_for_writes(100).await;
    network.cut_off(&[]);

    expect_apart(&cluster.members).await;
    load.wait_for_writes(50).await;
    expect_all(&cluster.members[1].client(), "load", &load.stop().await).await;
    assert!(!has(&cluster.members[1], "lost").await.unwrap());
    for keeper in &cluster.members[3..] {
        assert!(has(keeper, "lost").await.unwrap());
    }
}
