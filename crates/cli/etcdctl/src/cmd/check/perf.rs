//! `check perf`: checks write throughput and latency for one minute.

use std::time::Duration;

use clap::ArgMatches;
use cmdline::cancellation::Cancellation;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::out;
use cmdline::progress::Progress;
use cmdline::spec::CommandSpec;
use proto::etcdserverpb::PutRequest;
use quorate_client::Client;
use tokio::sync::mpsc;
use tokio::time::interval;

use super::load::{self, Outcome, random_put};
use super::steps::{AUTO_COMPACT, AUTO_DEFRAG, CLEANUP_TIMEOUT, compact, defragment, delete, load_of, must_be_empty};
use crate::global::Session;

const LOAD: Flag = Flag::text(
    "load",
    "s",
    "The performance check's workload model. Accepted workloads: s(small), m(medium), l(large), xl(xLarge). Different \
     workload models use different configurations in terms of number of clients and expected throughput.",
);
const PREFIX: Flag =
    Flag::text("prefix", "/etcdctl-check-perf/", "The prefix for writing the performance check's keys.");

/// The command.
pub const COMMAND: CommandSpec = CommandSpec::new("perf [options]", "Check the performance of the etcd cluster")
    .flags(&[LOAD, PREFIX, AUTO_COMPACT, AUTO_DEFRAG])
    .without_arguments();

/// Writes per second and number of clients, for each load.
const LOADS: [(u32, usize); 4] = [(150, 50), (1000, 200), (8000, 500), (15_000, 1000)];
/// The duration of the load.
const DURATION: Duration = Duration::from_secs(60);
/// The lengths of the key after the prefix, and of the value.
const KEY_BYTES: usize = 256;
const VALUE_BYTES: usize = 1024;
/// The fraction of the target rate that must be exceeded.
const RATE_MIN: f64 = 0.9;
/// The highest acceptable latency and standard deviation, in seconds.
const SLOWEST_MAX: f64 = 0.5;
const DEVIATION_MAX: f64 = 0.1;

/// Runs the command. An interrupt only shortens the load; the written keys are still deleted.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let (rate, count) = load_of(&LOAD.value(matches), LOADS)?;
    let prefix = PREFIX.value(matches);
    let session = Session::open(matches).await?;
    must_be_empty(&session.client.clone().with_timeout(Some(DURATION)), &prefix, "'").await?;
    let client = |_| session.client.to_members(session.client.endpoints());
    let clients: Vec<Client> = (0..count).map(client).collect::<quorate_client::Result<_>>()?;

    let mut cancellation = Cancellation::new(Some(DURATION))?;
    let (sender, puts) = mpsc::channel(count);
    let writing = tokio::spawn(load::write(clients, puts));
    // Only the timeout or a signal stops the producer.
    _ = cancellation.or(produce(sender, &prefix, rate)).await;
    let outcome = writing.await.map_err(|error| Failure::new(Exit::Error, error))?;
    match delete(&session.client.clone().with_timeout(Some(CLEANUP_TIMEOUT)), &prefix).await {
        Ok(revision) if AUTO_COMPACT.is_on(matches) => compact(&session.client, revision).await?,
        Ok(_) => {}
        Err(error) => out::line(&format!("FAIL: Cleanup failed during key deletion: ERROR({error})"))?,
    }
    if AUTO_DEFRAG.is_on(matches) {
        defragment(&session.client).await?;
    }
    let (lines, is_good) = evaluate(&outcome, f64::from(rate));
    out::write(lines.as_bytes())?;
    if is_good { Ok(()) } else { Err(Failure::silent(Exit::Error)) }
}

/// Queues `rate` puts per second indefinitely.
async fn produce(puts: mpsc::Sender<PutRequest>, prefix: &str, rate: u32) {
    let _progress = Progress::new(format!("writing for {} s", DURATION.as_secs()));
    let mut ticks = interval(Duration::from_secs(1) / rate);
    loop {
        ticks.tick().await;
        if puts.send(random_put(prefix, KEY_BYTES, VALUE_BYTES)).await.is_err() {
            return;
        }
    }
}

/// Returns the report, and whether the check passed.
fn evaluate(outcome: &Outcome, target_rate: f64) -> (String, bool) {
    let mut lines = Vec::new();
    let rate = outcome.rate();
    let is_fast = rate / target_rate > RATE_MIN;
    let shown = rate as u64 + 1;
    lines.push(match is_fast {
        true => format!("PASS: Throughput is {shown} writes/s"),
        false => format!("FAIL: Throughput too low: {shown} writes/s"),
    });
    let slowest = outcome.slowest();
    lines.push(match slowest > SLOWEST_MAX {
        true => format!("Slowest request took too long: {slowest:.6}s"),
        false => format!("PASS: Slowest request took {slowest:.6}s"),
    });
    let deviation = outcome.deviation();
    lines.push(match deviation > DEVIATION_MAX {
        true => format!("Stddev too high: {deviation:.6}s"),
        false => format!("PASS: Stddev is {deviation:.6}s"),
    });
    let is_good = outcome.errors.is_empty() && is_fast && slowest <= SLOWEST_MAX && deviation <= DEVIATION_MAX;
    lines.push(if is_good { "PASS" } else { "FAIL" }.to_owned());
    (outcome.error_lines() + &lines.join("\n") + "\n", is_good)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_report_matches_etcdctl() {
        let good = Outcome { latencies: vec![0.25; 150], total: Duration::from_secs(1), ..Outcome::default() };
        let expected = "PASS: Throughput is 151 writes/s\nPASS: Slowest request took 0.250000s\nPASS: Stddev is 0.000000s\n\
                    PASS\n";
        assert_eq!(evaluate(&good, 150.0), (expected.to_owned(), true));

        let errors = [("etcdserver: no leader".to_owned(), 2)].into();
        let bad = Outcome { latencies: vec![0.0, 1.0], total: Duration::from_secs(1), errors };
        let expected = "FAIL: too many errors\nFAIL: ERROR(etcdserver: no leader) -> 2\nFAIL: Throughput too low: 3 writes/s\n\
                    Slowest request took too long: 1.000000s\nStddev too high: 0.500000s\nFAIL\n";
        assert_eq!(evaluate(&bad, 150.0), (expected.to_owned(), false));
    }
}
