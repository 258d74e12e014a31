//! The member that takes the place of a lost one.
//!
//! The successor of a voter must be promoted, and a learner that an operator has added must not. The roster has only
//! etcd's fields, so the id carries that mark: its lower half is a checksum of its upper half. The successor of a
//! replica has the mark of a replica instead.

use crate::ids::MemberId;
use store::roster::{Member, Roster, identity};

/// Whether the member with this id replaces a voter. One in 2³² other ids also has the mark.
pub fn is_successor(id: MemberId) -> bool {
    id == marked(id)
}

fn marked(id: MemberId) -> MemberId {
    let upper = id.0 >> 32 << 32;
    MemberId(upper | u64::from(crc32c::crc32c(&upper.to_le_bytes())))
}

fn derived(old: MemberId, peer_urls: &[String], attempt: i64) -> MemberId {
    let id = identity::member_id(peer_urls, &format!("successor of {old:x} "), Some(attempt));
    if old.has_replica_mark() { id.with_replica_mark() } else { id }
}

/// Whether a rejoin has added `member`: in place of any voter, or directly in place of the learner `old`.
pub(super) fn has_rejoined(member: &Member, old: MemberId) -> bool {
    is_successor(member.id) || member.id == learner_successor(old, &member.peer_urls)
}

/// The id that a rejoin gives to the learner `old`.
pub fn learner_successor(old: MemberId, peer_urls: &[String]) -> MemberId {
    derived(old, peer_urls, 0)
}

/// The learner that replaces `old`. Every leader derives the same one.
pub(super) fn of(roster: &Roster, old: &Member) -> Member {
    // A successor that is lost before its promotion still stands for a voter. Without the mark, the next one would stay
    // a learner for good.
    let will_vote = !old.is_learner || is_successor(old.id);
    let id = (0..)
        .map(|attempt| derived(old.id, &old.peer_urls, attempt))
        .map(|id| if will_vote { marked(id) } else { id })
        // Store refuses to add an id that exists or was removed, and by then the old member would be gone.
        .find(|&id| roster.get(id).is_none() && !roster.is_removed(id))
        .expect("a roster has fewer ids than there are attempts");
    if will_vote {
        assert!(is_successor(id), "the successor of a voter is marked for promotion");
    }
    Member { id, peer_urls: old.peer_urls.clone(), is_learner: true, ..Member::default() }
}
