//! A history that this member has begun may have replaced an older one, whose members were unreachable.
//!
//! The marker `member/unconfirmed` exists until that doubt ends, and holds the minutes that the member has run. A
//! member that joins gets it if its peers have it. One that was restored, imported or created by an older build never does.
//!
//! A history stops through the alarm CORRUPT for member 0. That is durable and reaches every member, also etcd's, and
//! an operator who chooses this history disarms it.

use crate::corruption::UNKNOWN_MEMBER;
use crate::dirs::UNCONFIRMED;
use crate::ids::MemberId;
use crate::{Fault, files};
use disk::Disk;
use store::roster::Member;
use store::{AlarmKind, Alarms, Roster};

/// After this time, a history is confirmed although initial members are missing, or it has only one.
pub const MINUTES_MAX: u64 = 24 * 60;

/// Creates the marker durably, or updates it.
///
/// # Errors
/// If a disk operation fails.
pub fn record(disk: &dyn Disk, minutes: u64) -> Result<(), Fault> {
    files::replace(disk, UNCONFIRMED, format!("{minutes}\n").as_bytes())
}

/// The minutes in the marker, or `None` if the history is confirmed.
///
/// # Errors
/// If a disk operation fails.
pub fn minutes(disk: &dyn Disk) -> Result<Option<u64>, Fault> {
    let read = files::exists(disk, UNCONFIRMED)?.then(|| files::read(disk, UNCONFIRMED)).transpose()?;
    Ok(read.map(|text| String::from_utf8_lossy(&text).trim().parse().unwrap_or(0)))
}

/// Removes the marker durably, if there is one.
///
/// # Errors
/// If a disk operation fails.
pub fn confirm(disk: &dyn Disk) -> Result<(), Fault> {
    files::remove(disk, UNCONFIRMED)
}

/// Whether the marker is to be removed: several members exist and all have served in this history, it has run for a
/// day, or it is stopped and an operator decides.
pub fn is_settled(roster: &Roster, alarms: &Alarms, minutes: u64) -> bool {
    let is_stopped = alarms.list(AlarmKind::CORRUPT).iter().any(|alarm| alarm.member == UNKNOWN_MEMBER);
    is_stopped || minutes >= MINUTES_MAX || (roster.members().len() > 1 && roster.members().all(Member::has_run))
}

/// Whether the member list of a peer with this cluster's id shows an older history, in which a member has run in the
/// place of `me`. This proves it only if `roster` is that of a linearizable read that began after the list arrived.
pub fn is_superseding(roster: &Roster, me: MemberId, listed: &[Member]) -> bool {
    let ran = || listed.iter().filter(|member| member.has_run());
    let is_my_place = |member: &Member| member.id == me || roster.get(me).is_some_and(|me| member.is_at(&me.peer_urls));
    let is_known = |id| roster.is_removed(id) || roster.get(id).is_some_and(Member::has_run);
    ran().any(is_my_place) && ran().any(|member| member.id != me && !is_known(member.id))
}
