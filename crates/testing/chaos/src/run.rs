//! One round: starts a cluster, injects faults under load, waits for quiescence, checks the history and reports.

mod leaders;

use crate::arguments::Arguments;
use crate::check::{self, Verdict};
use crate::faults::Kind;
use crate::findings::{Findings, TimedOut};
use crate::history::{History, Outcome};
use crate::injector::{self, Injected};
use crate::load::Load;
use crate::member::Member;
use crate::quiesce::{self, Checkers};
use crate::setup::Setup;
use crate::{backup, prerequisites, schedule};
use anyhow::{Context, Result};
use sim::model::Model;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufWriter, Read, Write};
use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};
use testkit::Log;

/// How often a required fault without an effect is retried alone.
const RETRIES: u64 = 2;
/// No retries happen if more kinds had no effect: that indicates a bad schedule, and would take too long.
const RETRIED_KINDS_MAX: usize = 4;
/// Time for a new cluster to start serving.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The writes that `--self-test` waits for before its sync, and again before the power loss.
const SELF_TEST_WRITES: u64 = 100;
/// Short, because a cluster that has lost writes never quiesces: its watches wait for the lost revisions.
const SELF_TEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The flags in which the members of a round differ from the defaults.
const FLAGS: [&str; 4] = [
    // Membership changes must be possible while other members are down.
    "--strict-reconfig-check=false",
    // A member that was down for a while then needs a snapshot.
    "--snapshot-count=500",
    "--experimental-snapshot-catchup-entries=250",
    "--experimental-watch-progress-notify-interval=500ms",
];

/// Runs a round in its own namespaces.
pub fn one_round(arguments: &Arguments, seconds: u64) -> Result<ExitCode> {
    end_with_parent()?;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    let seed = arguments.seed.context("a round has a seed")?;
    let members = arguments.members.context("a round has members")? as usize;
    let _inside = runtime.enter();
    let mut round = Round::new(arguments, seed, members)?;
    let result = match arguments.leaders {
        Some(count) => round.leaders(&runtime, seed, count),
        None if arguments.self_test => round.self_test(&runtime),
        None => round.run(&runtime, seed, seconds),
    };
    let findings = result.or_else(|error| match error.downcast::<TimedOut>() {
        Ok(TimedOut(message)) => Ok(Findings { violations: Vec::new(), inconclusive: vec![message] }),
        Err(error) => Err(error),
    })?;
    if !findings.violations.is_empty() {
        println!("VIOLATED, seed {seed}:");
    } else if !findings.inconclusive.is_empty() {
        println!("INCONCLUSIVE, seed {seed}:");
    }
    for message in findings.all() {
        println!("• {message}");
    }
    if arguments.keep || findings.all().next().is_some() {
        round.keep(&findings)?;
    }
    Ok(findings.code())
}

/// Exits when the parent does. The kernel then kills all processes in the namespace.
pub fn end_with_parent() -> Result<()> {
    std::thread::Builder::new().name("lifeline".to_owned()).spawn(|| {
        let mut nothing = [0];
        // Nothing is ever sent: this returns when the other end closes.
        let _ = std::io::stdin().read(&mut nothing);
        std::process::exit(130);
    })?;
    Ok(())
}

struct Round<'a> {
    program: &'a Path,
    directory: &'a Path,
    required_faults: &'a [String],
    verbose: bool,
    /// Whether to take backups regardless of the seed.
    backups: bool,
    setup: Setup,
    same_members: bool,
    history: History,
}

