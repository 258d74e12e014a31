//! Reads at old revisions.

use anyhow::{Context, Result};
use proto::etcdserverpb::RangeRequest;
use quorate_client::Client;

use super::session::{Group, Session};
use crate::dataset::Dataset;
use crate::load::on_this_thread;

pub const GROUP: Group = Group { name: "history", rows: &[LIST, GET, PAGES], run: |s| on_this_thread(run(s)) };

const LIST: &str = "old-list";
const GET: &str = "old-get";
const PAGES: &str = "pages";

/// The puts in one txn. etcd allows 128.
const BATCH: usize = 125;

/// The limit that Kubernetes uses for a page.
const PAGE_KEYS: usize = 500;

async fn run(session: &mut Session<'_>) -> Result<()> {
    if session.plan.wants(LIST) {
        list(session).await?;
    }
    if session.plan.wants(GET) {
        get(session).await?;
    }
    if session.plan.wants(PAGES) {
        pages(session).await?;
    }
    Ok(())
}

/// Lists 1,000 keys at a revision since which each changed 100 times.
async fn list(session: &mut Session<'_>) -> Result<()> {
    let (dataset, client) = (Dataset::new("nodes", 1000, session.plan.value_bytes), session.client()?);
    let revision = dataset.fill(&client, &dataset.shuffled(0), BATCH).await?;
    let changes: Vec<_> = (1..=100 * session.plan.scale as u64).flat_map(|turn| dataset.shuffled(turn)).collect();
    dataset.fill(&client, &changes, BATCH).await?;
    session.repeat(LIST, 4, async |client, _| dataset.read(client, dataset.all(), revision).await).await
}

/// Gets one key 20,000 versions back.
async fn get(session: &mut Session<'_>) -> Result<()> {
    let (dataset, client) = (Dataset::new("leases", 1, session.plan.value_bytes), session.client()?);
    let revision = dataset.put(&client, &[0]).await?;
    dataset.fill(&client, &vec![0; 20_000 * session.plan.scale], 1).await?;
    session.repeat(GET, 32, async |client, _| dataset.read(client, 0..1, revision).await).await
}

/// Pages through 50,000 keys at one revision. Since then, 10,000 keys were inserted among them, 25,000 were
/// overwritten, and 25,000 were written under another prefix. One operation is the whole list.
async fn pages(session: &mut Session<'_>) -> Result<()> {
    let (scale, value_bytes, client) = (session.plan.scale, session.plan.value_bytes, session.client()?);
    let dataset = Dataset::new("secrets", 60_000 * scale, value_bytes);
    let (numbers, count) = (dataset.shuffled(0), 50_000 * scale);
    let revision = dataset.fill(&client, &numbers[..count], BATCH).await?;
    dataset.fill(&client, &numbers[count / 2..], BATCH).await?;
    let other = Dataset::new("events", count / 2, value_bytes);
    other.fill(&client, &other.shuffled(0), BATCH).await?;
    session.repeat(PAGES, 1, async |client, _| read_pages(&dataset, client, revision, count).await).await
}

/// As in Kubernetes, a page starts at the last key of the previous one, followed by a zero byte.
async fn read_pages(dataset: &Dataset, client: &Client, revision: i64, count: usize) -> Result<()> {
    let mut numbers = dataset.all();
    let mut request = RangeRequest { limit: PAGE_KEYS as i64, ..dataset.range_request(&numbers, revision) };
    for read in (0..count).step_by(PAGE_KEYS) {
        let page = client.range(request.clone()).await?;
        dataset.check(&page, numbers.clone(), revision, count - read, PAGE_KEYS)?;
        let last = page.kvs.last().context("an empty page")?;
        numbers.start = dataset.parse(last)?.number + 1;
        request.key = [&last.key[..], &[0]].concat().into();
    }
    Ok(())
}
