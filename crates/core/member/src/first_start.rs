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

/// Stands for the id in the record of an earlier run, if that run had another token. `--begin-anew` overrides only this
/// record: with the same token, the new members would have the ids of those that have run.
pub(crate) const OTHER_TOKEN: MemberId = MemberId(u64::MAX);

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
    if recorded_run(disk)? == Some(id) { Ok(()) } else { files::write(disk, HAS_RUN, format!("{id:x}\n").as_bytes()) }
}

/// The id in that record, if there is one. A record that a crash has cut short still shows that a cluster has existed.
pub(crate) fn recorded_run(disk: &dyn Disk) -> Result<Option<MemberId>, Fault> {
    if !files::exists(disk, HAS_RUN)? {
        return Ok(None);
    }

    let text = files::read(disk, HAS_RUN)?;
    let id = u64::from_str_radix(String::from_utf8_lossy(&text).trim(), 16);
    Ok(Some(id.map_or(MemberId::NONE, MemberId)))
}

/// The check that the member `id` must make, if its first start is in progress. `is_strict` is `--strict-first-start`,
/// and `begins_anew` is `--begin-anew`.
///
/// # Errors
/// If a disk operation fails.
pub fn check(disk: &dyn Disk, id: MemberId, is_strict: bool, begins_anew: bool) -> Result<Option<Check>, Fault> {
    if !files::exists(disk, FIRST_START)? {
        return Ok(None);
    }

    let is_founder = unconfirmed::minutes(disk)?.is_some();
    Ok(Some(match (is_founder, recorded_run(disk)?) {
        (true, _) if is_strict => Check::of_founder(Needs::AllPeers),
        (true, Some(OTHER_TOKEN)) if begins_anew => Check::of_founder(Needs::EachPeer),
        // The record of any member shows that a cluster has existed, also in a directory that was copied.
        (true, Some(_)) => Check::of_founder(Needs::AllPeers),
        (true, None) => Check::of_founder(Needs::EachPeer),
        // The peer that knew of the earlier run may be down now, and the answer of one that lags must not suffice.
        (false, Some(recorded)) if recorded == id => Check::new(Needs::AllPeers),
        (false, _) if is_strict => Check::of_strict_join(),
        (false, _) => Check::new(Needs::EachPeer),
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
