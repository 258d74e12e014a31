//! How the other members answer a request, and complete a replacement.
//!
//! A removal cannot be undone, and a request may be late, repeated, or sent by a machine with the wrong files or a
//! copied configuration. The leader therefore checks each request against its current roster, and decides one change at
//! a time. Everything that could refuse the addition is checked before the removal.

use super::requester::Request;
use super::successor::{self, is_successor};
use crate::ids::{MemberId, RequestId};
use bytes::Bytes;
use prost::Message;
use proto::raftpb::{ConfChange, ConfChangeType};
use store::roster::{self, Member, Roster};

/// What the leader knows besides the roster.
#[derive(Clone, Debug)]
pub struct Leader {
    /// `--auto-rejoin`
    pub is_enabled: bool,
    /// The members that it is connected to, and itself.
    pub connected: Vec<MemberId>,
    /// Whether any CORRUPT alarm is active.
    pub is_corrupt: bool,
    /// `--max-learners`
    pub learners_max: usize,
    /// Whether a replacement began less than `--auto-rejoin-interval` ago.
    pub is_too_soon: bool,
}

/// What the leader does about a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Answer that the requester may set its files aside and join under this id.
    Join(MemberId),
    /// Propose this change, and decide again when it is applied.
    Propose(Change),
}

/// A configuration change. Store refuses its repetition, because no id is used twice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Removes a lost member.
    Remove {
        /// The lost member.
        old: MemberId,
        /// The learner to add next.
        successor: Member,
    },
    /// Adds a successor, unless the cluster has this many learners.
    Add(Member, usize),
}

impl Change {
    /// The data of an entry of kind `ConfChange`. etcd ignores the context of a removal.
    pub fn encode(&self, request: RequestId) -> Bytes {
        let (kind, node_id, context) = match self {
            Change::Remove { old, successor } => {
                (ConfChangeType::ConfChangeRemoveNode, *old, roster::member_to_json(successor))
            }
            Change::Add(member, max) => {
                (ConfChangeType::ConfChangeAddLearnerNode, member.id, roster::addition_to_json(member, *max))
            }
        };
        ConfChange { id: request, r#type: kind.into(), node_id: node_id.0, context: context.into() }
            .encode_to_vec()
            .into()
    }
}

/// Why a request is refused. The messages are for the requester's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The leader has not opted in.
    #[error("the leader runs without --auto-rejoin, which all members need")]
    Disabled,
    /// Too few other voters run.
    #[error("the other members have no quorum: start them, or see docs/guides/repair.md, \"The majority is lost\"")]
    NoQuorum,
    /// The member at the requester's URLs is running.
    #[error("member {0:x} has these peer URLs and is still connected; a copied configuration needs its own URLs")]
    Connected(MemberId),
    /// This successor of another member has not been promoted yet.
    #[error("another replacement is in progress; if its learner does not start, run `etcdctl member remove {0:x}`")]
    Busy(MemberId),
    /// The rate limit is reached.
    #[error("the last replacement began less than --auto-rejoin-interval ago")]
    TooSoon,
    /// The members disagree about their data.
    #[error("a CORRUPT alarm is active: see docs/guides/repair.md, \"Members with different data\"")]
    Corrupt,
    /// The successor could not be added.
    #[error("the cluster has as many learners as --max-learners allows: promote or remove one")]
    TooManyLearners,
    /// The request does not name the member that has the URLs now.
    #[error("the member list has changed")]
    Outdated,
    /// An operator has removed the requester, or has never added it.
    #[error("the cluster has no member with these peer URLs")]
    NotMember,
    /// The requester's files belong to this member, which has other URLs or is unknown.
    #[error("the cluster does not list member {0:x} at these peer URLs: check --data-dir and the advertised peer URLs")]
    ForeignData(MemberId),
}

impl Refusal {
    /// Whether the requester gives up if this refusal persists.
    pub fn is_final(self) -> bool {
        matches!(self, Refusal::Disabled | Refusal::NotMember | Refusal::ForeignData(_))
    }
}

