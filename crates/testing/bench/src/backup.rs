//! Measures backups: the duration of a large snapshot, its effect on write latency, and the cost of restoring it.
//!
//! One member holds the data. Clients put small values before, during and after a snapshot. Another snapshot is then saved
//! from the idle member, and restored with the `etcdutl` in the directory of the program.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::rc::Rc;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use client::{Client, Config};

use crate::cluster::{Cluster, Shape};
use crate::figure::Measurement;
use crate::keyspace::Keyspace;
use crate::load::{self, Extent, Load, Outcome};
use crate::plan::Plan;
use crate::request::Kind;
use crate::{machine, started};

/// The size of each value that the member is filled with.
const VALUE_BYTES: usize = 8 << 10;
/// How often the memory of `etcdutl` is sampled.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(5);

/// Fills one member of this program, takes snapshots of it and restores one.
///
/// # Errors
/// When filling the member, taking a snapshot or restoring it fails.
pub fn measure(program: &Path, directory: &Path, plan: &Plan) -> Result<Measurement> {
    let count = (plan.backup_mib << 20) / VALUE_BYTES;
    let large = Rc::new(Keyspace::new(count, VALUE_BYTES));
    let cluster = Cluster::start(program, &Shape { members: 1, is_secured: false }, directory, &plan.extra)?;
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
    let began = Instant::now();
    let mut out = BufWriter::new(File::create(&file).context("creating the snapshot file")?);
    let bytes = download(&address, &mut out)?;
    out.into_inner().map_err(std::io::IntoInnerError::into_error)?.sync_all()?;
    let snapshot_us = began.elapsed().as_secs_f64() * 1e6;
    ensure!(bytes as usize > plan.backup_mib << 20, "the snapshot has {bytes} bytes, less than the values");
    let resident_before = cluster.resident_bytes();
    cluster.check_alive()?;
    drop(cluster);

    let (restore_us, resident) = restore(program, &file, &backup_dir)?;
    started::remove_directory(&backup_dir);
    let p99 = |outcome: &Outcome| outcome.latencies.quantile(0.99).as_secs_f64();
    Ok(Measurement {
        snapshot_us,
        loaded_snapshot_us: loaded_snapshot.as_secs_f64() * 1e6,
        restore_us,
        p99_beside_snapshots: p99(&during) / p99(&alone),
        resident_before,
        resident_after: vec![resident],
        answered: filled.answered + alone.answered + during.answered,
        ..Default::default()
    })
}

/// Runs puts while snapshots are taken back to back, until one snapshot is complete. Also returns its duration.
///
/// A shorter measurement would cover only the first phase of a snapshot, in which nothing is sent.
fn puts_during_snapshots(cluster: &Cluster, plan: &Plan) -> Result<(Outcome, Duration)> {
    let address = &cluster.endpoint(0).address;
    let (first, is_over) = (OnceLock::new(), AtomicBool::new(false));
    let outcome = thread::scope(|scope| {
        let snapshots = scope.spawn(|| -> Result<()> {
            let began = Instant::now();
            while !is_over.load(Ordering::Relaxed) {
                download(address, &mut std::io::sink())?;
                first.get_or_init(|| began.elapsed());
            }
            Ok(())
        });
        let outcome = puts(cluster, plan).and_then(|mut total| {
            while first.get().is_none() && !snapshots.is_finished() {
                merge(&mut total, &puts(cluster, plan)?);
            }
            Ok(total)
        });
        is_over.store(true, Ordering::Relaxed);
        snapshots.join().expect("downloading does not panic")?;
        outcome
    })?;
    Ok((outcome, first.into_inner().context("no snapshot was completed")?))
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
        while let Some(piece) = snapshot.next().await? {
            bytes += piece.blob.len() as u64;
            out.write_all(&piece.blob)?;
        }
        Ok(bytes)
    })
}

/// Restores with the `etcdutl` next to this program. Returns the time in microseconds and the peak resident bytes.
fn restore(program: &Path, file: &Path, directory: &Path) -> Result<(f64, u64)> {
    let tool = program.with_file_name("etcdutl");
    let (data, log) = (directory.join("restored"), directory.join("restore.log"));
    let began = Instant::now();
    let mut command = testkit::command::new(&tool);
    command.args(["snapshot", "restore"]).arg(file).arg("--data-dir").arg(&data);
    let pid = started::spawn(&mut command, &log)?;
    let mut resident = 0;
    let status = loop {
        resident = resident.max(machine::resident_bytes(pid).unwrap_or(0));
        if let Some(status) = started::ended(pid) {
            break status;
        }
        thread::sleep(SAMPLE_INTERVAL);
    };
    let took = began.elapsed().as_secs_f64() * 1e6;
    ensure!(
        status.success(),
        "{} could not restore the snapshot: {status}\n{}",
        tool.display(),
        testkit::log::read(&log)
    );
    Ok((took, resident))
}
