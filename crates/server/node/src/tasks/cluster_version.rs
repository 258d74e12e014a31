//! Decides when the cluster version changes.
//!
//! The rules are etcd's, except that a version of 3.5 or 3.6 is held: etcd of that version can then rejoin the cluster
//! and restore its backups. Only `etcdctl migration finish` and the cancellation of a downgrade raise it.

use crate::handle::Handle;
use std::time::{Duration, Instant};
use syntax::{Version, version};
use tokio::sync::watch;

/// How often the leader checks whether the cluster version can be raised (etcd: 4 s).
const VERSION_INTERVAL: Duration = Duration::from_secs(4);
/// The same interval while the cluster has no version. A new leader also uses it briefly for the minimum version.
const INITIAL_VERSION_INTERVAL: Duration = Duration::from_millis(100);
/// How long the first leader waits for members that are still starting, before it sets the minimum version.
const INITIAL_VERSION_TIMEOUT: Duration = Duration::from_secs(1);
/// The longest wait for a new leader after a failed read round.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// The oldest version that supports lowering the cluster version. A 3.5 member exits when that happens.
const DOWNGRADES_SINCE: Version = Version { major: 3, minor: 6, patch: 0 };

/// Maintains the cluster version, so that a feature is used only when every member supports it. During a downgrade the
/// version is the target. The downgrade ends when all members run the target.
pub async fn maintain_version(handle: Handle) {
    let (sender, cancelled) = watch::channel(None);
    tokio::select! {
        _ = report_cancellations(&handle, sender) => {}
        () = decide(&handle, cancelled) => {}
    }
}

/// Sends the target of each downgrade that is cancelled while this member runs. Returns when the member stops.
///
/// The replicated state does not tell a cancelled downgrade from a completed one. But a downgrade cannot complete while
/// a Quorate member runs. The read round excludes downgrades that ended earlier, and whose entries are only replayed.
async fn report_cancellations(handle: &Handle, cancelled: watch::Sender<Option<Version>>) -> Option<()> {
    let (mut changes, mut status_changes) = (handle.roster_changes(), handle.status_changes());
    while !handle.is_stopping() {
        changes.wait_for(|_| handle.version_state().target.is_some()).await.ok()?;
        if handle.linearizable().await.is_err() {
            let _ = tokio::time::timeout(RETRY_INTERVAL, status_changes.changed()).await;
        } else if let Some(target) = handle.version_state().target {
            changes.wait_for(|_| handle.version_state().target != Some(target)).await.ok()?;
            cancelled.send_replace(Some(target));
        }
    }
    None
}

/// The leader decides. After a cancellation, so does every member that has seen it, because a later leader may not
/// have.
async fn decide(handle: &Handle, mut cancelled: watch::Receiver<Option<Version>>) {
    let (mut leads_since, mut logged) = (None, None);
    let mut changes = handle.status_changes();
    loop {
        let status = handle.status();
        let leads = status.leader == status.id;
        leads_since = leads.then(|| leads_since.unwrap_or_else(Instant::now));
        let leads_for = leads_since.map_or(Duration::ZERO, |since| since.elapsed());
        let state = handle.version_state();
        let (known, target) = (state.known, state.target);
        let is_cancelled = known.is_some() && known == *cancelled.borrow_and_update() && target.is_none();
        if leads || is_cancelled {
            let members = handle.member_versions().await;
            let servers: Vec<_> = members.iter().map(|(_, versions)| versions.map(|all| all.server)).collect();
            let wanted = match (known, decide_cluster(servers.iter().copied())) {
                (None, Some(version)) => Some(version),
                // A member has not started yet. Fall back to the minimum version as etcd does, but only after a grace
                // period.
                (None, None) => {
                    (leads_for >= INITIAL_VERSION_TIMEOUT).then(|| Version::parse(version::MIN_CLUSTER)).flatten()
                }
                // Return to the version before the downgrade.
                (Some(known), Some(lowest)) if is_cancelled => {
                    (lowest > known).then_some(Version { minor: known.minor + 1, ..known })
                }
                (Some(known), Some(lowest)) => {
                    if target.is_none() && is_held(known) && lowest > known && logged.replace(known) != Some(known) {
                        log_held(known);
                    }
                    next_cluster(known, lowest, target).unwrap_or_else(|error| {
                        tracing::error!(error, "failed to monitor cluster version");
                        None
                    })
                }
                (Some(_), None) => None,
            };
            // A new leader may not have applied the entry with the current version yet.
            if let Some(version) = wanted
                && handle.linearizable().await.is_ok()
                && handle.version_state() == state
                && let Err(error) = handle.set_cluster_version(version).await
            {
                tracing::warn!(%error, cluster_version = %version, "failed to set cluster version");
            }
            if let Some(target) = target.filter(|&target| all_run(target, &servers)) {
                end_downgrade(handle, target).await;
            }
        }
        // Members do not announce their versions, so they are polled.
        let is_provisional = known == Version::parse(version::MIN_CLUSTER) && leads_for < VERSION_INTERVAL;
        let is_initial = leads && (known.is_none() || is_provisional);
        tokio::select! {
            () = tokio::time::sleep(if is_initial { INITIAL_VERSION_INTERVAL } else { VERSION_INTERVAL }) => {}
            Ok(()) = cancelled.changed() => {}
            changed = changes.changed() => if changed.is_err() {
                return;
            }
        }
    }
}

