//! The clients that send and record requests during the faults.

mod idle_clients;
mod leases;
mod request;
mod watches;
mod writers;

use crate::endpoints::client;
use crate::recorder::Recorder;
use crate::setup::Setup;
use anyhow::{Context, Result, bail};
use quorate_client::Client;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::task::JoinSet;

pub use request::send;
pub use watches::replay_history;

/// Includes the retries of the client library.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout of the status requests that find the leader.
const STATUS_TIMEOUT: Duration = Duration::from_millis(400);
/// Interval between those requests.
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Clients of each kind.
const WRITERS: usize = 9;
const LEASE_HOLDERS: usize = 6;
/// Single-endpoint writers per member.
const PINNED_WRITERS: usize = 2;
/// Longer than the server's request timeout, so that these writers receive its errors.
const PINNED_WRITER_TIMEOUT: Duration = Duration::from_secs(12);
/// One each for the writers' keys, the leased keys and a single key.
const LATE_WATCHERS: usize = 3;
/// The interval of compactions, and the revisions that they keep below the slowest witness.
const COMPACTION_INTERVAL: Duration = Duration::from_secs(4);
const KEPT_REVISIONS: i64 = 100;

/// All clients of a run.
pub struct Load {
    /// Records their requests.
    pub recorder: Arc<Recorder>,
    requesters: JoinSet<()>,
    watchers: JoinSet<()>,
}

impl Load {
    /// Starts the clients. With `compacts`, one of them compacts periodically.
    pub fn start(setup: &Setup, seed: u64, compacts: bool) -> Result<Load> {
        let (members, leader) = (setup.members.len(), setup.leader.clone());
        let recorder = Arc::new(Recorder::default());
        let (mut requesters, mut watchers) = (JoinSet::new(), JoinSet::new());
        let all: Vec<usize> = (0..members).collect();
        for number in 0..members {
            let client = client(&[number], members, REQUEST_TIMEOUT)?;
            watchers.spawn(watches::witness(number, client, recorder.clone()));
        }
        for number in 0..WRITERS {
            // Some clients have the endpoints of all members, others only one or two.
            let known = match number % 3 {
                0 => all.clone(),
                1 => vec![number % members],
                _ => vec![number % members, (number + 1) % members],
            };
            let client = client(&known, members, REQUEST_TIMEOUT)?;
            requesters.spawn(writers::write(members + number, client, recorder.clone(), seed));
        }
        for number in 0..LEASE_HOLDERS {
            let client = client(&all, members, REQUEST_TIMEOUT)?;
            requesters.spawn(leases::hold(members + WRITERS + number, client, recorder.clone(), seed));
        }
        for number in 0..LATE_WATCHERS {
            let client = client(&all, members, REQUEST_TIMEOUT)?;
            watchers.spawn(watches::late_watcher(
                number,
                members + WRITERS + LEASE_HOLDERS + number,
                client,
                recorder.clone(),
                seed,
            ));
        }
        for member in 0..members {
            let number = members + WRITERS + LEASE_HOLDERS + LATE_WATCHERS + member;
            let (direct, all) =
                (client(&[member], members, idle_clients::TIMEOUT)?, client(&all, members, REQUEST_TIMEOUT)?);
            let client = idle_clients::IdleClient { number, member, direct, all };
            requesters.spawn(idle_clients::run(client, setup.isolation.clone(), recorder.clone(), seed));
        }
        if compacts {
            requesters.spawn(compact(client(&all, members, REQUEST_TIMEOUT)?, recorder.clone()));
        }
        let probes =
            all.iter().map(|&number| client(&[number], members, STATUS_TIMEOUT)).collect::<Result<Vec<_>>>()?;
        requesters.spawn(track_leader(probes, leader, recorder.clone()));
        Ok(Load { recorder, requesters, watchers })
    }

    /// Adds writers that each use a single member. Returns the member for each client number.
    pub fn add_pinned_writers(&mut self, setup: &Setup, seed: u64) -> Result<BTreeMap<usize, usize>> {
        let members = setup.members.len();
        let first = 2 * members + WRITERS + LEASE_HOLDERS + LATE_WATCHERS;
        let mut known = BTreeMap::new();
        for number in 0..members * PINNED_WRITERS {
            let member = number % members;
            let client = client(&[member], members, PINNED_WRITER_TIMEOUT)?;
            self.requesters.spawn(writers::write(first + number, client, self.recorder.clone(), seed));
            known.insert(first + number, member);
        }
        Ok(known)
    }

    /// Lets the load run for `length`. Fails as soon as one of its clients exits.
    pub async fn run_for(&mut self, length: Duration) -> Result<()> {
        let Ok(ended) = tokio::time::timeout(length, self.requesters.join_next()).await else { return Ok(()) };
        ended.context("a load has clients")?.context("a client of the load")?;
        bail!("a client exited before the load was stopped")
    }

    /// Stops the clients after their current requests. Watches stay open.
    pub async fn stop(&mut self) -> Result<()> {
        self.recorder.stop();
        while let Some(ended) = self.requesters.join_next().await {
            ended.context("a client of the load")?;
        }
        Ok(())
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.requesters.abort_all();
        self.watchers.abort_all();
    }
}

/// Compacts the revisions that all witnesses have received.
async fn compact(client: Client, recorder: Arc<Recorder>) {
    loop {
        recorder.pause(COMPACTION_INTERVAL).await;
        if recorder.stopped() {
            return;
        }
        let seen = recorder.witnesses().into_iter().map(|(_, upto)| upto).min().unwrap_or(0);
        if seen > KEPT_REVISIONS {
            recorder.record_compaction(seen - KEPT_REVISIONS);
            let request = proto::etcdserverpb::CompactionRequest { revision: seen - KEPT_REVISIONS, physical: false };
            // A compaction may fail. Only its effect on watches is checked.
            if client.compact(request).await.is_ok() {
                recorder.count_compaction();
            }
        }
    }
}

/// Polls the members to keep `leader` up to date.
async fn track_leader(members: Vec<Client>, leader: Arc<AtomicUsize>, recorder: Arc<Recorder>) {
    while !recorder.stopped() {
        let probes = members.iter().map(Client::status);
        let mut best = None;
        for (number, one) in probes.enumerate() {
            let Ok(status) = one.await else { continue };
            let id = status.header.as_ref().map_or(0, |header| header.member_id);
            if status.leader == id && best.is_none_or(|(term, _)| status.raft_term > term) {
                best = Some((status.raft_term, number));
            }
        }
        if let Some((_, number)) = best {
            leader.store(number, Ordering::Relaxed);
        }
        recorder.pause(LEADER_POLL_INTERVAL).await;
    }
}
