//! The steps that move one member to Quorate, or back to etcd.

use super::check::check;
use super::cluster::Cluster;
use super::membership;
use super::moment::Moment;
use super::node::Program;
use super::state::cluster_version;
use anyhow::{Context, Result, bail, ensure};
use fastrand::Rng;
use rustix::process::Signal;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::time::Instant;
use testkit::{Log, POLL, Process, Release, TIMEOUT, command};

/// The most kills of one import or export.
const KILLS_MAX: u32 = 3;
/// About the number of file operations with which an import and an export end.
const IMPORT_MOVES: u32 = 4;
const EXPORT_MOVES: u32 = 8;
/// Quorate's log lines at the beginning and at the end of an import.
const IMPORT_BEGUN: &str = "taking over the data of an etcd member";
const IMPORT_DONE: &str = "took over the data of an etcd member";
/// A part of its error beside an old release with users.
const SWITCH_REFUSED: &str = "or stop all members of etcd";
/// Quorate's log line when it has started, with or without an import.
const QUORATE_STARTED: &str = "ready to serve client requests";
/// etcd's log line once it has opened its data, before it contacts other members.
const ETCD_STARTED: &str = "starting etcd server";
/// etcd's log line if it has found a write-ahead log.
const ETCD_RESTARTED: &str = "restarting local member";

/// Starts Quorate in place of an etcd member, after some interrupted imports.
pub async fn import(cluster: &mut Cluster, rng: &mut Rng) -> Result<()> {
    let index = rng.choice(cluster.running(Program::Etcd)).context("an etcd member is left")?;
    cluster.stop_or_kill(index, rng).await?;
    membership::miss_writes(cluster, rng).await?;
    for _ in 0..rng.u32(..=KILLS_MAX) {
        if !interrupt_import(cluster, index, rng)? {
            break;
        }
        if rng.bool() && try_etcd(cluster, index, "a killed import").await? {
            cluster.stop_or_kill(index, rng).await?;
        }
    }
    cluster.start(index, Program::Quorate).await?;
    check(cluster).await?;
    expect_guard(cluster, index, rng).await
}

/// For an old release with users: Quorate must refuse to start until all members have stopped.
pub async fn import_all(cluster: &mut Cluster, rng: &mut Rng) -> Result<()> {
    let mut order = cluster.running(Program::Etcd);
    rng.shuffle(&mut order);

    cluster.stop_or_kill(order[0], rng).await?;
    let node = &mut cluster.nodes[order[0]];
    node.start(Program::Quorate, &[])?;
    let stopped = node.member.ended().await;
    ensure!(stopped.last_run.contains(SWITCH_REFUSED), "the live switch was not refused: {}", node.member.log);
    cluster.start(order[0], Program::Etcd).await?;

    // A kill of 3.5.1 needs a quorum for its preparation.
    for &index in &order {
        cluster.load.shared().clients.remove(cluster.nodes[index].name());
        cluster.nodes[index].member.terminate().await;
    }
    for &index in &order {
        cluster.nodes[index].start(Program::Quorate, &[])?;
    }
    for &index in &order {
        cluster.wait_until_serving(index).await?;
    }
    Ok(())
}

/// Starts Quorate and kills it. Returns whether the import was unfinished.
fn interrupt_import(cluster: &mut Cluster, index: usize, rng: &mut Rng) -> Result<bool> {
    let node = &mut cluster.nodes[index];
    let moment = Moment::choose(node.directories(), IMPORT_MOVES, rng);
    // Syncs separate the file operations in time, so that a kill can land between any two.
    node.start(Program::Quorate, &["--unsafe-no-fsync=false"])?;
    let is_done = |output: &str| output.contains(IMPORT_DONE) || output.contains(QUORATE_STARTED);
    moment.wait(|| node.member.exit_status().is_some() || is_done(&node.log_so_far()))?;
    if let Some(exit) = node.member.describe_exit() {
        bail!("{exit}");
    }
    node.member.crash();
    let output = node.log_so_far();
    cluster.tally.count(match (output.contains(IMPORT_BEGUN), is_done(&output)) {
        (true, false) => format!("kills: inside an import, {}", moment.phase()),
        _ => "kills: outside an import".to_owned(),
    });
    Ok(!is_done(&output))
}

/// Replaces an etcd member by a Quorate learner that is promoted.
pub async fn join(cluster: &mut Cluster, rng: &mut Rng) -> Result<()> {
    let old = rng.choice(cluster.running(Program::Etcd)).context("an etcd member is left")?;
    membership::add(cluster, true).await?;
    check(cluster).await?;
    membership::remove(cluster, old, rng).await?;
    expect_guard(cluster, cluster.nodes.len() - 1, rng).await
}

/// etcd must exit on the directory of a Quorate member, and Quorate must start on it again.
async fn expect_guard(cluster: &mut Cluster, index: usize, rng: &mut Rng) -> Result<()> {
    cluster.stop_or_kill(index, rng).await?;
    let runs = start_etcd(cluster, index).await?;
    ensure!(!runs, "etcd runs on Quorate's directory: {}", cluster.nodes[index].member.log);
    cluster.tally.count("etcd exits: on Quorate's directory");
    cluster.start(index, Program::Quorate).await
}

