//! `revert`: puts a key or a prefix back as it was at a revision.
//!
//! Each write is guarded by the revision that the preview has shown, so no concurrent change is overwritten.

mod v2;

use std::collections::BTreeMap;
use std::io::IsTerminal;

use clap::ArgMatches;
use client::range::range_of;
use client::{Client, Code};
use inspect::words::{count, grouped};
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{Compare, DeleteRangeRequest, LeaseTimeToLiveRequest, PutRequest, RequestOp, TxnRequest};
use serde_json::{Value, json};

use super::diff::{Changes, is_json};
use super::history;
use super::past::{history_command, readable};
use crate::fail::{Exit, Failure, Result};
use crate::flag::Flag;
use crate::global::{Session, record_connection};
use crate::out;
use crate::print::keys::Change;
use crate::progress::Progress;
use crate::spec::{CommandSpec, arguments};

const REV: Flag = Flag::int("rev", "The revision to return to (default for a key: the one before its last change)");
const PREFIX: Flag = Flag::switch("prefix", "Revert all keys with this prefix; needs --rev");
const DELETE_NEW: Flag = Flag::switch("delete-new", "Also delete the keys that did not exist at that revision");
const DRY_RUN: Flag = Flag::switch("dry-run", "Show all changes, and make none");
const YES: Flag = Flag::switch("yes", "Do not ask for confirmation").short('y');

/// The limits of one txn. They are below the defaults of `--max-txn-ops` and `--max-request-bytes`.
const TXN_KEYS_MAX: usize = 128;
const TXN_BYTES_MAX: usize = 1 << 20;
/// The number of changes in the preview, except in a dry run.
const PREVIEW_MAX: usize = 20;

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "\
Shows the changes, asks for confirmation, and writes the old values as new versions. Without a terminal it needs --yes.
It stops if a key has changed since the preview. Up to 128 keys and 1 MiB change atomically. After an interruption, the
same command with --rev does the rest. To undo a deletion, give the revision before it.

A key gets its old lease. If that has ended, a single key keeps its current one, and a key below a prefix is skipped.
The same applies to the TTL of a node of API version 2.
",
    ..CommandSpec::new("revert [options] <key>", "Puts back an old or deleted key or prefix")
        .flags(&[REV, PREFIX, DELETE_NEW, DRY_RUN, YES])
};

/// What the command would do.
#[derive(Default)]
struct Plan {
    revision: i64,
    /// From the current keys to the old ones.
    changes: Vec<Change>,
    /// The keys that are newer than the revision, and stay.
    kept: u64,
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
    if REV.number(matches) < 1 && (is_prefix || REV.is_given(matches)) {
        record_connection(matches);
        let history = history_command(&key, is_prefix);
        return Err(Failure::arguments(format!(
            "--rev needs a revision, which is 1 or more; {history} lists revisions"
        )));
    }
    let session = Session::open(matches).await?;
    let is_json = is_json(&session)?;
    let revision = if REV.is_given(matches) { REV.number(matches) } else { previous_revision(&session, &key).await? };
    let plan = plan(&session.timed(), &key, revision, matches).await?;
    if !is_json {
        out::write(preview(&plan, is_prefix, is_dry).as_bytes())?;
    }
    plan.warnings.iter().for_each(|warning| out::warning(warning));
    let (mut applied, mut result) = (0, Ok(()));
    if !is_dry && !plan.changes.is_empty() {
        result = if YES.is_on(matches) { Ok(()) } else { confirm(is_json, plan.changes.len()) };
        if result.is_ok() {
            result = apply(&session.timed(), &plan, &mut applied).await;
        }
    }
    if is_json {
        let Plan { revision, changes, kept, .. } = &plan;
        let expired = plan.expired + plan.expired_nodes;
        let changes: Value = changes.iter().map(Change::json).collect();
        let all =
            json!({ "revision": revision, "changes": changes, "applied": applied, "kept": kept, "expired": expired });
        out::line(&all.to_string())?;
    } else if applied > 0 {
        out::line(&format!("Reverted {} to revision {revision}.", count(applied as u64, "key")))?;
    }
    result
}

/// The revision before the last change of a key.
async fn previous_revision(session: &Session, key: &[u8]) -> Result<i64> {
    let mut last = session.timed().kv().get(key).await?;
    if last.is_none() {
        last = history::read(session, range_of(key, false), 1).await?.versions.pop_front();
    }
    let unknown = "the key does not exist, and has no history since the last compaction. For all keys with a prefix, \
                   give --prefix and --rev";
    Ok(last.ok_or_else(|| Failure::new(Exit::Error, unknown))?.mod_revision - 1)
}

