//! The first start of a member: it has an id, but may have run under it before and lost its data
//! (`docs/decisions/006-lost-data.md`).
//!
//! Ids follow from the flags, so a wiped member looks like a new one. It has forgotten its votes and acknowledgements,
//! and could elect a leader that lacks an acknowledged write. Only its peers know that it has run, and they may be
//! down.
//!
//! The member therefore starts, but ignores its peers as far as [`Check`] says while the marker `member/first-start`
//! exists. This also holds after restarts, because the log may so far contain only entries from peers that did not
//! know.
//!
//! Invariants:
//!
//! - The marker is durable before the log exists. A log without it would be trusted at the next start.
//! - The marker is removed before the member publishes its client URLs. A restart would otherwise take this run for an
//!   earlier one, and exit.

mod check;

use crate::dirs::{FIRST_START, HAS_RUN, UNCONFIRMED};
use crate::history::unconfirmed;
use crate::ids::MemberId;
use crate::{Fault, files};
use disk::Disk;

pub use check::{Answer, Check, Needs};

const CONTENTS: &str = "This member has not been through its first start yet. It removes this file itself.\n";

/// How a member enters its cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Role {
    /// It begins the cluster, whose history is then [unconfirmed].
    Founder,
    /// It joins a history that exists.
    Joiner,
}

/// Creates the marker durably. Call this before writing anything else.
///
/// # Errors
/// If a disk operation fails.
pub fn begin(disk: &dyn Disk, role: Role) -> Result<(), Fault> {
    files::write(disk, FIRST_START, CONTENTS.as_bytes())?;
    match role {
        Role::Founder => unconfirmed::record(disk, 0),
        Role::Joiner => unconfirmed::confirm(disk),
    }
}

/// Records durably that a peer has reported that `id` has run. That peer may be unreachable at the next start.
///
/// # Errors
/// If a disk operation fails.
pub fn remember_run(disk: &dyn Disk, id: MemberId) -> Result<(), Fault> {
    if has_run(disk, id)? { Ok(()) } else { files::write(disk, HAS_RUN, format!("{id:x}\n").as_bytes()) }
}

fn has_run(disk: &dyn Disk, id: MemberId) -> Result<bool, Fault> {
    Ok(files::exists(disk, HAS_RUN)? && files::read(disk, HAS_RUN)? == format!("{id:x}\n").as_bytes())
}

/// The check that the member `id` must make, if its first start is in progress. `is_strict` is `--strict-first-start`.
///
/// # Errors
/// If a disk operation fails.
pub fn check(disk: &dyn Disk, id: MemberId, is_strict: bool) -> Result<Option<Check>, Fault> {
    if !files::exists(disk, FIRST_START)? {
        return Ok(None);
    }
    Ok(Some(match unconfirmed::minutes(disk)? {
        // The record of any member shows that a cluster has existed, also in a directory that was copied.
        Some(_) if is_strict || files::exists(disk, HAS_RUN)? => Check::of_founder(Needs::AllPeers),
        Some(_) => Check::of_founder(Needs::EachPeer),
        // The peer that knew of the earlier run may be down now, and the answer of one that lags must not suffice.
        None if has_run(disk, id)? => Check::new(Needs::AllPeers),
        None if is_strict => Check::of_strict_join(),
        None => Check::new(Needs::EachPeer),
    }))
}

/// Removes the marker durably. Call this after a read through a leader, and before peers can learn that this member
/// has run. `is_unconfirmed` is [`Check::is_unconfirmed`].
///
/// # Errors
/// If a disk operation fails.
pub fn end(disk: &dyn Disk, is_unconfirmed: bool) -> Result<(), Fault> {
    if is_unconfirmed && unconfirmed::minutes(disk)?.is_none() {
        // This must be one step: both markers describe a founder, and neither a confirmed history.
        files::rename(disk, FIRST_START, UNCONFIRMED)?;
        unconfirmed::record(disk, 0)?;
    }
    [FIRST_START, HAS_RUN].iter().try_for_each(|marker| files::remove(disk, marker))
}
