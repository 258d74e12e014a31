//! The etcd releases that Quorate is tested with.

use crate::programs;
use clap::ValueEnum;
use std::path::PathBuf;

/// A release of the real etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Release {
    /// Older than Quorate requires, and with known bugs
    #[value(name = "3.5.1")]
    V3_5_1,
    /// The newest 3.5
    #[value(name = "3.5")]
    V3_5,
    /// The newest 3.6
    #[value(name = "3.6")]
    V3_6,
    /// The newest 3.7
    #[value(name = "3.7")]
    V3_7,
}

impl Release {
    /// Any four consecutive seeds cover all releases.
    pub fn of_seed(seed: u64) -> Release {
        Release::value_variants()[(seed % 4) as usize]
    }

    /// The value of `cargo x migrate --release`.
    pub fn name(self) -> String {
        self.to_possible_value().expect("no release is skipped").get_name().to_owned()
    }

    /// The version of a cluster of this release.
    pub fn cluster_version(self) -> &'static str {
        match self {
            Release::V3_5_1 | Release::V3_5 => "3.5.0",
            Release::V3_6 => "3.6.0",
            Release::V3_7 => "3.7.0",
        }
    }

    /// The major and minor version, such as `3.5`.
    pub fn series(self) -> &'static str {
        self.cluster_version().trim_end_matches(".0")
    }

    /// One of its programs: `etcd`, `etcdctl` or `etcdutl`.
    pub fn program(self, name: &str) -> PathBuf {
        match self {
            Release::V3_5_1 => programs::etcd_3_5(name),
            Release::V3_5 => programs::etcd_3_5_newest(name),
            Release::V3_6 => programs::etcd_3_6(name),
            Release::V3_7 => programs::etcd_3_7(name),
        }
    }

    /// The flag for the number of entries that are retained for slow followers, if the release has one.
    pub fn catch_up_flag(self) -> Option<&'static str> {
        match self {
            Release::V3_5_1 => None,
            Release::V3_5 => Some("--experimental-snapshot-catchup-entries"),
            Release::V3_6 | Release::V3_7 => Some("--snapshot-catchup-entries"),
        }
    }
}
