//! Divides the limit of open files, so that connections cannot take the descriptors that the member needs.
//!
//! ```text
//!   │ the member's own, measured │ spare │ peers │ metrics │ clients: the rest │
//! ```
//!
//! The member's own descriptors are measured, not derived. They include a file for each segment of the revision log,
//! deleted segments that a View still holds, and connections to other members. When they grow, clients get fewer.

use crate::connections::{CLIENTS, METRICS, METRICS_MAX, PEERS, PEERS_MAX};
use std::sync::LazyLock;
use std::time::{Duration, Instant};
use telemetry::logging::throttle::Throttle;
use tokio::sync::Semaphore;

/// The lowest limit that a member starts with, as in etcd.
const LIMIT_MIN: usize = 151;
/// The most descriptors that stay free for what the member opens between two measurements.
const SPARE_MAX: usize = 512;
/// Some clients can always connect, so that an operator can delete data.
const CLIENTS_MIN: usize = 4;
/// Data per descriptor. Segments of 64 MiB may be half obsolete, and exist twice while a snapshot is installed.
const DATA_BYTES_PER_FILE: u64 = 16 << 20;
const MEASURE_INTERVAL: Duration = Duration::from_millis(500);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

const REMEDY: &str =
    "raise it with LimitNOFILE=65536 in the systemd unit, --ulimit nofile=65536 in Docker, or ulimit -n in a shell";

/// Permits to forward a client's request to the leader, which takes a connection. They fit into the spare descriptors,
/// and those of six followers fit into the leader's share for peers.
pub static FORWARDS: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new((os::open_files_limit() / 64).clamp(2, 128)));

/// The shares of a limit.
struct Shares {
    spare: usize,
    peers: usize,
    metrics: usize,
    clients: usize,
}

impl Shares {
    fn of(limit: usize, own: usize) -> Shares {
        let (spare, peers, metrics) =
            ((limit / 6).min(SPARE_MAX), (limit / 8).min(PEERS_MAX), (limit / 32).min(METRICS_MAX));
        let clients = limit.saturating_sub(own + spare + peers + metrics).max(CLIENTS_MIN);
        Shares { spare, peers, metrics, clients }
    }
}

/// The limit of open files is too low for a member.
#[derive(Debug, thiserror::Error)]
#[error("the limit of open files is {limit}, but a member needs at least {LIMIT_MIN}; {REMEDY}")]
pub struct LimitTooLow {
    limit: usize,
}

/// Checks the limit before the member opens anything, and warns if data up to the quota could exceed it.
///
/// # Errors
/// If it is too low to run.
pub fn check_limit(quota_bytes: u64) -> Result<(), LimitTooLow> {
    let limit = os::open_files_limit();
    if limit < LIMIT_MIN {
        return Err(LimitTooLow { limit });
    }
    let data_files = quota_bytes / DATA_BYTES_PER_FILE;
    if data_files > limit as u64 / 2 {
        tracing::warn!(
            "open-files-limit" = limit,
            "data-files" = data_files,
            "the limit of open files is too low for --quota-backend-bytes; {REMEDY}"
        );
    }
    Ok(())
}

/// Sets the capacities of the connection pools. The returned future keeps them up to date. `clients_max` gets the number
/// of open client connections, and returns a further limit for them.
pub fn divide(clients_max: fn(usize) -> usize) -> impl Future<Output = ()> {
    let mut warnings = Throttle::new(WARNING_INTERVAL);
    // The estimate applies if the system does not tell the number.
    let mut own = os::open_files_limit() / 4;
    let mut update = move || {
        own = own_descriptors().unwrap_or(own);
        // An operator can change the limit of a running process.
        let limit = os::open_files_limit();
        let Shares { spare, peers, metrics, clients } = Shares::of(limit, own);
        // Files that are open only briefly should not close connections.
        let tolerance = spare / 4;
        let allowed = clients_max(CLIENTS.open());
        let mut closed = PEERS.resize(peers, 0) + METRICS.resize(metrics, 0);
        match CLIENTS.resize(clients.min(allowed), tolerance) {
            count @ 1.. if allowed < clients => {
                tracing::warn!("closed-connections" = count, "the memory limit is too low for the client connections");
            }
            count => closed += count,
        }
        if (closed > 0 || clients == CLIENTS_MIN)
            && let Some(suppressed) = warnings.due("", Instant::now())
        {
            tracing::warn!(
                "open-files-limit" = limit,
                "own-files" = own,
                "closed-connections" = closed,
                "suppressed-lines" = suppressed,
                "the limit of open files is too low for the member's files and its connections; {REMEDY}"
            );
        }
    };
    update();
    async move {
        loop {
            tokio::time::sleep(MEASURE_INTERVAL).await;
            update();
        }
    }
}

/// The open descriptors that are not accepted connections.
fn own_descriptors() -> Option<usize> {
    let connections = || CLIENTS.open() + PEERS.open() + METRICS.open();
    let before = connections();
    let all = os::open_files()?;
    // Connections that open or close meanwhile must not count as the member's own.
    Some(all.saturating_sub(before.max(connections())))
}
