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
use proto::etcdserverpb::{LeaseTimeToLiveRequest, RangeRequest};
use quorate_client::Client;
use syntax::go::number::parse_int;

use self::input::{Input, Prefixes};
use self::plan::{Leases, Plan};
use self::report::Preview;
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

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "\
Reads a file of `dump`, or the output of `get -w json`. The name - means standard input. Checks the whole file, shows
the changes, asks for confirmation, and writes the keys that differ. Without a terminal it needs --yes. It stops if a
key has changed since the preview, and prints the `revert` command that undoes it.

Up to 128 keys and 1 MiB change atomically, if the cluster's limits allow it. A larger load says that it is not atomic.
After an interruption, the same command does the rest.

--prune names a prefix in the cluster, so it follows --dest-prefix. It refuses a file that is empty or partial, and a
prefix that is wider than the file's.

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
        true => report::json(&plan, &writer, is_atomic, undo.as_deref()),
        false => report::outcome(&writer, undo.as_deref()),
    };
    result.and(reported)
}

fn prefixes(matches: &ArgMatches) -> Result<Prefixes> {
    let prefix = |flag: &Flag| match given(flag, matches) {
        // A forgotten value must not swallow --dry-run.
        Some(value) if COMMAND.flags.iter().any(|known| value.strip_prefix("--") == Some(known.name)) => {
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
/// time of a load, so it tries the largest change and both ends of the range.
async fn rehearse(writer: &mut Writer, plan: &Plan<'_>) -> Result<()> {
    let first = writer.batch(&mut plan.changes().peekable());
    let mut singles = Vec::new();
    if plan.len() > 1 {
        singles.extend(plan.changes().max_by_key(Change::size_bytes));
        singles.extend(plan.changes().next_back());
    }

    for batch in singles.chunks(1).chain((!first.is_empty()).then_some(&first[..])) {
        let Err(error) = writer.rehearse(batch).await else { continue };
        let text = match &batch[0] {
            change @ Change { after: Some(kv), .. } if past::is_too_large(&error) => format!(
                "the key {} with its value of {} bytes is too large ({error}); nothing was changed. Remove it from the \
                 file, or raise --max-request-bytes of the members and of etcdctl",
                name(change.key()),
                grouped(kv.value.len() as u64),
            ),
            _ => format!("{error}; nothing was changed"),
        };
        return Err(Failure::new(Exit::Error, text).caused_by(&error));
    }
    Ok(())
}

/// Writes the changes. `undo` is set if any of them may have been made.
async fn apply(
    client: &Client,
    writer: &mut Writer,
    plan: &Plan<'_>,
    is_atomic: bool,
    undo: &mut Option<String>,
) -> Result<()> {
    // Reverting to the revision of the preview would also undo what others have written during the question.
    let mut changes = plan.changes().peekable();
    let key = changes.peek().expect("the plan has changes").key().clone();
    let now = client.range(RangeRequest { key, count_only: true, ..RangeRequest::default() }).await?;
    let command = undo::command(plan, now.header.unwrap_or_default().revision);
    if !is_atomic {
        // The process may be killed before it can report anything.
        out::error_line(format_args!("If the load is interrupted, repeat it, or undo it with `{command}`."));
    }

    let progress = Progress::new("loading");
    let mut result = Ok(());
    while result.is_ok() && changes.peek().is_some() {
        let batch = writer.batch(&mut changes);
        result = writer.write(&batch, &|text| progress.set(text)).await;
    }

    if writer.applied() > 0 || matches!(result, Err(WriteError::Uncertain { .. })) {
        *undo = Some(command);
    }
    result.map_err(|error| interrupted(&error, "Run the command again, and check the new preview"))
}
