//! Checks that only a member that has lost data is treated as lost, and that a voter never starts again without its data.

use member::ids::MemberId;
use std::collections::BTreeSet;
use store::roster::Roster;

/// The ids whose data was wiped, rolled back, or damaged beyond repair.
pub type Lost = BTreeSet<MemberId>;

/// Records that a repair has failed.
///
/// # Panics
/// If the member's write-ahead log is whole. An image from a peer then always suffices.
pub fn gives_up(lost: &mut Lost, member: MemberId, is_wal_damaged: bool, cause: &str) {
    assert!(is_wal_damaged || lost.contains(&member), "{member:x} is beyond repair with a whole log: {cause}");
    lost.insert(member);
}

/// Checks a member that reports a rollback.
///
/// # Panics
/// If it has lost nothing.
pub fn rolled_back(lost: &Lost, member: MemberId) {
    assert!(lost.contains(&member), "{member:x} reports a rollback, but has lost no data");
}

/// Checks a removal that a leader proposes.
///
/// # Panics
/// If the member has lost nothing.
pub fn removes(lost: &Lost, member: MemberId) {
    assert!(lost.contains(&member), "a rejoin removes {member:x}, which has lost no data");
}

/// Checks the id that a leader with this roster gives to a member without data.
///
/// # Panics
/// If it is not that of a learner.
pub fn admits(roster: &Roster, member: MemberId) {
    let is_learner = roster.get(member).is_some_and(|known| known.is_learner);
    assert!(is_learner, "a member without data may start as {member:x}, which is not a learner");
}
