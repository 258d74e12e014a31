//! Decides what `revert` changes.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use archive::read::{Point, Source, Target};
use bytes::Bytes;
use changes::guards::check_name;
use changes::{Change, Record, Replay, Scope, Undo, drop_ended_leases, drop_ended_ttls};
use clap::ArgMatches;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use etcdutl::failure;
use past::{Changes, History, Keys, describe};
use proto::etcdserverpb::{RangeRequest, WatchCreateRequest};
use proto::mvccpb::Event;
use quorate_client::Client;

use super::flags::{DELETE_NEW, PREFIX, REV, UNTIL_REV};
use crate::cmd::apply::{PARTIAL_NAME, refused};
use crate::cmd::past_flags::{history_command, scope, unreadable, warn};
use crate::global::Session;

/// What the command would do.
#[derive(Default)]
pub struct Plan {
    pub point: Point,
    /// From the current keys to the old ones.
    pub changes: Vec<Change>,
    /// Whether it concerns more than a single key.
    pub is_prefix: bool,
    /// The same for a repetition of the command.
    pub identity: u64,
    /// The keys that are newer than the revision, and stay.
    pub kept: u64,
    /// The keys that have changed again after the changes that are undone.
    pub changed_since: u64,
    /// The keys whose lease has ended.
    pub expired: u64,
    /// The nodes of API version 2 whose TTL has ended.
    pub expired_nodes: u64,
}

impl Plan {
    /// Undoes the txns in the file of a record.
    pub async fn of_record(session: &Session, path: &str) -> Result<Plan> {
        let text = std::fs::read_to_string(path).map_err(|error| {
            Failure::new(Exit::Io, format!("cannot read {path}: {error}. It is on the host that made the changes"))
        })?;
        let record = Record::parse(&text).map_err(|line| {
            Failure::new(Exit::Error, format!("{path}, line {line}: this is not the record of a load or a revert"))
        })?;

        let client = session.timed();
        let Undo { changes, changed_since } =
            Undo::plan(&client, session.command_timeout, &record, usize::MAX).await.map_err(failure::of_changes)?;
        let point = Point { revision: record.before().unwrap_or_default(), ..Point::default() };
        let plan = Plan { point, changes, changed_since, is_prefix: true, identity: hash(text), ..Plan::default() };
        plan.without_expired(&client).await
    }

    /// Returns a key or a prefix to an earlier state. Without a target, a key returns to before its last change.
    pub async fn of_state(
        session: &Session,
        mut source: Option<Source>,
        key: &[u8],
        target: Option<Target>,
        matches: &ArgMatches,
    ) -> Result<Plan> {
        let client = session.timed();
        let scope = scope(&PREFIX, matches);
        let target = match target {
            Some(target) => target,
            None => Target::Revision(previous_revision(session, source.as_mut(), key).await?),
        };
        if UNTIL_REV.is_given(matches) && source.is_none() {
            check_history(&client, key, scope, REV.number(matches)).await?;
        }
        let (mut old, point) = old_keys(&client, source, key, scope, target).await?;
        let had_keys = old.peek().await.map_err(failure::of_past)?.is_some();

        let (before, rewritten) = if UNTIL_REV.is_given(matches) {
            let keys = keys_at(&client, key, scope, UNTIL_REV.number(matches), &UNTIL_REV).await?;
            let rewritten = written_after(session, scope.range(key), keys.point().revision).await?;
            (keys, rewritten)
        } else {
            (Keys::list(&client, &scope.range(key), 0).await.map_err(failure::of_past)?, BTreeSet::new())
        };

        let identity = hash((key, scope == Scope::Prefix, point.revision));
        let mut plan = Plan { point, is_prefix: scope == Scope::Prefix, identity, ..Plan::default() };
        let mut changes = Changes { before, after: old };
        while let Some(change) = changes.next().await.map_err(failure::of_past)? {
            if rewritten.contains(change.key()) {
                plan.changed_since += 1;
            } else if change.after.is_none() && !DELETE_NEW.is_on(matches) {
                plan.kept += 1;
            } else {
                plan.changes.push(change);
            }
        }

        if !had_keys && !DELETE_NEW.is_on(matches) {
            return Err(plan.nothing_existed(key, scope));
        }
        if !PARTIAL_NAME.is_on(matches) {
            plan.changes.iter().try_for_each(|change| check_name(key, change.key())).map_err(refused)?;
        }
        plan.without_expired(&client).await
    }

