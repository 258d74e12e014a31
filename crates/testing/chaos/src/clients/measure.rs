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
    call_for(&mut loads, WARM_UP_SECONDS)?;
    // No call is in progress when the fault begins. Whether it would fail is a matter of chance.
    loads.iter_mut().try_for_each(Load::end_warm_up)?;

    cluster.inject()?;
    match column {
        Column::MajorityLost => {
            call_for(&mut loads, 1)?;
            cluster.start_victim()?;
            call_for(&mut loads, 16)?;
        }
        Column::ShortLoss => call_for(&mut loads, 4)?,
        _ => call_for(&mut loads, FAULT_SECONDS)?,
    }
    cluster.heal()?;
    call_for(&mut loads, if column.has_healthy_majority() { RECOVERY_SECONDS } else { ELECTION_RECOVERY_SECONDS })?;

    let ended = Instant::now();
    loads.iter_mut().map(|load| load.finish(ended, cluster)).collect()
}

/// Starts calls at a fixed rate, without waiting for earlier ones.
fn call_for(loads: &mut [Load], seconds: u32) -> Result<()> {
    for tick in 0..seconds * TICKS_PER_SECOND {
        // The pause comes first, so that a library has noticed a closed connection before its next call.
        std::thread::sleep(Duration::from_secs(1) / TICKS_PER_SECOND);
        for Load { driver, .. } in &mut *loads {
            let new = (tick % TICKS_PER_SECOND == 0).then_some(Kind::New);
            for kind in std::iter::repeat_n(Kind::Put, driver.puts).chain([Kind::Get, Kind::Serializable]).chain(new) {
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
        let leases = (0..LEASES).map(|_| begin_at(&mut driver, Kind::Lease, victim)).collect::<Result<_>>()?;
        let watch = begin_at(&mut driver, Kind::Watch, victim)?;
        Ok(Load { driver, leases, watch, first: 0 })
    }

    /// Waits for all calls. Fails unless everything has worked so far.
    fn end_warm_up(&mut self) -> Result<()> {
        let is_done = |calls: &[Call]| !calls.iter().any(Call::is_pending) && !count::misses_events(calls, self.watch);
        self.driver.receive(Instant::now() + TIMEOUT, is_done)?;
        let Driver { name, calls, .. } = &self.driver;
        if let Some(Call { kind, error: Some(error), .. }) = calls.iter().find(|call| call.error.is_some()) {
            bail!("{name}: {kind:?} failed before the fault: {error}");
        }
        ensure!(is_done(calls), "{name}: a call or an event timed out before the fault");
        self.first = calls.len();
        Ok(())
    }

    /// Waits for the last calls and events, and counts.
    fn finish(&mut self, ended: Instant, cluster: &Cluster) -> Result<Counts> {
        let is_settled = |call: &Call| !call.is_pending() || call.started.elapsed() > TIMEOUT;
        self.driver.receive(ended + TIMEOUT, |calls| calls.iter().all(is_settled))?;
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
