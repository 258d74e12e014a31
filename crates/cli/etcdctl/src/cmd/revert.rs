//! `revert`: puts a key or a prefix back as it was at a revision, or undoes the txns of a record.

mod flags;
mod plan;

use archive::read::Target;
use changes::{ObjectCheck, Writer};
use clap::ArgMatches;
use cmdline::confirm::{DRY_RUN, YES};
use cmdline::fail::{Failure, Result};
use cmdline::out;
use cmdline::progress::Progress;
use cmdline::spec::{CommandSpec, arguments};
use etcdutl::archive_flags::{ARCHIVE, CLOUD_CREDENTIALS, IDENTITY, TEMP_DIR, TIMELINE};
use inspect::words::count;
use past::describe;
use serde_json::{Value, json};

use self::flags::{DELETE_NEW, PREFIX, RECORD, REV, UNTIL_REV};
use self::plan::Plan;
use super::apply::{IGNORE_CONTROLLERS, PARTIAL_NAME, Run, print_undo, rehearse};
use super::confirm::{REPEAT, again, confirm, excerpt, interrupted};
use super::decoding::{self, SHOW_MANAGED_FIELDS, SHOW_SECRETS};
use super::diff::is_json;
use super::past_flags::{self, TIME, history_command, scope};
use super::v2_nodes;
use crate::global::{Session, record_connection};
use crate::print::keys::{change_json, change_text};

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "\
Shows the changes, asks for confirmation, and writes the old values as new versions. Without a terminal it needs --yes.
It stops if a key has changed since the preview, and prints the command that undoes it. Up to 128 keys and 1 MiB change
atomically. After an interruption, the same command with --rev does the rest. To undo a deletion, give the revision
before it.

A key gets its old lease. If that has ended, a single key keeps its current one, and a key below a prefix is skipped.
The same applies to the TTL of a node of API version 2.

With --archive the old keys come from there, so they may have been compacted. For a snapshot file, --rev defaults to its
revision.
",
    ..CommandSpec::new("revert [options] <key>", "Puts back an old or deleted key or prefix").flags(&[
        REV,
        UNTIL_REV,
        PREFIX,
        DELETE_NEW,
        PARTIAL_NAME,
        IGNORE_CONTROLLERS,
        RECORD,
        DRY_RUN,
        YES,
        SHOW_SECRETS,
        SHOW_MANAGED_FIELDS,
        ARCHIVE,
        TIME,
        IDENTITY,
        TIMELINE,
        TEMP_DIR,
        CLOUD_CREDENTIALS,
    ])
};

/// What the command line names.
enum Subject {
    Record(String),
    Keys(Vec<u8>, Option<Target>),
}

/// Runs the command.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let subject = subject(matches)?;
    let session = Session::open(matches).await?;
    let client = session.timed();
    let is_json = is_json(&session)?;
    let is_dry = DRY_RUN.is_on(matches);

    let progress = Progress::new("comparing the revisions");
    let plan = match &subject {
        Subject::Record(path) => Plan::of_record(&session, path).await?,
        Subject::Keys(key, target) => {
            let source = past_flags::source(matches, &progress).await?;
            Plan::of_state(&session, source, key, *target, matches).await?
        }
    };
    let warnings = v2_nodes::warnings(&client, &plan.changes).await?;
    let mut writer = Writer::new(client.clone(), plan.changes.len(), "reverted");
    let again = if RECORD.is_given(matches) { REPEAT.to_owned() } else { again(matches, plan.point.revision) };
    let objects = ObjectCheck::check_all(&plan.changes);
    let rehearsed = rehearse(&mut writer, plan.changes.iter().cloned(), objects, &again, matches).await;
    drop(progress);

    if !is_json {
        out::write(preview(&plan, decoding::view(matches), is_dry).as_bytes())?;
    }
    warnings.iter().for_each(|warning| out::warning(warning));

    if is_dry || rehearsed.is_err() {
        return rehearsed.and(report(&plan, 0, None, is_json, matches));
    }

    let mut run = Run::begin(client, writer, plan.identity).await;
    let write = async {
        if plan.changes.is_empty() {
            return Ok(());
        }
        confirm(matches, is_json, plan.changes.len())?;
        run.write(plan.changes.iter().cloned()).await?.map_err(|error| interrupted(&error, &again))
    };
    let result = write.await;

    let undo = run.end(result.is_ok());
    result.and(report(&plan, run.writer.applied(), undo.as_deref(), is_json, matches))
}

