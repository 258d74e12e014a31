//! The memory of the archiver, with a large database, full load and an outage of its store.

use crate::memory;
use proto::etcdserverpb::CompactionRequest;
use quorate_client::Client;
use std::time::Duration;
use testkit::archiver::{Archiver, toggle_outage};
use testkit::{Process, command, ours};
use tokio::task::JoinSet;

const VALUE_BYTES: usize = 32 << 10;
const WRITERS: usize = 16;
const PEAK_BYTES_MAX: u64 = 100_000_000;
const STEP_TIMEOUT: Duration = Duration::from_secs(600);

/// Writes each key once, as fast as possible, with a value that cannot be compressed. Returns the last revision.
async fn write(client: &Client, keys: usize, value_bytes: usize) -> i64 {
    let mut writers = JoinSet::new();
    for writer in 0..WRITERS {
        let kv = client.kv();
        writers.spawn(async move {
            let (mut value, mut revision) = (vec![0; value_bytes], 0);
            for key in (writer..keys).step_by(WRITERS) {
                fastrand::fill(&mut value);
                revision = kv.put(format!("{value_bytes}/{key:08}"), &value).await.expect("a put");
            }
            revision
        });
    }
    writers.join_all().await.into_iter().max().expect("a writer")
}

async fn check(archiver: &Archiver, revision: i64, what: &str) {
    let mut is_stored = async || (archiver.metric("restorable_revision").await >= revision as f64).then_some(());
    testkit::within("the writes are stored", STEP_TIMEOUT, &mut is_stored).await;
    memory::check(what, memory::peak(&archiver.process), PEAK_BYTES_MAX);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_archiver_needs_less_than_100_megabytes() {
    let keys = (memory::number("MEGABYTES", 400) << 20) / VALUE_BYTES;
    let mut cluster =
        testkit::Cluster::plan_of("archive", vec![memory::program().0], &["--quota-backend-bytes=100000000000"]);
    cluster.start_all();
    cluster.leader().await;
    let (client, location) = (cluster.client(), cluster.directory.join("archive"));
    write(&client, keys, VALUE_BYTES).await;
    let mut archiver =
        Archiver::plan(&cluster.directory, &location.display().to_string(), &cluster.members[0].endpoint());
    archiver.process.start();
    let revision = write(&client, keys, VALUE_BYTES).await;
    check(&archiver, revision, "the archiver, with a snapshot under load").await;
    client.compact(CompactionRequest { revision, physical: true }).await.expect("a compaction");
    check(&archiver, write(&client, 100_000, 100).await, "the archiver, with small writes").await;

    toggle_outage(&location);
    let revision = write(&client, keys, VALUE_BYTES).await;
    archiver.logged("the store has failed").await;
    toggle_outage(&location);
    check(&archiver, revision, "the archiver, after an outage of the store").await;

    archiver.process.crash();
    let mut verify = command::new(ours("etcdutl"));
    verify.args(["archive", "verify"]).arg(&location).env("TMPDIR", &cluster.directory);
    let status = Process::spawn(&mut verify).expect("etcdutl starts").wait_for(STEP_TIMEOUT);
    assert!(status.is_some_and(|status| status.success()));
}
