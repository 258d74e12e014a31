//! `load`: makes keys match a file. It must never write before the whole file is checked and compared.

mod input;
mod plan;
mod report;
mod undo;

use clap::ArgMatches;
use cmdline::archive_flags::given;
use cmdline::confirm::{DRY_RUN, YES, ask, ask_after_input};
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::out;
use cmdline::progress::Progress;
use cmdline::spec::{CommandSpec, arguments};
use inspect::words::{count, grouped};
use past::{Change, WriteError, Writer};
use proto::etcdserverpb::LeaseTimeToLiveRequest;
use quorate_client::Client;
use syntax::go::number::parse_int;

use self::input::{Input, Prefixes};
use self::plan::{Leases, Plan};
use self::report::{Preview, Undoing};
use self::undo::Undo;
use super::confirm::interrupted;
use super::decoding::{self, SHOW_MANAGED_FIELDS, SHOW_SECRETS};
use super::diff::is_json;
use crate::global::Session;
use crate::print::keys::name;

const DEST_PREFIX: Flag = Flag::text("dest-prefix", "", "Write the keys with this prefix in place of the file's");
const SOURCE_PREFIX: Flag =
    Flag::text("source-prefix", "", "The prefix whose keys the file has (default: the one that the file states)");
const PRUNE: Flag = Flag::text("prune", "", "Delete the keys with this prefix that are not in the file");
const LEASED: Flag = Flag::switch("leased", "Also change and prune keys that have a lease; they keep it");
const LEASE: Flag = Flag::text(
    "lease",
    "",
    "Create the keys that had a lease with this one (in hexadecimal), or with 0 as permanent keys",
);

/// The number of batches that are tried before the first write.
const REHEARSED_BATCHES_MAX: usize = 100;

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "\
Reads a file of `dump`, or the output of `get -w json`. The name - means standard input. Checks the whole file, shows
the changes, asks for confirmation, and writes the keys that differ. Without a terminal it needs --yes. It stops if a
key has changed since the preview, and prints the `revert` command that undoes it.

Up to 128 keys and 1 MiB change atomically, if the cluster's limits allow it. A larger load says that it is not atomic.
After an interruption, the same command does the rest.

--prune names a prefix in the cluster, so it follows --dest-prefix. It refuses a file that is empty or partial, and a
prefix that is wider than the file's. The output of `get` does not tell its prefix, so it also needs --source-prefix.

A key that has a lease is changed or pruned only with --leased. One that had a lease when it was dumped is created only
with --lease. The lease of an existing key never changes.
",
    ..CommandSpec::new("load [options] <file>", "Makes keys match a YAML or JSON file").flags(&[
        DEST_PREFIX,
        SOURCE_PREFIX,
        PRUNE,
        LEASED,
        LEASE,
        DRY_RUN,
        YES,
        SHOW_SECRETS,
        SHOW_MANAGED_FIELDS,
    ])
};

/// Runs the command.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let prefixes = prefixes(matches)?;
    let Ok([path]) = <[Vec<u8>; 1]>::try_from(arguments(matches)) else {
        return Err(Failure::arguments(
            "load command needs 1 argument: a file, or - for standard input. --prune is followed by a prefix",
        ));
    };
    let leases = Leases { may_change: LEASED.is_on(matches), for_new_keys: lease(matches)? };
    let is_dry = DRY_RUN.is_on(matches);
    // The command before it in a pipe may be showing a progress line or a prompt.
    let reading = (path != input::STANDARD_INPUT).then(|| Progress::new("reading the file"));
    let input = Input::read(&path, prefixes)?;
    drop(reading);

    let session = Session::open(matches).await?;
    let is_json = is_json(&session)?;
    let client = session.timed();
    check_lease(&client, leases.for_new_keys).await?;

    let progress = Progress::new("comparing the keys");
    let mut preview = Preview::new(decoding::view(matches), is_dry, is_json);
    let plan = Plan::make(&client, &input, leases, &mut |change| preview.show(change), &progress).await?;
    let mut writer = Writer::new(client.clone(), plan.len(), "loaded");
    if !is_dry {
        rehearse(&mut writer, &plan).await?;
    }
    let is_atomic = writer.batch(&mut plan.changes().peekable()).len() == plan.len();
    drop(progress);

    preview.finish(&plan, is_atomic)?;
    plan.warnings.iter().for_each(|warning| out::warning(warning));
    let mut undo = None;
    let mut result = Ok(());
    if !is_dry && plan.len() > 0 {
        let question = (!is_json).then(|| format!("Change {}?", count(plan.len() as u64, "key")));
        let ask = if path == input::STANDARD_INPUT { ask_after_input } else { ask };
        result = ask(matches, question.as_deref());
        if result.is_ok() {
            result = apply(&client, &mut writer, &plan, is_atomic, &mut undo).await;
        }
    }

    let reported = match is_json {
        true => report::json(&plan, &writer, is_atomic, undo.as_ref()),
        false => report::outcome(&writer, undo.as_ref()),
    };
    result.and(reported)
}