fn subject(matches: &ArgMatches) -> Result<Subject> {
    if RECORD.is_given(matches) {
        let has_flag = [REV, UNTIL_REV, PREFIX, DELETE_NEW, ARCHIVE, TIME].iter().any(|flag| flag.is_given(matches));
        if has_flag || !arguments(matches).is_empty() {
            return Err(Failure::arguments("--record names the keys and the revisions, so give neither"));
        }
        return Ok(Subject::Record(RECORD.value(matches)));
    }

    let Ok([key]) = <[Vec<u8>; 1]>::try_from(arguments(matches)) else {
        return Err(Failure::arguments("revert command needs 1 argument, the key or the prefix"));
    };
    let target =
        past_flags::revision_or_time(&REV, matches)?.or(past_flags::is_file(matches).then_some(Target::Newest));
    if matches!(target, Some(Target::Revision(..1))) || (PREFIX.is_on(matches) && target.is_none()) {
        record_connection(matches);
        etcdutl::archive_flags::record(matches);
        let history = history_command(&key, scope(&PREFIX, matches));
        let or_time = if ARCHIVE.is_given(matches) { ", or give --time" } else { "" };
        return Err(Failure::arguments(format!(
            "--rev needs a revision, which is 1 or more{or_time}; {history} lists revisions"
        )));
    }
    if UNTIL_REV.is_given(matches) && !(1..UNTIL_REV.number(matches)).contains(&REV.number(matches)) {
        return Err(Failure::arguments("--until-rev needs --rev with an earlier revision"));
    }
    Ok(Subject::Keys(key, target))
}

fn report(plan: &Plan, applied: usize, undo: Option<&str>, is_json: bool, matches: &ArgMatches) -> Result<()> {
    let revision = plan.point.revision;
    if !is_json {
        if applied > 0 {
            out::line(&format!("Reverted {} to revision {revision}.", count(applied as u64, "key")))?;
        }
        return print_undo(undo);
    }

    let changes: Value = plan.changes.iter().map(change_json).collect();
    let mut all = json!({
        "revision": revision, "changes": changes, "applied": applied, "kept": plan.kept,
        "expired": plan.expired + plan.expired_nodes, "undo": undo,
    });
    if UNTIL_REV.is_given(matches) || RECORD.is_given(matches) {
        all["changed_since"] = json!(plan.changed_since);
    }
    out::line(&all.to_string())
}

fn preview(plan: &Plan, view: k8s::View, is_dry: bool) -> String {
    let mut text = match plan.changes.len() {
        0 => format!("Nothing to revert to revision {}.\n", describe(&plan.point)),
        keys => format!(
            "Reverting {} to revision {} makes these changes:\n",
            count(keys as u64, "key"),
            describe(&plan.point)
        ),
    };
    text += &excerpt(plan.changes.iter().map(|change| change_text(change, Some(view))), is_dry);
    if plan.kept > 0 {
        text +=
            &format!("Kept: {} that did not exist then. --delete-new deletes such keys.\n", count(plan.kept, "key"));
    }
    if plan.changed_since > 0 {
        text += &format!("Skipped: {} that changed again afterwards.\n", count(plan.changed_since, "key"));
    }
    match plan.expired {
        0 => {}
        keys if plan.is_prefix => text += &format!("Skipped: {} whose lease has ended.\n", count(keys, "key")),
        _ => text += "Its old lease has ended. It keeps its current one; without that, it will not expire.\n",
    }
    match plan.expired_nodes {
        0 => {}
        nodes if plan.is_prefix => text += &format!("Skipped: {} that would have expired.\n", count(nodes, "v2 node")),
        _ => text += "Its old TTL has ended. It keeps its current one; without that, it will not expire.\n",
    }
    text
}
