//! Writers that record their acknowledged writes, and the check that each of these exists at its acknowledged revision.

use crate::cluster::Cluster;
use crate::wait::TIMEOUT;
use proto::etcdserverpb::{PutRequest, RangeRequest};
use quorate_client::range::prefix_end;
use quorate_client::{Client, Config};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// The timeout of one write.
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause after a write that failed.
const PAUSE: Duration = Duration::from_millis(5);

/// Maps each key to its acknowledged revision. Each key is also its own stored value.
pub type Acknowledged = BTreeMap<String, i64>;

/// Running writers.
pub struct Load {
    acknowledged: Arc<Mutex<Acknowledged>>,
    count: watch::Sender<usize>,
    stop: Arc<AtomicBool>,
    writers: Vec<JoinHandle<()>>,
}

impl Load {
    /// Starts writers, each with connections of its own to all of `members`.
    /// Keys begin with `title`.
    pub fn start(cluster: &Cluster, title: &str, writers: usize, members: &[usize]) -> Load {
        let config = Config::to(members.iter().map(|&number| cluster.members[number].endpoint()));
        Load::paced(config, title, writers, Duration::ZERO)
    }

    /// Like [`Load::start`], with these settings of the clients, and a pause after each write.
    pub fn paced(mut config: Config, title: &str, writers: usize, pause: Duration) -> Load {
        config.timeout = Some(WRITE_TIMEOUT);
        let mut load = Load {
            acknowledged: Arc::default(),
            count: watch::Sender::new(0),
            stop: Arc::default(),
            writers: Vec::new(),
        };
        for writer in 0..writers {
            let client = Client::new(config.clone()).expect("the endpoints are well-formed");
            let (acknowledged, count, stop) = (load.acknowledged.clone(), load.count.clone(), load.stop.clone());
            let prefix = format!("{title}/{writer}");
            load.writers.push(tokio::spawn(write(client, prefix, pause, acknowledged, count, stop)));
        }
        load
    }

    /// Writes acknowledged so far.
    pub fn count(&self) -> usize {
        *self.count.borrow()
    }

    /// Waits for `more` additional acknowledged writes.
    pub async fn wait_for_writes(&self, more: usize) {
        let wanted = self.count() + more;
        let mut counts = self.count.subscribe();
        let reached = tokio::time::timeout(TIMEOUT, counts.wait_for(|count| *count >= wanted)).await;
        assert!(reached.is_ok(), "timed out after {TIMEOUT:?} waiting for {more} acknowledged writes");
    }

    /// A copy of the writes acknowledged so far.
    pub fn so_far(&self) -> Acknowledged {
        self.acknowledged.lock().expect("no writer panics").clone()
    }

    /// Stops the writers and returns their acknowledged writes.
    pub async fn stop(self) -> Acknowledged {
        self.stop.store(true, Ordering::Relaxed);
        for writer in self.writers {
            writer.await.expect("a writer does not panic");
        }
        std::mem::take(&mut *self.acknowledged.lock().expect("no writer panics"))
    }
}

async fn write(
    client: Client,
    prefix: String,
    pause: Duration,
    acknowledged: Arc<Mutex<Acknowledged>>,
    count: watch::Sender<usize>,
    stop: Arc<AtomicBool>,
) {
    let mut number = 0;
    while !stop.load(Ordering::Relaxed) {
        // Every attempt uses a new key, because a failed write may or may not have been applied.
        let key = format!("{prefix}/{number:08}");
        number += 1;
        let put = PutRequest { key: key.clone().into(), value: key.clone().into(), ..PutRequest::default() };
        match client.put(put).await {
            Ok(response) => {
                let revision = response.header.expect("a put has a header").revision;
                acknowledged.lock().expect("no writer panics").insert(key, revision);
                count.send_modify(|count| *count += 1);
                if !pause.is_zero() {
                    tokio::time::sleep(pause).await;
                }
            }
            Err(_) => tokio::time::sleep(PAUSE).await,
        }
    }
}

/// Reads all keys that begin with `title` and compares them with the acknowledged writes, of which there must be some.
pub async fn expect_all(client: &Client, title: &str, acknowledged: &Acknowledged) {
    expect_since(client, title, acknowledged, 0).await;
}

/// Like [`expect_all`], for the writes after revision `seen`.
pub async fn expect_since(client: &Client, title: &str, acknowledged: &Acknowledged, seen: i64) {
    assert!(acknowledged.values().any(|revision| *revision > seen), "no write was acknowledged after revision {seen}");
    let prefix = format!("{title}/");
    let range = RangeRequest {
        key: prefix.clone().into(),
        range_end: prefix_end(prefix.as_bytes()),
        min_mod_revision: seen + 1,
        ..RangeRequest::default()
    };
    let found = client.range(range).await.expect("a range is answered");
    let found: BTreeMap<String, (String, i64)> = found
        .kvs
        .into_iter()
        .map(|kv| {
            let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).expect("writers write text");
            (text(&kv.key), (text(&kv.value), kv.mod_revision))
        })
        .collect();
    for (key, revision) in acknowledged.iter().filter(|(_, revision)| **revision > seen) {
        let stored = found.get(key).unwrap_or_else(|| panic!("{key}, acknowledged at revision {revision}, is lost"));
        assert_eq!(stored, &(key.clone(), *revision), "{key} differs from the acknowledged write");
    }
}
