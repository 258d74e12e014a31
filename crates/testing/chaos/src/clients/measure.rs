//! One column for one server program: all drivers run against one cluster before, during and after the fault.

use super::cluster::Cluster;
use super::count::{self, Counts, TIMEOUT};
use super::driver::{Call, Driver, Kind};
use crate::arguments::Arguments;
use crate::columns::Column;
use crate::findings::INCONCLUSIVE;
use crate::run;
use anyhow::{Context, Result, bail, ensure};
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// The name of the file with the [`Counts`] of each driver.
pub const RESULT_FILE: &str = "counts.json";

/// Each tick starts the puts and both reads. Each second also starts a new client.
const TICKS_PER_SECOND: u32 = 4;
const WARM_UP_SECONDS: u32 = 2;
/// The first calls of a JVM can time out on a busy machine.
const WARM_UPS_MAX: usize = 3;
/// Longer than the TTL of the leases.
const FAULT_SECONDS: u32 = 15;
const RECOVERY_SECONDS: u32 = 5;
/// A new leader restarts the TTLs, so a lease that is no longer renewed expires this late.
const ELECTION_RECOVERY_SECONDS: u32 = 14;
/// The time for a watch to catch up afterwards. It covers gRPC's reconnection delay.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(15);
/// The limit for each step before the fault, such as the start of a JVM.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// The leases of a driver that count. It has one watch that counts.
const LEASES: usize = 3;
/// A third of the TTL. The leases are spread over it, because the age of the last renewal decides whether one survives.
const RENEWAL_INTERVAL: Duration = Duration::from_millis(3333);
/// The limit on attempts to begin a lease or a watch at the victim. One in three succeeds.
const ATTEMPTS_MAX: usize = 60;

