//! Lists a prefix and then watches it, as an informer of Kubernetes does. A gap in the watch shows in the previous
//! revision of a later event, or in a later list.

use super::cluster::Cluster;
use super::keys::{EVENTS, REGISTRY, WRITERS, prefix};
use super::plan::{PAUSE, every};
use anyhow::{Context, Result};
use bytes::Bytes;
use proto::etcdserverpb::{RangeRequest, WatchCreateRequest};
use proto::mvccpb::KeyValue;
use proto::mvccpb::event::EventType;
use quorate_client::Client;
use quorate_client::range::prefix_end;
use std::rc::Rc;
use std::time::Duration;
use testkit::ledger::{self, Ledger};
use tokio::task::JoinSet;

const PAGE_KEYS: i64 = 100;
const LIST_INTERVAL: Duration = Duration::from_secs(10);

/// Starts the informers. Some use one member only, and so have to catch up after its restart.
pub fn spawn(cluster: &Rc<Cluster>, tasks: &mut JoinSet<Result<()>>) {
    // A prefix without changes gets progress notifications.
    let others = [REGISTRY.to_owned(), EVENTS.to_owned(), format!("{REGISTRY}unused/")];
    for (number, prefix) in others.into_iter().chain((0..WRITERS).map(prefix)).enumerate() {
        let cluster = cluster.clone();
        tasks.spawn_local(async move {
            let all = cluster.client()?;
            let client = cluster.config.endpoints.get(number % 4).map_or(Ok(all.clone()), |one| all.at(one))?;
            while !cluster.plan.is_over() {
                if let Ok((keys, revision)) = list(&client, &prefix, 0).await {
                    let followed = follow(&cluster, &client, &prefix, Ledger::of_list(keys, revision)).await;
                    followed.with_context(|| format!("the watch of {prefix} at {:?} is wrong", client.endpoints()))?;
                }
                tokio::time::sleep(PAUSE).await;
            }
            Ok(())
        });
    }
}

/// A watch request for a prefix, with the options that Kubernetes sets.
pub fn watch_request(prefix: &str, start_revision: i64) -> WatchCreateRequest {
    let (key, range_end) = (prefix.to_owned().into(), prefix_end(prefix.as_bytes()));
    WatchCreateRequest { key, range_end, start_revision, prev_kv: true, progress_notify: true, ..Default::default() }
}

/// Keeps the ledger current until the run is over, or the next revision is compacted.
async fn follow(cluster: &Cluster, client: &Client, prefix: &str, mut ledger: Ledger) -> Result<()> {
    let mut watcher = client.watch(watch_request(prefix, ledger.revision() + 1));
    let mut lists = every(LIST_INTERVAL);
    while !cluster.plan.is_over() {
        tokio::select! {
            response = watcher.recv() => match response {
                Ok(Some(response)) if response.compact_revision != 0 => break,
                Ok(Some(response)) if !response.canceled => {
                    if response.events.is_empty() {
                        ledger.notify(response.header.unwrap_or_default().revision);
                        cluster.progress.count("progress notifications");
                    }
                    ledger.record(&response.events)?;
                    for event in &response.events {
                        cluster.progress.count("watch events");
                        if prefix == EVENTS && event.r#type() == EventType::Delete {
                            cluster.progress.count("expired keys");
                        }
                    }
                }
                _ => {
                    tokio::time::sleep(PAUSE).await;
                    watcher = client.watch(watch_request(prefix, ledger.revision() + 1));
                }
            },
            _ = lists.tick() => if let Ok((listed, _)) = list(client, prefix, ledger.revision()).await {
                let revision = ledger.revision();
                ledger::compare(&listed, &ledger.contents(revision), revision).context("a list differs from its events")?;
                // The history would grow throughout the run.
                ledger = Ledger::of_list(listed, revision);
                cluster.progress.count("lists");
            },
        }
    }
    Ok(())
}

/// Reads a prefix in pages, at one revision, which it also returns. 0 is the current revision.
///
/// Unlike `Client::list`, it keeps pages small and reports every error.
pub async fn list(client: &Client, prefix: &str, mut revision: i64) -> Result<(Vec<KeyValue>, i64)> {
    let mut keys = Vec::new();
    let mut key = Bytes::from(prefix.to_owned());
    loop {
        let range_end = prefix_end(prefix.as_bytes());
        let page =
            client.range(RangeRequest { key, range_end, revision, limit: PAGE_KEYS, ..Default::default() }).await?;
        if revision == 0 {
            revision = page.header.unwrap_or_default().revision;
        }
        keys.extend_from_slice(&page.kvs);
        match page.kvs.last() {
            Some(last) if page.more => key = [&last.key[..], b"\0"].concat().into(),
            _ => return Ok((keys, revision)),
        }
    }
}
