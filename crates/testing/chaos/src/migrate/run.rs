//! One run: executes the steps of a plan, and decides whether a failure is etcd's or Quorate's.

use super::check::check;
use super::cluster::Cluster;
use super::node::Program;
use super::plan::{Plan, Step};
use super::tally::Tally;
use super::{data, founding, membership, switch};
use anyhow::{Context, Result, anyhow};
use fastrand::Rng;
use std::fs::{self, File};
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::time::{Duration, Instant};
use testkit::Release;
use tokio::runtime::Runtime;
use tokio::sync::watch;

/// How many histories a run tries while etcd fails by itself.
const ATTEMPTS_MAX: u64 = 5;
/// Longer than the interval at which a leader decides the cluster version.
const VERSION_PERIOD: Duration = Duration::from_millis(4500);
/// The log line of etcd and Quorate after a snapshot from the leader.
const SNAPSHOT_INSTALLED: &str = "\"applied snapshot\"";

/// Runs one seed, and counts its events. A failure keeps its directory, and names it.
pub fn run(
    runtime: &Runtime,
    interrupted: &watch::Receiver<bool>,
    seed: u64,
    release: Release,
    tally: &mut Tally,
) -> Result<()> {
    let _runtime = runtime.enter();
    for attempt in 0..ATTEMPTS_MAX {
        let plan = Plan::new(seed, attempt, release);
        let directory = testkit::new_directory(&format!("migrate-{seed}"));
        let mut cluster = Cluster::new(plan.settings, directory.clone());
        let (mut interrupted, mut step) = (interrupted.clone(), String::new());
        let work = async {
            tokio::select! {
                result = execute(&mut cluster, &plan, &mut step) => Some(result),
                _ = interrupted.wait_for(|is_set| *is_set) => None,
            }
        };
        // The functions of testkit panic on failure.
        let result = catch_unwind(AssertUnwindSafe(|| runtime.block_on(work)));
        let result = result.unwrap_or_else(|_| Some(Err(anyhow!("a panic, which is printed above"))));
        let (involves_quorate, events) = (cluster.program == Program::Quorate, std::mem::take(&mut cluster.tally));
        drop(cluster);
        let place = format!("{step}; the logs are in {}", directory.display());
        match result.context("interrupted")? {
            Ok(()) => {
                tally.merge(events);
                count_snapshots(&directory, tally)?;
                return Ok(fs::remove_dir_all(&directory)?);
            }
            Err(error) if involves_quorate => return Err(error.context(place)),
            Err(error) => {
                let name = release.name();
                println!("seed {seed}: etcd {name} failed by itself, so another history follows: {place}: {error:#}");
                tally.count(format!("redone: etcd {name} failed by itself"));
                remove_data(&directory)?;
            }
        }
    }
    Err(anyhow!("inconclusive: etcd failed by itself in {ATTEMPTS_MAX} histories"))
}

/// Executes and checks all steps. `current` describes the last one that has begun, and `steps.log` all of them.
async fn execute(cluster: &mut Cluster, plan: &Plan, current: &mut String) -> Result<()> {
    let (mut log, started) = (File::create(cluster.directory.join("steps.log"))?, Instant::now());
    writeln!(log, "{:?}", plan.settings)?;
    for (number, &(step, seed)) in (1..).zip(&plan.steps) {
        *current = format!("step {number} of {}, {step:?}", plan.steps.len());
        let members: Vec<_> = cluster.nodes.iter().map(|node| (node.name(), node.program)).collect();
        writeln!(log, "{:6.2} s: {current}, {members:?}", started.elapsed().as_secs_f64())?;
        execute_step(cluster, step, &mut Rng::with_seed(seed)).await?;
        check(cluster).await?;
        if matches!(step, Step::Status | Step::Import | Step::ImportAll | Step::Join | Step::Export) {
            switch::expect_status(cluster).await?;
        }
        cluster.tally.count(format!("step: {step:?}"));
    }
    let writes = cluster.load.shared().acknowledged.len();
    cluster.tally.add("acknowledged writes", writes);
    cluster.tally.add("runs with --wal-dir", plan.settings.has_wal_dir.into());
    cluster.tally.add("runs with a small --snapshot-count", plan.settings.has_snapshots.into());
    Ok(())
}

async fn execute_step(cluster: &mut Cluster, step: Step, rng: &mut Rng) -> Result<()> {
    match step {
        Step::Bootstrap => founding::bootstrap(cluster, rng).await,
        Step::Fill => data::fill(cluster, rng).await,
        Step::Compact => data::compact(cluster, rng).await,
        Step::Lease => data::lease(cluster, rng).await,
        Step::User => data::user(cluster, rng).await,
        Step::EnableAuth => data::enable_auth(cluster).await,
        Step::Restart => membership::restart(cluster, rng).await,
        Step::UpdatePeerUrl => membership::update_peer_url(cluster, rng).await,
        Step::Replace => membership::replace(cluster, rng).await,
        Step::Restore => founding::restore(cluster, rng).await,
        Step::ForceNewCluster => founding::force_new_cluster(cluster, rng).await,
        Step::Status => {
            cluster.program = Program::Quorate;
            Ok(())
        }
        Step::Import => switch::import(cluster, rng).await,
        Step::ImportAll => switch::import_all(cluster, rng).await,
        Step::Join => switch::join(cluster, rng).await,
        Step::ChangeLeader => {
            membership::change_leader(cluster, rng).await?;
            // No event marks that a leader has left the version unchanged.
            tokio::time::sleep(VERSION_PERIOD).await;
            Ok(())
        }
        Step::Downgrade => switch::downgrade(cluster).await,
        Step::Export => switch::export(cluster, rng).await,
    }
}

fn count_snapshots(directory: &Path, tally: &mut Tally) -> Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        for (end, program) in [("-etcd.log", "etcd"), ("-quorate.log", "Quorate")] {
            if path.to_string_lossy().ends_with(end) {
                let count = String::from_utf8_lossy(&fs::read(&path)?).matches(SNAPSHOT_INSTALLED).count();
                tally.add(format!("snapshots installed by {program}"), count);
            }
        }
    }
    Ok(())
}

/// Removes the data directories, and keeps the logs.
fn remove_data(directory: &Path) -> Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            fs::remove_dir_all(path)?;
        }
    }
    Ok(())
}
