//! `revert`: puts a key or a prefix back as it was at a revision.

use std::collections::BTreeMap;

use archive::read::{Point, Source, Target};
use clap::ArgMatches;
use cmdline::archive_flags::{ARCHIVE, CLOUD_CREDENTIALS, IDENTITY, TEMP_DIR, TIMELINE};
use cmdline::confirm::{DRY_RUN, YES};
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::out;
use cmdline::progress::Progress;
use cmdline::spec::{CommandSpec, arguments};
use inspect::words::count;
use past::{Change, Changes, History, Keys, Scope, Writer, describe};
use proto::etcdserverpb::LeaseTimeToLiveRequest;
use quorate_client::Client;
use serde_json::{Value, json};

use super::confirm::{again, confirm, excerpt, interrupted};
use super::decoding::{self, SHOW_MANAGED_FIELDS, SHOW_SECRETS};
use super::diff::is_json;
use super::past_flags::{self, TIME, history_command, scope, unreadable, warn};
use super::v2_nodes;
use crate::global::{Session, record_connection};
use crate::print::keys::{change_json, change_text};

const REV: Flag = Flag::int("rev", "The revision to return to (default for a key: the one before its last change)");
const UNTIL_REV: Flag =
    Flag::int("until-rev", "Undo only the changes up to this revision, and skip the keys that have changed since");
const PREFIX: Flag = Flag::switch("prefix", "Revert all keys with this prefix; needs --rev or --time");
const DELETE_NEW: Flag = Flag::switch("delete-new", "Also delete the keys that did not exist at that revision");

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "\
Shows the changes, asks for confirmation, and writes the old values as new versions. Without a terminal it needs --yes.
It stops if a key has changed since the preview. Up to 128 keys and 1 MiB change atomically. After an interruption, the
same command with --rev does the rest. To undo a deletion, give the revision before it.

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

/// What the command would do.
#[derive(Default)]
struct Plan {
    point: Point,
    /// From the current keys to the old ones.
    changes: Vec<Change>,
    /// The keys that are newer than the revision, and stay.
    kept: u64,
    /// The keys that have changed again after `--until-rev`.
    changed_since: u64,
    /// The keys whose lease has ended.
    expired: u64,
    /// The nodes of API version 2 whose TTL has ended.
    expired_nodes: u64,
    warnings: Vec<String>,
}

/// Runs the command.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let Ok([key]) = <[Vec<u8>; 1]>::try_from(arguments(matches)) else {
        return Err(Failure::arguments("revert command needs 1 argument, the key or the prefix"));
    };
    let (is_prefix, is_dry) = (PREFIX.is_on(matches), DRY_RUN.is_on(matches));
    let target =
        past_flags::revision_or_time(&REV, matches)?.or(past_flags::is_file(matches).then_some(Target::Newest));
    if matches!(target, Some(Target::Revision(..1))) || (is_prefix && target.is_none()) {
        record_connection(matches);
        cmdline::archive_flags::record(matches);
        let history = history_command(&key, scope(&PREFIX, matches));
        let or_time = if ARCHIVE.is_given(matches) { ", or give --time" } else { "" };
        return Err(Failure::arguments(format!(
            "--rev needs a revision, which is 1 or more{or_time}; {history} lists revisions"
        )));
    }
    if UNTIL_REV.is_given(matches) && !(1..UNTIL_REV.number(matches)).contains(&REV.number(matches)) {
        return Err(Failure::arguments("--until-rev needs --rev with an earlier revision"));
    }
    let session = Session::open(matches).await?;
    let is_json = is_json(&session)?;
    let progress = Progress::new("comparing the revisions");
    let mut source = past_flags::source(matches, &progress).await?;
    let target = match target {
        Some(target) => target,
        None => Target::Revision(previous_revision(&session, source.as_mut(), &key).await?),
    };
    let plan = plan(&session.timed(), source, &key, target, matches).await?;
    let revision = plan.point.revision;
    drop(progress);
    if !is_json {
        out::write(preview(&plan, decoding::view(matches), is_prefix, is_dry).as_bytes())?;
    }
    plan.warnings.iter().for_each(|warning| out::warning(warning));
    let mut writer = Writer::new(session.timed(), plan.changes.len(), "reverted");
    let mut result = Ok(());
    if !is_dry && !plan.changes.is_empty() {
        result = confirm(matches, is_json, plan.changes.len());
        if result.is_ok() {
            let progress = Progress::new("reverting");
            let written = writer.write(&plan.changes, &|text| progress.set(text)).await;
            result = written.map_err(|error| interrupted(&error, &again(matches, revision)));
        }
    }
    let applied = writer.applied();
    if is_json {
        let Plan { changes, kept, .. } = &plan;
        let expired = plan.expired + plan.expired_nodes;
        let changes: Value = changes.iter().map(change_json).collect();
        let mut all =
            json!({ "revision": revision, "changes": changes, "applied": applied, "kept": kept, "expired": expired });
        if UNTIL_REV.is_given(matches) {
            all["changed_since"] = json!(plan.changed_since);
        }
        out::line(&all.to_string())?;
    } else if applied > 0 {
        out::line(&format!("Reverted {} to revision {revision}.", count(applied as u64, "key")))?;
    }
    result
}

