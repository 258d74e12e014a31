//! The etcd version that this member reports, and the rules for comparing the versions of members.

use std::fmt;

/// The etcd version that this server implements. It is reported in `Status`, in `/version` and to peers.
pub const SERVER: &str = etcdctl::VERSION;
/// The oldest cluster version that this server supports.
pub const MIN_CLUSTER: &str = "3.0.0";
/// The oldest version that supports lowering the cluster version. A 3.5 member exits when that happens.
const DOWNGRADES_SINCE: Version = Version { major: 3, minor: 6, patch: 0 };
/// The cluster version if all members run this server.
pub const CLUSTER: &str = "3.7.0";

/// The commit that the binary was built from, if the build provided it.
pub const GIT_SHA: &str = match option_env!("QUORATE_GIT_SHA") {
    Some(sha) => sha,
    None => "unknown",
};

/// A semantic version without pre-release parts, as members exchange it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version {
    /// The major version.
    pub major: u64,
    /// The minor version. etcd compares only major and minor.
    pub minor: u64,
    /// The patch version.
    pub patch: u64,
}

impl Version {
    /// Parses a version such as `3.7.1`. A `-pre` or `+build` suffix is ignored.
    pub fn parse(text: &str) -> Option<Version> {
        let plain = text.split(['-', '+']).next()?;
        let mut numbers = plain.split('.').map(|number| number.parse().ok());
        let version = Version { major: numbers.next()??, minor: numbers.next()??, patch: numbers.next()?? };
        numbers.next().is_none().then_some(version)
    }

    /// The major and minor version, which determine compatibility.
    pub fn major_minor(self) -> (u64, u64) {
        (self.major, self.minor)
    }

    /// The cluster version that goes with this server version: the patch is always 0.
    pub fn cluster(self) -> Version {
        Version { patch: 0, ..self }
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.major, self.minor, self.patch)
    }
}

/// Whether a peer is compatible with this server. Each side must have at least the other's minimum version.
pub fn peers_compatible(remote_server: Version, remote_min_cluster: Version) -> bool {
    let local = Version::parse(SERVER).map(Version::major_minor);
    let local_min = Version::parse(MIN_CLUSTER).map(Version::major_minor);
    assert!(local.is_some() && local_min.is_some(), "our own versions parse");
    local >= Some(remote_min_cluster.major_minor()) && Some(remote_server.major_minor()) >= local_min
}

/// The lowest server version of all members, with patch 0. Returns `None` if any version is unknown.
pub fn decide_cluster(servers: impl IntoIterator<Item = Option<Version>>) -> Option<Version> {
    let mut lowest: Option<Version> = None;
    for server in servers {
        let server = server?.cluster();
        lowest = Some(lowest.map_or(server, |known| known.min(server)));
    }
    lowest
}

/// Whether every member runs this version, ignoring the patch version.
pub fn all_run(version: Version, servers: &[Option<Version>]) -> bool {
    servers.iter().all(|server| server.is_some_and(|server| server.major_minor() == version.major_minor()))
}

/// The next cluster version, by etcd's rules: the target during a downgrade, otherwise the lowest member version if
/// that is higher than `known`. `None` means no change.
///
/// # Errors
/// If the downgrade is invalid. The target must be the previous minor version, and at least 3.5.
pub fn next_cluster(known: Version, lowest: Version, downgrade: Option<Version>) -> Result<Option<Version>, String> {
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

/// The body of `GET /version`, without a trailing newline. `cluster` is `None` until the cluster version is decided.
pub fn json(cluster: Option<&str>) -> String {
    let (cluster, storage) = match cluster {
        Some(cluster) => (cluster, cluster),
        None => ("not_decided", "unknown"),
    };
    format!(r#"{{"etcdserver":"{SERVER}","etcdcluster":"{cluster}","storage":"{storage}"}}"#)
}

/// The four lines of `--version`. Tools read them by position; the third names the language, which is not Go.
pub fn banner() -> String {
    let arch = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    format!(
        "etcd Version: {SERVER}\nGit SHA: {GIT_SHA}\nGo Version: none (Rust)\nGo OS/Arch: {}/{arch}\n",
        std::env::consts::OS
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version(text: &str) -> Version {
        Version::parse(text).unwrap()
    }

    #[test]
    fn versions_parse_and_order() {
        assert_eq!(version("3.5.1").to_string(), "3.5.1");
        assert_eq!(version("3.8.0-alpha.0+git"), Version { major: 3, minor: 8, patch: 0 });
        assert!(version("3.10.0") > version("3.9.9"));
        for wrong in ["", "3", "3.5", "3.5.x", "3.5.1.2", "v3.5.1"] {
            assert_eq!(Version::parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn peers_are_compatible_within_both_minimum_versions() {
        assert!(peers_compatible(version("3.5.1"), version("3.0.0")));
        assert!(peers_compatible(version("3.9.0"), version("3.7.9")));
        assert!(!peers_compatible(version("3.9.0"), version("3.8.0")), "the peer requires a newer version");
        assert!(!peers_compatible(version("2.3.0"), version("2.3.0")), "the peer is below our minimum version");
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

    #[test]
    fn version_endpoint_before_and_after_the_decision() {
        assert_eq!(json(None), r#"{"etcdserver":"3.7.4","etcdcluster":"not_decided","storage":"unknown"}"#);
        assert_eq!(json(Some("3.7.0")), r#"{"etcdserver":"3.7.4","etcdcluster":"3.7.0","storage":"3.7.0"}"#);
        assert_eq!(banner().lines().count(), 4);
    }
}
