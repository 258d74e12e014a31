//! The versions that the programs report.

use std::fmt;

/// Quorate's own version.
pub const QUORATE: &str = env!("CARGO_PKG_VERSION");
/// The etcd release that etcd, etcdctl and etcdutl are compatible with, and report as their version.
pub const SERVER: &str = "3.7.5";
/// The oldest cluster version that this server supports.
pub const MIN_CLUSTER: &str = "3.0.0";
/// The oldest etcd that can be in one cluster with this server.
pub const OLDEST_ETCD: Version = Version { major: 3, minor: 5, patch: 0 };
/// The oldest release of each minor version that applies all entries as Quorate does (COMPAT.md).
pub const REQUIRED_ETCD: [Version; 3] = [
    Version { major: 3, minor: 5, patch: 33 },
    Version { major: 3, minor: 6, patch: 14 },
    Version { major: 3, minor: 7, patch: 1 },
];
/// As the target of `Downgrade` with the action `ENABLE`, this asks Quorate to raise the cluster version instead. etcd
/// refuses it as a malformed version, and changes nothing.
pub const FINISH_MIGRATION: &str = "finish-migration";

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

    /// The release to which etcd of this version must be upgraded, if it applies some entries differently from Quorate.
    pub fn required_upgrade(self) -> Option<Version> {
        let required = REQUIRED_ETCD.into_iter().find(|required| self.cluster() <= required.cluster())?;
        (self < required).then_some(required)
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

/// The body of `GET /version`, without a trailing newline. `cluster` is `None` until the cluster version is decided.
pub fn json(cluster: Option<&str>) -> String {
    let (cluster, storage) = match cluster {
        Some(cluster) => (cluster, cluster),
        None => ("not_decided", "unknown"),
    };
    format!(r#"{{"etcdserver":"{SERVER}","etcdcluster":"{cluster}","storage":"{storage}"}}"#)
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
    fn version_endpoint_before_and_after_the_decision() {
        assert_eq!(json(None), r#"{"etcdserver":"3.7.5","etcdcluster":"not_decided","storage":"unknown"}"#);
        assert_eq!(json(Some("3.7.0")), r#"{"etcdserver":"3.7.5","etcdcluster":"3.7.0","storage":"3.7.0"}"#);
    }
}