impl<'a> Round<'a> {
    fn new(arguments: &'a Arguments, seed: u64, members: usize) -> Result<Round<'a>> {
        let mut setup = Setup::new(members, seed, &arguments.etcd, &arguments.directory)?;
        for member in setup.members.iter_mut().chain([&mut setup.spare]) {
            member.command.extend(FLAGS.map(str::to_owned));
        }
        if arguments.self_test {
            let library = prerequisites::no_sync_library()?;
            setup.members.iter_mut().for_each(|member| member.preload.push(library.clone()));
        }
        setup.start()?;
        let Arguments { etcd: program, directory, required_faults, verbose, backups, .. } = arguments;
        let (verbose, backups, history) = (*verbose, *backups, History::default());
        Ok(Round {
            program,
            directory,
            required_faults,
            verbose,
            backups,
            setup,
            same_members: arguments.same_members,
            history,
        })
    }

    /// Runs faults, load, quiescence and checks.
    fn run(&mut self, runtime: &tokio::runtime::Runtime, seed: u64, seconds: u64) -> Result<Findings> {
        runtime.block_on(wait_until_serving(&mut self.setup))?;
        let mut load = Load::start(&self.setup, seed, true)?;
        let backups = (self.backups || backup::are_taken(seed)).then(|| {
            let members = self.setup.members.len();
            backup::Operator::start(self.program, self.directory, members, load.recorder.clone(), seed)
        });
        let backups = backups.transpose()?;
        let began = Instant::now();
        let length = Duration::from_secs(seconds);
        let mut faults = BufWriter::new(File::create(self.directory.join("faults.log"))?);
        let injected = self.faults(seed, began, length, &mut faults)?;
        let (healthy_after, mut findings) = self.quiesce(runtime, &mut load, length.saturating_sub(began.elapsed()))?;
        let taken = backups.map(|operator| runtime.block_on(operator.end())).transpose()?;
        for message in std::mem::take(&mut self.setup.expected_exits) {
            writeln!(faults, "{message}")?;
            if self.verbose {
                println!("  {message}");
            }
        }
        for (name, effects) in &injected.faults {
            writeln!(faults, "{name}: {}", effects.count())?;
        }
        faults.flush()?;
        let model = self.check_history(load, &injected, healthy_after, &mut findings);
        // An invalid history has no state to compare with.
        if let Some(taken) = taken
            && findings.violations.is_empty()
        {
            let starts = &self.history.starts;
            findings.add(backup::check(&mut self.setup, self.program, self.directory, taken, starts, &model)?);
        }
        findings.inconclusive.extend(check::activity::check(&self.history, length));
        let missed = self.missed(&injected).into_iter();
        findings.inconclusive.extend(missed.map(|kind| format!("required fault had no effect: {}", kind.name)));
        Ok(findings)
    }

    /// Waits until all members serve, runs the load for `more`, and stops it. Returns the recovery time and the
    /// findings of the final checks.
    fn quiesce(
        &mut self,
        runtime: &tokio::runtime::Runtime,
        load: &mut Load,
        more: Duration,
    ) -> Result<(Duration, Findings)> {
        let checkers = Checkers::new(self.setup.members.len(), quiesce::TIMEOUT)?;
        let served = runtime.block_on(checkers.serve(&mut self.setup, load))?;
        runtime.block_on(load.run_for(more))?;
        runtime.block_on(load.stop())?;
        Ok(match served {
            Ok(after) => (after, runtime.block_on(checkers.quiesce(&mut self.setup, load))?),
            Err(message) => {
                let mut findings = runtime.block_on(checkers.compare());
                findings.inconclusive.push(message);
                (quiesce::TIMEOUT, findings)
            }
        })
    }

    /// Takes the history and checks it. Returns the model that it was replayed on.
    fn check_history(
        &mut self,
        load: Load,
        injected: &Injected,
        healthy_after: Duration,
        findings: &mut Findings,
    ) -> Model {
        findings.violations.append(&mut self.setup.violations);
        findings.violations.extend(
            self.setup.members.iter().chain([&self.setup.spare]).flat_map(|member| Log::new(&member.log).panics()),
        );
        self.history = load.recorder.take();
        let starts = |member: &Member| member.starts.iter().map(|&start| load.recorder.at(start)).collect();
        self.history.starts = self.setup.members.iter().map(starts).collect();
        drop(load);
        let checked = Instant::now();
        let verdict = check::check(&self.history);
        self.summary(injected, healthy_after, &verdict, checked.elapsed());
        findings.violations.extend(verdict.violations);
        verdict.model
    }

    /// Runs the seed's schedule, retries required faults that had no effect, and finally isolates the leader.
    fn faults(&mut self, seed: u64, began: Instant, length: Duration, log: &mut impl Write) -> Result<Injected> {
        let verbose = self.verbose;
        let mut report = |line: &str| {
            if verbose {
                println!("  {line}");
            }
            Ok(writeln!(log, "{line}")?)
        };
        let mut injected = Injected::default();
        injector::execute(
            &mut self.setup,
            began,
            schedule::draw(seed, length, self.same_members),
            &mut injected,
            &mut report,
        )?;
        for retry in 0..RETRIES {
            let missed = self.missed(&injected);
            if missed.is_empty() || missed.len() > RETRIED_KINDS_MAX {
                break;
            }
            let names: Vec<&str> = missed.iter().map(|kind| kind.name).collect();
            report(&format!("retrying faults without effect: {}", names.join(", ")))?;
            injected.retries.extend(names);
            let plan = schedule::retries(&missed, seed ^ (retry + 1), began.elapsed());
            injector::execute(&mut self.setup, began, plan, &mut injected, &mut report)?;
        }
        let plan = schedule::leader_isolations(length, began.elapsed());
        injector::execute(&mut self.setup, began, plan, &mut injected, &mut report)?;
        Ok(injected)
    }

    /// Tests the checks: with syncs disabled, a power loss on all members must be reported as lost writes.
    fn self_test(&mut self, runtime: &tokio::runtime::Runtime) -> Result<Findings> {
        runtime.block_on(wait_until_serving(&mut self.setup))?;
        // No compactions: lost revisions would be indistinguishable from compacted ones.
        let mut load = Load::start(&self.setup, 1, false)?;
        runtime.block_on(more_writes(&load, SELF_TEST_WRITES))?;
        // Make the writes so far durable. Later ones are not, because the members' syncs are disabled.
        for member in &self.setup.members {
            member.disk.sync()?;
        }
        runtime.block_on(more_writes(&load, SELF_TEST_WRITES))?;
        for member in &mut self.setup.members {
            member.kill_and_keep_down();
            member.disk.lose_power()?;
        }
        for member in &mut self.setup.members {
            member.release()?;
        }
        let checkers = Checkers::new(self.setup.members.len(), SELF_TEST_TIMEOUT)?;
        let served = runtime.block_on(checkers.serve(&mut self.setup, &load))?;
        runtime.block_on(load.stop())?;
        let final_checks = match served {
            Ok(_) => runtime.block_on(checkers.quiesce(&mut self.setup, &load))?,
            Err(message) => Findings { violations: Vec::new(), inconclusive: vec![message] },
        };
        self.history = load.recorder.take();
        let verdict = check::check(&self.history);
        println!("power loss with syncs disabled: {} acknowledged writes lost", verdict.lost);
        if verdict.lost > 0 {
            return Ok(Findings::default());
        }
        // The kernel may have flushed everything before the power was lost.
        let mut findings = Findings {
            violations: verdict.violations,
            inconclusive: vec!["the checks found no lost write".to_owned()],
        };
        findings.add(final_checks);
        Ok(findings)
    }

    /// Required kinds that are enabled and that had no effect.
    fn missed(&self, injected: &Injected) -> Vec<&'static Kind> {
        let missed = injected.missed(self.required_faults);
        schedule::enabled(self.same_members).filter(|kind| missed.contains(&kind.name)).collect()
    }

