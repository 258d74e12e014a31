//! A history that this member has begun may have replaced an older one, whose members were unreachable.
//!
//! The marker `member/unconfirmed` exists until that doubt ends, and holds the minutes that the member has run. A
//! member that joins gets it if its peers have it. One that was restored, imported or created by an older build never
//! does.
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
    if !files::exists(disk, UNCONFIRMED)? {
        return Ok(None);
    }

    let bytes = files::read(disk, UNCONFIRMED)?;
    // A damaged marker still means that the history is unconfirmed.
    let minutes = String::from_utf8_lossy(&bytes).trim().parse().unwrap_or(0);
    Ok(Some(minutes))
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
    // A replica that has not started cannot have an older history, because it was added to this one.
    let members = || roster.members().filter(|member| member.has_run() || !member.is_replica());
    let have_all_served = members().count() > 1 && members().all(Member::has_run);
    is_stopped || have_all_served || minutes >= MINUTES_MAX
}

/// Whether the member list of a peer with this cluster's id shows an older history, in which a member has run in the
/// place of `me`. This proves it only if `roster` is that of a linearizable read that began after the list arrived.
pub fn is_superseding(roster: &Roster, me: MemberId, listed: &[Member]) -> bool {
    let is_place_taken = listed.iter().any(|member| member.has_run() && is_in_place_of(roster, me, member));
    let has_stranger = listed.iter().any(|member| member.has_run() && member.id != me && !is_known(roster, member.id));
    is_place_taken && has_stranger
}

/// Whether `member` has the id of `me`, or is at its peer URLs.
fn is_in_place_of(roster: &Roster, me: MemberId, member: &Member) -> bool {
    member.id == me || roster.get(me).is_some_and(|own| member.is_at(&own.peer_urls))
}

/// Whether the member `id` has run in the history of `roster`, or was removed from it.
fn is_known(roster: &Roster, id: MemberId) -> bool {
    roster.is_removed(id) || roster.get(id).is_some_and(Member::has_run)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64, place: u64, has_run: bool) -> Member {
        let peer_urls = vec![format!("http://m{place}")];
        let client_urls = if has_run { peer_urls.clone() } else { Vec::new() };
        Member { id: MemberId(id), peer_urls, client_urls, ..Member::default() }
    }

    fn roster(ran: &[bool]) -> Roster {
        let members = (1..).zip(ran).map(|(id, has_run)| member(id, id, *has_run));
        Roster::restore(members, [MemberId(7)], None, None, Default::default())
    }

    #[test]
    fn a_history_is_settled_when_several_members_have_all_served_or_after_a_day() {
        for (ran, minutes, expected) in [
            (&[true, true][..], 0, true),
            (&[true], 0, false),
            (&[true, false], MINUTES_MAX - 1, false),
            (&[true, false], MINUTES_MAX, true),
        ] {
            assert_eq!(is_settled(&roster(ran), &Alarms::default(), minutes), expected, "{ran:?}");
        }
    }

    #[test]
    fn a_list_supersedes_a_history_if_another_has_run_in_this_place_beside_a_stranger() {
        for (listed, expected) in [
            ([member(1, 5, true), member(3, 3, true)], true),
            ([member(9, 1, true), member(2, 2, true)], true),
            ([member(1, 1, true), member(2, 2, true)], false),
            ([member(1, 1, true), member(7, 3, true)], false),
            ([member(1, 1, true), member(3, 3, false)], false),
            ([member(1, 1, false), member(3, 3, true)], false),
        ] {
            assert_eq!(is_superseding(&roster(&[true, true, false]), MemberId(1), &listed), expected, "{listed:?}");
        }
    }
}
