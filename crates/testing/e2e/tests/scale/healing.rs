//! Members with TLS and users are damaged or wiped under load. Only a supervisor acts: it restarts those that exit.

mod faults;
mod supervised;

use crate::memory::{self, MIB};
use faults::Fault;
use proto::etcdserverpb::CompactionRequest;
use std::collections::BTreeMap;
use std::io::Write;
use std::time::Instant;
use supervised::{Supervised, repair_kind};
use testkit::damage::{self, Log};
use testkit::{Cluster, Member, put_eventually};

const FILL_WRITERS: usize = 64;

/// Prints a result, even if the test runner captures the output.
fn report(line: &str) {
    std::io::stdout().write_all(format!("{line}\n").as_bytes()).expect("stdout can be written");
}

/// Overwrites one key until each member has released the start of its write-ahead log, and compacts the history.
async fn release_logs(cluster: &Cluster) {
    let oldest = |member: &Member| damage::segments(&member.data, Log::WriteAhead).remove(0);
    let (first, client) = (cluster.members.iter().map(oldest).collect::<Vec<_>>(), cluster.client());
    testkit::within("the logs are released", 5 * testkit::TIMEOUT, &mut async || {
        put_eventually(&client, "filler".to_owned(), vec![7; 1 << 20]).await;
        first.iter().all(|segment| !segment.exists()).then_some(())
    })
    .await;
    testkit::until("the history is compacted", async || {
        let revision = put_eventually(&client, "filler".to_owned(), vec![7; 0]).await;
        client.compact(CompactionRequest { revision, physical: true }).await.ok()
    })
    .await;
}

/// The seed decides the faults. Their offsets and the leader also depend on timing.
#[tokio::test(flavor = "multi_thread")]
async fn every_round_ends_with_three_equal_voters() {
    let (rounds, seed) = (memory::number("ROUNDS", 100), memory::number("SEED", 1));
    let mut rng = fastrand::Rng::with_seed(seed as u64);
    let mut supervised = Supervised::start("repair-rounds").await;
    let (started, mut counts) = (Instant::now(), BTreeMap::<String, usize>::new());
    for round in 0..rounds {
        if round == rounds / 3 {
            release_logs(&supervised.cluster).await;
        }
        let fault = Fault::draw(&mut rng);
        let leader = supervised.until_three_voters().await;
        let victim = (leader + fault.after_leader) % 3;
        println!("round {round} of seed {seed}, m{}: {fault:?}", victim + 1);
        let began = Instant::now();
        fault.inject(&mut supervised, victim).await;
        supervised.until_equal().await;
        println!("  equal after {:.1?}", began.elapsed());
    }
    let (writes, kinds) = supervised.finish().await;
    kinds.into_iter().for_each(|kind| *counts.entry(kind).or_default() += 1);
    report(&format!("{rounds} rounds in {:.0?}, {writes} writes, none lost; repairs: {counts:?}", started.elapsed()));
    assert!(rounds < 100 || counts.len() == 4, "a kind of repair has not occurred");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_member_is_a_voter_again() {
    let (megabytes, value_bytes) = (memory::number("MEGABYTES", 150), memory::number("VALUE_BYTES", 4_000));
    let mut supervised = Supervised::start("repair-large").await;
    let client = supervised.cluster.client();
    let fill = async |writer: usize| {
        for key in (writer..megabytes * 1_000_000 / value_bytes).step_by(FILL_WRITERS) {
            put_eventually(&client, format!("key/{key:08}"), vec![7; value_bytes]).await;
        }
    };
    futures_util::future::join_all((0..FILL_WRITERS).map(fill)).await;

    for is_wiped in [false, true] {
        let victim = (supervised.until_three_voters().await + 1) % 3;
        supervised.cluster.members.iter().for_each(memory::reset_peak);
        let member = &mut supervised.cluster.members[victim];
        member.crash();
        if is_wiped {
            damage::wipe(&member.data);
        } else {
            // The scrub finds this at once, and no part of the store remains usable.
            damage::flip_bit(&damage::segments(&member.data, Log::Revisions)[0], 10_000);
        }
        let started = Instant::now();
        let log = member.log.rest().with_timeout(10 * testkit::TIMEOUT);
        let repair = tokio::spawn(async move { log.line_where("a repair", |line| repair_kind(line).is_some()).await });
        supervised.until("the member is repaired", async |_: &Cluster| repair.is_finished().then_some(())).await;
        let kind = repair_kind(&repair.await.expect("the repair is logged")).expect("a kind");
        supervised.until_three_voters().await;
        let peak = |offset: usize| memory::peak(&supervised.cluster.members[(victim + offset) % 3]) / MIB;
        report(&format!(
            "{megabytes} MB, {} ({kind}): a voter after {:.1?}; peak memory {} MiB, of the others {} MiB",
            if is_wiped { "wiped" } else { "damaged store" },
            started.elapsed(),
            peak(0),
            peak(1).max(peak(2))
        ));
    }
    supervised.finish().await;
}
