//! `restore-namespace`: returns a Kubernetes namespace to a revision.
//!
//! It writes stored values byte for byte, and never encodes an object. It deletes nothing, writes no key outside the
//! namespace but the Namespace itself, and prints no value.

mod layout;
mod order;
mod outside;
mod plan;
mod preview;
mod revision;
mod stored;

use std::sync::Arc;
use std::time::Duration;

use archive::read::{Point, Source, Target};
use clap::ArgMatches;
use client::Client;
use inspect::words::count;
use proto::mvccpb::KeyValue;
use tokio::time::sleep;

use self::layout::{Layout, NAMESPACES};
use self::outside::Outside;
use self::plan::Plan;
use self::revision::Revisions;
use self::stored::Stored;
use super::diff::is_json;
use super::guarded::{DRY_RUN, Writer, YES, confirm, unchanged};
use super::past::{self, TIME};
use crate::archive_flags::{ARCHIVE, CLOUD_CREDENTIALS, IDENTITY, TEMP_DIR, TIMELINE};
use crate::fail::{Exit, Failure, Result};
use crate::flag::{Flag, Kind};
use crate::global::Session;
use crate::out;
use crate::progress::Progress;
use crate::spec::{CommandSpec, arguments};

const REV: Flag = Flag::int("rev", "The revision to return to (default: the last one before the deletion began)");
const ETCD_PREFIX: Flag = Flag::text("etcd-prefix", "/registry", "The --etcd-prefix of the API server");
const PAUSE: Flag =
    Flag::new("pause", Kind::Duration, "2s", "The time for controllers to see owners before their dependents follow");
const ALLOW_UNUSED_KEYS: Flag =
    Flag::switch("allow-unused-keys", "Also restore objects whose encryption key no current object uses");

/// The shortest time between txns. Controllers that fall far behind would need a longer pause.
const TXN_INTERVAL: Duration = Duration::from_millis(2);

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "\
Shows the objects that return and those that cannot, asks for confirmation, and writes their old values. Without a
terminal it needs --yes. It stops if an object has changed since the preview. After an interruption, the same command
with --rev does the rest, until that revision is compacted.

Pods of controllers, endpoints, events and leases are skipped, because Kubernetes creates new ones. Nothing is deleted.
No other namespace is changed, and no cluster-scoped object but the Namespace. Volumes and their data do not return.

Kubernetes compacts the history every five minutes. With --archive the old objects come from an archive or a snapshot
file. If that ends before the deletion, --rev defaults to its last revision.
",
    ..CommandSpec::new("restore-namespace [options] <name>", "Puts back a deleted or changed Kubernetes namespace")
        .flags(&[
            REV,
            DRY_RUN,
            YES,
            ETCD_PREFIX,
            PAUSE,
            ALLOW_UNUSED_KEYS,
            ARCHIVE,
            TIME,
            IDENTITY,
            TIMELINE,
            TEMP_DIR,
            CLOUD_CREDENTIALS,
        ])
};