    fn summary(&self, injected: &Injected, healthy_after: Duration, verdict: &Verdict, checking: Duration) {
        let counts = injected.counts();
        let (effective, without): (Vec<_>, Vec<_>) = counts.iter().partition(|(_, (with_effect, _))| *with_effect > 0);
        let per_kind: Vec<String> =
            effective.iter().map(|(name, (with_effect, began))| format!("{name} {with_effect} of {began}")).collect();
        let total: u32 = effective.iter().map(|(_, (with_effect, _))| with_effect).sum();
        println!(
            "  {total} of {} faults had an effect, of {} kinds, {} overlapped others: {}",
            injected.faults.len(),
            effective.len(),
            injected.overlapped,
            per_kind.join(", ")
        );
        if !without.is_empty() {
            let names: Vec<&str> = without.iter().map(|(name, _)| **name).collect();
            println!("  without effect: {}", names.join(", "));
        }
        if !injected.retries.is_empty() {
            println!("  retried alone for lack of effect: {}", injected.retries.join(", "));
        }
        let mut ops: BTreeMap<&str, [usize; 3]> = BTreeMap::new();
        for op in &self.history.ops {
            let column = match op.outcome {
                Outcome::Answered(_) => 0,
                Outcome::Refused(_) => 1,
                Outcome::Unknown(_) => 2,
            };
            ops.entry(op.kind()).or_default()[column] += 1;
        }
        let by_kind: Vec<String> =
            ops.iter().map(|(kind, [yes, no, unknown])| format!("{kind} {yes}/{no}/{unknown}")).collect();
        println!("  {} requests (answered/refused/unknown): {}", self.history.ops.len(), by_kind.join(", "));
        println!(
            "  {} renewals and reads sent to isolated leaders; {} of {} compactions acknowledged",
            self.history.isolated_renewals,
            self.history.compactions_done,
            self.history.compactions.len()
        );
        let (without, from) = unavailable(&self.history);
        let (forwarded, affected) = self.setup.network.counts();
        let processes: usize = self.setup.members.iter().map(|member| member.starts.len()).sum();
        let expected_exits: u32 = self.setup.members.iter().map(|member| member.expected_exits).sum();
        println!(
            "  {processes} processes, {expected_exits} expected exits; {forwarded} packets, {affected} of them lost, delayed or duplicated"
        );
        println!(
            "  no write was acknowledged for {:.1} s at most, from {:.1} s on; all served {:.1} s after the last fault",
            without.as_secs_f64(),
            from.as_secs_f64(),
            healthy_after.as_secs_f64()
        );
        println!(
            "  {} revisions, {} reads and {} events checked in {:.1} s; acknowledged writes lost: {}",
            verdict.revisions,
            verdict.reads,
            verdict.events,
            checking.as_secs_f64(),
            verdict.lost
        );
    }

