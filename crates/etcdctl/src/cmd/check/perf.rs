//! `check perf`: whether a cluster writes as fast as it should, for a minute.

use std::time::Duration;

use clap::ArgMatches;
use client::Client;
use proto::etcdserverpb::PutRequest;
use tokio::sync::mpsc;
use tokio::time::{Instant, interval};

use super::load::{self, Outcome, random_put};
use super::progress::Progress;
use super::steps::{AUTO_COMPACT, AUTO_DEFRAG, CLEANUP_TIMEOUT, compact, defragment, delete, load_of, must_be_empty};
use crate::cmd::limit::Limit;
use crate::fail::{Exit, Failure, Result};
use crate::flag::Flag;
use crate::global::Session;
use crate::out;
use crate::verb::Verb;

const LOAD: Flag = Flag::text(
    "load",
    "s",
    "The performance check's workload model. Accepted workloads: s(small), m(medium), l(large), xl(xLarge). Different \
     workload models use different configurations in terms of number of clients and expected throughput.",
);
const PREFIX: Flag =
    Flag::text("prefix", "/etcdctl-check-perf/", "The prefix for writing the performance check's keys.");

/// The command.
pub const VERB: Verb = Verb::new("perf [options]", "Check the performance of the etcd cluster").flags(&[
    LOAD,
    PREFIX,
    AUTO_COMPACT,
    AUTO_DEFRAG,
]);

/// Writes in a second, and clients, of each load.
const LOADS: [(u32, usize); 4] = [(150, 50), (1000, 200), (8000, 500), (15_000, 1000)];
/// How long it writes.
const DURATION: Duration = Duration::from_secs(60);
/// Lengths of what stands behind the prefix, and of the value.
const KEY_BYTES: usize = 256;
const VALUE_BYTES: usize = 1024;
/// Least part of the wished rate that is enough.
const RATE_MIN: f64 = 0.9;
/// The longest latency and the largest deviation that are good enough, in seconds.
const SLOWEST_MAX: f64 = 0.5;
const DEVIATION_MAX: f64 = 0.1;

/// Runs it. An interrupt only ends it earlier: what was written is deleted.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let (rate, count) = load_of(&LOAD.value(matches), LOADS)?;
    let prefix = PREFIX.value(matches);
    let session = Session::open(matches).await?;
    must_be_empty(&session.client.clone().with_timeout(Some(DURATION)), &prefix, "'").await?;
    let client = |_| session.client.to(session.client.endpoints().iter().cloned());
    let clients: Vec<Client> = (0..count).map(client).collect::<client::Result<_>>()?;

    let mut limit = Limit::new(Some(DURATION))?;
    let (give, puts) = mpsc::channel(count);
    let writing = tokio::spawn(load::write(clients, puts));
    // It always ends at the limit.
    _ = limit.or(produce(give, &prefix, rate)).await;
    let outcome = writing.await.map_err(|error| Failure::new(Exit::Error, error))?;
    match delete(&session.client.clone().with_timeout(Some(CLEANUP_TIMEOUT)), &prefix).await {
        Ok(revision) if AUTO_COMPACT.is_on(matches) => compact(&session.client, revision).await?,
        Ok(_) => {}
        Err(error) => out::line(&format!("FAIL: Cleanup failed during key deletion: ERROR({error})"))?,
    }
    if AUTO_DEFRAG.is_on(matches) {
        defragment(&session.client).await?;
    }
    let (lines, is_good) = judge(&outcome, f64::from(rate));
    out::write(lines.as_bytes())?;
    if is_good { Ok(()) } else { Err(Failure::silent(Exit::Error)) }
}

/// Gives so many puts in a second, without end.
async fn produce(puts: mpsc::Sender<PutRequest>, prefix: &str, rate: u32) {
    let begun = Instant::now();
    let mut progress = Progress::new();
    let mut ticks = interval(Duration::from_secs(1) / rate);
    loop {
        progress.show(begun.elapsed().as_secs() as usize, &format!(" of {} seconds", DURATION.as_secs()));
        ticks.tick().await;
        if puts.send(random_put(prefix, KEY_BYTES, VALUE_BYTES)).await.is_err() {
            return;
        }
    }
}

/// What is said about an outcome, and whether it is good.
fn judge(outcome: &Outcome, wished: f64) -> (String, bool) {
    let mut lines = Vec::new();
    let rate = outcome.rate();
    let is_fast = rate / wished > RATE_MIN;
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
    (outcome.complaints() + &lines.join("\n") + "\n", is_good)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_judgement_has_etcdctls_words() {
        let good = Outcome { latencies: vec![0.25; 150], total: Duration::from_secs(1), ..Outcome::default() };
        let said = "PASS: Throughput is 151 writes/s\nPASS: Slowest request took 0.250000s\nPASS: Stddev is 0.000000s\n\
                    PASS\n";
        assert_eq!(judge(&good, 150.0), (said.to_owned(), true));

        let errors = [("etcdserver: no leader".to_owned(), 2)].into();
        let bad = Outcome { latencies: vec![0.0, 1.0], total: Duration::from_secs(1), errors };
        let said = "FAIL: too many errors\nFAIL: ERROR(etcdserver: no leader) -> 2\nFAIL: Throughput too low: 3 writes/s\n\
                    Slowest request took too long: 1.000000s\nStddev too high: 0.500000s\nFAIL\n";
        assert_eq!(judge(&bad, 150.0), (said.to_owned(), false));
    }
}