/// Measures a column in the current namespaces, and writes the result to a file. Only the exit of a member is a failure
/// here; all other errors make the measurement inconclusive.
pub fn measure(arguments: &Arguments, column: Column) -> Result<ExitCode> {
    run::end_with_parent()?;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let _inside = runtime.enter();
    let counts = match Cluster::start(arguments, column) {
        Ok(mut cluster) => {
            let counts = run(arguments, column, &mut cluster);
            let exits = cluster.exits();
            ensure!(exits.is_empty(), exits.join("\n"));
            counts
        }
        Err(error) => Err(error),
    };
    match counts {
        Ok(counts) => std::fs::write(arguments.directory.join(RESULT_FILE), serde_json::to_vec(&counts)?)?,
        Err(error) => {
            eprintln!("{}, {}: {error:#}", column.name(), arguments.etcd.display());
            return Ok(ExitCode::from(INCONCLUSIVE));
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn run(arguments: &Arguments, column: Column, cluster: &mut Cluster) -> Result<Vec<Counts>> {
    let (variables, victim) = (&cluster.variables, cluster.victim_id);
    let start = |command| Load::start(Driver::start(command, variables, &arguments.directory)?, victim);
    let mut loads = std::thread::scope(|scope| {
        let threads: Vec<_> = arguments.drivers.iter().map(|command| scope.spawn(move || start(command))).collect();
        threads.into_iter().map(|thread| thread.join().expect("the thread does not panic")).collect::<Result<Vec<_>>>()
    })?;
    warm_up(&mut loads)?;

    cluster.inject()?;
    match column {
        Column::MajorityLost => {
            call_for(&mut loads, 1)?;
            cluster.start_victim()?;
            call_for(&mut loads, 16)?;
        }
        Column::ShortLoss => {
            // Earlier calls would wait for about their timeout, so the duration of the election would decide.
            std::thread::sleep(Duration::from_secs(2));
            call_for(&mut loads, 2)?;
        }
        _ => call_for(&mut loads, FAULT_SECONDS)?,
    }
    cluster.heal()?;
    call_for(&mut loads, if column.has_healthy_majority() { RECOVERY_SECONDS } else { ELECTION_RECOVERY_SECONDS })?;

    let ended = Instant::now();
    loads.iter_mut().map(|load| load.finish(ended, cluster)).collect()
}

/// Runs the load until a whole round succeeds. It leaves no call in progress, because chance would decide whether the
/// fault hits it.
fn warm_up(loads: &mut [Load]) -> Result<()> {
    let mut failed = Vec::new();
    for _ in 0..WARM_UPS_MAX {
        call_for(loads, WARM_UP_SECONDS)?;
        let deadline = Instant::now() + TIMEOUT;
        failed.clear();
        for load in &mut *loads {
            if !load.is_warm(deadline)? {
                failed.push(load.driver.name.clone());
            }
        }
        if failed.is_empty() {
            return Ok(());
        }
    }
    bail!("these clients fail before the fault: {}", failed.join(", "))
}

/// Starts calls at a fixed rate, without waiting for earlier ones.
fn call_for(loads: &mut [Load], seconds: u32) -> Result<()> {
    let mut rng = fastrand::Rng::with_seed(seconds.into());
    for tick in 0..seconds * TICKS_PER_SECOND {
        // The pause comes first, so that a library has noticed a closed connection before its next call.
        std::thread::sleep(Duration::from_secs(1) / TICKS_PER_SECOND);
        for Load { driver, .. } in &mut *loads {
            let new = (tick % TICKS_PER_SECOND == 0).then_some(Kind::New);
            let mut kinds = vec![Kind::Put; driver.puts];
            kinds.extend([Kind::Get, Kind::Serializable].into_iter().chain(new));
            // In a fixed order, a library that takes three members in turn would send one kind to the victim.
            rng.shuffle(&mut kinds);
            for kind in kinds {
                driver.send(kind)?;
            }
        }
    }
    Ok(())
}

/// A driver, and the indexes of its calls that count.
struct Load {
    driver: Driver,
    leases: Vec<usize>,
    watch: usize,
    /// The first call after the warm-up.
    first: usize,
}

impl Load {
    fn start(mut driver: Driver, victim: u64) -> Result<Load> {
        call(&mut driver, Kind::Open)?;
        let mut leases = Vec::new();
        for _ in 0..LEASES {
            leases.push(begin_at(&mut driver, Kind::Lease, victim)?);
            std::thread::sleep(RENEWAL_INTERVAL.div_f64(LEASES as f64));
        }
        let watch = begin_at(&mut driver, Kind::Watch, victim)?;
        Ok(Load { driver, leases, watch, first: watch + 1 })
    }

    /// Waits for the calls in progress.
    fn drain(&mut self, deadline: Instant) -> Result<()> {
        let is_settled = |call: &Call| !call.is_pending() || call.started.elapsed() > TIMEOUT;
        self.driver.receive(deadline, |calls| calls.iter().all(is_settled))
    }

    /// Whether all calls of this round of the warm-up have succeeded, and the leases and the watch are intact.
    fn is_warm(&mut self, deadline: Instant) -> Result<bool> {
        self.drain(deadline)?;
        self.driver.receive(deadline, |calls| !count::misses_events(calls, self.watch))?;
        let calls = &self.driver.calls;
        let round = &calls[std::mem::replace(&mut self.first, calls.len())..];
        let has_ended = self.leases.iter().chain([&self.watch]).any(|&index| calls[index].error.is_some());
        Ok(!has_ended && !round.iter().any(count::has_failed) && !count::misses_events(calls, self.watch))
    }

    /// Waits for the last calls and events, and counts.
    fn finish(&mut self, ended: Instant, cluster: &Cluster) -> Result<Counts> {
        self.drain(ended + TIMEOUT)?;
        let has_ended = |calls: &[Call]| calls[self.watch].error.is_some();
        let is_behind = |calls: &[Call]| count::misses_events(calls, self.watch);
        self.driver.receive(ended + CATCH_UP_TIMEOUT, |calls| has_ended(calls) || !is_behind(calls))?;

        let calls = &self.driver.calls;
        let is_lost = |lease: &Call| Ok(lease.error.is_some() || cluster.has_expired(lease.answers[0].number)?);
        let leases = self.leases.iter().map(|&lease| is_lost(&calls[lease])).collect::<Result<_>>()?;
        let [failed, new, stale] = count::calls(calls, self.first);
        Ok([failed, new, stale, leases, [has_ended(calls) || is_behind(calls)].into_iter().collect()])
    }
}

/// Repeats a command until the victim serves it, so that the result does not depend on the library's random choice.
/// Returns the index of that call. The other attempts keep running, and do not count.
fn begin_at(driver: &mut Driver, kind: Kind, victim: u64) -> Result<usize> {
    for _ in 0..ATTEMPTS_MAX {
        if call(driver, kind)? == victim {
            return Ok(driver.calls.len() - 1);
        }
    }
    bail!("{}: no {kind:?} of {ATTEMPTS_MAX} began at the victim", driver.name)
}

/// Runs a command until its first answer, and returns the member that gave it.
fn call(driver: &mut Driver, kind: Kind) -> Result<u64> {
    let index = driver.send(kind)?;
    driver.receive(Instant::now() + START_TIMEOUT, |calls| !calls[index].is_pending())?;
    let Call { answers, error, .. } = &driver.calls[index];
    let reason = error.as_deref().unwrap_or("timeout");
    Ok(answers.first().with_context(|| format!("{}: {kind:?} failed before the fault: {reason}", driver.name))?.member)
}
