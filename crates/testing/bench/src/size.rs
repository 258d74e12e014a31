//! Measures a large database: memory, restart, puts during a compaction, and the catch-up of a second member.
//!
//! It takes long and needs about three times its size on disk, so it runs only when it is named. Each figure is printed
//! as soon as it is known.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures_util::future::{try_join, try_join_all};
use proto::etcdserverpb::{RangeRequest, RangeResponse};
use proto::methods::path;
use quorate_client::Client;

use crate::cluster::{self, Cluster, Shape};
use crate::dataset::{Dataset, revision_of};
use crate::figure::Measurement;
use crate::histogram::Histogram;
use crate::load::{self, on_this_thread};
use crate::plan::Plan;
use crate::workloads::{compact, connect, drive};

const VALUE_BYTES: usize = 6 << 10;

/// The puts in one txn. More would inflate the raft entries that etcd keeps in memory.
const BATCH: usize = 8;

/// The clients that put small values. With more, queueing would dominate the latency.
const WRITERS: usize = 10;

/// The keys that are read from each member at the end.
const SAMPLE_KEYS: usize = 1000;

const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3600);
const PROMOTE_TIMEOUT: Duration = Duration::from_secs(120);
const POLL: Duration = Duration::from_millis(50);

/// The figures so far. Times are in milliseconds and sizes in MB.
#[derive(Default)]
struct Values(BTreeMap<&'static str, f64>);

impl Values {
    fn set(&mut self, name: &'static str, value: f64) {
        println!("  {name:<24} {value:.2}");
        self.0.insert(name, value);
    }

    fn time(&mut self, name: &'static str, time: Duration) {
        self.set(name, time.as_secs_f64() * 1e3);
    }

    fn bytes(&mut self, name: &'static str, bytes: u64) {
        self.set(name, bytes as f64 / 1e6);
    }
}

/// Fills one member of this program, restarts it, compacts it and adds a second one.
///
/// # Errors
/// When a step fails, or the members differ from what was written.
pub fn measure(program: &Path, directory: &Path, plan: &Plan) -> Result<Measurement> {
    let dataset = Dataset::new("pods", (plan.size_gib << 30) / VALUE_BYTES, VALUE_BYTES);
    let flags = plan.flags_for(plan.size_gib << 30);
    let mut cluster = Cluster::start(program, &Shape { members: 1, is_secured: false }, directory, &flags)?;
    let mut values = Values::default();

    let began = Instant::now();
    let revision = on_this_thread(async { dataset.fill(&connect(&cluster, 0)?, &dataset.shuffled(0), BATCH).await })?;
    values.time("fill ms", began.elapsed());
    cluster.check_alive()?;
    values.bytes("resident MB", cluster.resident_bytes()[0]);
    values.bytes("peak MB", cluster.peak_bytes()[0]);

    let request = dataset.range_request(&(0..1), 0);
    let (took, first): (_, RangeResponse) =
        cluster.restart(0, |endpoint| load::call(endpoint, path::RANGE, &request))?;
    dataset.check(&first, 0..1, 0, 1, 1)?;
    let found = revision_of(first.header.as_ref())?;
    ensure!(found == revision, "revision {found} after the restart, {revision} before");
    values.time("restart ms", took);
    values.set("restart CPU ms", cluster.process_seconds() * 1e3);
    values.bytes("restarted resident MB", cluster.resident_bytes()[0]);

    on_this_thread(compaction(&cluster, &dataset, plan, &mut values))?;

    let revision = cluster::revision(cluster.endpoint(0))?;
    cluster.settle();
    let (began, before) = (Instant::now(), cluster.process_seconds());
    let id = cluster.add_learner(program, &flags)?;
    on_this_thread(async {
        let clients = [connect(&cluster, 0)?, connect(&cluster, 1)?];
        retry(&cluster, CATCH_UP_TIMEOUT, async || has_revision(&clients[1], &dataset, revision).await).await?;
        values.time("catch-up ms", began.elapsed());
        values.set("catch-up CPU ms", (cluster.process_seconds() - before) * 1e3);
        retry(&cluster, PROMOTE_TIMEOUT, async || Ok(clients[0].member_promote(id).await.map(drop)?)).await?;
        let peaks = cluster.peak_bytes();
        values.bytes("first member's peak MB", peaks[0]);
        values.bytes("second member's peak MB", peaks[1]);
        retry(&cluster, PROMOTE_TIMEOUT, async || dataset.read(&clients[1], 0..1, 0).await).await?;
        check_members(&clients, &dataset, revision).await
    })?;
    Ok(Measurement { values: values.0, ..Default::default() })
}

/// Overwrites a tenth of the keys, and measures small puts before and during the compaction of the old versions.
async fn compaction(cluster: &Cluster, dataset: &Dataset, plan: &Plan, values: &mut Values) -> Result<()> {
    let clients = [connect(cluster, 0)?];
    let revision = dataset.fill(&clients[0], &dataset.shuffled(1)[..dataset.all().len() / 10], BATCH).await?;
    let small = Dataset::new("leases", plan.keys, plan.value_bytes);
    let put = async |client: &Client, index: usize| small.put(client, &[index % plan.keys]).await.map(drop);
    let p99 = |latencies: &Histogram| latencies.quantile(0.99);

    cluster.settle();
    let began = Instant::now();
    values.time("put p99 ms", p99(&drive(&clients, WRITERS, |_| began.elapsed() < plan.measured, &put).await?));

    let (began, took) = (Instant::now(), Cell::new(None));
    let compacting = async { compact(&clients[0], revision).await.map(|()| took.set(Some(began.elapsed()))) };
    let (during, ()) = try_join(drive(&clients, WRITERS, |_| took.get().is_none(), &put), compacting).await?;
    values.time("compaction ms", took.get().expect("the compaction has ended"));
    values.set("compacting puts", during.count() as f64);
    values.time("compacting put p99 ms", p99(&during));
    values.time("compacting put max ms", during.quantile(1.0));
    Ok(())
}

/// Calls `attempt` until it succeeds, a member exits or the time is over.
async fn retry(cluster: &Cluster, timeout: Duration, attempt: impl AsyncFn() -> Result<()>) -> Result<()> {
    let began = Instant::now();
    while let Err(error) = attempt().await {
        cluster.check_alive()?;
        ensure!(began.elapsed() < timeout, "no success after {timeout:?}: {error:#}");
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}

/// A learner serves only serializable reads.
async fn has_revision(client: &Client, dataset: &Dataset, revision: i64) -> Result<()> {
    let response = client.range(RangeRequest { serializable: true, ..dataset.range_request(&(0..1), 0) }).await?;
    let found = revision_of(response.header.as_ref())?;
    ensure!(found == revision, "the learner has revision {found} of {revision}");
    Ok(())
}

/// Checks the count and the first keys of both members, and that their hashes are equal.
async fn check_members(clients: &[Client; 2], dataset: &Dataset, revision: i64) -> Result<()> {
    for client in clients {
        let request = RangeRequest { limit: SAMPLE_KEYS as i64, ..dataset.range_request(&dataset.all(), 0) };
        dataset.check(&client.range(request).await?, dataset.all(), 0, dataset.all().len(), SAMPLE_KEYS)?;
    }
    let hashes = try_join_all(clients.iter().map(|client| client.hash_kv(revision))).await.context("hashing")?;
    let [first, second] = [0, 1].map(|index| (hashes[index].hash, hashes[index].compact_revision));
    ensure!(first == second, "the hashes and compact revisions of the members differ: {first:?}, {second:?}");
    Ok(())
}