    async fn without_expired(mut self, client: &Client) -> Result<Plan> {
        self.expired =
            drop_ended_leases(client, &mut self.changes, self.is_prefix).await.map_err(failure::of_changes)?;
        self.expired_nodes = drop_ended_ttls(&mut self.changes, self.is_prefix);
        Ok(self)
    }

    fn nothing_existed(&self, key: &[u8], scope: Scope) -> Failure {
        let revision = describe(&self.point);
        let text = match (scope, self.kept) {
            (Scope::Prefix, _) => format!(
                "no key with this prefix existed at revision {revision}. To undo a deletion, give the revision before \
                 it; {} lists the changes",
                history_command(key, scope)
            ),
            (Scope::Key, 0) => format!(
                "the key did not exist at revision {revision}. To undo a deletion, give the revision before it. For \
                 all keys with a prefix, add --prefix"
            ),
            (Scope::Key, _) => format!("the key was created after revision {revision}. Add --delete-new to delete it"),
        };
        Failure::new(Exit::Error, text)
    }
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// A later --rev would undo other changes, so the usual advice does not apply.
async fn check_history(client: &Client, key: &[u8], scope: Scope, revision: i64) -> Result<()> {
    let Err(past::Error::Compacted { .. }) = past::readable(client, key, scope, revision).await else { return Ok(()) };
    let text = format!("{}. --archive reads them from a backup", changes::Error::Compacted { revision });
    Err(Failure::new(Exit::Error, text))
}

/// The keys of a range that were written after a revision. Two listings would miss one that was created and deleted.
async fn written_after(session: &Session, (key, range_end): (Bytes, Bytes), revision: i64) -> Result<BTreeSet<Bytes>> {
    let client = session.timed();
    let count = RangeRequest { key: key.clone(), range_end: range_end.clone(), count_only: true, ..Default::default() };
    let last = client.range(count).await?.header.unwrap_or_default().revision;

    let mut keys = BTreeSet::new();
    let watch = WatchCreateRequest { key, range_end, start_revision: revision + 1, ..Default::default() };
    let replay = Replay { watch, last, ends_with_event: false, request_timeout: session.command_timeout };
    let mut add = |event: Event| keys.extend(event.kv.map(|kv| Bytes::copy_from_slice(&kv.key)));
    match replay.run(&client, &mut add).await.map_err(failure::of_changes)? {
        None => Ok(keys),
        Some(_) => Err(failure::of_changes(changes::Error::CompactedMeanwhile { revision })),
    }
}

/// The revision before the last change of a key.
async fn previous_revision(session: &Session, source: Option<&mut Source>, key: &[u8]) -> Result<i64> {
    let range = Scope::Key.range(key);
    let last = match (session.timed().kv().get(key).await?, source) {
        (Some(current), _) => Some(current),
        (None, None) => History::read(&session.client, session.command_timeout, range, 1)
            .await
            .map_err(failure::of_past)?
            .versions
            .pop_front(),
        (None, Some(source)) => {
            let last = History::read_archive(source, &range, Target::Newest, 1, &warn)
                .await
                .map_err(failure::of_past)?
                .versions
                .pop_front();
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
        (Some(mut source), _) => {
            Keys::archived(&mut source, &scope.range(key), target, &warn).await.map_err(failure::of_past)?
        }
        (None, Target::Revision(revision)) => {
            let keys = keys_at(client, key, scope, revision, &REV).await?;
            return Ok((keys, Point { revision, ..Point::default() }));
        }
        (None, _) => unreachable!("only an archive has other targets"),
    };
    let point = keys.point();
    past::warn_of_other_cluster(client, &point, &warn).await.map_err(failure::of_past)?;
    Ok((keys, point))
}

/// The keys in the cluster at the revision that `flag` gives.
async fn keys_at(client: &Client, key: &[u8], scope: Scope, revision: i64, flag: &Flag) -> Result<Keys> {
    let readable = past::readable(client, key, scope, revision).await;
    let readable = readable.map_err(|error| unreadable(error, key, scope, flag))?;
    Keys::list(client, &scope.range(key), readable).await.map_err(failure::of_past)
}