/// The revision before the last change of a key.
async fn previous_revision(session: &Session, source: Option<&mut Source>, key: &[u8]) -> Result<i64> {
    let range = Scope::Key.range(key);
    let last = match (session.timed().kv().get(key).await?, source) {
        (Some(current), _) => Some(current),
        (None, None) => History::read(&session.client, session.command_timeout, range, 1).await?.versions.pop_front(),
        (None, Some(source)) => {
            let last = History::read_archive(source, &range, Target::Newest, 1, &warn).await?.versions.pop_front();
            // The archive may not have the deletion yet.
            if let Some(put) = last.as_ref().filter(|last| last.version > 0) {
                return Ok(put.mod_revision);
            }
            last
        }
    };
    let unknown = "the key does not exist, and has no history since the last compaction. For all keys with a prefix, \
                   give --prefix and --rev";
    Ok(last.ok_or_else(|| Failure::new(Exit::Error, unknown))?.mod_revision - 1)
}

/// The old keys, and the state that they are from.
async fn old_keys(
    client: &Client,
    source: Option<Source>,
    key: &[u8],
    scope: Scope,
    target: Target,
) -> Result<(Keys, Point)> {
    let keys = match (source, target) {
        (Some(mut source), _) => Keys::archived(&mut source, &scope.range(key), target, &warn).await?,
        (None, Target::Revision(revision)) => {
            let keys = keys_at(client, key, scope, revision, &REV).await?;
            return Ok((keys, Point { revision, ..Point::default() }));
        }
        (None, _) => unreachable!("only an archive has other targets"),
    };
    let point = keys.point();
    past::warn_of_other_cluster(client, &point, &warn).await?;
    Ok((keys, point))
}

/// The keys in the cluster at the revision that `flag` gives.
async fn keys_at(client: &Client, key: &[u8], scope: Scope, revision: i64, flag: &Flag) -> Result<Keys> {
    let readable = past::readable(client, key, scope, revision).await;
    let readable = readable.map_err(|error| unreadable(error, key, scope, flag))?;
    Ok(Keys::list(client, &scope.range(key), readable).await?)
}

async fn plan(
    client: &Client,
    source: Option<Source>,
    key: &[u8],
    target: Target,
    matches: &ArgMatches,
) -> Result<Plan> {
    let scope = scope(&PREFIX, matches);
    let is_prefix = scope == Scope::Prefix;
    let (mut old, point) = old_keys(client, source, key, scope, target).await?;
    let (revision, had_keys) = (describe(&point), old.peek().await?.is_some());
    let current = Keys::list(client, &scope.range(key), 0).await?;
    let (before, mut current) = match UNTIL_REV.is_given(matches) {
        true => (keys_at(client, key, scope, UNTIL_REV.number(matches), &UNTIL_REV).await?, Some(current)),
        false => (current, None),
    };
    let mut changes = Changes { before, after: old };
    let mut plan = Plan { point, ..Plan::default() };
    let mut has_ended = BTreeMap::from([(0, false)]);
    while let Some(mut change) = changes.next().await? {
        if let Some(current) = &mut current
            && current.seek(change.key()).await?.map(|kv| kv.mod_revision)
                != change.before.as_ref().map(|kv| kv.mod_revision)
        {
            plan.changed_since += 1;
            continue;
        }
        let Some(old) = &mut change.after else {
            if DELETE_NEW.is_on(matches) {
                plan.changes.push(change)
            } else {
                plan.kept += 1
            }
            continue;
        };
        if !has_ended.contains_key(&old.lease) {
            let lease = client.lease_time_to_live(LeaseTimeToLiveRequest { id: old.lease, keys: false }).await?;
            has_ended.extend([(old.lease, lease.ttl < 0)]);
        }
        if has_ended[&old.lease] {
            old.lease = change.before.as_ref().map_or(0, |current| current.lease);
            if change.before.as_ref().is_some_and(|current| current.value == old.value) {
                continue;
            }
            plan.expired += 1;
            if is_prefix {
                continue;
            }
        }
        plan.changes.push(change);
    }
    if !had_keys && !DELETE_NEW.is_on(matches) {
        let text = match (is_prefix, plan.kept) {
            (true, _) => format!(
                "no key with this prefix existed at revision {revision}. To undo a deletion, give the revision before \
                 it; {} lists the changes",
                history_command(key, scope)
            ),
            (false, 0) => format!(
                "the key did not exist at revision {revision}. To undo a deletion, give the revision before it. For \
                 all keys with a prefix, add --prefix"
            ),
            (false, _) => format!("the key was created after revision {revision}. Add --delete-new to delete it"),
        };
        return Err(Failure::new(Exit::Error, text));
    }
    plan.expired_nodes = v2_nodes::drop_ended_ttls(&mut plan.changes, is_prefix);
    plan.warnings = v2_nodes::warnings(client, &plan.changes).await?;
    Ok(plan)
}

fn preview(plan: &Plan, view: k8s::View, is_prefix: bool, is_dry: bool) -> String {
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
        text += &format!("Skipped: {} that changed again after --until-rev.\n", count(plan.changed_since, "key"));
    }
    match plan.expired {
        0 => {}
        keys if is_prefix => text += &format!("Skipped: {} whose lease has ended.\n", count(keys, "key")),
        _ => text += "Its old lease has ended. It keeps its current one; without that, it will not expire.\n",
    }
    match plan.expired_nodes {
        0 => {}
        nodes if is_prefix => text += &format!("Skipped: {} that would have expired.\n", count(nodes, "v2 node")),
        _ => text += "Its old TTL has ended. It keeps its current one; without that, it will not expire.\n",
    }
    text
}
