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
use super::identity::{self, is_first_start};
use super::plan::Plan;
use super::rejoin::Survey;
use crate::{StartError, notify};
use config::{Config, InitialCluster};
use member::boot::Start;
use member::ids::MemberId;
use member::rejoin::learner_successor;
use net::Dialer;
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

/// Whether another member is expected to restore.
pub fn is_left_to_first(config: &Config) -> bool {
    config.initial_restore.is_some() && cluster_of_first(config).is_none()
}

/// Like [`identity::plan`], but awaits `backup` and restores it instead of beginning an empty cluster. The wait for the
/// other members has no time limit.
pub async fn plan(
    config: &Config,
    dialer: &Dialer,
    backup: impl Future<Output = Result<Backup, String>>,
) -> Result<Plan, StartError> {
    let Some(cluster) = cluster_of_first(config) else { return identity::plan(config, dialer, None).await };
    let refusal = |reason: String| refused(config, format!("cannot restore (--initial-restore-from): {reason}"));
    let mut warnings = Throttle::new(LOG_INTERVAL);
    loop {
        let plan = identity::plan(config, dialer, None).await?;
        if !matches!(plan.start, Start::New(_)) || (plan.is_initialized && !is_first_start(config)) {
            return Ok(plan);
        }
        let mut survey = Survey::take(dialer, &cluster.other_urls(&config.name)).await;
        survey.refuse_longer_list(|listed| listed.len() > cluster.members.len())?;
        survey.retain(plan.identity.cluster_id);
        if survey.begun(plan.identity.cluster_id).next().is_some() {
            return Ok(plan);
        } else if plan.is_initialized {
            let reason = "this member has started without the flag: omit it, or delete the data of all members";
            return Err(refusal(reason.to_owned()));
        }
        let Some(reason) = survey.possible_data() else { break };
        if warnings.due(&reason, Instant::now()).is_some() {
            tracing::warn!(reason, "waiting to restore until all other members have answered that they are empty");
        }
        notify::extend_start(notify::EXTENSION, &format!("waiting to restore: {reason}"));
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
    let learners = cluster.members.len() - 1;
    if config.max_learners < learners {
        return Err(refusal(format!("all members need --max-learners={learners} or more")));
    }
    let _extending = notify::keep_extending_start("restoring");
    restore(config, &cluster, &backup.await.map_err(refusal)?).map_err(|error| refusal(error.to_string()))?;
    identity::plan(config, dialer, None).await
}

fn restore(config: &Config, cluster: &InitialCluster, backup: &Backup) -> Result<(), offline::Error> {
    let urls = url::to_strings(&cluster.members[&config.name]);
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
