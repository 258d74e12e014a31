//! Measures backups: the duration of a large snapshot, its effect on write latency, and the cost of restoring it.
//!
//! One member holds the data. Clients put small values before, during and after snapshots. Another snapshot is then
//! saved from the idle member, and restored with the `etcdutl` in the directory of the program. A member that starts on
//! the result must have the same keys and revision.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::rc::Rc;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};
use testkit::Log;

use anyhow::{Context, Result, ensure};
use proto::etcdserverpb::{RangeRequest, RangeResponse};
use proto::methods::path;
use quorate_client::range::FROM_KEY;
use quorate_client::{Client, Config};

use crate::cluster::{Cluster, Shape};
use crate::dataset::revision_of;
use crate::figure::Measurement;
use crate::keyspace::Keyspace;
use crate::load::{self, Extent, Load, Outcome};
use crate::plan::Plan;
use crate::request::Kind;
use crate::{machine, started};

/// The size of each value that the member is filled with.
const VALUE_BYTES: usize = 8 << 10;
/// How often the memory and the CPU time of `etcdutl` are sampled.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(5);

/// Fills one member of this program, takes snapshots of it and restores one.
///
/// # Errors
/// When filling the member, taking a snapshot or restoring it fails.
pub fn measure(program: &Path, directory: &Path, plan: &Plan) -> Result<Measurement> {
    let count = (plan.backup_mib << 20) / VALUE_BYTES;
    let large = Rc::new(Keyspace::new(count, VALUE_BYTES));
    let (shape, mut flags) = (Shape { members: 1, is_secured: false }, plan.flags_for(plan.backup_mib << 20));
    let cluster = Cluster::start(program, &shape, directory, &flags)?;
    let filled = load::run(&[cluster.endpoint(0).clone()], &large, &Load::fill(Kind::Put, count as u64))?;
    ensure!(filled.failures.is_empty(), "filling failed: {:?}", filled.failures);
    drop(large);

    let address = cluster.endpoint(0).address.clone();
    let mut alone = puts(&cluster, plan)?;
    let (during, loaded_snapshot) = puts_during_snapshots(&cluster, plan)?;
    // Measuring before and after compensates for drift in disk latency.
    merge(&mut alone, &puts(&cluster, plan)?);

    // Dropping the cluster deletes its directory, so the backup needs another one.
    let backup_dir = directory.with_extension("backup");
    started::make_directory(&backup_dir)?;
    let file = backup_dir.join("backup.db");
    let saved = contents(&cluster)?;
    cluster.settle();
    let (began, before) = (Instant::now(), cluster.process_seconds());
    let mut out = BufWriter::new(File::create(&file).context("creating the snapshot file")?);
    let bytes = download(&address, &mut out)?;
    out.into_inner().map_err(std::io::IntoInnerError::into_error)?.sync_all()?;
    let snapshot_us = began.elapsed().as_secs_f64() * 1e6;
    let server_us_per_request = (cluster.process_seconds() - before) * 1e6;
    ensure!(bytes as usize > plan.backup_mib << 20, "the snapshot has {bytes} bytes, less than the values");
    let resident_before = cluster.resident_bytes();
    cluster.check_alive()?;
    drop(cluster);

    let data = backup_dir.join("restored");
    let restored = restore(program, &file, &data)?;
    flags.push(format!("--data-dir={}", data.display()));
    let found = contents(&Cluster::start(program, &shape, directory, &flags).context("starting on restored data")?)?;
    ensure!(found == saved, "the count and the revision are {found:?} after restoring, {saved:?} before");
    started::remove_directory(&backup_dir);
    let p99 = |outcome: &Outcome| outcome.latencies.quantile(0.99).as_secs_f64();
    Ok(Measurement {
        snapshot_us,
        loaded_snapshot_us: loaded_snapshot.as_secs_f64() * 1e6,
        server_us_per_request,
        p99_us: p99(&during) * 1e6,
        p99_beside_snapshots: p99(&during) / p99(&alone),
        resident_before,
        answered: filled.answered + alone.answered + during.answered,
        ..restored
    })
}

