//! Replaces the store with a snapshot from the first peer that provides one.
//!
//! The store is a function of committed entries, so any intact peer can supply it, without a quorum. But peers may be
//! down, still starting or slow, and one of those must not block the repair. All are therefore asked at once, and those
//! that agree send in turn. A slow one loses its turn, and has more time in the next.
//!
//! Invariants:
//!
//! - One transfer runs at a time, because all of them write the same file.
//! - The disk is used on the calling thread, so that no write outlives a cancelled start and its locks.

use crate::StartError;
use crate::boot::peer_ports::PeerPorts;
use config::Config;
use disk::{Disk, DiskFile, OsDisk};
use futures_util::stream::{FuturesUnordered, StreamExt};
use member::Fault;
use member::boot::repair::{self, Options, Report};
use member::boot::{self, dirs};
use member::ids::Index;
use member::log::Identity;
use net::Dialer;
use peer::{ImageBody, ImageError, ImageRequest};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use telemetry::logging::throttle::Throttle;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// Peers may be starting too, so requests are repeated for this many election timeouts, up to [`RETRY_TIME_MAX`].
const RETRY_ELECTIONS: u32 = 30;
const RETRY_TIME_MAX: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);
/// The time for the first response and for each [`STEP_BYTES`], in the successive transfers from one peer.
const STEP_TIMEOUTS: [Duration; 3] = [Duration::from_secs(5), Duration::from_secs(30), Duration::from_secs(180)];
const STEP_BYTES: u64 = 16 << 20;
/// The interval between log lines about progress, or about the same refusal.
const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// Why the store was not replaced.
pub enum FetchError {
    /// This member's disk has failed or is full.
    Local(Fault),
    /// No peer has provided a snapshot.
    Peers {
        /// The last error of each URL.
        reasons: Vec<String>,
        /// Whether a peer has reported that this member was removed.
        is_removed: bool,
    },
}

