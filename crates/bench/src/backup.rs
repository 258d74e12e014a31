//! What backups cost: how long a snapshot of much data takes, what clients notice of it, and how long restoring it takes.
//!
//! One member holds the data. Clients put small values, first alone and then while one snapshot follows the other. Then the
//! member is left alone for the snapshot that is timed, which the `etcdutl` beside each program restores.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::rc::Rc;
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

/// The values that fill the member.
const VALUE_BYTES: usize = 8 << 10;
/// How often the memory of a process that restores is looked at.
const LOOK: Duration = Duration::from_millis(5);

/// Fills one member of this program, takes snapshots of it and restores one.
///
/// # Errors
/// When it cannot be filled, or a snapshot is not taken or not restored.
pub fn measure(program: &Path, directory: &Path, plan: &Plan) -> Result<Measurement> {
    let count = (plan.backup_mib << 20) / VALUE_BYTES;
    let large = Rc::new(Keyspace::new(count, VALUE_BYTES));
    let cluster = Cluster::start(program, &Shape { members: 1, is_secured: false }, directory, &plan.extra)?;
    let filled = load::run(&[cluster.endpoint(0).clone()], &large, &Load::fill(Kind::Put, count as u64))?;
    ensure!(filled.failures.is_empty(), "filling failed: {:?}", filled.failures);
    drop(large);

    let address = cluster.endpoint(0).address.clone();
    let alone = puts(&cluster, plan)?;
    let is_over = AtomicBool::new(false);
    let beside = thread::scope(|scope| {
        let snapshots = scope.spawn(|| -> Result<()> {
            while !is_over.load(Ordering::Relaxed) {
                download(&address, &mut std::io::sink())?;
            }
            Ok(())
        });
        let beside = puts(&cluster, plan);
        is_over.store(true, Ordering::Relaxed);
        snapshots.join().expect("downloading does not panic")?;
        beside
    })?;

    // The directory of the cluster goes with it.
    let aside = directory.with_extension("backup");
    started::make_directory(&aside)?;
    let file = aside.join("backup.db");
    let began = Instant::now();
    let mut out = BufWriter::new(File::create(&file).context("making the file of a snapshot")?);
    let bytes = download(&address, &mut out)?;
    out.into_inner().map_err(std::io::IntoInnerError::into_error)?.sync_all()?;
    let snapshot_us = began.elapsed().as_secs_f64() * 1e6;
    ensure!(bytes as usize > plan.backup_mib << 20, "the snapshot has {bytes} bytes and so not all values");
    let resident_before = cluster.resident_bytes();
    cluster.check_alive()?;
    drop(cluster);

    let (restore_us, resident) = restore(program, &file, &aside)?;
    started::remove_directory(&aside);
    let p99 = |outcome: &Outcome| outcome.latencies.quantile(0.99).as_secs_f64();
    Ok(Measurement {
        snapshot_us,
        restore_us,
        p99_beside_snapshots: p99(&beside) / p99(&alone),
        resident_before,
        resident_after: vec![resident],
        answered: filled.answered + alone.answered + beside.answered,
        ..Default::default()
    })
}

/// Small puts of a few clients, so that the latency says what one of them notices.
fn puts(cluster: &Cluster, plan: &Plan) -> Result<Outcome> {
    let keyspace = Rc::new(Keyspace::new(plan.keys, plan.value_bytes));
    let extent = Extent::Time { warm_up: plan.measured / 4, measured: plan.measured };
    let load = Load { kind: Kind::Put, connections: 10, in_flight: 1, extent };
    let outcome = load::run(&[cluster.endpoint(0).clone()], &keyspace, &load)?;
    ensure!(outcome.failures.is_empty(), "puts failed: {:?}", outcome.failures);
    Ok(outcome)
}

/// Takes one snapshot; its bytes.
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

/// Restores with the `etcdutl` beside this program; the time in microseconds, and the most memory it had.
fn restore(program: &Path, file: &Path, directory: &Path) -> Result<(f64, u64)> {
    let tool = program.with_file_name("etcdutl");
    let data = directory.join("restored");
    let began = Instant::now();
    let mut command = Command::new(&tool);
    command.args(["snapshot", "restore"]).arg(file).arg("--data-dir").arg(&data);
    let pid = started::spawn(command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()))?;
    let mut resident = 0;
    let status = loop {
        resident = resident.max(machine::resident_bytes(pid).unwrap_or(0));
        if let Some(status) = started::ended(pid) {
            break status;
        }
        thread::sleep(LOOK);
    };
    let took = began.elapsed().as_secs_f64() * 1e6;
    ensure!(status.success(), "{} could not restore the snapshot: {status}", tool.display());
    Ok((took, resident))
}
