//! Measures a quiet client next to a flood from another client.
//!
//! Both go to the leader, each from its own thread. Every flood has a new cluster, because its backlog can last for
//! minutes. The rate of the flood is reported too, because a server can protect others by serving less of it. Failed
//! requests are a result here, and do not fail the run.

mod kinds;
mod quiet;

use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use futures_util::future::join_all;
use tokio::sync::oneshot;

use crate::cluster::{Cluster, Shape};
use crate::dataset::Dataset;
use crate::figure::{Measurement, highest_peak};
use crate::flood_kind::Flood;
use crate::load::{flood::Flooder, on_this_thread};
use crate::plan::Plan;
use crate::workloads::connect;

/// A flood is aborted when all members together have more resident bytes than this.
const RESIDENT_BYTES_MAX: u64 = 7_000_000_000;
const POLL: Duration = Duration::from_millis(50);

/// With this flag, the members get `--fill` further keys. They must stay below the limit, and serve the quiet client.
const MEMORY_LIMIT: &str = "--memory-limit-bytes=";

/// The puts in one txn of the fill.
const FILL_BATCH: usize = 100;

/// Runs one flood on a new cluster of this program, until the quiet client's last request has ended.
///
/// # Errors
/// When the setup fails, a member exits, or the members use too much memory.
pub fn measure(flood: Flood, program: &Path, directory: &Path, plan: &Plan) -> Result<Measurement> {
    let shape = Shape { members: plan.members, is_secured: false };
    let mut cluster = Cluster::start(program, &shape, directory, &plan.flags_for(0))?;
    let leader = cluster.leader()?;
    let parts: Vec<_> = flood.parts().map(|(name, part)| (part, part.dataset(name, plan))).collect();
    let limit_bytes = plan.extra.iter().find_map(|flag| flag.strip_prefix(MEMORY_LIMIT)?.parse::<u64>().ok());
    let others = limit_bytes.map(|_| Dataset::new("others", plan.fill as usize, plan.value_bytes));
    for dataset in parts.iter().map(|(_, dataset)| dataset).chain(&others) {
        on_this_thread(async { dataset.fill(&connect(&cluster, leader)?, &dataset.shuffled(0), FILL_BATCH).await })?;
    }
    if parts.iter().any(|(part, _)| *part == Flood::Logins) {
        cluster.enable_auth()?;
    }
    // Deleting the files of the previous cluster would otherwise delay the syncs of this one.
    ensure!(Command::new("sync").status()?.success(), "sync has failed");
    cluster.settle();

    let endpoint = cluster.endpoint(leader);
    let (address, token, value_bytes) = (endpoint.address.clone(), endpoint.token.clone(), plan.value_bytes);
    // A shorter flood could not outlast the lease.
    let measured = plan.measured.max(quiet::TIMEOUT);
    let (ready, is_ready) = oneshot::channel();
    let quiet = thread::spawn(move || on_this_thread(quiet::run(address, token, value_bytes, measured, ready)));
    // Without the signal, the thread has failed. Its error is returned below.
    let _ = is_ready.blocking_recv();

    let (flooder, began) = (Flooder::new(endpoint.clone()), Instant::now());
    let flooded = on_this_thread(async {
        let floods = join_all(parts.iter().map(|(part, dataset)| part.send(&flooder, dataset, plan)));
        tokio::select! {
            _ = floods => unreachable!("a flood does not end"),
            result = supervise(&cluster, || quiet.is_finished()) => result,
        }
    });
    let (seconds, resident_peak) = (began.elapsed().as_secs_f64(), cluster.peak_bytes());
    drop(cluster);
    let observed = quiet.join().expect("the quiet client does not panic");
    let observed = flooded.and(observed)?;
    if let Some(limit) = limit_bytes {
        ensure!(
            resident_peak.iter().all(|peak| *peak < limit),
            "a member has exceeded its limit: {resident_peak:?} bytes"
        );
        ensure!(!observed.is_lease_lost, "the quiet client has lost its lease");
        ensure!(observed.failures.is_empty(), "requests of the quiet client have failed: {:?}", observed.failures);
    }

    let microseconds = |part| observed.latencies.quantile(part).as_secs_f64() * 1e6;
    Ok(Measurement {
        rate: flooder.operations.get() as f64 / seconds,
        answered: flooder.operations.get(),
        flood_failures: flooder.failures.into_inner(),
        p50_us: microseconds(0.5),
        p99_us: microseconds(0.99),
        max_us: microseconds(1.0),
        quiet_failures: observed.failures,
        lost_leases: f64::from(observed.is_lease_lost),
        resident_peak,
        ..Default::default()
    })
}

/// Checks the members until `is_done` holds.
async fn supervise(cluster: &Cluster, is_done: impl Fn() -> bool) -> Result<()> {
    while !is_done() {
        tokio::time::sleep(POLL).await;
        cluster.check_alive()?;
        let resident: u64 = cluster.resident_bytes().iter().sum();
        ensure!(resident <= RESIDENT_BYTES_MAX, "aborted, because the members have {resident} resident bytes");
    }
    Ok(())
}

/// Formats the result of one flood as a line.
pub fn describe(measurement: &Measurement) -> String {
    let Measurement { p50_us, p99_us, quiet_failures, lost_leases, rate, flood_failures, .. } = measurement;
    format!(
        "quiet: p50 {:.2} ms  p99 {:.2} ms  failed {quiet_failures:?}  lost leases {lost_leases}  \
         flood: {rate:.1}/s  failed {flood_failures:?}  members: {} MB, the largest {:.0}",
        p50_us / 1e3,
        p99_us / 1e3,
        measurement.resident_peak.iter().sum::<u64>() / 1_000_000,
        highest_peak(measurement)
    )
}