/// Runs `downgrade enable 3.6`, and waits until every member has applied that version.
pub async fn downgrade(cluster: &mut Cluster) -> Result<()> {
    cluster.change("a downgrade", Some("downgrade"), async |client| client.downgrade_enable("3.6").await).await?;
    cluster.settings.release = Release::V3_6;
    for index in 0..cluster.nodes.len() {
        cluster.nodes[index].settings.release = Release::V3_6;
        let is_lowered = async |cluster: &Cluster| {
            let version = cluster_version(cluster.nodes[index].member.client_port).await?;
            ensure!(version == Release::V3_6.cluster_version(), "it is {version}");
            Ok(())
        };
        cluster.retry("the cluster version", is_lowered).await?;
    }
    Ok(())
}

/// Starts etcd in place of a Quorate member, after some interrupted exports and a complete one.
pub async fn export(cluster: &mut Cluster, rng: &mut Rng) -> Result<()> {
    let index = rng.choice(cluster.running(Program::Quorate)).context("a Quorate member is left")?;
    cluster.stop_or_kill(index, rng).await?;
    membership::miss_writes(cluster, rng).await?;
    for _ in 0..rng.u32(..=KILLS_MAX) {
        let moment = Moment::choose(cluster.nodes[index].directories(), EXPORT_MOVES, rng);
        let (mut process, log) = start_export(cluster, index)?;
        moment.wait(|| process.exit_status().is_some())?;
        process.child.kill()?;
        let status = process.child.wait()?;
        if status.success() {
            cluster.tally.count("kills: after an export");
            break;
        }
        ensure!(
            status.signal() == Some(Signal::KILL.as_raw()),
            "the export failed with {status}:\n{}",
            Log::new(&log).tail(usize::MAX)
        );
        cluster.tally.count(format!("kills: inside an export, {}", moment.phase()));
        if rng.bool() && try_etcd(cluster, index, "a killed export").await? {
            return Ok(());
        }
    }
    let (process, log) = start_export(cluster, index)?;
    let status = process.wait().context("the export does not end")?;
    ensure!(status.success(), "the export failed with {status}:\n{}", Log::new(&log).tail(usize::MAX));
    cluster.start(index, Program::Etcd).await
}

/// Returns the process and its log.
fn start_export(cluster: &mut Cluster, index: usize) -> Result<(Process, PathBuf)> {
    let node = &mut cluster.nodes[index];
    let (mut export, log) = (command::new(testkit::ours("etcdutl")), node.next_log("export"));
    export.args(["export", "--data-dir"]).arg(&node.member.data).args(node.wal_dir_flag());
    Ok((Process::spawn_logged(&mut export, &log)?, log))
}

/// Starts etcd, which must exit, or run with all data and accept further writes. Returns whether it runs.
async fn try_etcd(cluster: &mut Cluster, index: usize, after: &str) -> Result<bool> {
    let runs = start_etcd(cluster, index).await?;
    cluster.tally.count(format!("etcd {}: after {after}", if runs { "runs" } else { "exits" }));
    if runs {
        let log = &cluster.nodes[index].member.log;
        let start = log.through(ETCD_STARTED, |line| line.contains(ETCD_STARTED)).await;
        ensure!(start.contains(ETCD_RESTARTED), "etcd runs without its log: {log}");
        cluster.wait_until_serving(index).await.with_context(|| format!("etcd has started after {after}"))?;
        cluster.wait_for_writes(20).await?;
        check(cluster).await.with_context(|| format!("etcd has started after {after}"))?;
    }
    Ok(runs)
}

/// Starts etcd. Returns false if it exits before it has opened its data; a later exit is not a refusal.
async fn start_etcd(cluster: &mut Cluster, index: usize) -> Result<bool> {
    cluster.nodes[index].start(Program::Etcd, &[])?;
    let node = &mut cluster.nodes[index];
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let has_exited = node.member.exit_status().is_some();
        if node.log_so_far().contains(ETCD_STARTED) {
            return Ok(true);
        }
        if has_exited {
            node.member.crash();
            return Ok(false);
        }
        ensure!(Instant::now() < deadline, "etcd neither starts nor exits: {}", node.member.log);
        tokio::time::sleep(POLL).await;
    }
}

/// `etcdctl migration status` must report the next step as safe, unless all members run etcd 3.5.1 with users.
pub async fn expect_status(cluster: &mut Cluster) -> Result<()> {
    let is_too_old = cluster.settings.release == Release::V3_5_1
        && cluster.objects.is_auth_enabled
        && cluster.running(Program::Quorate).is_empty();
    let endpoints: Vec<String> = cluster.nodes.iter().map(|node| node.member.endpoint()).collect();
    let mut status = command::new(testkit::ours("etcdctl"));
    status.args(["migration", "status", "--endpoints", &endpoints.join(",")]).args(cluster.user_flag());
    let mut ask = || {
        let output = command::run(&mut status, b"");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        let is_expected = output.status.code() == Some(is_too_old.into()) && (!is_too_old || text.contains("3.5.1"));
        ensure!(is_expected, "it ended with {}:\n{text}", output.status);
        Ok(())
    };
    // An election or a member that lags makes the next step unsafe for a moment.
    cluster.retry("`etcdctl migration status`", async |_| ask()).await?;
    cluster.tally.count(if is_too_old { "migration status: not safe" } else { "migration status: safe" });
    Ok(())
}