/// Why one peer's snapshot was not installed.
#[derive(Debug, thiserror::Error)]
enum PeerError {
    #[error(transparent)]
    Local(#[from] Fault),
    #[error(transparent)]
    Request(#[from] ImageError),
    #[error(transparent)]
    Ports(#[from] StartError),
    #[error("timed out")]
    TimedOut(#[from] tokio::time::error::Elapsed),
}

impl From<io::Error> for PeerError {
    fn from(source: io::Error) -> PeerError {
        Fault::File { path: dirs::SNAPSHOTS.to_owned(), source }.into()
    }
}

/// Installs a snapshot at `index_min` or later from one of `urls`.
pub async fn fetch(
    config: &Config,
    dialer: &Dialer,
    disk: &OsDisk,
    options: &Options,
    (Identity { member_id, cluster_id }, index_min): (Identity, Index),
    urls: &[String],
) -> Result<Report, FetchError> {
    let peer_urls = syntax::url::to_strings(&config.initial_advertise_peer_urls);
    let request = ImageRequest { dialer, identity: peer::Identity { member_id, cluster_id, peer_urls }, index_min };
    let deadline = Instant::now() + (config.election_timeout * RETRY_ELECTIONS).min(RETRY_TIME_MAX);
    let fetch = &Fetch { request, ports: PeerPorts::new(config), disk, options, deadline, turn: Mutex::default() };
    let mut peers: FuturesUnordered<_> =
        urls.iter().map(|url| async move { (url, fetch.try_peer(url).await) }).collect();
    let (mut reasons, mut is_removed) = (Vec::new(), false);
    while let Some((url, result)) = peers.next().await {
        match result {
            Ok(report) => return Ok(report),
            // The snapshot of another peer would fail on this member's disk in the same way.
            Err(PeerError::Local(fault)) => return Err(FetchError::Local(fault)),
            Err(error) => {
                is_removed |= matches!(error, PeerError::Request(ImageError::Removed));
                reasons.push(format!("{url}: {error}"));
            }
        }
    }
    Err(FetchError::Peers { reasons, is_removed })
}

struct Fetch<'a> {
    request: ImageRequest<'a>,
    ports: PeerPorts<'a>,
    disk: &'a OsDisk,
    options: &'a Options,
    /// A peer that still refuses at this time is not asked again.
    deadline: Instant,
    /// Held during a transfer. Waiters are served in order.
    turn: Mutex<()>,
}

impl Fetch<'_> {
    async fn try_peer(&self, url: &str) -> Result<Report, PeerError> {
        let (mut transfers, mut warnings) = (0, Throttle::new(LOG_INTERVAL));
        loop {
            // The peer needs a moment to end a transfer that this member has abandoned.
            let grace = if transfers == 0 { Duration::ZERO } else { STEP_TIMEOUTS[transfers] };
            self.await_consent(url, self.deadline.max(Instant::now() + grace.min(RETRY_TIME_MAX))).await?;
            let turn = self.turn.lock().await;
            let result = self.transfer(url, STEP_TIMEOUTS[transfers]).await;
            drop(turn);
            // The name of a machine that has just started may not resolve yet.
            if let Err(PeerError::Request(error @ ImageError::NotReached(_))) = &result
                && Instant::now() < self.deadline
            {
                pause(url, error, &mut warnings).await;
                continue;
            }
            transfers += 1;
            match result {
                Err(error) if transfers < STEP_TIMEOUTS.len() && !matches!(error, PeerError::Local(_)) => {
                    tracing::warn!("remote-peer-url" = url, %error, "failed to receive a snapshot for the repair");
                }
                result => return result,
            }
        }
    }

    /// Waits until the peer would send a snapshot.
    async fn await_consent(&self, url: &str, deadline: Instant) -> Result<(), PeerError> {
        let mut warnings = Throttle::new(LOG_INTERVAL);
        loop {
            let error: PeerError = match timeout(CHECK_TIMEOUT, self.request.check(url)).await {
                Ok(Err(error @ ImageError::Failed(_))) => error.into(),
                Ok(result) => return Ok(result?),
                Err(elapsed) => elapsed.into(),
            };
            if Instant::now() >= deadline {
                return Err(error);
            }
            pause(url, &error, &mut warnings).await;
        }
    }

    async fn transfer(&self, url: &str, step_timeout: Duration) -> Result<Report, PeerError> {
        let opening = async {
            match self.request.open(url).await {
                Err(ImageError::NeedsPush) => {
                    let (callback, _files) = self.ports.open().await?;
                    Ok::<_, PeerError>(self.request.open_pushed(url, callback).await?)
                }
                opened => Ok(opened?),
            }
        };
        let (snapshot, body) = timeout(step_timeout, opening).await??;
        let (index, bytes) = (snapshot.meta.index, body.left_bytes());
        tracing::info!(
            "remote-peer-url" = url,
            "snapshot-index" = index.0,
            bytes,
            "receiving a snapshot for the repair"
        );
        // The name is constant, so that interrupted starts leave at most one file.
        let (part, file) = boot::begin_snapshot(self.disk, Index(0), 0)?;
        // The snapshot and the store that is built from it exist together.
        if self.disk.free_bytes(dirs::SNAPSHOTS)?.is_some_and(|free| free / 2 < bytes)
            && repair::free_space(self.disk, &store::snapshot::lineage(&snapshot.data).unwrap_or_default())?
        {
            tracing::warn!("deleted the damaged files of earlier repairs, because the snapshot needs their space");
        }
        let received = receive(body, file, step_timeout).await;
        let stored = received.and_then(|()| Ok(boot::commit_snapshot(self.disk, &part, index, &snapshot.data)?));
        self.disk.remove_if_exists(&part)?;
        stored?;
        repair::install_image(self.disk, self.options, index, snapshot.meta.term).map_err(|fault| match fault {
            // An unusable image is the failure of this peer. As a local fault, it would end the attempts of all others.
            Fault::Store(store::Fault::Image(reason)) => ImageError::Failed(reason).into(),
            fault => fault.into(),
        })
    }
}

async fn pause(url: &str, error: &impl std::fmt::Display, warnings: &mut Throttle) {
    if warnings.due(&error.to_string(), Instant::now().into()).is_some() {
        tracing::warn!("remote-peer-url" = url, %error, "a peer provides no snapshot for the repair; will retry");
    }
    sleep(RETRY_PAUSE).await;
}

async fn receive(mut body: ImageBody, file: Arc<dyn DiskFile>, step_timeout: Duration) -> Result<(), PeerError> {
    let (total_bytes, mut done_bytes, mut step) = (body.left_bytes(), 0, 0);
    let (mut deadline, mut reports) = (Instant::now() + step_timeout, Throttle::new(LOG_INTERVAL));
    while let Some(piece) = timeout_at(deadline, body.read()).await?? {
        file.write_at(done_bytes, &[&piece])?;
        done_bytes += piece.len() as u64;
        // A limit on the whole transfer would fail a large store, and one on each piece would let a trickle keep the
        // turn for good.
        if done_bytes / STEP_BYTES > step {
            (step, deadline) = (done_bytes / STEP_BYTES, Instant::now() + step_timeout);
            if reports.due("", Instant::now().into()).is_some() {
                tracing::info!(done_bytes, total_bytes, "received a part of the snapshot");
            }
        }
    }
    Ok(file.sync()?)
}
