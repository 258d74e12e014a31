//! `check datascale`: measures the memory that a member needs for a number of keys.

use clap::ArgMatches;
use cmdline::cancellation::Cancellation;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::out;
use cmdline::progress::Progress;
use cmdline::spec::CommandSpec;
use quorate_client::Client;
use tokio::sync::mpsc;

use super::load::{self, random_put};
use super::steps::{AUTO_COMPACT, AUTO_DEFRAG, CLEANUP_TIMEOUT, compact, defragment, delete, load_of, must_be_empty};
use crate::global::Session;

const LOAD: Flag = Flag::text(
    "load",
    "s",
    "The datascale check's workload model. Accepted workloads: s(small), m(medium), l(large), xl(xLarge)",
);
const PREFIX: Flag =
    Flag::text("prefix", "/etcdctl-check-datascale/", "The prefix for writing the datascale check's keys.");

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "If no endpoint is provided, localhost will be used. If multiple endpoints are provided, first endpoint will be \
           used.\n",
    ..CommandSpec::new(
        "datascale [options]",
        "Check the memory usage of holding data for different workloads on a given server endpoint.",
    )
    .flags(&[LOAD, PREFIX, AUTO_COMPACT, AUTO_DEFRAG])
    .without_arguments()
};

/// The number of keys and of clients for each load.
const LOADS: [(usize, usize); 4] = [(10_000, 50), (100_000, 200), (1_000_000, 500), (3_000_000, 1000)];
/// The lengths of the key after the prefix, and of the value.
const KEY_BYTES: usize = 512;
const VALUE_BYTES: usize = 512;

/// The metric for a member's resident memory.
const MEMORY: &str = "process_resident_memory_bytes";

/// Runs the command. The written keys are deleted even after an interrupt.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let (keys, count) = load_of(&LOAD.value(matches), LOADS)?;
    let prefix = PREFIX.value(matches);
    let session = Session::open(matches).await?;
    must_be_empty(&session.client, &prefix, "").await?;
    let client = |_| session.client.to_members(session.client.endpoints());
    let clients: Vec<Client> = (0..count).map(client).collect::<quorate_client::Result<_>>()?;
    let before = memory(&session.client, "before").await?;
    let bytes = KEY_BYTES + VALUE_BYTES;
    out::line(&format!(
        "Start data scale check for work load [{keys} key-value pairs, {bytes} bytes per key-value, {count} concurrent clients]."
    ))?;

    let mut cancellation = Cancellation::new(None)?;
    let (sender, puts) = mpsc::channel(count);
    let writing = tokio::spawn(load::write(clients, puts));
    let produced = cancellation.or(produce(sender, &prefix, keys)).await;
    let outcome = writing.await.map_err(|error| Failure::new(Exit::Error, error))?;
    let after = memory(&session.client, "after").await;
    let revision =
        cancellation.or(delete(&session.client, &prefix)).await.map_err(|cancelled| cancelled.failure(""))??;
    produced.map_err(|cancelled| cancelled.failure(""))?;
    if AUTO_COMPACT.is_on(matches) {
        compact(&session.client, revision).await?;
    }
    if AUTO_DEFRAG.is_on(matches) {
        defragment(&session.client).await?;
    }
    let used = (after? - before) / f64::from(1 << 20);
    if outcome.errors.is_empty() {
        return out::line(&format!("PASS: Approximate system memory used : {used:.2} MB."));
    }
    out::write(outcome.error_lines().as_bytes())?;
    Err(Failure::silent(Exit::Error))
}

/// Queues one put per key.
async fn produce(puts: mpsc::Sender<proto::etcdserverpb::PutRequest>, prefix: &str, keys: usize) {
    let progress = Progress::new("writing");
    for done in 0..keys {
        progress.set(format!("{}% of the keys are written", done * 100 / keys));
        if puts.send(random_put(prefix, KEY_BYTES, VALUE_BYTES)).await.is_err() {
            return;
        }
    }
}

/// The memory of the member at the first endpoint, in bytes. `when` appears in the error message.
async fn memory(client: &Client, when: &str) -> Result<f64> {
    let metrics = client.clone().with_timeout(Some(CLEANUP_TIMEOUT)).metrics().await;
    let found = metrics.map_err(|error| format!("fetch error: {error}")).and_then(|metrics| resident(&metrics));
    match found {
        Ok(bytes) => Ok(bytes),
        Err(why) => {
            out::line(&format!("{why}\nFAIL: Could not read {MEMORY} {when} the put operations."))?;
            Err(Failure::silent(Exit::Error))
        }
    }
}

fn resident(metrics: &str) -> std::result::Result<f64, String> {
    let value = metrics.lines().find_map(|line| line.strip_prefix(MEMORY));
    let value = value.ok_or_else(|| format!("could not find: {MEMORY}"))?.trim();
    value.parse().map_err(|error| format!("parse error: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resident_memory_is_parsed_from_metrics() {
        let metrics = "# TYPE process_resident_memory_bytes gauge\nprocess_resident_memory_bytes 2.5165824e+07\nup 1\n";
        assert_eq!(resident(metrics), Ok(25_165_824.0));
        assert_eq!(resident("up 1\n"), Err("could not find: process_resident_memory_bytes".to_owned()));
        assert!(resident("process_resident_memory_bytes x\n").unwrap_err().starts_with("parse error: "));
    }
}