/// The number of keys, and the revision.
fn contents(cluster: &Cluster) -> Result<(i64, i64)> {
    let request = RangeRequest { key: FROM_KEY, range_end: FROM_KEY, count_only: true, ..Default::default() };
    let all: RangeResponse = load::call(cluster.endpoint(0), path::RANGE, &request)?;
    Ok((all.count, revision_of(all.header.as_ref())?))
}

/// Runs puts while snapshots are taken back to back, until one snapshot is complete. Also returns the mean duration of
/// the snapshots that ended under the load.
///
/// A shorter measurement would cover only the first phase of a snapshot, in which nothing is sent.
fn puts_during_snapshots(cluster: &Cluster, plan: &Plan) -> Result<(Outcome, Duration)> {
    let address = &cluster.endpoint(0).address;
    let (durations, is_over) = (Mutex::new(Vec::new()), AtomicBool::new(false));
    let durations = || durations.lock().expect("no thread panics");
    let outcome = thread::scope(|scope| {
        let snapshots = scope.spawn(|| -> Result<()> {
            loop {
                let began = Instant::now();
                download(address, &mut std::io::sink())?;
                if is_over.load(Ordering::Relaxed) {
                    return Ok(());
                }
                durations().push(began.elapsed());
            }
        });
        let outcome = puts(cluster, plan).and_then(|mut total| {
            while durations().is_empty() && !snapshots.is_finished() {
                merge(&mut total, &puts(cluster, plan)?);
            }
            Ok(total)
        });
        is_over.store(true, Ordering::Relaxed);
        snapshots.join().expect("downloading does not panic")?;
        outcome
    })?;
    let durations = durations();
    Ok((outcome, durations.iter().sum::<Duration>() / durations.len() as u32))
}

fn merge(total: &mut Outcome, other: &Outcome) {
    total.latencies.merge(&other.latencies);
    total.answered += other.answered;
}

/// Runs small puts from ten clients. With more, queueing would dominate the latency.
fn puts(cluster: &Cluster, plan: &Plan) -> Result<Outcome> {
    let keyspace = Rc::new(Keyspace::new(plan.keys, plan.value_bytes));
    let extent = Extent::Time { warm_up: plan.measured / 4, measured: plan.measured };
    let load = Load { kind: Kind::Put, connections: 10, in_flight: 1, extent };
    let outcome = load::run(&[cluster.endpoint(0).clone()], &keyspace, &load)?;
    ensure!(outcome.failures.is_empty(), "puts failed: {:?}", outcome.failures);
    Ok(outcome)
}

/// Takes one snapshot and returns its size in bytes.
fn download(address: &str, out: &mut dyn Write) -> Result<u64> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let mut snapshot = Client::new(Config::to([address.to_owned()]))?.snapshot().await?;
        let mut bytes = 0;
        while let Some(piece) = snapshot.recv().await? {
            bytes += piece.blob.len() as u64;
            out.write_all(&piece.blob)?;
        }
        Ok(bytes)
    })
}

/// Restores with the `etcdutl` next to this program. Measures its time, CPU time and peak memory.
fn restore(program: &Path, file: &Path, data: &Path) -> Result<Measurement> {
    let tool = program.with_file_name("etcdutl");
    let log = data.with_extension("log");
    let began = Instant::now();
    let mut command = testkit::command::new(&tool);
    command.args(["snapshot", "restore"]).arg(file).arg("--data-dir").arg(data);
    let pid = started::spawn(&mut command, &Log::new(&log))?;
    let (mut resident, mut seconds) = (0, 0.0);
    let status = loop {
        resident = resident.max(machine::peak_bytes(pid).unwrap_or(0));
        seconds = machine::process_seconds(pid).unwrap_or(seconds);
        if let Some(status) = started::ended(pid) {
            break status;
        }
        thread::sleep(SAMPLE_INTERVAL);
    };
    let restore_us = began.elapsed().as_secs_f64() * 1e6;
    ensure!(
        status.success(),
        "{} could not restore the snapshot: {status}\n{}",
        tool.display(),
        Log::new(&log).tail(usize::MAX)
    );
    Ok(Measurement { restore_us, restore_cpu_us: seconds * 1e6, resident_after: vec![resident], ..Default::default() })
}
