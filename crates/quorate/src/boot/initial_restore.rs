//! `--initial-restore-from`: begins a new cluster with a backup, once (`docs/decisions/033-initial-restore.md`).
//!
//! Only the first member by name restores, as a cluster of one, and adds the others as learners. Until then they wait for
//! it in a strict first start.
//!
//! Invariants:
//!
//! - No member with the flag begins an empty cluster, or votes in one that has not begun.
//! - The first member restores only after all others have answered that they are empty.
//! - It serves only after the restore is recorded outside the data directories.
//! - No member serves until all vote.

use super::errors::refused;
use crate::{StartError, notify};
use config::{Config, InitialCluster};
use member::ids::MemberId;
use member::rejoin::learner_successor;
use node::Handle;
use std::fs::File;
use std::os::fd::AsRawFd;
use std::sync::Arc;
use std::time::{Duration, Instant};
use store::roster::Member;
use store::roster::identity::{cluster_id, member_id};
use syntax::url;
use telemetry::logging::throttle::Throttle;

const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// How often the same reason for waiting is logged.
const LOG_INTERVAL: Duration = Duration::from_secs(30);

/// The state with which a cluster begins.
pub struct Backup {
    /// A snapshot file.
    pub file: Arc<File>,
    /// Added to its revision.
    pub bump_revision: u64,
}

/// The initial members, if this one is the first.
fn cluster_of_first(config: &Config) -> Option<InitialCluster> {
    config.join_cluster().ok().filter(|cluster| cluster.members.keys().next() == Some(&config.name))
}

/// The error for a restore that cannot be made.
pub fn refusal(config: &Config, reason: &str) -> StartError {
    refused(config, format!("cannot restore (--initial-restore-from): {reason}"))
}

/// Awaits `backup`, and restores it for a cluster of this member alone. `urls` are its peer URLs.
pub async fn restore(
    config: &Config,
    urls: &[String],
    backup: impl Future<Output = Result<Backup, String>>,
) -> Result<(), StartError> {
    let _extending = notify::keep_extending_start("restoring");
    let backup = backup.await.map_err(|reason| refusal(config, &reason))?;
    write(config, urls, &backup).map_err(|error| refusal(config, &error.to_string()))
}

fn write(config: &Config, urls: &[String], backup: &Backup) -> Result<(), offline::Error> {
    let restored = offline::restore(&offline::Restore {
        snapshot: format!("/dev/fd/{}", backup.file.as_raw_fd()).into(),
        data_dir: config.data_dir.clone(),
        wal_dir: config.wal_dir.clone(),
        name: config.name.clone(),
        initial_cluster: urls.iter().map(|url| format!("{}={url}", config.name)).collect::<Vec<_>>().join(","),
        initial_cluster_token: config.initial_cluster_token.clone(),
        initial_advertise_peer_urls: urls.join(","),
        skip_hash_check: false,
        bump_revision: backup.bump_revision,
        lock_timeout: Some(RETRY_INTERVAL),
    })?;
    tracing::info!(revision = restored.revision, "restored the backup");
    Ok(())
}

/// Calls `record` and adds the other members, if this one has restored. It must precede the publication of the member,
/// which shows a later start that these steps are done.
pub async fn complete(config: &Config, handle: &Handle, record: impl AsyncFn() -> Result<(), String>) {
    let Some(cluster) = config.initial_restore.as_ref().and_then(|_| cluster_of_first(config)) else { return };
    let is_pending = || {
        let view = handle.view();
        let me = view.roster().get(handle.settings().member_id);
        view.lineage().is_restored() && me.is_some_and(|me| is_unpublished_founder(handle, me))
    };
    let attempt = async || {
        // After a crash, the store can be behind the log.
        handle.linearizable().await.map_err(|error| error.to_string())?;
        if is_pending() {
            record().await?;
            for urls in cluster.members.values().map(|urls| url::to_strings(urls)) {
                if !handle.view().roster().members().any(|member| member.is_at(&urls)) {
                    let learner =
                        Member { id: learner_id(&urls), peer_urls: urls, is_learner: true, ..Member::default() };
                    handle.add_with_id(learner).await.map_err(|error| error.to_string())?;
                }
            }
        }
        Ok::<(), String>(())
    };
    let mut warnings = Throttle::new(LOG_INTERVAL);
    while is_pending()
        && let Err(error) = attempt().await
    {
        if warnings.due(&error, Instant::now()).is_some() {
            tracing::warn!(error, "cannot complete the restore yet");
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

/// Whether `member` has begun the cluster alone, and has not published its URLs.
fn is_unpublished_founder(handle: &Handle, member: &Member) -> bool {
    !member.has_run() && cluster_id(&[member.id]) == handle.settings().cluster_id
}

/// The id tells the learners of the restore from those of a later growth, whatever the flags are by then.
fn learner_id(peer_urls: &[String]) -> MemberId {
    member_id(peer_urls, "learner of a restore", None)
}

/// The peer URLs of the members for which a restored cluster waits before it serves. Empty in any other cluster.
pub fn awaited(handle: &Handle) -> Vec<String> {
    let view = handle.view();
    let roster = view.roster();
    let is_of_restore = |member: &Member| {
        let next = |old: &MemberId| roster.is_removed(*old).then(|| learner_successor(*old, &member.peer_urls));
        std::iter::successors(Some(learner_id(&member.peer_urls)), next).any(|id| id == member.id)
    };
    let is_awaited = |member: &&Member| match member.is_learner {
        true => is_of_restore(member),
        // It may have further learners to add.
        false => is_unpublished_founder(handle, member) && roster.members().any(is_of_restore),
    };
    roster.members().chain(roster.successors()).filter(is_awaited).flat_map(|member| member.peer_urls.clone()).collect()
}

/// Resolves when no member is [`awaited`]. This member must have caught up.
pub async fn await_voters(handle: &Handle) {
    let mut changes = handle.roster_changes();
    changes.mark_unchanged();
    while let awaited @ [_, ..] = &awaited(handle)[..] {
        tracing::info!(awaited = awaited.join(","), "clients must wait until all members of the restored cluster vote");
        if changes.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}
