//! `bench compare`: measures Quorate and etcd alternately, and reports the medians of several rounds.
//!
//! ```text
//!   round 1:  ours ×3   etcd ×3   ours ×1   etcd ×1   ours ×3 TLS   etcd ×3 TLS   ours restarted   etcd restarted
//!   round 2:  etcd ×3   ours ×3   …
//! ```
//!
//! Only one cluster runs at a time, because even the heartbeats of an idle cluster are measurable on few cores. A
//! failed load is reported at the end, and the other loads continue.

use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde::Serialize;
use serde_json::json;

use crate::cluster::{self, Cluster, Shape};
use crate::costs::{self, Costs};
use crate::figure::{
    BACKUP, FAILOVER, FLOODS, MEMORY, Measurement, PROXY, RESTART, ROWS, Row, SIZE, Sample, Setup, Side, To, V2, lines,
};
use crate::flood_kind::Flood;
use crate::floods;
use crate::keyspace::Keyspace;
use crate::load::{self, Extent, Load, Outcome};
use crate::machine::Machine;
use crate::origin::Origin;
use crate::plan::Plan;
use crate::request::Kind;
use crate::workloads::GROUPS;
use crate::{backup, chart, failover, pages, proxy, report, restart, size, threads, v2};

/// The time after startup before a cluster counts as idle.
const SETTLE: Duration = Duration::from_secs(1);

/// The results are unreliable if other processes use more cores than this.
const OTHER_CORES_MAX: f64 = 0.1;

