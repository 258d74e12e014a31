//! A million keys with small values: writing them in random order, and a routine compaction among them.

use std::time::Instant;

use anyhow::Result;
use quorate_client::Client;

use super::session::{Group, Session, compact, drive};
use crate::dataset::Dataset;
use crate::histogram::Histogram;
use crate::load::on_this_thread;

pub const GROUP: Group = Group { name: "million", rows: &[FILL, COMPACT], run: |s| on_this_thread(run(s)) };

const FILL: &str = "million-keys";
const COMPACT: &str = "million-compact";

const KEYS: usize = 1_000_000;
const VALUE_BYTES: usize = 100;
const KEYS_PER_TXN: usize = 100;
const TXNS_IN_FLIGHT: usize = 16;

/// The keys that change between two compactions.
const CHANGES: usize = 5000;

/// The fill always runs, because the compaction needs it.
async fn run(session: &mut Session<'_>) -> Result<()> {
    let (dataset, clients) = (Dataset::new("pods", KEYS * session.plan.scale, VALUE_BYTES), session.clients().await?);
    let numbers = dataset.shuffled(0);
    let batches: Vec<_> = numbers.chunks(KEYS_PER_TXN).collect();
    let write = async |client: &Client, index: usize| dataset.put(client, batches[index]).await.map(drop);
    session.measure(FILL, drive(&clients, TXNS_IN_FLIGHT, |index| index < batches.len(), write)).await?;
    if session.plan.wants(COMPACT) {
        routine_compaction(session, &dataset, &clients[0]).await?;
    }
    Ok(())
}

/// An earlier compaction precedes the changes. The processor time runs until the followers have finished too.
async fn routine_compaction(session: &mut Session<'_>, dataset: &Dataset, client: &Client) -> Result<()> {
    compact(client, dataset.put(client, &[0]).await?).await?;
    let changed = &dataset.shuffled(1)[..CHANGES];
    let (revision, cluster) = (dataset.fill(client, changed, 1).await?, session.cluster);
    let compaction = async {
        let (began, mut latencies) = (Instant::now(), Histogram::new());
        compact(client, revision).await?;
        latencies.record(began.elapsed());
        cluster.settle();
        Ok(latencies)
    };
    session.measure(COMPACT, compaction).await?;
    let read = async |client: &Client, index: usize| dataset.read(client, changed[index]..changed[index] + 1, 0).await;
    drive(std::slice::from_ref(client), 16, |index| index < CHANGES, read).await.map(drop)
}
