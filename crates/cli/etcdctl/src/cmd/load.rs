//! `load`: makes keys match a file. It must never write before the whole file is checked and compared.

mod input;
mod report;

use changes::Writer;
use changes::load::{Leases, Plan, Prefixes};
use clap::ArgMatches;
use cmdline::confirm::{DRY_RUN, YES, ask, ask_after_input};
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::out;
use cmdline::progress::Progress;
use cmdline::spec::{CommandSpec, arguments};
use etcdutl::archive_flags::given;
use inspect::words::count;
use proto::etcdserverpb::LeaseTimeToLiveRequest;
use quorate_client::Client;
use syntax::go::number::parse_int;

use self::report::Preview;
use super::apply::{IGNORE_CONTROLLERS, PARTIAL_NAME, Run, refused, rehearse};
use super::confirm::{REPEAT, interrupted};
use super::decoding::{self, SHOW_MANAGED_FIELDS, SHOW_SECRETS};
use super::diff::is_json;
use super::v2_nodes;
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
After an interruption, the same command does the rest, and its undo includes both runs. --dry-run also checks the
permissions and the limits.

--prune names a prefix in the cluster, so it follows --dest-prefix. It refuses a file that is empty or partial, and a
prefix that is wider than the file's. The output of `get` does not tell its prefix, so it also needs --source-prefix.

A key that has a lease is changed or pruned only with --leased. One that had a lease when it was dumped is created only
with --lease. The lease of an existing key never changes.
",
    ..CommandSpec::new("load [options] <file>", "Makes keys match a YAML or JSON file").flags(&[
        DEST_PREFIX,
        SOURCE_PREFIX,
        PRUNE,
        PARTIAL_NAME,
        IGNORE_CONTROLLERS,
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
    let input = input::read(&path, prefixes)?;
    drop(reading);

    let session = Session::open(matches).await?;
    let is_json = is_json(&session)?;
    let client = session.timed();
    check_lease(&client, leases.for_new_keys).await?;

    let progress = Progress::new("comparing the keys");
    let mut preview = Preview::new(decoding::view(matches), is_dry, is_json);
    let plan =
        Plan::make(&client, &input, leases, 0, &mut |change| preview.show(change), &|text| progress.set(text)).await;
    let plan = plan.map_err(|error| match error {
        changes::Error::Refused(refusal) => refused(refusal),
        other => etcdutl::failure::of_changes(other),
    })?;
    let warnings = v2_nodes::warnings(&client, &plan.nodes).await?;
    let mut writer = Writer::new(client.clone(), plan.len(), "loaded");
    let rehearsed = rehearse(&mut writer, plan.changes(), plan.objects.check(), REPEAT, matches).await;
    let is_atomic = writer.is_atomic(plan.changes());
    drop(progress);

    preview.finish(&plan, is_atomic)?;
    warnings.iter().for_each(|warning| out::warning(warning));
    report::warn_of_json(&plan);

    let report = |writer: &Writer, undo: Option<&str>| match is_json {
        true => report::json(&plan, writer, is_atomic, undo),
        false => report::outcome(writer, undo),
    };
    if is_dry || rehearsed.is_err() {
        return rehearsed.and(report(&writer, None));
    }

    let mut run = Run::begin(client.clone(), writer, input.identity()).await;
    let write = async {
        if plan.is_empty() {
            return Ok(());
        }
        let question = (!is_json).then(|| format!("Change {}?", count(plan.len() as u64, "key")));
        let ask = if path == input::STANDARD_INPUT { ask_after_input } else { ask };
        ask(matches, question.as_deref())?;
        if !YES.is_on(matches) {
            verify(&client, &plan, 0, "Nothing was changed").await?;
        }

        run.write(plan.changes()).await?.map_err(|error| interrupted(&error, REPEAT))?;
        match run.writer.revisions().map(|revisions| *revisions.end()) {
            Some(last) if last - plan.revision > run.writer.txns() as i64 => {
                verify(&client, &plan, last, "All changes of the preview were made").await
            }
            _ => Ok(()),
        }
    };
    let result = write.await;

    let undo = run.end(result.is_ok());
    result.and(report(&run.writer, undo.as_deref()))
}

fn prefixes(matches: &ArgMatches) -> Result<Prefixes> {
    let prefix = |flag: &Flag| match given(flag, matches) {
        // A forgotten value must not swallow --dry-run or --endpoints.
        Some(value) if value.starts_with('-') => {
            Err(Failure::arguments(format!("--{} needs a prefix, but is followed by {value}", flag.name)))
        }
        value => Ok(value.map(String::into_bytes)),
    };
    Ok(Prefixes {
        source: prefix(&SOURCE_PREFIX)?,
        destination: prefix(&DEST_PREFIX)?,
        prune: prefix(&PRUNE)?,
        allows_partial_name: PARTIAL_NAME.is_on(matches),
    })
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

/// Fails if another client has made a key differ from the file that no txn has a condition for. `done` is a sentence.
async fn verify(client: &Client, plan: &Plan<'_>, revision: i64, done: &str) -> Result<()> {
    let _progress = Progress::new("comparing the keys again");
    let text = match plan.missed(client, revision).await {
        Ok(None) => return Ok(()),
        Ok(Some(key)) => {
            format!("another client has written {} since the preview, so it differs from the file", name(&key))
        }
        Err(error) => format!("the keys cannot be compared again: {error}"),
    };
    Err(Failure::new(Exit::Error, format!("{text}. {done}. {REPEAT}")))
}