    /// Saves the findings, the history and the data.
    fn keep(&mut self, findings: &Findings) -> Result<()> {
        fs::write(
            self.directory.join("violations.txt"),
            findings.all().map(String::as_str).collect::<Vec<_>>().join("\n\n"),
        )?;
        let mut file = BufWriter::new(File::create(self.directory.join("history.txt"))?);
        self.history.ops.sort_by_key(|op| op.begin);
        for op in &self.history.ops {
            writeln!(file, "{op}")?;
        }
        for record in &self.history.watches {
            writeln!(file, "watch of client {} from {}: {:?}", record.client, record.from, record.responses)?;
        }
        file.flush()?;
        for member in &mut self.setup.members {
            member.kill();
            let to = self.directory.join("data").join(format!("m{}", member.number + 1));
            fs::create_dir_all(&to)?;
            // The mounts disappear with the namespace, so copy the data.
            crate::netns::run(
                Command::new("cp").args(["-a", "--sparse=always"]).arg(member.disk.mount_point().join("data")).arg(to),
            )?;
        }
        Ok(())
    }
}

/// Waits until the new cluster serves.
pub async fn wait_until_serving(setup: &mut Setup) -> Result<()> {
    let count = setup.members.len();
    let deadline = Instant::now() + START_TIMEOUT;
    for number in 0..count {
        let client = crate::endpoints::client(&[number], count, Duration::from_secs(1))?;
        while client.range(proto::etcdserverpb::RangeRequest { key: "r".into(), ..Default::default() }).await.is_err() {
            setup.supervise()?;
            let message = || {
                let violations = setup.violations.join("\n");
                let last = Log::new(&setup.members[number].log).tail(10);
                format!("m{} is not serving: {violations}\n{last}", number + 1)
            };
            anyhow::ensure!(setup.violations.is_empty(), message());
            if Instant::now() > deadline {
                return Err(TimedOut(message()).into());
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
    Ok(())
}

/// Waits until `count` more writes are acknowledged.
async fn more_writes(load: &Load, count: u64) -> Result<()> {
    let (from, deadline) = (load.recorder.acknowledged(), Instant::now() + START_TIMEOUT);
    while load.recorder.acknowledged() < from + count {
        if Instant::now() > deadline {
            return Err(
                TimedOut(format!("fewer than {count} writes were acknowledged within {START_TIMEOUT:?}")).into()
            );
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Ok(())
}

/// The longest time in which no write was acknowledged, and when it began.
fn unavailable(history: &History) -> (Duration, Duration) {
    let mut ends: Vec<u64> = history.ops.iter().filter(|op| op.changed()).map(|op| op.end).collect();
    ends.sort_unstable();
    let gaps = ends.windows(2).map(|two| (two[1] - two[0], two[0]));
    let (longest, from) = gaps.max().unwrap_or_default();
    (Duration::from_nanos(longest), Duration::from_nanos(from))
}
