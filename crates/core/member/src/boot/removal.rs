//! Whether a member that starts may have been removed. It must then serve no client without a quorum, because its keys
//! and passwords are no longer updated.
//!
//! This never refuses a start. A peer that was started with `--force-new-cluster` reports removals that the cluster has
//! not made, and an entry in the log may never be committed.

use crate::core::entry::store_entry;
use crate::dirs::{REMOVED, REPLACED};
use crate::ids::MemberId;
use crate::{Fault, files};
use disk::Disk;
use raft::Entry;
use store::roster::{ChangeKind, Command};

/// Records durably that this member has learned of its removal.
///
/// # Errors
/// If a disk operation fails.
pub fn record(disk: &dyn Disk) -> Result<(), Fault> {
    files::create_marker(disk, REMOVED)
}

/// Removes that record durably, because a quorum has accepted this member since.
///
/// # Errors
/// If a disk operation fails.
pub fn forget(disk: &dyn Disk) -> Result<(), Fault> {
    files::remove(disk, REMOVED)
}

/// Records durably that another cluster has taken the place of this member's. That refuses all later starts.
///
/// # Errors
/// If a disk operation fails.
pub fn record_replacement(disk: &dyn Disk) -> Result<(), Fault> {
    files::create_marker(disk, REPLACED)
}

/// Whether a removal is recorded, or one of the unconfirmed `entries` removes `me`.
pub(super) fn is_possible(disk: &dyn Disk, me: MemberId, entries: &[Entry]) -> Result<bool, Fault> {
    let removes_me = |change: Command| change.kind == ChangeKind::Remove && change.id == me;
    Ok(files::exists(disk, REMOVED)?
        || entries.iter().filter_map(|entry| Command::of(&store_entry(entry.clone()))).any(removes_me))
}
