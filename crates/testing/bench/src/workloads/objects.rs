//! Values of 4 KiB and of 1 MiB, and the peak memory of a member that serves them.
//!
//! Writes are fixed in number, so that both programs hold the same data. They are not batched: etcd keeps a fixed
//! number of raft entries in memory, so large txns would inflate its peak.

use anyhow::{Result, ensure};
use futures_util::future::{try_join, try_join_all};
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{Compare, RequestOp, TxnRequest};
use quorate_client::Client;

use super::session::{Group, Session, compact, connect, drive};
use super::watchers::{Watch, Watchers};
use crate::dataset::{Dataset, revision_of};
use crate::figure::Measurement;
use crate::histogram::Histogram;
use crate::load::on_this_thread;

pub const GROUP: Group = Group {
    name: "objects",
    rows: &[LIST, LIST_COMPACTED, TXN, PUT_LARGE, GET_LARGE, PEAK],
    run: |s| on_this_thread(run(s)),
};

/// These rows have their own cluster, so that they do not add to the peak memory.
pub const TXNS: Group = Group { name: "txns", rows: &[CREATE, UPDATE], run: |s| on_this_thread(txns(s)) };

const CREATE: &str = "create";
const UPDATE: &str = "update-watched";
const LIST: &str = "list";
const LIST_COMPACTED: &str = "list-compacted";
const TXN: &str = "txn-watched";
const PUT_LARGE: &str = "put-large";
const GET_LARGE: &str = "get-large";
const PEAK: &str = "peak-memory";

const OBJECT_BYTES: usize = 4 << 10;
const LIST_KEYS: usize = 600;
const WATCHERS: usize = 3;
const TXNS_IN_FLIGHT: usize = 64;

const LARGE_BYTES: usize = 1 << 20;
const LARGE_KEYS: usize = 50;
const LARGE_PUTS: usize = 200;

async fn run(session: &mut Session<'_>) -> Result<()> {
    let plan = session.plan;
    let wants = |row| plan.wants(row) || plan.wants(PEAK);
    if wants(LIST) || wants(LIST_COMPACTED) {
        let (dataset, client) = (Dataset::new("pods", 60_000 * plan.scale, OBJECT_BYTES), session.client()?);
        dataset.fill(&client, &dataset.shuffled(0), 1).await?;
        if wants(LIST) {
            list(session, LIST, &dataset).await?;
        }
        if wants(LIST_COMPACTED) {
            let revision = dataset.fill(&client, &dataset.shuffled(1)[..dataset.all().len() / 2], 1).await?;
            compact(&client, revision).await?;
            list(session, LIST_COMPACTED, &dataset).await?;
        }
    }
    if wants(TXN) {
        watched_txns(session, TXN, &Dataset::new("deployments", 5000 * plan.scale, OBJECT_BYTES), 2).await?;
    }
    if wants(PUT_LARGE) || wants(GET_LARGE) {
        large(session, wants(GET_LARGE)).await?;
    }
    if plan.wants(PEAK) {
        (session.report)(PEAK, Measurement { resident_peak: session.cluster.peak_bytes(), ..Default::default() });
    }
    Ok(())
}

/// Lists adjacent keys, from random positions.
async fn list(session: &mut Session<'_>, row: &'static str, dataset: &Dataset) -> Result<()> {
    let starts = dataset.shuffled(2);
    let operation = async |client: &Client, index: usize| {
        let start = starts[index % starts.len()].min(starts.len() - LIST_KEYS);
        dataset.read(client, start..start + LIST_KEYS, 0).await
    };
    session.repeat(row, 4, operation).await
}

