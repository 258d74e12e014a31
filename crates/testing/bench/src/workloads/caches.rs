//! The reads with which clients fill their caches, and bring them up to date after an absence.

use anyhow::{Result, ensure};
use proto::etcdserverpb::RangeRequest;
use quorate_client::Client;

use super::resume::resume;
use super::session::{Group, Session};
use super::watchers::Watch;
use crate::dataset::{Dataset, revision_of};
use crate::load::on_this_thread;

pub const GROUP: Group =
    Group { name: "caches", rows: &[AMONG_LARGE, PREFIXES, STREAM, OLD_KEYS], run: |s| on_this_thread(run(s)) };

const AMONG_LARGE: &str = "watch-among-large";
const PREFIXES: &str = "watch-prefixes";
const STREAM: &str = "range-stream";
const OLD_KEYS: &str = "old-keys";

/// The puts in one txn. etcd allows 128.
const BATCH: usize = 125;

const WATCHERS: usize = 50;

async fn run(session: &mut Session<'_>) -> Result<()> {
    if session.plan.wants(AMONG_LARGE) {
        among_large(session).await?;
    }
    if [PREFIXES, STREAM, OLD_KEYS].iter().any(|row| session.plan.wants(row)) {
        many_keys(session).await?;
    }
    Ok(())
}

/// A watcher catches up on 1,200 small keys. Between them, values of 48 KiB were written under another prefix.
async fn among_large(session: &mut Session<'_>) -> Result<()> {
    let client = session.client()?;
    let own = Dataset::new("endpoints", 1_200, session.plan.value_bytes);
    let foreign = Dataset::new("revisions", session.plan.scale, 48 << 10);

    let start = next_revision(&client).await?;
    for number in own.all() {
        own.put(&client, &[number]).await?;
        foreign.fill(&client, &foreign.shuffled(0), 1).await?;
    }

    resume(session, AMONG_LARGE, &own, &[Watch { numbers: own.all(), start, prev_kv: false }], 1, 1).await
}

/// The rows on 100,000 keys, which were created in random order.
async fn many_keys(session: &mut Session<'_>) -> Result<()> {
    let client = session.client()?;
    let count = 100_000 * session.plan.scale;
    let dataset = Dataset::new("pods", count, session.plan.value_bytes);

    let start = next_revision(&client).await?;
    let filled = dataset.fill(&client, &dataset.shuffled(0), 1).await?;

    if session.plan.wants(PREFIXES) {
        let keys = count / WATCHERS;
        let watch = |first| Watch { numbers: first..first + keys, start, prev_kv: false };
        let watches: Vec<Watch> = dataset.all().step_by(keys).map(watch).collect();
        resume(session, PREFIXES, &dataset, &watches, 1, WATCHERS).await?;
    }

    if session.plan.wants(STREAM) {
        session.repeat(STREAM, 1, async |client, _| read_stream(&dataset, client).await).await?;
    }

    if session.plan.wants(OLD_KEYS) {
        dataset.fill(&client, &dataset.shuffled(1), BATCH).await?;
        session.repeat(OLD_KEYS, 1, async |client, _| read_keys(&dataset, client, filled).await).await?;
    }
    Ok(())
}

async fn next_revision(client: &Client) -> Result<i64> {
    Ok(revision_of(client.status().await?.header.as_ref())? + 1)
}

async fn read_stream(dataset: &Dataset, client: &Client) -> Result<()> {
    let response = client.range_stream(dataset.range_request(&dataset.all(), 0)).await?;
    dataset.check(&response, dataset.all(), 0, dataset.all().len(), usize::MAX)
}

async fn read_keys(dataset: &Dataset, client: &Client, revision: i64) -> Result<()> {
    let request = RangeRequest { keys_only: true, ..dataset.range_request(&dataset.all(), revision) };
    let kvs = client.range(request).await?.kvs;
    ensure!(kvs.len() == dataset.all().len(), "read only {} keys", kvs.len());

    for (number, kv) in kvs.iter().enumerate() {
        let expected = dataset.entry(number, revision).map(|entry| (entry.mod_revision, entry.version));
        let is_right = kv.key == dataset.key(number) && Some((kv.mod_revision, kv.version)) == expected;
        ensure!(is_right && kv.value.is_empty(), "read {kv:?} as key {number}");
    }
    Ok(())
}
