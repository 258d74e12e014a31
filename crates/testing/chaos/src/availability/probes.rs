//! Requests at a fixed rate, and the longest wait for their success.
//!
//! No request waits for an earlier one, so the result does not depend on the timeouts and retries of a client.

use anyhow::{Context, Result};
use proto::etcdserverpb::{LeaseGrantRequest, PutRequest, RangeRequest};
use quorate_client::Client;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// One request of each kind is sent in this interval, to the members in turn.
const INTERVAL: Duration = Duration::from_millis(100);
/// A value needs several packets.
const VALUE_BYTES: usize = 4 << 10;
const TTL_SECONDS: i64 = 5;
/// The attempts of a request after the fault.
const ATTEMPTS_MAX: usize = 5;

/// A kind of request.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    Write,
    /// A linearizable range.
    Read,
    Renewal,
}

/// All kinds, in the order of the table.
pub const KINDS: [Kind; 3] = [Kind::Write, Kind::Read, Kind::Renewal];

/// The time from the start of a request until it succeeds, or a later one of its kind on the same member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize, Serialize)]
pub struct Wait {
    /// Its duration.
    pub seconds: f64,
    /// It lasted until the end of the measurement.
    pub is_unfinished: bool,
}

impl fmt::Display for Wait {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}{:.1}", if self.is_unfinished { ">" } else { "" }, self.seconds)
    }
}

struct Probe {
    kind: Kind,
    client: usize,
    begun: Instant,
    succeeded: Arc<OnceLock<Instant>>,
}

/// The running load. Dropping it cancels its requests.
pub struct Probes {
    clients: Vec<Client>,
    sent: Arc<Mutex<Vec<Probe>>>,
    _task: JoinSet<()>,
}

impl Probes {
    /// Grants a lease with one key for each client, and starts the load.
    pub async fn start(clients: Vec<Client>) -> Result<Probes> {
        for (id, client) in (1..).zip(&clients) {
            client.lease_grant(LeaseGrantRequest { id, ttl: TTL_SECONDS }).await?;
            client.put(PutRequest { key: format!("lease/{id}").into(), lease: id, ..PutRequest::default() }).await?;
        }
        let (sent, mut task) = (Arc::default(), JoinSet::new());
        task.spawn(drive(clients.clone(), Arc::clone(&sent)));
        Ok(Probes { clients, sent, _task: task })
    }

    /// The longest wait so far for each of [`KINDS`].
    pub fn longest_waits(&self) -> [Wait; 3] {
        let sent = self.sent.lock().expect("no thread panics with the lock");
        KINDS.map(|kind| longest_wait(&sent, kind, self.clients.len(), Instant::now()))
    }

    /// Counts the leases whose key is gone.
    pub async fn leases_lost(&self) -> Result<usize> {
        let mut found = self.clients[0].range(leased_keys()).await;
        for _ in 1..ATTEMPTS_MAX {
            if found.is_err() {
                found = self.clients[0].range(leased_keys()).await;
            }
        }
        Ok(self.clients.len() - found.context("the cluster does not serve after the fault")?.kvs.len())
    }
}

fn leased_keys() -> RangeRequest {
    RangeRequest { key: "lease/".into(), range_end: "lease0".into(), ..RangeRequest::default() }
}

async fn drive(clients: Vec<Client>, sent: Arc<Mutex<Vec<Probe>>>) {
    let (mut ticks, mut requests) = (tokio::time::interval(INTERVAL), JoinSet::new());
    for (number, client) in clients.iter().enumerate().cycle() {
        ticks.tick().await;
        for kind in KINDS {
            let probe = Probe { kind, client: number, begun: Instant::now(), succeeded: Arc::default() };
            let (client, succeeded) = (client.clone(), probe.succeeded.clone());
            sent.lock().expect("no thread panics with the lock").push(probe);
            requests.spawn(async move {
                if send(&client, kind, number as i64 + 1).await {
                    succeeded.get_or_init(Instant::now);
                }
            });
        }
    }
}

async fn send(client: &Client, kind: Kind, lease: i64) -> bool {
    match kind {
        Kind::Write => {
            let put = PutRequest { key: "key".into(), value: vec![b'x'; VALUE_BYTES].into(), ..PutRequest::default() };
            client.put(put).await.is_ok()
        }
        Kind::Read => client.range(leased_keys()).await.is_ok(),
        Kind::Renewal => client.lease_keep_alive_once(lease).await.is_ok(),
    }
}

/// `sent` is in the order of sending.
fn longest_wait(sent: &[Probe], kind: Kind, clients: usize, end: Instant) -> Wait {
    let (mut longest, mut next_success) = (Wait::default(), vec![end; clients]);
    for probe in sent.iter().rev().filter(|probe| probe.kind == kind) {
        let next = &mut next_success[probe.client];
        *next = probe.succeeded.get().map_or(*next, |&time| time.min(*next));
        let seconds = (*next - probe.begun).as_secs_f64();
        if seconds > longest.seconds {
            longest = Wait { seconds, is_unfinished: *next == end };
        }
    }
    longest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_ends_with_the_first_success_of_the_same_or_a_later_request() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let longest = |probes: [(usize, u64, Option<u64>); 2]| {
            let sent = probes.map(|(client, begun, end)| {
                let succeeded = Arc::new(end.map(at).map(OnceLock::from).unwrap_or_default());
                Probe { kind: Kind::Read, client, begun: at(begun), succeeded }
            });
            longest_wait(&sent, Kind::Read, 2, at(10)).to_string()
        };
        assert_eq!(longest([(0, 0, Some(4)), (0, 1, Some(5))]), "4.0", "latency counts");
        assert_eq!(longest([(0, 0, Some(9)), (0, 2, Some(3))]), "3.0");
        assert_eq!(longest([(0, 0, None), (0, 2, Some(3))]), "3.0");
        assert_eq!(longest([(0, 1, None), (1, 2, Some(3))]), ">9.0", "each member must serve");
    }
}