/// Creates 20,000 objects without watchers, and then updates each once with watchers.
async fn txns(session: &mut Session<'_>) -> Result<()> {
    let dataset = Dataset::new("pods", 20_000 * session.plan.scale, OBJECT_BYTES);
    let (numbers, clients) = (dataset.shuffled(0), session.clients().await?);
    let create = async |client: &Client, index: usize| compare_and_put(&dataset, client, numbers[index]).await;
    session.measure(CREATE, drive(&clients, TXNS_IN_FLIGHT, |index| index < numbers.len(), create)).await?;
    if session.plan.wants(UPDATE) {
        watched_txns(session, UPDATE, &dataset, 1).await?;
    }
    Ok(())
}

/// Writes each object `turns` times. Each watcher has its own member, like an API server of Kubernetes. The time ends
/// when all have every event.
async fn watched_txns(session: &mut Session<'_>, row: &'static str, dataset: &Dataset, turns: usize) -> Result<()> {
    let (numbers, clients) = (dataset.shuffled(1), session.clients().await?);
    let start = revision_of(clients[0].status().await?.header.as_ref())? + 1;
    let watch = [Watch { numbers: dataset.all(), start, prev_kv: true }];
    let mut streams = Vec::new();
    for member in (0..session.plan.members).cycle().take(WATCHERS) {
        let client = connect(session.cluster, member)?;
        let mut watchers = Watchers::open(&client, dataset, &watch).await?;
        watchers.receive(dataset, 0).await?;
        streams.push((client, watchers));
    }
    let write = async |client: &Client, index: usize| compare_and_put(dataset, client, numbers[index]).await;
    let writes = async {
        let mut latencies = Histogram::new();
        for _ in 0..turns {
            latencies.merge(&drive(&clients, TXNS_IN_FLIGHT, |index| index < numbers.len(), &write).await?);
        }
        Ok(latencies)
    };
    let events = try_join_all(streams.iter_mut().map(|(_, watchers)| watchers.receive(dataset, turns * numbers.len())));
    session.measure(row, async { Ok(try_join(writes, events).await?.0) }).await?;
    let expected = [watch[0].expected(dataset)];
    streams.iter().try_for_each(|(_, watchers)| watchers.check(&expected))
}

/// The txn with which Kubernetes creates or updates an object.
async fn compare_and_put(dataset: &Dataset, client: &Client, number: usize) -> Result<()> {
    let previous = dataset.entry(number, 0).map(|entry| entry.mod_revision);
    let (put, serial) = dataset.put_request(number);
    let compare = Compare {
        key: put.key.clone(),
        result: CompareResult::Equal.into(),
        target: CompareTarget::Mod.into(),
        target_union: Some(TargetUnion::ModRevision(previous.unwrap_or(0))),
        ..Default::default()
    };
    let get = previous.map(|_| Request::RequestRange(dataset.range_request(&(number..number + 1), 0)));
    let [success, failure] = [Some(Request::RequestPut(put)), get]
        .map(|request| request.into_iter().map(|request| RequestOp { request: Some(request) }).collect());
    let response = client.txn(TxnRequest { compare: vec![compare], success, failure }).await?;
    ensure!(response.succeeded, "key {number} does not have the revision {previous:?}");
    dataset.record(number, serial, revision_of(response.header.as_ref())?)
}

/// The puts always run, because the gets need them.
async fn large(session: &mut Session<'_>, with_gets: bool) -> Result<()> {
    let (dataset, clients) = (Dataset::new("blobs", LARGE_KEYS, LARGE_BYTES), session.clients().await?);
    let put = async |client: &Client, index: usize| dataset.put(client, &[index % LARGE_KEYS]).await.map(drop);
    session.measure(PUT_LARGE, drive(&clients, 4, |index| index < LARGE_PUTS, put)).await?;
    let get = async |client: &Client, index: usize| {
        let number = index % LARGE_KEYS;
        dataset.read(client, number..number + 1, 0).await
    };
    if with_gets {
        session.repeat(GET_LARGE, 4, get).await
    } else {
        drive(&clients, 4, |index| index < LARGE_KEYS, get).await.map(drop)
    }
}