/// A measurement that starts its own cluster: its name, its function and a formatter for its result.
type Standalone = (&'static str, fn(&Path, &Path, &Plan) -> Result<Measurement>, fn(&Measurement) -> String);

const STANDALONE: [Standalone; 6] = [
    (RESTART, restart::measure, |m| {
        format!("first read {:.1} ms  resident {:?} bytes", m.first_read_us / 1e3, m.resident_after)
    }),
    (FAILOVER, failover::measure, |m| format!("longest put {:.0} ms  failed {}", m.longest_us / 1e3, m.failed)),
    (PROXY, proxy::measure, |m| format!("events {:.0}/s  peak {:?} bytes", m.rate, m.resident_peak)),
    (V2, v2::measure, |m| format!("per second {:.0?}", m.rates)),
    (BACKUP, backup::measure, |m| {
        format!("snapshot {:.1} s  restore {:.1} s", m.snapshot_us / 1e6, m.restore_us / 1e6)
    }),
    (SIZE, size::measure, |_| "both members have the same data".to_owned()),
];

/// The samples, problems and metadata of a run.
#[derive(Default, Serialize)]
struct Findings {
    samples: Vec<Sample>,
    problems: Vec<String>,
    /// A sample member command line for each program and cluster size.
    commands: Vec<String>,
    versions: Vec<(Side, String)>,
}

impl Plan {
    /// # Errors
    /// When the plan is invalid.
    pub fn check(&self) -> Result<()> {
        for name in &self.only {
            let rows = ROWS.iter().map(|row| row.name).chain(GROUPS.iter().flat_map(|group| group.rows).copied());
            let rows = rows.chain(Flood::NAMES.map(|(name, _)| name));
            let known: Vec<&str> = rows.chain([FLOODS, MEMORY]).chain(STANDALONE.map(|(name, ..)| name)).collect();
            ensure!(known.contains(&name.as_str()), "unknown load {name:?}; the loads are {}", known.join(", "));
        }
        for program in [&self.ours, &self.etcd] {
            ensure!(program.is_file(), "{} is not a file", program.display());
        }
        ensure!(self.etcd_v2.is_some() || !self.only.iter().any(|name| name == V2), "the load v2 needs --real-v2");
        ensure!(self.members >= 1 && self.rounds >= 1, "at least one member and one round are required");
        ensure!(self.fill >= self.keys as u64, "the fill must write every one of the {} keys", self.keys);
        Ok(())
    }
}

/// Runs the plan and prints the table. Returns true if there were no problems.
pub fn run(plan: &Plan) -> Result<bool> {
    plan.check()?;
    let machine = Machine::here(&plan.directory);
    // Record this first, because the programs may be rebuilt during the run.
    let with_v2 = plan.etcd_v2.as_deref().filter(|_| plan.wants(V2)).map(|program| (Side::Etcd, program));
    let origin = Origin::of(plan.sides(1).map(|side| (side, plan.program(side))).chain(with_v2))?;
    let keyspace = Rc::new(Keyspace::new(plan.keys, plan.value_bytes));
    let mut findings = Findings::default();
    for round in 1..=plan.rounds {
        for setup in Setup::ALL {
            let has_memory = setup == Setup::Plain && plan.wants(MEMORY);
            if !has_memory && !ROWS.iter().any(|row| row.setup == setup && plan.wants(row.name)) {
                continue;
            }
            for side in plan.sides(round) {
                if let Err(error) = one_cluster(plan, &keyspace, round, side, setup, &mut findings) {
                    findings.problem(round, side, "cluster", &format!("{error:#}"));
                }
            }
        }
        for group in GROUPS.iter().filter(|group| group.rows.iter().any(|row| plan.wants(row))) {
            for side in plan.sides(round) {
                let directory = plan.cluster_directory(round, side, group.name);
                let mut report = |row, measurement| findings.row(round, side, row, measurement);
                if let Err(error) = group.measure(plan.program(side), &directory, plan, &mut report) {
                    findings.problem(round, side, group.name, &format!("{error:#}"));
                }
            }
        }
        for (name, measure, describe) in &STANDALONE {
            for side in plan.sides(round).filter(|_| plan.wants(name)) {
                let program = match (*name, side, &plan.etcd_v2) {
                    (V2, _, None) => continue,
                    (V2, Side::Etcd, Some(program)) => program,
                    _ => plan.program(side),
                };
                let result = measure(program, &plan.cluster_directory(round, side, name), plan);
                findings.standalone(round, side, name, result, *describe);
            }
        }
        for (name, flood) in Flood::NAMES {
            for side in plan.sides(round).filter(|_| plan.wants(name) || plan.wants(FLOODS)) {
                let directory = plan.cluster_directory(round, side, name);
                let result = floods::measure(flood, plan.program(side), &directory, plan);
                findings.standalone(round, side, name, result, floods::describe);
            }
        }
    }
    let lines = lines(&findings.samples);
    println!();
    print!("{}", origin.lines());
    println!();
    print!("{}", report::table(&lines));
    let medians = median_rounds(&findings.samples);
    print!("{}", threads::table(medians.iter().map(|sample| (sample.load, &sample.measurement.threads))));
    warn_if_busy(&findings.samples);
    if let Some(path) = &plan.chart {
        std::fs::write(path, chart::svg(&lines)).with_context(|| format!("writing {}", path.display()))?;
    }
    if let Some(path) = &plan.json {
        let result = json!({
            "machine": machine, "rounds": plan.rounds, "members": plan.members, "keys": plan.keys,
            "value_bytes": plan.value_bytes, "fill": plan.fill, "measured_seconds": plan.measured.as_secs_f64(),
            "scale": plan.scale, "backup_mib": plan.backup_mib, "size_gib": plan.size_gib,
            "origin": origin, "figures": lines, "findings": findings,
        });
        let text = serde_json::to_string_pretty(&result).context("writing JSON")?;
        std::fs::write(path, text + "\n").with_context(|| format!("writing {}", path.display()))?;
    }
    for problem in &findings.problems {
        println!("PROBLEM {problem}");
    }
    if plan.writes_pages && findings.problems.is_empty() {
        pages::write_comparison(&lines, &pages::source(&origin, plan.rounds))?;
    }
    Ok(findings.problems.is_empty())
}

impl Findings {
    fn problem(&mut self, round: usize, side: Side, load: &str, reason: &str) {
        let problem = format!("round {round}, {side:?}, {load}: {reason}");
        eprintln!("{problem}");
        self.problems.push(problem);
    }

    /// Prints and records the result of a row.
    fn row(&mut self, round: usize, side: Side, name: &'static str, measurement: Measurement) {
        let Measurement { rate, p50_us, p99_us, server_us_per_request, load_us_per_request, .. } = measurement;
        let line = if measurement.resident_peak.is_empty() {
            format!(
                "{:>9}/s  p50 {:.2} ms  p99 {:.2} ms  servers {server_us_per_request:.1} us  \
                 load {load_us_per_request:.1} us",
                report::thousands(rate as u64),
                p50_us / 1e3,
                p99_us / 1e3
            )
        } else {
            format!("peak {:?} bytes", measurement.resident_peak)
        };
        println!("round {round}  {side:<5?} {name:<20} {line}");
        self.sample(round, side, name, measurement);
    }

    /// Prints and records the result of a measurement that has its own cluster.
    fn standalone(
        &mut self,
        round: usize,
        side: Side,
        name: &'static str,
        result: Result<Measurement>,
        describe: fn(&Measurement) -> String,
    ) {
        match result {
            Ok(measurement) => {
                println!("round {round}  {side:<5?} {name:<20} {}", describe(&measurement));
                self.sample(round, side, name, measurement);
            }
            Err(error) => self.problem(round, side, name, &format!("{error:#}")),
        }
    }

    fn sample(&mut self, round: usize, side: Side, load: &'static str, measurement: Measurement) {
        if let Some((reason, count)) = measurement.failures.iter().max_by_key(|(_, count)| **count) {
            let failed: u64 = measurement.failures.values().sum();
            self.problem(round, side, load, &format!("{failed} requests failed, {count} of them with: {reason}"));
        }
        self.samples.push(Sample { round, side, load, measurement });
    }
}

/// Starts one cluster, runs its loads and stops it.
fn one_cluster(
    plan: &Plan,
    keyspace: &Rc<Keyspace>,
    round: usize,
    side: Side,
    setup: Setup,
    findings: &mut Findings,
) -> Result<()> {
    let members = if setup == Setup::Single { 1 } else { plan.members };
    let shape = Shape { members, is_secured: setup == Setup::Tls };
    let directory = plan.cluster_directory(round, side, &format!("{setup:?}"));
    let mut cluster = Cluster::start(plan.program(side), &shape, &directory, &plan.extra)?;
    if round == 1 {
        findings.commands.push(cluster.commands[0].clone());
        if !findings.versions.iter().any(|(known, _)| *known == side) {
            findings.versions.push((side, cluster::version(cluster.endpoint(0))?));
        }
    }
    if setup == Setup::Auth {
        cluster.enable_auth()?;
    }
    thread::sleep(SETTLE);

    // The fill also writes every key, which the ranges need.
    let memory = setup == Setup::Plain && plan.wants(MEMORY);
    let requests = if memory { plan.fill } else { plan.keys as u64 };
    let filled = measure(&cluster, keyspace, &Load::fill(Kind::Put, requests), To::Leader).context("filling")?;
    ensure!(filled.failures.is_empty(), "filling failed: {:?}", filled.failures);
    if memory {
        let line = format!("resident {:?} -> {:?} bytes", filled.resident_before, filled.resident_after);
        println!("round {round}  {side:<5?} {MEMORY:<20} {line}");
        findings.sample(round, side, MEMORY, filled);
    }

    let rows: Vec<&Row> = ROWS.iter().filter(|row| row.setup == setup && plan.wants(row.name)).collect();
    if rows.iter().any(|row| row.kind.needs() == Some(Kind::Grant)) {
        let grants = Load::fill(Kind::Grant, plan.keys as u64);
        let granted = measure(&cluster, keyspace, &grants, To::Leader).context("granting leases")?;
        ensure!(granted.failures.is_empty(), "granting leases failed: {:?}", granted.failures);
    }
    for row in rows {
        match measure(&cluster, keyspace, &plan.load(row), row.to) {
            Ok(measurement) => findings.row(round, side, row.name, measurement),
            Err(error) => findings.problem(round, side, row.name, &format!("{error:#}")),
        }
        cluster.check_alive()?;
    }
    Ok(())
}

impl Plan {
    fn program(&self, side: Side) -> &Path {
        match side {
            Side::Ours => &self.ours,
            Side::Etcd => &self.etcd,
        }
    }

    /// The directory of a cluster. `label` distinguishes it from the others of the round.
    fn cluster_directory(&self, round: usize, side: Side, label: &str) -> PathBuf {
        self.directory.join(format!("bench-{}-{round}-{side:?}-{label}", std::process::id()))
    }

    fn load(&self, row: &Row) -> Load {
        let extent = Extent::after_warm_up(self.measured);
        Load { kind: row.kind, connections: row.connections, in_flight: row.in_flight, extent }
    }
}

/// Runs one load against one member, and measures the resources used.
pub fn measure(cluster: &Cluster, keyspace: &Rc<Keyspace>, load: &Load, to: To) -> Result<Measurement> {
    let leader = cluster.leader()?;
    let target = match to {
        To::Leader => leader,
        To::Follower => (leader + 1) % cluster.commands.len(),
    };
    let endpoints = [cluster.endpoint(target).clone()];
    let revision = || cluster::revision(cluster.endpoint(leader));

    let resident_before = cluster.resident_bytes();
    let revision_before = revision()?;
    let (before, began) = (Costs::of(cluster), std::time::Instant::now());
    let outcome = load::run(&endpoints, keyspace, load)?;
    let (spent, took) = (Costs::of(cluster).since(&before), began.elapsed().as_secs_f64());
    if load.kind == Kind::Put {
        check_revisions(&outcome, revision()? - revision_before)?;
    }
    ensure!(cluster.leader()? == leader, "the leader changed under the load");
    let mut measurement = costs::measurement(outcome, &spent, leader, took);
    let put = measurement.answered as f64 * keyspace.pair_bytes() * cluster.commands.len() as f64;
    if load.kind == Kind::Put && put > 0.0 {
        measurement.written_per_byte = spent.written / put;
    }
    Ok(Measurement { resident_before, resident_after: cluster.resident_bytes(), ..measurement })
}

/// There is no other writer, so each acknowledged put must create exactly one revision.
fn check_revisions(outcome: &Outcome, grown: i64) -> Result<()> {
    let answered = outcome.answered as i64;
    if grown < answered {
        bail!("{answered} puts were acknowledged and the revision grew by {grown}: writes were lost");
    }
    if grown > answered && outcome.failures.is_empty() {
        bail!("{answered} puts were sent and the revision grew by {grown}: writes were applied twice");
    }
    Ok(())
}

/// For each load, the round in which Quorate's CPU time was the median.
fn median_rounds(samples: &[Sample]) -> Vec<&Sample> {
    let mut ours: Vec<&Sample> = samples.iter().filter(|sample| sample.side == Side::Ours).collect();
    let cost = |sample: &Sample| sample.measurement.server_us_per_request;
    ours.sort_by(|one, other| one.load.cmp(other.load).then(cost(one).total_cmp(&cost(other))));
    ours.chunk_by(|one, other| one.load == other.load).map(|rounds| rounds[rounds.len() / 2]).collect()
}

/// Warns if other processes were busy. This does not fail the run.
fn warn_if_busy(samples: &[Sample]) {
    let others = Side::BOTH.map(|side| {
        // A restart is too short to measure the CPU use of other processes.
        let own = samples.iter().filter(|sample| sample.side == side && sample.load != RESTART);
        let cores: Vec<f64> = own.map(|sample| sample.measurement.other_cores).collect();
        cores.iter().sum::<f64>() / cores.len().max(1) as f64
    });
    if others.iter().any(|cores| *cores > OTHER_CORES_MAX) {
        let [ours, etcd] = others;
        println!("\nThe machine was busy: other processes used {ours:.2} cores with ours and {etcd:.2} with etcd.");
        println!("Measure again when it is idle. The CPU, memory and disk figures are affected least.");
    }
}

/// The default data directory: `target` if it exists, otherwise the current directory.
pub fn default_directory() -> PathBuf {
    let target = Path::new("target");
    if target.is_dir() { target.to_owned() } else { PathBuf::from(".") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::histogram::Histogram;

    fn plan() -> Plan {
        Plan {
            ours: PathBuf::from("/proc/self/exe"),
            etcd: PathBuf::from("/proc/self/exe"),
            etcd_v2: None,
            members: 3,
            rounds: 1,
            measured: Duration::from_secs(1),
            keys: 10,
            value_bytes: 256,
            backup_mib: 1,
            size_gib: 1,
            scale: 1,
            is_ours_only: false,
            fill: 10,
            only: vec![],
            extra: vec![],
            directory: PathBuf::from("."),
            json: None,
            chart: None,
            writes_pages: false,
        }
    }

    fn outcome(answered: u64, failed: bool) -> Outcome {
        let failures = if failed { [("late".to_owned(), 1)].into() } else { Default::default() };
        Outcome { seconds: 2.0, latencies: Histogram::new(), answered, failures, longest: Duration::ZERO }
    }

    #[test]
    fn an_invalid_plan_is_rejected() {
        assert!(plan().check().is_ok());
        let error = Plan { only: vec!["putt".into()], ..plan() }.check().unwrap_err().to_string();
        assert!(error.contains("put-leader") && error.contains("memory"), "{error}");
        assert!(Plan { ours: PathBuf::from("/nowhere"), ..plan() }.check().is_err());
        assert!(Plan { fill: 9, ..plan() }.check().is_err());
        assert!(Plan { rounds: 0, ..plan() }.check().is_err());
    }

    #[test]
    fn only_selected_loads_run() {
        let plan = Plan { only: vec!["range".into()], ..plan() };
        assert!(plan.wants("range") && !plan.wants("put-leader"));
        assert!(self::plan().wants(MEMORY));
        assert!(!self::plan().wants(SIZE));
        assert!(Plan { only: vec![SIZE.into()], ..plan }.wants(SIZE));
    }

    #[test]
    fn every_acknowledged_put_is_one_revision() {
        assert!(check_revisions(&outcome(5, false), 5).is_ok());
        assert!(check_revisions(&outcome(5, false), 4).unwrap_err().to_string().contains("lost"));
        assert!(check_revisions(&outcome(5, false), 6).unwrap_err().to_string().contains("twice"));
        assert!(check_revisions(&outcome(5, true), 6).is_ok(), "a failed put may have been applied");
    }
}
