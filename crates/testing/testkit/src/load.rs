//! Writers that record their acknowledged writes, and the check that each of these exists at its acknowledged revision.

use crate::cluster::Cluster;
use crate::ledger::{Ledger, Write};
use crate::requests::put_request;
use crate::wait::TIMEOUT;
use bytes::Bytes;
use proto::etcdserverpb::RangeRequest;
use quorate_client::range::prefix_end;
use quorate_client::{Client, Config};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// The timeout of one write, unless the caller makes the clients.
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause after a write that failed.
const PAUSE: Duration = Duration::from_millis(5);

/// Maps each key to its acknowledged revision. Each key is also its own stored value.
pub type Acknowledged = BTreeMap<String, i64>;

/// Running writers.
pub struct Load {
    state: watch::Sender<State>,
    writers: JoinSet<()>,
}

#[derive(Default)]
struct State {
    acknowledged: Acknowledged,
    errors: Vec<String>,
    is_stopped: bool,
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
        let clients = (0..writers).map(|_| Client::new(config.clone()).expect("the endpoints are well-formed"));
        Load::through(clients, title, pause)
    }

    /// Starts one writer for each client.
    pub fn through(clients: impl IntoIterator<Item = Client>, title: &str, pause: Duration) -> Load {
        let mut load = Load { state: watch::Sender::default(), writers: JoinSet::new() };
        for (writer, client) in clients.into_iter().enumerate() {
            load.writers.spawn(write(client, format!("{title}/{writer}"), pause, load.state.clone()));
        }
        load
    }

    /// Writes acknowledged so far.
    pub fn count(&self) -> usize {
        self.state.borrow().acknowledged.len()
    }

    /// Waits for `more` additional acknowledged writes.
    pub async fn wait_for_writes(&self, more: usize) {
        let wanted = self.count() + more;
        let mut state = self.state.subscribe();
        let reached = tokio::time::timeout(TIMEOUT, state.wait_for(|state| state.acknowledged.len() >= wanted)).await;
        assert!(reached.is_ok(), "timed out after {TIMEOUT:?} waiting for {more} acknowledged writes");
    }

    /// A copy of the writes acknowledged so far.
    pub fn so_far(&self) -> Acknowledged {
        self.state.borrow().acknowledged.clone()
    }

    /// Stops the writers and returns their acknowledged writes.
    pub async fn stop(self) -> Acknowledged {
        self.stop_with_errors().await.0
    }

    /// Like [`Load::stop`]. Also returns the error of each write that has failed.
    pub async fn stop_with_errors(self) -> (Acknowledged, Vec<String>) {
        self.state.send_modify(|state| state.is_stopped = true);
        self.writers.join_all().await;

        let State { acknowledged, errors, .. } = self.state.send_replace(State::default());
        (acknowledged, errors)
    }
}

async fn write(client: Client, prefix: String, pause: Duration, state: watch::Sender<State>) {
    let mut number = 0;
    while !state.borrow().is_stopped {
        // Every attempt uses a new key, because a failed write may or may not have been applied.
        let key = format!("{prefix}/{number:08}");
        number += 1;

        match client.put(put_request(&key, &key)).await {
            Ok(response) => {
                let revision = response.header.expect("a put has a header").revision;
                state.send_modify(|state| _ = state.acknowledged.insert(key, revision));
                if !pause.is_zero() {
                    tokio::time::sleep(pause).await;
                }
            }
            Err(error) => {
                state.send_modify(|state| state.errors.push(error.to_string()));
                tokio::time::sleep(PAUSE).await;
            }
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
    let ledger = Ledger::of_list(found.kvs, found.header.expect("a header").revision);

    for (key, &revision) in acknowledged.iter().filter(|(_, revision)| **revision > seen) {
        let key = Bytes::from(key.clone());
        ledger.expect(&Write { revision, value: Some(key.clone()), key }).expect("an acknowledged write is stored");
    }
}
