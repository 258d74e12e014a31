//! Lists a prefix and then watches it, as an informer of Kubernetes does. A gap in the watch shows in the previous
//! revision of a later event, or in a later list.

use crate::cluster::Cluster;
use crate::keys::{EVENTS, REGISTRY, WRITERS, prefix};
use crate::plan::{PAUSE, every};
use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use proto::etcdserverpb::{RangeRequest, WatchCreateRequest};
use proto::mvccpb::Event;
use proto::mvccpb::event::EventType;
use quorate_client::Client;
use quorate_client::range::prefix_end;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::JoinSet;

const PAGE_KEYS: i64 = 100;
const LIST_INTERVAL: Duration = Duration::from_secs(10);

/// Keys with the revisions of their last changes.
pub type Revisions = BTreeMap<Bytes, i64>;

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
                    let followed = follow(&cluster, &client, &prefix, Cache { keys, revision }).await;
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

/// Keeps the cache current until the run is over, or the next revision is compacted.
async fn follow(cluster: &Cluster, client: &Client, prefix: &str, mut cache: Cache) -> Result<()> {
    let mut watcher = client.watch(watch_request(prefix, cache.revision + 1));
    let mut lists = every(LIST_INTERVAL);
    while !cluster.plan.is_over() {
        tokio::select! {
            response = watcher.recv() => match response {
                Ok(Some(response)) if response.compact_revision != 0 => break,
                Ok(Some(response)) if !response.canceled => {
                    if response.events.is_empty() {
                        cache.revision = cache.revision.max(response.header.unwrap_or_default().revision);
                        cluster.progress.count("progress notifications");
                    }
                    cache.apply(&response.events)?;
                    for event in &response.events {
                        cluster.progress.count("watch events");
                        if prefix == EVENTS && event.r#type() == EventType::Delete {
                            cluster.progress.count("expired keys");
                        }
                    }
                }
                _ => {
                    tokio::time::sleep(PAUSE).await;
                    watcher = client.watch(watch_request(prefix, cache.revision + 1));
                }
            },
            _ = lists.tick() => if let Ok((listed, _)) = list(client, prefix, cache.revision).await {
                if let Some(difference) = difference(&cache.keys, &listed) {
                    bail!("its events and a list differ at revision {}: {difference}", cache.revision);
                }
                cluster.progress.count("lists");
            },
        }
    }
    Ok(())
}

/// The keys at one revision.
struct Cache {
    keys: Revisions,
    revision: i64,
}

impl Cache {
    /// Applies the events of one response. Fails if one is repeated, or an earlier one of its key is missing.
    fn apply(&mut self, events: &[Event]) -> Result<()> {
        let seen = self.revision;
        for event in events {
            let kv = event.kv.as_ref().context("an event has no key")?;
            // The copy keeps the cache from holding on to the whole response.
            let (key, revision) = (Bytes::copy_from_slice(&kv.key), kv.mod_revision);
            ensure!(revision > seen && revision >= self.revision, "revision {revision} follows {}", self.revision);
            self.revision = revision;
            let cached = match event.r#type() {
                EventType::Put => self.keys.insert(key, revision),
                EventType::Delete => self.keys.remove(&key),
            };
            let is_next = match &event.prev_kv {
                Some(previous) => cached == Some(previous.mod_revision),
                // The key is new, or its previous value is compacted.
                None => cached.is_none() == (kv.version == 1),
            };
            ensure!(is_next, "an event of {:?} is missing between the revisions {cached:?} and {revision}", kv.key);
        }
        Ok(())
    }
}

/// Reads a prefix in pages, at one revision, which it also returns. 0 is the current revision.
///
/// Unlike `Client::list`, it keeps pages small and reports every error.
pub async fn list(client: &Client, prefix: &str, mut revision: i64) -> Result<(Revisions, i64)> {
    let mut keys = Revisions::new();
    let mut key = Bytes::from(prefix.to_owned());
    loop {
        let range_end = prefix_end(prefix.as_bytes());
        let page =
            client.range(RangeRequest { key, range_end, revision, limit: PAGE_KEYS, ..Default::default() }).await?;
        if revision == 0 {
            revision = page.header.unwrap_or_default().revision;
        }
        keys.extend(page.kvs.iter().map(|kv| (Bytes::copy_from_slice(&kv.key), kv.mod_revision)));
        match page.kvs.last() {
            Some(last) if page.more => key = [&last.key[..], b"\0"].concat().into(),
            _ => return Ok((keys, revision)),
        }
    }
}

/// Describes a key whose revisions differ, if there is one.
pub fn difference(left: &Revisions, right: &Revisions) -> Option<String> {
    let key = left.keys().chain(right.keys()).find(|key| left.get(*key) != right.get(*key))?;
    Some(format!("{key:?} has the revisions {:?} and {:?}", left.get(key), right.get(key)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::mvccpb::KeyValue;

    #[test]
    fn missing_and_repeated_events_are_found() {
        let kv = |mod_revision| Some(KeyValue { key: "a".into(), mod_revision, version: 2, ..KeyValue::default() });
        let put = |previous, revision| [Event { kv: kv(revision), prev_kv: kv(previous), ..Event::default() }];
        let cache = || Cache { keys: [("a".into(), 3)].into(), revision: 5 };
        assert!(cache().apply(&put(3, 7)).is_ok());
        assert!(cache().apply(&put(6, 7)).is_err());
        assert!(cache().apply(&put(3, 5)).is_err());
        assert_eq!(difference(&cache().keys, &cache().keys), None);
        assert!(difference(&Revisions::new(), &cache().keys).is_some());
    }
}
