//! Watchers that resume from old revisions.
//!
//! The history is 60,000 puts to 10,000 keys. One operation lasts from connecting until every watcher has its events.

use anyhow::Result;
use fastrand::Rng;
use futures_util::future::try_join_all;

use super::session::{Group, Session, connect};
use super::watchers::{Event, Watch, Watchers};
use crate::dataset::{Dataset, revision_of};
use crate::load::on_this_thread;

pub const GROUP: Group = Group { name: "watches", rows: &[RESUME, RECONNECT], run: |s| on_this_thread(run(s)) };

const RESUME: &str = "watch-resume";
const RECONNECT: &str = "watch-reconnect";

const KEYS: usize = 10_000;

/// The keys under a watched prefix. One watcher in as many watches a prefix.
const PREFIX_KEYS: usize = 100;

async fn run(session: &mut Session<'_>) -> Result<()> {
    let (dataset, client) = (Dataset::new("configmaps", KEYS, session.plan.value_bytes), session.client()?);
    let first = revision_of(client.status().await?.header.as_ref())? + 1;
    let numbers: Vec<usize> = (0..6 * session.plan.scale).flat_map(|pass| dataset.shuffled(pass as u64)).collect();
    dataset.fill(&client, &numbers, 1).await?;

    if session.plan.wants(RESUME) {
        let watch = |number| Watch { numbers: number..number + 1, start: first, prev_kv: false };
        let watches: Vec<Watch> = (0..KEYS).step_by(KEYS / 100).map(watch).collect();
        resume(session, RESUME, &dataset, &watches, 10, 100).await?;
    }
    if session.plan.wants(RECONNECT) {
        let mut rng = Rng::with_seed(0);
        let watch = |number: usize| {
            let keys = if number.is_multiple_of(PREFIX_KEYS) { PREFIX_KEYS } else { 1 };
            // Every watcher has an event, which shows that it has caught up.
            let last = dataset.entry(number, 0).expect("every key is written").mod_revision;
            let start = rng.i64(first..=last);
            Watch { numbers: number..number + keys, start, prev_kv: false }
        };
        let watches: Vec<Watch> = (0..KEYS).map(watch).collect();
        resume(session, RECONNECT, &dataset, &watches, 200, 1000).await?;
    }
    Ok(())
}

/// Spreads the watchers over the streams, and the streams over new connections to the leader.
pub(super) async fn resume(
    session: &mut Session<'_>,
    row: &'static str,
    dataset: &Dataset,
    watches: &[Watch],
    connections: usize,
    streams: usize,
) -> Result<()> {
    let expected: Vec<Vec<Event>> = watches.iter().map(|watch| watch.expected(dataset)).collect();
    let (cluster, leader, per_stream) = (session.cluster, session.leader, watches.len() / streams);
    let operation = async |_: &_, _| {
        let clients = (0..connections).map(|_| connect(cluster, leader)).collect::<Result<Vec<_>>>()?;
        let parts = watches.chunks(per_stream).zip(expected.chunks(per_stream)).zip(clients.iter().cycle());
        let streams = parts.map(async |((watches, expected), client)| {
            let mut watchers = Watchers::open(client, dataset, watches).await?;
            watchers.receive(dataset, expected.iter().map(Vec::len).sum()).await?;
            watchers.check(expected)?;
            // The stream stays open until all have caught up.
            anyhow::Ok(watchers)
        });
        try_join_all(streams).await.map(drop)
    };
    session.repeat(row, 1, operation).await
}
