//! Backups taken during the faults, each of which must restore to what the cluster held.
//!
//! ```text
//!   operator ─▶ download     a snapshot of one member, complete or not
//!            ─▶ expected     the cluster's keys at the revision of the snapshot
//!   restored ─▶ etcdutl      after the round: a new data directory, and a member that runs on it
//!            ─▶ compare      key by key, with the history and with the cluster
//! ```
//!
//! The last few complete snapshots stay on disk. An interrupted download must never count as complete.

mod compare;
mod download;
mod etcdutl;
mod expected;
mod operator;
mod restored;

pub use operator::{Backups, Operator};
pub use restored::check;

use crate::history::Nanos;
use expected::Expected;
use fastrand::Rng;
use std::path::PathBuf;

/// Only one in this many rounds takes backups, because restoring them is slow.
const ONE_IN: u8 = 2;

/// A complete snapshot on disk.
#[derive(Debug)]
pub struct Image {
    /// The file.
    pub path: PathBuf,
    /// The member that sent it.
    pub member: usize,
    /// The start and end of the download.
    pub during: (Nanos, Nanos),
    /// The revision that the member reported just before the request.
    pub reported: i64,
    /// The revision of the snapshot.
    pub revision: i64,
    /// The cluster's keys at that revision. None if they could not be read before a compaction.
    pub expected: Option<Expected>,
}

/// Whether the round with this seed takes backups.
pub fn are_taken(seed: u64) -> bool {
    Rng::with_seed(seed).u8(0..ONE_IN) == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_of_the_two_check_rounds_takes_backups() {
        assert_eq!([1940, 4234].map(are_taken).iter().filter(|taken| **taken).count(), 1);
    }
}
