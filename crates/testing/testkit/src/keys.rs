//! Waits for keys to appear and disappear.

use crate::wait::TIMEOUT;
use bytes::Bytes;
use proto::etcdserverpb::{RangeRequest, WatchCreateRequest};
use proto::mvccpb::KeyValue;
use proto::mvccpb::event::EventType;
use quorate_client::Client;
use quorate_client::range::prefix_end;
use std::collections::BTreeMap;

/// Reads a range and watches it until it has `count` keys. Returns them in key order.
pub async fn keys(client: &Client, key: &str, range_end: Bytes, count: usize) -> Vec<KeyValue> {
    let range = RangeRequest { key: key.to_owned().into(), range_end: range_end.clone(), ..RangeRequest::default() };
    let found = client.range(range.clone()).await.expect("a range");
    let start_revision = found.header.expect("a header").revision + 1;
    let mut keys: BTreeMap<Bytes, KeyValue> = found.kvs.into_iter().map(|kv| (kv.key.clone(), kv)).collect();
    let create =
        WatchCreateRequest { key: key.to_owned().into(), range_end, start_revision, ..WatchCreateRequest::default() };
    let mut watcher = client.watch(create);
    let listen = async {
        while keys.len() != count {
            for event in watcher.recv().await.expect("the watch succeeds").expect("the watch is open").events {
                let is_put = event.r#type() == EventType::Put;
                let kv = event.kv.expect("an event has a key");
                if is_put {
                    keys.insert(kv.key.clone(), kv);
                } else {
                    keys.remove(&kv.key);
                }
            }
        }
    };
    if tokio::time::timeout(TIMEOUT, listen).await.is_err() {
        let stored = client.range(range).await.expect("a range").kvs;
        assert_ne!(
            stored.len(),
            count,
            "the watch of {key} has not sent all events: {keys:?}, the store has {stored:?}"
        );
        panic!("timed out after {TIMEOUT:?} waiting until there are {count} keys at {key}: {stored:?}");
    }
    keys.into_values().collect()
}

/// Like [`keys`], for a prefix.
pub async fn keys_below(client: &Client, prefix: &str, count: usize) -> Vec<KeyValue> {
    keys(client, prefix, prefix_end(prefix.as_bytes()), count).await
}

/// Waits until this key exists.
pub async fn appears(client: &Client, key: &str) -> KeyValue {
    keys(client, key, Bytes::new(), 1).await.remove(0)
}

/// Waits until this key does not exist.
pub async fn disappears(client: &Client, key: &str) {
    keys(client, key, Bytes::new(), 0).await;
}