/// Decides the next step for `request`. The roster must be that after a linearizable read.
///
/// # Errors
/// If nothing may be changed now.
pub fn decide(roster: &Roster, leader: &Leader, request: &Request) -> Result<Decision, Refusal> {
    let listed = roster.members().find(|member| member.is_at(&request.peer_urls));
    // Files of a removed id are what a rejoin leaves until its end. Those of any other id must belong to the member at
    // these URLs. With a wrong --data-dir, one member would be removed and the files of another set aside.
    let stored = request.stored.filter(|&id| !roster.is_removed(id));
    if let Some(id) = stored.filter(|&id| listed.is_none_or(|member| member.id != id)) {
        return Err(Refusal::ForeignData(id));
    }
    let Some(old) = listed else {
        // Only the removal of a rejoin names a successor. Without one, an addition would undo the removal by an
        // operator.
        if !roster.successors().iter().any(|member| member.is_at(&request.peer_urls)) {
            return Err(Refusal::NotMember);
        }
        return addition(roster, leader.learners_max).map(Decision::Propose).ok_or(Refusal::TooManyLearners);
    };
    // The member at these URLs runs, so the request comes from a copy of its configuration, or is late.
    if leader.connected.contains(&old.id) {
        return Err(Refusal::Connected(old.id));
    }
    // An id that has never run needs no replacement. If it is in the files, though, the requester has used it and may
    // have voted, even if it has not published its client URLs.
    if !old.has_run() && stored.is_none() {
        return Ok(Decision::Join(old.id));
    }
    // The successor has the same URLs. A late or repeated request would otherwise remove it too.
    if request.old != Some(old.id) {
        return Err(Refusal::Outdated);
    }
    check_removal(roster, leader, old)?;
    let successor = successor::of(roster, old);
    assert!(successor.is_learner, "a successor begins as a learner");
    assert!(successor.is_at(&old.peer_urls), "a successor has the peer URLs of the member that it replaces");
    Ok(Decision::Propose(Change::Remove { old: old.id, successor }))
}

/// Also checks everything that could refuse the addition, so that no member is removed in vain.
fn check_removal(roster: &Roster, leader: &Leader, old: &Member) -> Result<(), Refusal> {
    let voters: Vec<&Member> = roster.members().filter(|member| !member.is_learner).collect();
    let learners = roster.members().filter(|member| member.is_ordinary_learner()).count();
    let running = voters.iter().filter(|voter| voter.has_run() && leader.connected.contains(&voter.id));
    if !leader.is_enabled {
        Err(Refusal::Disabled)
    } else if leader.is_corrupt {
        Err(Refusal::Corrupt)
    } else if running.count() <= voters.len() / 2 {
        // The removal is committed by the present voters, among which the lost member still counts.
        Err(Refusal::NoQuorum)
    } else if let Some(other) = unfinished(roster).next()
        && !old.is_learner
    {
        // A lost learner does not wait: it changes no quorum, and the replacement in progress may be its own.
        Err(Refusal::Busy(other.id))
    } else if !old.is_replica() && learners - usize::from(old.is_learner) >= leader.learners_max {
        // The successor could not be added, and the cluster would stay one member short. A lost learner frees its own
        // place.
        Err(Refusal::TooManyLearners)
    } else if leader.is_too_soon {
        Err(Refusal::TooSoon)
    } else {
        Ok(())
    }
}

/// The addition that is due after a removal. Any member may propose it after a linearizable read, because a leader that
/// has installed a snapshot may not know the successor.
pub fn addition(roster: &Roster, learners_max: usize) -> Option<Change> {
    let successor = roster.successors().first()?;
    let limit = roster.learners_max_for(successor, learners_max);
    let learners = roster.members().filter(|member| member.is_learner).count();
    (learners < limit).then(|| Change::Add(successor.clone(), limit))
}

/// A successor that was added although an operator had cancelled it, and is due to be removed. Its addition may have been
/// under way, or come from an older build.
pub fn withdrawal(roster: &Roster) -> Option<MemberId> {
    roster.members().find(|member| member.is_learner && roster.is_cancelled(member.id)).map(|member| member.id)
}

/// The successors that are still to be added or promoted.
pub fn unfinished(roster: &Roster) -> impl Iterator<Item = &Member> {
    roster.members().filter(|member| member.is_learner && is_successor(member.id)).chain(roster.successors())
}

/// The learners that the leader promotes when they have caught up.
pub fn promotions(roster: &Roster) -> impl Iterator<Item = MemberId> {
    let learners = roster.members().filter(|member| member.is_learner && member.has_run());
    learners.map(|member| member.id).filter(|&id| is_successor(id) && !roster.is_cancelled(id))
}
