//! `etcd gateway`: forwards TCP connections to the members. It does not read what they carry.

use net::Dialer;
use socket::{Listener, Socket};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use telemetry::logging::throttle::Throttle;
use tls::Stream;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

/// An endpoint that does not accept a connection within this time is down.
const DIAL_TIMEOUT: Duration = Duration::from_secs(2);
/// The minimum interval between identical warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// The descriptors that are not used for clients.
const SPARE_FILES: usize = 64;
/// Each unit of weight counts this much more than an endpoint without weight (RFC 2782).
const WEIGHT_FACTOR: u64 = 100;

/// An endpoint, as an SRV record describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// Host and port.
    pub address: String,
    /// Only the endpoints with the lowest number are used while one of them is up.
    pub priority: u16,
    /// Its share of the connections among those.
    pub weight: u16,
}

struct Gateway {
    targets: Vec<Target>,
    is_down: Vec<AtomicBool>,
    turn: AtomicUsize,
    retry_delay: Duration,
}

/// Forwards connections until the future is dropped. An endpoint that is down is tried again after `retry_delay`.
pub async fn serve(listener: Listener, targets: Vec<Target>, retry_delay: Duration) {
    let endpoints: Vec<&str> = targets.iter().map(|target| target.address.as_str()).collect();
    tracing::info!(?endpoints, "ready to proxy client requests");
    let is_down = targets.iter().map(|_| AtomicBool::new(false)).collect();
    let gateway = Arc::new(Gateway { targets, is_down, turn: AtomicUsize::new(0), retry_delay });
    // A client takes two descriptors. Further ones wait in the accept queue.
    let clients_max = (os::open_files_limit().saturating_sub(SPARE_FILES) / 2).clamp(1, Semaphore::MAX_PERMITS);
    let clients = Arc::new(Semaphore::new(clients_max));
    let mut warnings = Throttle::new(WARNING_INTERVAL);
    loop {
        if clients.available_permits() == 0 && warnings.due("full", Instant::now()).is_some() {
            tracing::warn!(clients = clients_max, "new clients wait; raise the limit of open files (ulimit -n)");
        }
        let permit = clients.clone().acquire_owned().await;
        let warn = |error: io::Error| {
            if warnings.due("accept", Instant::now()).is_some() {
                tracing::warn!(%error, "cannot accept a client's connection");
            }
        };
        let socket = listener.next(warn).await;
        let gateway = gateway.clone();
        tokio::spawn(async move {
            gateway.forward(socket).await;
            drop(permit);
        });
    }
}

impl Gateway {
    /// Endpoints that are down come last. A cluster that has restarted is therefore reached at once.
    async fn forward(self: Arc<Self>, mut client: Socket) {
        // The connection works without these options.
        let _ = (client.set_nodelay(), net::enable_keepalive(&client));
        let mut untried: Vec<usize> = (0..self.targets.len()).collect();
        while !untried.is_empty() {
            let rank = |at: usize| (self.is_down[at].load(Ordering::Relaxed), self.targets[at].priority);
            let ranked: Vec<_> = untried.iter().map(|&at| (rank(at), self.targets[at].weight)).collect();
            let at = untried.remove(choose(&ranked, self.turn.fetch_add(1, Ordering::Relaxed)));
            match self.dial(at).await {
                Ok(mut member) => {
                    // Either side may reset its connection.
                    let _ended = tokio::io::copy_bidirectional(&mut client, &mut member).await;
                    return;
                }
                Err(error) if !self.is_down[at].swap(true, Ordering::Relaxed) => {
                    let (address, interval) = (&self.targets[at].address, self.retry_delay);
                    tracing::warn!(address, ?interval, %error, "deactivated endpoint");
                    tokio::spawn(self.clone().retry(at));
                }
                Err(_) => {}
            }
        }
    }

    async fn dial(&self, at: usize) -> io::Result<Stream> {
        timeout(DIAL_TIMEOUT, Dialer::default().dial(&self.targets[at].address)).await?
    }

    /// Dials an endpoint that is down until it is up.
    async fn retry(self: Arc<Self>, at: usize) {
        let (address, interval) = (&self.targets[at].address, self.retry_delay);
        sleep(interval).await;
        while let Err(error) = self.dial(at).await {
            tracing::warn!(address, ?interval, %error, "failed to activate endpoint (stay inactive for another interval)");
            sleep(interval).await;
        }
        self.is_down[at].store(false, Ordering::Relaxed);
        tracing::info!(address, "activated");
    }
}

/// Chooses among the candidates with the lowest rank: at random by weight, or in turn if none has a weight.
fn choose(candidates: &[((bool, u16), u16)], turn: usize) -> usize {
    let lowest = candidates.iter().map(|(rank, _)| *rank).min();
    let best: Vec<usize> = (0..candidates.len()).filter(|&at| Some(candidates[at].0) == lowest).collect();
    if best.iter().all(|&at| candidates[at].1 == 0) {
        return best[turn % best.len()];
    }
    let weight = |at: usize| (u64::from(candidates[at].1) * WEIGHT_FACTOR).max(1);
    let (point, mut sum) = (fastrand::u64(..best.iter().map(|&at| weight(at)).sum::<u64>()), 0);
    let chosen = best.into_iter().find(|&at| {
        sum += weight(at);
        point < sum
    });
    chosen.expect("the point is below the sum of the weights")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shares(candidates: &[((bool, u16), u16)]) -> Vec<usize> {
        fastrand::seed(1);
        let mut counts = vec![0_usize; candidates.len()];
        (0..100_000).for_each(|turn| counts[choose(candidates, turn)] += 1);
        counts.into_iter().map(|count| (count + 500) / 1000).collect()
    }

    #[test]
    fn connections_follow_priorities_and_weights() {
        assert_eq!(shares(&[((false, 1), 0), ((false, 2), 0), ((false, 1), 0)]), [50, 0, 50]);
        assert_eq!(shares(&[((true, 1), 9), ((false, 2), 1), ((false, 2), 3), ((false, 2), 0)]), [0, 25, 75, 0]);
        assert_eq!(shares(&[((true, 2), 0), ((true, 1), 0)]), [0, 100]);
    }
}