/// Whether only an operator raises this cluster version.
fn is_held(known: Version) -> bool {
    known >= version::OLDEST_ETCD
}

fn log_held(known: Version) {
    tracing::info!(
        cluster_version = %known,
        advice = "raise it with `etcdctl migration finish` when you no longer need to return to etcd of that version",
        "the cluster version is held although all members are newer"
    );
}

async fn end_downgrade(handle: &Handle, target: Version) {
    tracing::info!(cluster_version = %target, "the cluster has been downgraded");
    if let Err(error) = handle.set_downgrade(None).await {
        tracing::warn!(%error, "failed to cancel downgrade");
    }
}

/// The lowest server version of all members, with patch 0. Returns `None` if any version is unknown.
fn decide_cluster(servers: impl IntoIterator<Item = Option<Version>>) -> Option<Version> {
    let mut lowest: Option<Version> = None;
    for server in servers {
        let server = server?.cluster();
        lowest = Some(lowest.map_or(server, |known| known.min(server)));
    }
    lowest
}

/// Whether every member runs this version, ignoring the patch version.
fn all_run(version: Version, servers: &[Option<Version>]) -> bool {
    servers.iter().all(|server| server.is_some_and(|server| server.major_minor() == version.major_minor()))
}

/// The next cluster version: the target during a downgrade, otherwise the lowest member version if that is higher than
/// `known`, and `known` is not held. `None` means no change.
///
/// # Errors
/// If the downgrade is invalid. The target must be the previous minor version, and at least 3.5.
fn next_cluster(known: Version, lowest: Version, downgrade: Option<Version>) -> Result<Option<Version>, String> {
    let Some(target) = downgrade else {
        let rises = known.major == lowest.major && known.minor < lowest.minor && !is_held(known);
        return Ok(rises.then_some(lowest.cluster()));
    };
    if target == known {
        return Ok(None);
    }
    let is_next_below = |from: Version| from.major == target.major && from.minor == target.minor + 1;
    if target.patch != 0 || !is_next_below(known) || !is_next_below(lowest) || lowest < DOWNGRADES_SINCE {
        return Err(format!(
            "invalid downgrade target {target}: the cluster version is {known}, the lowest of its members is {lowest}; \
             cancel the downgrade with `etcdctl downgrade cancel`"
        ));
    }
    Ok(Some(target))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(text: &str) -> Version {
        Version::parse(text).unwrap()
    }

    #[test]
    fn the_cluster_is_as_old_as_its_oldest_member() {
        assert_eq!(decide_cluster([Some(version("3.7.1")), Some(version("3.5.9"))]), Some(version("3.5.0")));
        assert_eq!(decide_cluster([Some(version("3.7.1")), None]), None);
        assert_eq!(decide_cluster([]), None);
    }

    #[test]
    fn cluster_version_follows_upgrades_and_downgrades() {
        let next = |known, lowest, target: Option<&str>| {
            next_cluster(version(known), version(lowest), target.map(version))
                .map(|next| next.map(|next| next.to_string()))
        };
        let to = |text: &str| Ok(Some(text.to_owned()));
        assert_eq!(next("3.0.0", "3.5.1", None), to("3.5.0"));
        assert_eq!(next("3.4.0", "3.7.1", None), to("3.7.0"));
        for (known, lowest) in [("3.5.0", "3.6.4"), ("3.5.0", "3.7.1"), ("3.6.0", "3.7.1")] {
            assert_eq!(next(known, lowest, None), Ok(None), "{known} is held");
        }
        assert_eq!(next("3.7.0", "3.7.1", None), Ok(None));
        assert_eq!(next("3.7.0", "3.6.4", None), Ok(None), "only a downgrade lowers the version");
        assert_eq!(next("3.7.0", "3.7.1", Some("3.6.0")), to("3.6.0"));
        assert_eq!(next("3.6.0", "3.7.1", Some("3.6.0")), Ok(None), "the version is not raised during a downgrade");
        assert_eq!(next("3.6.0", "3.6.4", Some("3.6.0")), Ok(None));
        assert_eq!(next("3.6.0", "3.6.4", Some("3.5.0")), to("3.5.0"));
        assert!(next("3.5.0", "3.5.1", Some("3.4.0")).is_err(), "3.5 members would exit");
        assert!(next("3.7.0", "3.7.1", Some("3.5.0")).is_err());
        assert!(next("3.7.0", "3.6.4", Some("3.6.0")).is_err(), "as in etcd: a member already runs the older version");
    }

    #[test]
    fn a_downgrade_is_over_when_all_run_its_target() {
        let servers = |texts: &[&str]| texts.iter().map(|text| Version::parse(text)).collect::<Vec<_>>();
        assert!(all_run(version("3.6.0"), &servers(&["3.6.4", "3.6.1"])));
        assert!(!all_run(version("3.6.0"), &servers(&["3.6.4", "3.7.1"])));
        assert!(
            !all_run(version("3.6.0"), &servers(&["3.6.4", "unknown"])),
            "an unreachable member may run any version"
        );
    }
}