/// Runs the command.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let Ok([name]) = <[Vec<u8>; 1]>::try_from(arguments(matches)) else {
        return Err(Failure::arguments("restore-namespace command needs 1 argument, the name of the namespace"));
    };
    let layout = Layout::new(&ETCD_PREFIX.value(matches), &name)?;
    let target = past::revision_or_time(&REV, matches)?;
    if matches!(target, Some(Target::Revision(..1))) {
        return Err(Failure::arguments("--rev needs a revision, which is 1 or more"));
    }
    let session = Session::open(matches).await?;
    let (client, is_json, is_dry) = (session.timed(), is_json(&session)?, DRY_RUN.is_on(matches));
    let progress = Progress::new("reading the namespace");
    let mut revisions =
        Revisions { session: &session, source: past::source(matches, &progress).await?, layout: &layout };

    let namespace = client.kv().get(layout.namespace_key()).await?;
    let target = revisions.choose(namespace.as_ref(), target).await?;
    let (old, point) = old_keys(&client, revisions.source.as_mut(), &layout, target).await?;
    revisions.check(old.iter().find(|kv| kv.key == layout.namespace_key()), &point).await?;
    let current = layout.list(&client, 0).await?;
    let [old, current] = [old, current].map(|keys| Stored::all(&layout, keys));
    let mut outside = Outside::read(&client, &layout, &old).await?;
    if !ALLOW_UNUSED_KEYS.is_on(matches) {
        outside.check_encryption(&client, &layout, &old).await?;
    }
    let (plan, is_from_history) = (Plan::new(&old, &current, &outside), revisions.source.is_none());
    drop((progress, revisions));
    let label = format!("{NAMESPACES}/{}", layout.namespace);
    if let Some((_, reason)) = plan.not_restored.iter().find(|(object, _)| *object == label && namespace.is_none()) {
        return Err(Failure::new(Exit::Error, format!("the Namespace cannot return, so nothing is written: {reason}")));
    }

    if !is_json {
        out::write(preview::text(&plan, &layout.namespace, &point, is_dry).as_bytes())?;
    }
    let mut writer = Writer::new(client, matches, point.revision, plan.written.len(), "restored");
    // The Namespace may be created or deleted meanwhile.
    writer.guards.push(unchanged(&layout.namespace_key(), namespace.as_ref()));
    if is_from_history && namespace.is_none() {
        writer.again += &format!(
            ". If that revision is compacted by then, add --archive. Without one, `kubectl create namespace {}` makes \
             a restored part usable",
            layout.namespace
        );
    }
    let mut result = Ok(());
    if !is_dry && !plan.written.is_empty() {
        result = confirm(matches, is_json, plan.written.len());
        if result.is_ok() && !is_json {
            out::line(&format!("If this is interrupted, run it again soon with --rev {}.", point.revision))?;
        }
        if result.is_ok() {
            result = write(&mut writer, &plan, &layout, PAUSE.duration(matches).to_std()).await;
        }
    }
    if is_json {
        out::line(&preview::json(&plan, &point, writer.applied).to_string())?;
    } else if writer.applied > 0 && result.is_ok() {
        out::line(&format!("Restored {} to revision {}.", count(writer.applied as u64, "object"), point.revision))?;
        if !plan.not_restored.is_empty() {
            out::line(&format!("Not restored: {}, as listed above.", count(plan.not_restored.len() as u64, "object")))?;
        }
    }
    result
}

/// The keys of the namespace, and the state that they are from.
async fn old_keys(
    client: &Client,
    source: Option<&mut Source>,
    layout: &Layout,
    target: Target,
) -> Result<(Vec<KeyValue>, Point)> {
    match (source, target) {
        (Some(source), _) => {
            let layout = layout.clone();
            let (keys, point) = source.selected_keys(Arc::new(move |key| layout.locate(key).is_some()), target).await?;
            point.warnings.iter().for_each(|warning| out::warning(warning));
            past::warn_of_other_cluster(client, &point).await?;
            Ok((keys, point))
        }
        (None, Target::Revision(revision)) => {
            past::readable(client, &layout.namespace_key(), true, &REV, revision).await?;
            Ok((layout.list(client, revision).await?, Point { revision, ..Point::default() }))
        }
        (None, _) => unreachable!("only an archive has other targets"),
    }
}

async fn write(writer: &mut Writer, plan: &Plan, layout: &Layout, pause: Duration) -> Result<()> {
    let progress = Progress::new("restoring");
    for (number, stage) in plan.stages.iter().enumerate() {
        if number > 0 {
            sleep(pause).await;
        }
        for txn in stage {
            let (result, ()) = tokio::join!(writer.write(txn, &progress), sleep(TXN_INTERVAL));
            result?;
        }
        if *stage[0][0].key() == layout.namespace_key() {
            writer.guards.clear();
        }
    }
    Ok(())
}