async fn plan(client: &Client, key: &[u8], revision: i64, matches: &ArgMatches) -> Result<Plan> {
    let _progress = Progress::new("comparing the revisions");
    let is_prefix = PREFIX.is_on(matches);
    let source = readable(client, key, is_prefix, &REV, revision).await?;
    let mut changes = Changes::open(client, range_of(key, is_prefix), 0, source).await?;
    let mut plan = Plan { revision, ..Plan::default() };
    let mut has_ended = BTreeMap::from([(0, false)]);
    while let Some(mut change) = changes.next().await? {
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
    if changes.after.count() == 0 && !DELETE_NEW.is_on(matches) {
        let text = match (is_prefix, plan.kept) {
            (true, _) => format!(
                "no key with this prefix existed at revision {revision}. To undo a deletion, give the revision before \
                 it; {} lists the changes",
                history_command(key, true)
            ),
            (false, 0) => format!(
                "the key did not exist at revision {revision}. To undo a deletion, give the revision before it. For \
                 all keys with a prefix, add --prefix"
            ),
            (false, _) => format!("the key was created after revision {revision}. Add --delete-new to delete it"),
        };
        return Err(Failure::new(Exit::Error, text));
    }
    plan.expired_nodes = v2::drop_ended_ttls(&mut plan.changes, is_prefix);
    plan.warnings = v2::warnings(client, &plan.changes).await?;
    Ok(plan)
}

fn preview(plan: &Plan, is_prefix: bool, is_dry: bool) -> String {
    let shown = if is_dry { usize::MAX } else { PREVIEW_MAX };
    let mut text = match plan.changes.len() {
        0 => format!("Nothing to revert to revision {}.\n", plan.revision),
        keys => format!("Reverting {} to revision {} makes these changes:\n", count(keys as u64, "key"), plan.revision),
    };
    text.extend(plan.changes.iter().take(shown).map(|change| change.text(false)));
    if plan.changes.len() > shown {
        text += &format!("Not shown: {} more. --dry-run shows all.\n", grouped((plan.changes.len() - shown) as u64));
    }
    if plan.kept > 0 {
        text +=
            &format!("Kept: {} that did not exist then. --delete-new deletes such keys.\n", count(plan.kept, "key"));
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

fn confirm(is_json: bool, keys: usize) -> Result<()> {
    if is_json || !std::io::stdin().is_terminal() || !out::is_terminal() {
        return Err(Failure::new(Exit::Error, "nothing was changed; add --yes to make these changes"));
    }
    out::write(format!("Change {}? [y/N] ", count(keys as u64, "key")).as_bytes())?;
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer)?;
    match answer.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::new(Exit::Error, "nothing was changed")),
    }
}

/// Makes the changes in as few txns as possible, and counts them in `applied`.
async fn apply(client: &Client, plan: &Plan, applied: &mut usize) -> Result<()> {
    let progress = Progress::new("reverting");
    let mut keys_max = TXN_KEYS_MAX;
    while *applied < plan.changes.len() {
        let mut bytes = 0;
        let fits = |change: &&Change| {
            bytes += 2 * change.key().len() + change.after.as_ref().map_or(0, |kv| kv.value.len());
            bytes <= TXN_BYTES_MAX
        };
        let keys = plan.changes[*applied..].iter().take(keys_max).take_while(fits).count().max(1);
        let done = format!("{} of {} were reverted", grouped(*applied as u64), count(plan.changes.len() as u64, "key"));
        progress.set(done.clone());
        let is_too_large = |error: &client::Error| {
            ["too many operations", "too large", "larger than max"].iter().any(|it| error.to_string().contains(it))
        };
        let again = format!("Run the command again with --rev {}, and check the new preview", plan.revision);
        match client.txn(txn(&plan.changes[*applied..][..keys])).await {
            Ok(response) if response.succeeded => *applied += keys,
            Ok(_) => {
                return Err(Failure::new(Exit::Error, format!("a key has changed since the preview; {done}. {again}")));
            }
            // The server has lower limits.
            Err(error) if keys > 1 && is_too_large(&error) => keys_max = keys / 2,
            Err(error)
                if matches!(
                    error.code(),
                    Some(Code::PermissionDenied | Code::InvalidArgument | Code::ResourceExhausted)
                ) =>
            {
                return Err(Failure::new(Exit::Error, format!("{error}; {done}")));
            }
            Err(error) => {
                return Err(
                    Failure::new(Exit::Error, format!("{error}; at least {done}. {again}")).with_troubles(&error)
                );
            }
        }
    }
    Ok(())
}

fn txn(changes: &[Change]) -> TxnRequest {
    let unchanged = |change: &Change| Compare {
        key: change.key().clone(),
        result: CompareResult::Equal.into(),
        target: CompareTarget::Mod.into(),
        target_union: Some(TargetUnion::ModRevision(change.before.as_ref().map_or(0, |kv| kv.mod_revision))),
        ..Compare::default()
    };
    let write = |change: &Change| {
        let key = change.key().clone();
        let request = match &change.after {
            Some(old) => Request::RequestPut(PutRequest {
                key,
                value: old.value.clone(),
                lease: old.lease,
                ..Default::default()
            }),
            None => Request::RequestDeleteRange(DeleteRangeRequest { key, ..Default::default() }),
        };
        RequestOp { request: Some(request) }
    };
    TxnRequest {
        compare: changes.iter().map(unchanged).collect(),
        success: changes.iter().map(write).collect(),
        failure: Vec::new(),
    }
}