fn prefixes(matches: &ArgMatches) -> Result<Prefixes> {
    let prefix = |flag: &Flag| match given(flag, matches) {
        // A forgotten value must not swallow --dry-run or --endpoints.
        Some(value) if value.starts_with('-') => {
            Err(Failure::arguments(format!("--{} needs a prefix, but is followed by {value}", flag.name)))
        }
        value => Ok(value.map(String::into_bytes)),
    };
    Ok(Prefixes { source: prefix(&SOURCE_PREFIX)?, destination: prefix(&DEST_PREFIX)?, prune: prefix(&PRUNE)? })
}

fn lease(matches: &ArgMatches) -> Result<Option<i64>> {
    let parsed = given(&LEASE, matches).map(|id| parse_int(id.as_bytes(), 16)).transpose();
    parsed.map_err(|error| Failure::arguments(format!("bad lease ID ({error}), expecting ID in Hex")))
}

async fn check_lease(client: &Client, lease: Option<i64>) -> Result<()> {
    let Some(id) = lease.filter(|id| *id != 0) else { return Ok(()) };
    if client.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: false }).await?.ttl < 0 {
        return Err(Failure::new(
            Exit::Error,
            format!("the lease {id:016x} does not exist; `lease grant` creates one"),
        ));
    }
    Ok(())
}

/// Finds the cluster's limits and the user's permissions before the first write. Trying every batch would double the
/// time of a large load, so of the later ones it tries only the largest change and the last one.
async fn rehearse(writer: &mut Writer, plan: &Plan<'_>) -> Result<()> {
    if plan.len() > 1 {
        for change in plan.changes().max_by_key(Change::size_bytes).into_iter().chain(plan.changes().next_back()) {
            rehearse_batch(writer, &[change]).await?;
        }
    }

    let mut changes = plan.changes().peekable();
    for _ in 0..REHEARSED_BATCHES_MAX {
        let batch = writer.batch(&mut changes);
        if batch.is_empty() {
            break;
        }
        rehearse_batch(writer, &batch).await?;
    }
    Ok(())
}

async fn rehearse_batch(writer: &mut Writer, batch: &[Change]) -> Result<()> {
    let Err(error) = writer.rehearse(batch).await else { return Ok(()) };
    let first = name(batch[0].key());
    let text = match batch {
        [Change { after: Some(kv), .. }, ..] if past::is_too_large(&error) => format!(
            "the key {first} with its value of {} bytes is too large ({error}); nothing was changed. Remove it from \
             the file, or raise --max-request-bytes of the members and of etcdctl",
            grouped(kv.value.len() as u64),
        ),
        [_, .., last] => format!("{error} for a key from {first} to {}; nothing was changed", name(last.key())),
        _ => format!("{error} for the key {first}; nothing was changed"),
    };
    Err(Failure::new(Exit::Error, text).caused_by(&error))
}

/// Writes the changes. `undoing` is set if any of them may have been made.
async fn apply(
    client: &Client,
    writer: &mut Writer,
    plan: &Plan<'_>,
    is_atomic: bool,
    undoing: &mut Option<Undoing>,
) -> Result<()> {
    let undo = Undo::prepare(client, plan).await?;
    if !is_atomic {
        // The process may be killed before it can report anything.
        out::error_line(format_args!(
            "If the load is interrupted, repeat it, or undo it with `{}`. That also undoes a repetition, and what \
             others change there from now on.",
            undo.unbounded()
        ));
    }

    let progress = Progress::new("loading");
    let mut changes = plan.changes().peekable();
    let mut result = Ok(());
    while result.is_ok() && changes.peek().is_some() {
        let batch = writer.batch(&mut changes);
        result = writer.write(&batch, &|text| progress.set(text)).await;
    }

    *undoing = match result {
        Err(WriteError::Uncertain { .. }) => {
            Some(Undoing { command: undo.unbounded(), others: Some("since the load began") })
        }
        _ => {
            let others = (!writer.was_alone()).then_some("during the load");
            undo.of_writes(writer).map(|command| Undoing { command, others })
        }
    };
    result.map_err(|error| interrupted(&error, "Run the command again, and check the new preview"))
}
