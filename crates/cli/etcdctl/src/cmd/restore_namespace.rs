//! `restore-namespace`: returns a Kubernetes namespace to a revision. The crate `namespace` does the work.

mod preview;

use archive::read::Target;
use clap::ArgMatches;
use cmdline::confirm::{DRY_RUN, YES};
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::{Flag, Kind};
use cmdline::out;
use cmdline::progress::Progress;
use cmdline::spec::{CommandSpec, arguments};
use etcdutl::archive_flags::{ARCHIVE, CLOUD_CREDENTIALS, IDENTITY, TEMP_DIR, TIMELINE};
use inspect::words::count;
use past::Scope;
use past::namespace::{Advice, Error, Layout, Options, Restore};

use super::apply::rehearsal;
use super::confirm::{again, confirm, interrupted};
use super::diff::is_json;
use super::past_flags::{self, TIME, history_command, unreadable, warn};
use crate::advice;
use crate::global::Session;

const REV: Flag = Flag::int("rev", "The revision to return to (default: the last one before the deletion began)");
const ETCD_PREFIX: Flag = Flag::text("etcd-prefix", "/registry", "The --etcd-prefix of the API server");
const PAUSE: Flag =
    Flag::new("pause", Kind::Duration, "2s", "The time for controllers to see owners before their dependents follow");
const ALLOW_UNUSED_KEYS: Flag =
    Flag::switch("allow-unused-keys", "Also restore objects whose encryption key no current object uses");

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
    let layout = Layout::new(&ETCD_PREFIX.value(matches), &name).map_err(Failure::arguments)?;
    let target = past_flags::revision_or_time(&REV, matches)?;
    if matches!(target, Some(Target::Revision(..1))) {
        return Err(Failure::arguments("--rev needs a revision, which is 1 or more"));
    }
    let session = Session::open(matches).await?;
    let (is_json, is_dry) = (is_json(&session)?, DRY_RUN.is_on(matches));
    let progress = Progress::new("reading the namespace");
    let source = past_flags::source(matches, &progress).await?;
    let is_from_history = source.is_none();
    let options = Options {
        source,
        target,
        allows_unused_keys: ALLOW_UNUSED_KEYS.is_on(matches),
        request_timeout: session.command_timeout,
        advice: Advice {
            history: history_command(&layout.namespace_key(), Scope::Key),
            save: format!("`{}`", advice::command("etcdctl snapshot save history.db")),
        },
    };
    let mut restore =
        Restore::prepare(&session.client, &layout, options, &warn).await.map_err(|error| match error {
            Error::Read(error) => unreadable(error, &layout.namespace_key(), Scope::Prefix, &REV),
            error => Failure::new(Exit::Error, error),
        })?;
    drop(progress);

    if !is_json {
        out::write(preview::text(&restore.plan, &layout.namespace, &restore.point, is_dry).as_bytes())?;
    }
    let (revision, objects) = (restore.point.revision, restore.plan.written.len());
    let mut again = again(matches, revision);
    if is_from_history && !restore.namespace_exists {
        again += &format!(
            ". If that revision is compacted by then, add --archive. Without one, `kubectl create namespace {}` makes \
             a restored part usable",
            layout.namespace
        );
    }
    let mut result = Ok(());
    if let Some(refusal) = &restore.plan.refusal {
        result = Err(Failure::new(Exit::Error, refusal.clone()));
    } else if let Err(error) = restore.rehearse(rehearsal(matches)).await {
        result = Err(interrupted(&error, &again));
    } else if !is_dry && objects > 0 {
        result = confirm(matches, is_json, objects);
        if result.is_ok() && !is_json {
            out::line(&format!("If this is interrupted, run it again soon with --rev {revision}."))?;
        }
        if result.is_ok() {
            let progress = Progress::new("restoring");
            let written = restore.write(PAUSE.duration(matches).to_std(), &|text| progress.set(text)).await;
            result = written.map_err(|error| interrupted(&error, &again));
        }
    }
    let (plan, applied) = (&restore.plan, restore.applied());
    if is_json {
        out::line(&preview::json(plan, &restore.point, applied).to_string())?;
    } else if applied > 0 && result.is_ok() {
        out::line(&format!("Restored {} to revision {revision}.", count(applied as u64, "object")))?;
    }

    result?;
    if is_dry || plan.not_restored.is_empty() {
        return Ok(());
    }
    let missing = count(plan.not_restored.len() as u64, "object");
    Err(Failure::new(Exit::Error, format!("not restored: {missing}, as listed above")))
}
