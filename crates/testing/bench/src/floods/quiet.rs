//! A client with a light load: puts, linearizable gets, short lists and a lease.
//!
//! Requests begin on a fixed schedule, without waiting for earlier ones. A stall therefore counts for every request
//! that it delays, and not just for one.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use futures_util::future::join_all;
use proto::etcdserverpb::LeaseGrantRequest;
use quorate_client::{Client, Config, Credentials};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::dataset::Dataset;
use crate::histogram::Histogram;
use crate::load::count_failure;

/// The time between two requests.
const INTERVAL: Duration = Duration::from_millis(10);

/// The default timeout of etcdctl.
pub const TIMEOUT: Duration = Duration::from_secs(5);

/// The time that the flood has to fill the server's queues.
const WARM_UP: Duration = Duration::from_millis(500);

const TTL_SECONDS: i64 = 3;
const LIST_KEYS: usize = 10;

/// What the quiet client has observed.
pub struct Observed {
    /// The latencies of all requests. A failed one counts as [`TIMEOUT`].
    pub latencies: Histogram,
    /// The number of failures by error message.
    pub failures: BTreeMap<String, u64>,
    /// Whether the lease expired, or no renewal was acknowledged for a whole TTL. etcd's clients give it up then.
    pub is_lease_lost: bool,
}

/// Writes its keys, grants its lease and signals `ready`. Then begins requests for the time `measured`.
///
/// # Errors
/// When a request fails before `ready`.
pub async fn run(
    address: String,
    token: Option<String>,
    value_bytes: usize,
    measured: Duration,
    ready: oneshot::Sender<()>,
) -> Result<Observed> {
    let credentials = token.map(Credentials::Token);
    let mut config = Config::to([address]).with_timeout(TIMEOUT);
    config.credentials = credentials;
    let client = Client::new(config)?;
    let dataset = Dataset::new("quiet", LIST_KEYS + 1, value_bytes);
    dataset.put(&client, &dataset.shuffled(0)).await?;
    let lease = client.lease_grant(LeaseGrantRequest { id: 0, ttl: TTL_SECONDS }).await?;
    let _ = ready.send(());

    let observed = Observed { latencies: Histogram::new(), failures: BTreeMap::new(), is_lease_lost: false };
    let (observed, begin) = (RefCell::new(observed), Instant::now() + WARM_UP);
    let request = async |number: u32| {
        sleep_until(begin + INTERVAL * number).await;
        let sent = Instant::now();
        let result = match number % 3 {
            0 => dataset.put(&client, &[LIST_KEYS]).await.map(drop),
            1 => dataset.read(&client, 0..1, 0).await,
            _ => dataset.read(&client, 0..LIST_KEYS, 0).await,
        };
        let mut observed = observed.borrow_mut();
        observed.latencies.record(if result.is_ok() { sent.elapsed() } else { TIMEOUT });
        if let Err(error) = result {
            count_failure(&mut observed.failures, format!("{error:#}"));
        }
    };
    let renew = async {
        // `KeepAlive` would abandon a slow renewal. etcd's Go client waits for it.
        let ttl = Duration::from_secs(lease.ttl.unsigned_abs());
        while let Ok(Ok(_)) = timeout(ttl - ttl / 3, client.lease_keep_alive_once(lease.id)).await {
            sleep(ttl / 3).await;
        }
        observed.borrow_mut().is_lease_lost = true;
        std::future::pending().await
    };
    tokio::select! {
        _ = join_all((0..measured.div_duration_f64(INTERVAL) as u32).map(request)) => {}
        () = renew => {}
    }
    Ok(observed.into_inner())
}
