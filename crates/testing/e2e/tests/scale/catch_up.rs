//! New members catch up with a large store while clients write as fast as they can.

use crate::memory::{self, MIB};
use proto::etcdserverpb::{CompactionRequest, PutRequest};
use rustix::process::Signal;
use std::time::{Duration, Instant};
use testkit::{Cluster, Log, Member, command, put_request};
use tokio::task::JoinSet;

const VALUE_BYTES: usize = 32 << 10;
const WRITERS: usize = 32;
/// The writes between two compactions.
const COMPACT_EVERY: i64 = 4_000;
const STEP_TIMEOUT: Duration = Duration::from_secs(600);

fn put(key: usize) -> PutRequest {
    put_request(format!("key/{key:08}"), vec![7; VALUE_BYTES])
}

/// Fills the store, and then overwrites its keys until the tasks are dropped.
async fn fill_and_keep_writing(member: &Member, keys: usize) -> JoinSet<()> {
    let mut writers = JoinSet::new();
    for writer in 0..WRITERS {
        let client = member.client();
        writers.spawn(async move {
            for key in (writer..keys).step_by(WRITERS).cycle() {
                // Membership changes and overload may fail a request.
                let Ok(response) = client.put(put(key)).await else { continue };
                let revision = response.header.expect("a header").revision;
                if revision % COMPACT_EVERY == 0 {
                    let _ = client.compact(CompactionRequest { revision, physical: false }).await;
                }
            }
        });
    }
    let is_filled = async || (revision(member).await? > keys as i64).then_some(());
    testkit::within("the store is filled", STEP_TIMEOUT, &mut { is_filled }).await;
    writers
}

async fn revision(member: &Member) -> Option<i64> {
    Some(member.status().await?.header?.revision)
}

fn retained_bytes(member: &Member) -> u64 {
    let files = std::fs::read_dir(member.data.join("member/log")).expect("the log exists").flatten();
    let retained = files.filter(|file| file.path().extension().is_some_and(|extension| extension == "retained"));
    retained.filter_map(|file| file.metadata().ok()).map(|metadata| metadata.len()).sum()
}

/// Starts the member, and waits until it is at most a second's worth of writes behind, after a single snapshot.
async fn join(cluster: &mut Cluster, number: usize, peers: &[usize]) {
    let pairs: Vec<String> = peers.iter().chain([&number]).map(|&peer| cluster.members[peer].pair()).collect();
    cluster.members[number].flags(&["--initial-cluster", &pairs.join(",")]);
    cluster.members[number].start();
    let (leader, member) = (&cluster.members[0], &cluster.members[number]);
    let (started, first, mut retained_most) = (Instant::now(), revision(leader).await.expect("a status"), 0);
    // The installation lasts at least until the leader retains a segment, however fast the machine is.
    member.log.with_timeout(STEP_TIMEOUT).line("applying snapshot").await;
    member.pause();
    testkit::within("a segment is retained", STEP_TIMEOUT, &mut async || (retained_bytes(leader) > 0).then_some(()))
        .await;
    member.signal(Signal::CONT);
    let mut has_caught_up = async || {
        retained_most = retained_most.max(retained_bytes(leader));
        let (own, leaders) = (revision(member).await?, revision(leader).await?);
        let per_second = (leaders - first) as f64 / started.elapsed().as_secs_f64();
        (own > first && (leaders - own) as f64 <= per_second && retained_bytes(leader) == 0).then_some(per_second)
    };
    let per_second = testkit::within("the member has caught up", STEP_TIMEOUT, &mut has_caught_up).await;
    let (rate, retained) = (per_second * VALUE_BYTES as f64 / MIB as f64, retained_most / MIB);
    println!("caught up in {:.0?} at {rate:.0} MiB/s of writes; {retained} MiB were retained", started.elapsed());
    member.logged("applied snapshot").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_learner_and_a_replacement_need_one_snapshot_under_full_load() {
    let keys = memory::number("MEGABYTES", 400) * 1_000_000 / VALUE_BYTES;
    let mut cluster = Cluster::plan("scale-catch-up", 5, &["--quota-backend-bytes", "8000000000"]);
    cluster.start_first(3).await;
    cluster.make_leader(0).await;
    let writers = fill_and_keep_writing(&cluster.members[0], keys).await;
    memory::reset_peak(&cluster.members[0]);
    let client = cluster.members[0].client();

    let add = async || client.member_add_as_learner(vec![cluster.members[3].peer_url()]).await.ok();
    let added = testkit::until("a learner is added", add).await;
    join(&mut cluster, 3, &[0, 1, 2]).await;
    client.member_remove(added.member.expect("the learner").id).await.expect("a removal");
    assert_eq!(cluster.members[3].terminate().await.log.matches("applied snapshot").count(), 1);

    let (endpoint, url) = (cluster.members[0].endpoint(), cluster.members[4].peer_url());
    let mut replace = command::new(testkit::ours("etcdctl"));
    replace.args(["--endpoints", &endpoint, "member", "replace", "m3", &url, "--name", "m5"]);
    let log = Log::new(cluster.directory.join("replace.log")).with_timeout(STEP_TIMEOUT);
    let mut replace = log.spawn(&mut replace).expect("etcdctl starts");
    log.line("ETCD_NAME").await;
    join(&mut cluster, 4, &[0, 1, 2]).await;
    let ended = tokio::task::spawn_blocking(move || log.wait_for_exit(&mut replace)).await.expect("etcdctl exits");
    assert!(ended.status.success(), "{}", ended.log);
    cluster.members[2].crash();

    drop(writers);
    memory::check("the leader", memory::peak(&cluster.members[0]), 600 * MIB);
    cluster.wait_until_consistent().await;
    assert_eq!(cluster.members[4].terminate().await.log.matches("applied snapshot").count(), 1);
}
