//! The leader's decision about the cluster version, by etcd's rules.

use crate::handle::Handle;
use net::{Dialer, http_client};
use proto::etcdserverpb::InternalRaftRequest;
use proto::membershippb::ClusterVersionSetRequest;
use std::time::{Duration, Instant};
use store::roster::Member;
use syntax::{Version, version};

/// How often the leader checks whether the cluster version can be raised (etcd: 4 s).
const VERSION_INTERVAL: Duration = Duration::from_secs(4);
/// The same interval while the cluster has no version. A new leader also uses it briefly for the minimum version.
const INITIAL_VERSION_INTERVAL: Duration = Duration::from_millis(100);
/// How long the first leader waits for members that are still starting, before it sets the minimum version.
const INITIAL_VERSION_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout for fetching a member's version.
const PEER_TIMEOUT: Duration = Duration::from_secs(1);
/// The oldest version that supports lowering the cluster version. A 3.5 member exits when that happens.
const DOWNGRADES_SINCE: Version = Version { major: 3, minor: 6, patch: 0 };

/// As the leader, maintains the cluster version, so that a feature is used only when every member supports it. During a
/// downgrade the version is the target. The downgrade ends when all members run the target.
pub async fn maintain_version(handle: Handle) {
    let mut leads_since = None;
    let mut changes = handle.status_changes();
    loop {
        let status = handle.status();
        if status.leader != status.id {
            leads_since = None;
            if changes.changed().await.is_err() {
                return;
            }
            continue;
        }
        let leads_for = leads_since.get_or_insert_with(Instant::now).elapsed();
        let view = handle.view();
        let known = view.roster().cluster_version().and_then(Version::parse);
        let downgrade = view.roster().downgrade().filter(|downgrade| downgrade.enabled);
        let target = downgrade.and_then(|downgrade| Version::parse(&downgrade.target_version));
        let members: Vec<Member> = view.roster().members().cloned().collect();
        drop(view);
        let servers = fetch_versions(&handle, &members).await;
        let lowest = decide_cluster(servers.iter().copied());
        let wanted = match (known, lowest) {
            (None, Some(version)) => Some(version),
            // A member has not started yet. Fall back to the minimum version as etcd does, but only after a grace
            // period.
            (None, None) => {
                (leads_for >= INITIAL_VERSION_TIMEOUT).then(|| Version::parse(version::MIN_CLUSTER)).flatten()
            }
            (Some(known), Some(lowest)) => next_cluster(known, lowest, target).unwrap_or_else(|error| {
                tracing::error!(error, "failed to monitor cluster version");
                None
            }),
            (Some(_), None) => None,
        };
        if let Some(version) = wanted {
            set_version(&handle, version).await;
        }
        if let Some(target) = target.filter(|&target| all_run(target, &servers)) {
            end_downgrade(&handle, target).await;
        }
        // Members do not announce their versions, so they are polled.
        let is_provisional = known == Version::parse(version::MIN_CLUSTER) && leads_for < VERSION_INTERVAL;
        let next = if known.is_none() || is_provisional { INITIAL_VERSION_INTERVAL } else { VERSION_INTERVAL };
        let _ = tokio::time::timeout(next, changes.changed()).await;
    }
}

async fn end_downgrade(handle: &Handle, target: Version) {
    tracing::info!(cluster_version = %target, "the cluster has been downgraded");
    if let Err(error) = handle.set_downgrade(None).await {
        tracing::warn!(%error, "failed to cancel downgrade");
    }
}

async fn set_version(handle: &Handle, version: Version) {
    let request = InternalRaftRequest {
        cluster_version_set: Some(ClusterVersionSetRequest { ver: version.to_string() }),
        ..InternalRaftRequest::default()
    };
    match handle.propose(request).await {
        Ok(_) => tracing::info!(cluster_version = %version, "set cluster version"),
        Err(error) => tracing::warn!(%error, cluster_version = %version, "failed to set cluster version"),
    }
}

async fn fetch_versions(handle: &Handle, members: &[Member]) -> Vec<Option<Version>> {
    let mut versions = Vec::with_capacity(members.len());
    for member in members {
        versions.push(if member.id == handle.settings().member_id {
            Version::parse(version::SERVER)
        } else if handle.peers().active_since(member.id).is_none() {
            // A member of another cluster may be responding at its URL.
            None
        } else {
            fetch_version(handle.peers().dialer(), member).await
        });
    }
    versions
}

async fn fetch_version(dialer: &Dialer, member: &Member) -> Option<Version> {
    for url in &member.peer_urls {
        let Ok(response) = http_client::get(dialer, url, "/version", PEER_TIMEOUT).await else { continue };
        let Ok(json) = serde_json::from_slice::<serde_json::Value>(response.body()) else { continue };
        if let Some(version) = json["etcdserver"].as_str().and_then(Version::parse) {
            return Some(version);
        }
    }
    None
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

/// The next cluster version, by etcd's rules: the target during a downgrade, otherwise the lowest member version if
/// that is higher than `known`. `None` means no change.
///
/// # Errors
/// If the downgrade is invalid. The target must be the previous minor version, and at least 3.5.
fn next_cluster(known: Version, lowest: Version, downgrade: Option<Version>) -> Result<Option<Version>, String> {
    let Some(target) = downgrade else {
        let rises = known.major == lowest.major && known.minor < lowest.minor;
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
        assert_eq!(next("3.6.0", "3.7.1", None), to("3.7.0"));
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
