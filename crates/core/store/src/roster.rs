//! The roster is the replicated cluster state: members, removed ids, cluster version, downgrade and raft's
//! configuration.
//!
//! ```text
//!   ConfChange entry ── Command::decode ──▶ Command ── Roster::apply ──▶ Change → raft
//!                          │ malformed                     │
//!                          ▼ a fault: stop                 ▼ Refusal: raft makes no change
//! ```
//!
//! A change is checked again when it is applied, against the roster at that index
//! of the log, because two changes may have been proposed concurrently. The rules
//! are etcd's (`RaftCluster.ValidateConfigurationChange`), so that every member of
//! a mixed cluster refuses the same changes.
//!
//! An addition of a learner carries its proposer's `--max-learners`, so that its result never depends on the flags of a
//! later start. [`AcceptedMembers`](crate::AcceptedMembers) decides about those of etcd and older builds, as far as it
//! can. If the flag has made this member refuse one that the leader has accepted, the promotion of that learner still
//! makes it a voter.
//!
//! Only the last applied change determines whether a member is a learner or a voter. An update changes only peer URLs.
//! This module never checks connectivity; such checks happen before the proposal.

mod downgrade;
pub mod identity;
mod json;
mod member;
mod notes;

use std::collections::{BTreeMap, BTreeSet};

use prost::Message;
use proto::etcdserverpb;
use proto::raftpb::{self, ConfState};

use crate::entry::{Entry, EntryKind};
use crate::ids::{MemberId, RequestId};
use crate::refusal::Refusal;

pub use downgrade::Downgrade;
pub use json::{
    Malformed, addition_to_json, conf_state_from_json, conf_state_to_json, downgrade_from_json, downgrade_to_json,
    member_from_json, member_to_json, promotion_to_json,
};
pub use member::Member;
use notes::Notes;

/// Each member keeps connections to all others, so their number is limited.
pub const REPLICAS_MAX: usize = 16;

/// The kind of a raft configuration change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeKind {
    /// A new voter, or a learner that is promoted.
    AddVoter,
    /// A new learner.
    AddLearner,
    /// A removal. The id can never be used again.
    Remove,
    /// New peer URLs. Raft's configuration stays as it is.
    Update,
}

/// A change that was accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Change {
    /// The kind of change.
    pub kind: ChangeKind,
    /// The affected member.
    pub id: MemberId,
}

/// A configuration change, decoded from its log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    /// The id of the request that gets the response.
    pub request: RequestId,
    /// The kind of change.
    pub kind: ChangeKind,
    /// The affected member.
    pub id: MemberId,
    /// The member in the entry's JSON. For a removal, only the id is set.
    pub member: Member,
    /// Whether this promotes a learner rather than adding a member.
    pub promote: bool,
    /// For a removal, the learner that is to take the member's place.
    pub successor: Option<Member>,
    /// For an addition, the `--max-learners` of its proposer. etcd and older builds neither write nor read it.
    pub learners_max: Option<usize>,
}

impl Command {
    /// The configuration change in an entry, if it has a valid one.
    pub fn of(entry: &Entry) -> Option<Command> {
        match entry.kind {
            EntryKind::Normal => None,
            EntryKind::ConfChange => Command::decode(&entry.data).ok(),
            EntryKind::ConfChangeV2 => Command::decode_v2(&entry.data).ok(),
        }
    }

    /// Whether this adds a learner and carries no limit.
    pub fn depends_on_flag(&self) -> bool {
        self.kind == ChangeKind::AddLearner && !self.promote && self.learners_max.is_none()
    }

    /// Reads the data of an entry of type ConfChange.
    pub fn decode(data: &[u8]) -> Result<Command, Malformed> {
        let change = raftpb::ConfChange::decode(data).map_err(|error| Malformed::new("configuration change", error))?;
        Self::from_parts(change.id, change.r#type, MemberId(change.node_id), &change.context)
    }

    /// Reads the data of an entry of type ConfChangeV2.
    ///
    /// etcd never writes such an entry, and exits if it encounters one. Here an entry with a single change is treated
    /// like a ConfChange, and a joint change is malformed.
    pub fn decode_v2(data: &[u8]) -> Result<Command, Malformed> {
        let change =
            raftpb::ConfChangeV2::decode(data).map_err(|error| Malformed::new("configuration change", error))?;
        match change.changes.as_slice() {
            [one] => Self::from_parts(0, one.r#type, MemberId(one.node_id), &change.context),
            many => {
                Err(Malformed::new("configuration change", format!("{} changes at once are not supported", many.len())))
            }
        }
    }

    fn from_parts(request: RequestId, change_type: i32, id: MemberId, context: &[u8]) -> Result<Command, Malformed> {
        use raftpb::ConfChangeType::*;
        let kind = match raftpb::ConfChangeType::try_from(change_type) {
            Ok(ConfChangeAddNode) => ChangeKind::AddVoter,
            Ok(ConfChangeAddLearnerNode) => ChangeKind::AddLearner,
            Ok(ConfChangeRemoveNode) => ChangeKind::Remove,
            Ok(ConfChangeUpdateNode) => ChangeKind::Update,
            Err(error) => return Err(Malformed::new("configuration change", error)),
        };
        if kind == ChangeKind::Remove {
            let member = Member { id, ..Member::default() };
            // etcd ignores this context, so it is never malformed.
            let successor = member_from_json(context).ok();
            return Ok(Command { request, kind, id, member, promote: false, successor, learners_max: None });
        }
        let json::Change { member, is_promotion: promote, learners_max } = json::change_from_json(context)?;
        if member.id != id {
            let what = format!("is for {id:x} but carries member {:x}", member.id);
            return Err(Malformed::new("configuration change", what));
        }
        Ok(Command { request, kind, id, member, promote, successor: None, learners_max })
    }
}

/// The cluster's members and other cluster-wide state.
///
/// Small and rarely changed: share it behind an `Arc`.
#[derive(Clone, Debug, Default)]
pub struct Roster {
    members: BTreeMap<MemberId, Member>,
    removed: BTreeSet<MemberId>,
    cluster_version: Option<String>,
    downgrade: Option<Downgrade>,
    conf_state: ConfState,
    pub(crate) successors: Vec<Member>,
    pub(crate) notes: Notes,
}

/// Compares the replicated state, which excludes [`Roster::successors`] and the notes about refused changes.
impl PartialEq for Roster {
    fn eq(&self, other: &Roster) -> bool {
        let Roster { members, removed, cluster_version, downgrade, conf_state, successors: _, notes: _ } = self;
        (members, removed, cluster_version, downgrade, conf_state)
            == (&other.members, &other.removed, &other.cluster_version, &other.downgrade, &other.conf_state)
    }
}

impl Roster {
    /// Restores a roster from the contents of a snapshot.
    pub fn restore(
        members: impl IntoIterator<Item = Member>,
        removed: impl IntoIterator<Item = MemberId>,
        cluster_version: Option<String>,
        downgrade: Option<Downgrade>,
        conf_state: ConfState,
    ) -> Roster {
        Roster {
            members: members.into_iter().map(|member| (member.id, member)).collect(),
            removed: removed.into_iter().collect(),
            cluster_version,
            downgrade,
            conf_state,
            successors: Vec::new(),
            notes: Notes::default(),
        }
    }

    /// All members, by ascending id.
    pub fn members(&self) -> impl ExactSizeIterator<Item = &Member> {
        self.members.values()
    }

    /// The ids of the replicas, ascending.
    pub fn replicas(&self) -> impl Iterator<Item = MemberId> + '_ {
        self.members().filter(|member| member.is_replica()).map(|member| member.id)
    }

    /// The limit on all learners that the addition of `new` must carry. `flag` is `--max-learners`.
    ///
    /// Replicas and ordinary learners never take each other's place. The proposer accounts for that, so that a build
    /// without replicas applies the entry with the same result.
    pub fn learners_max_for(&self, new: &Member, flag: usize) -> usize {
        if new.is_replica() {
            REPLICAS_MAX + self.members().filter(|member| member.is_ordinary_learner()).count()
        } else {
            flag.saturating_add(self.replicas().count())
        }
    }

    /// All members in the format of the client API.
    pub fn to_wire(&self) -> Vec<etcdserverpb::Member> {
        self.members().map(Into::into).collect()
    }

    /// A member by id.
    pub fn get(&self, id: MemberId) -> Option<&Member> {
        self.members.get(&id)
    }

    /// Ids that were removed and can never be reused, ascending.
    pub fn removed(&self) -> impl Iterator<Item = MemberId> + '_ {
        self.removed.iter().copied()
    }

    /// Whether a member was removed.
    pub fn is_removed(&self, id: MemberId) -> bool {
        self.removed.contains(&id)
    }

    /// The learners that removals have named, until a member has their URLs or they are cancelled.
    ///
    /// They survive a restart, but are not replicated state: etcd does not know them, and snapshots omit them. The
    /// result of an entry must never depend on them.
    pub fn successors(&self) -> &[Member] {
        &self.successors
    }

    /// Whether this successor was removed before its addition. Like [`Roster::successors`], that is not replicated state.
    pub fn is_cancelled(&self, id: MemberId) -> bool {
        self.notes.cancelled.contains(&id)
    }

    /// The agreed cluster version, which is the lowest version among the members, as `X.Y.0`.
    pub fn cluster_version(&self) -> Option<&str> {
        self.cluster_version.as_deref()
    }

    /// The last downgrade begun or cancelled.
    pub fn downgrade(&self) -> Option<&Downgrade> {
        self.downgrade.as_ref()
    }

    /// Raft's configuration after the changes applied so far; lists are ascending.
    pub fn conf_state(&self) -> &ConfState {
        &self.conf_state
    }

    /// The first of this roster's configuration and `other` that consists of exactly its members, or else one that is
    /// made of them. The configuration in etcd's database may belong to another cluster, because `etcdutl snapshot
    /// restore` does not update it.
    pub fn fitting_conf_state(&self, other: Option<ConfState>) -> ConfState {
        let fits = |state: &ConfState| {
            let configured: BTreeSet<_> = state.voters.iter().chain(&state.learners).copied().map(MemberId).collect();
            configured.iter().eq(self.members.keys())
        };
        let voters = self.members().filter(|member| !member.is_learner).map(|member| member.id.0);
        let learners = self.members().filter(|member| member.is_learner).map(|member| member.id.0);
        let fitting = [Some(self.conf_state.clone()), other].into_iter().flatten().find(fits);
        fitting.unwrap_or_else(|| ConfState {
            voters: voters.collect(),
            learners: learners.collect(),
            ..ConfState::default()
        })
    }

    /// Whether enough voters have started (published a name) to promote a learner. As in etcd, the learner counts as
    /// started.
    pub fn can_promote_learner(&self) -> bool {
        let (started, voters) = self.started_voters(None);
        started + 1 > voters.div_ceil(2)
    }

    /// Whether enough voters have started to add one that has not started yet. A single-member cluster may always grow.
    pub fn can_add_voter(&self) -> bool {
        let (started, voters) = self.started_voters(None);
        (started == 1 && voters == 1) || started > voters.div_ceil(2)
    }

    /// Whether enough voters have started for the cluster to keep a quorum without this one.
    pub fn can_remove_voter(&self, id: MemberId) -> bool {
        let (started, voters) = self.started_voters(Some(id));
        started > voters / 2
    }

    /// The numbers of started voters and of all voters, excluding the member `without`.
    fn started_voters(&self, without: Option<MemberId>) -> (usize, usize) {
        let voters = || self.members().filter(|member| !member.is_learner && Some(member.id) != without);
        (voters().filter(|member| !member.name.is_empty()).count(), voters().count())
    }

    /// Checks whether [`Roster::apply`] would accept a command. Changes nothing. `learners_max` counts only if the
    /// command carries no limit.
    pub fn check(&self, command: &Command, learners_max: usize) -> Result<(), Refusal> {
        if self.is_removed(command.id) {
            return Err(Refusal::MemberNotFound);
        }
        let member = self.get(command.id);
        match command.kind {
            ChangeKind::AddVoter | ChangeKind::AddLearner if command.promote => {
                // A leader promotes only a learner that it has, so this member was wrong if it has refused that one.
                let refused = self.notes.refused(command.id).filter(|member| member.is_learner);
                match member.or(refused).ok_or(Refusal::MemberNotFound)?.is_learner {
                    true => Ok(()),
                    false => Err(Refusal::MemberNotLearner),
                }
            }
            ChangeKind::AddVoter | ChangeKind::AddLearner => {
                if member.is_some() {
                    return Err(Refusal::MemberExist);
                }
                self.check_peer_urls(command)?;
                let learners = self.members().filter(|member| member.is_learner).count();
                let is_learner = command.member.is_learner && command.kind == ChangeKind::AddLearner;
                match is_learner && learners >= command.learners_max.unwrap_or(learners_max) {
                    true => Err(Refusal::TooManyLearners),
                    false => Ok(()),
                }
            }
            // Without a voter there is no cluster.
            ChangeKind::Remove if self.conf_state.voters == [command.id.0] => Err(Refusal::MemberNotEnoughStarted),
            ChangeKind::Remove => member.map(|_| ()).ok_or(Refusal::MemberNotFound),
            ChangeKind::Update => {
                member.ok_or(Refusal::MemberNotFound)?;
                self.check_peer_urls(command)
            }
        }
    }

    /// Checks that no other member has one of the command's peer URLs, compared as strings.
    fn check_peer_urls(&self, command: &Command) -> Result<(), Refusal> {
        let others = self.members().filter(|member| member.id != command.id);
        let taken: BTreeSet<&String> = others.flat_map(|member| &member.peer_urls).collect();
        match command.member.peer_urls.iter().any(|url| taken.contains(url)) {
            true => Err(Refusal::PeerUrlExist),
            false => Ok(()),
        }
    }

    /// Applies a change. A refusal leaves the replicated state unchanged, and the caller must pass an empty change to
    /// raft.
    pub fn apply(&mut self, command: &Command, learners_max: usize) -> Result<Change, Refusal> {
        self.check(command, learners_max).inspect_err(|refusal| self.note(command, refusal))?;
        let Command { kind, id, member, .. } = command;
        if let Some(refused) = self.notes.forget(*id)
            && command.promote
        {
            self.members.entry(*id).or_insert(refused);
        }
        match kind {
            ChangeKind::AddVoter | ChangeKind::AddLearner => match self.members.get_mut(id) {
                Some(learner) => {
                    assert!(command.promote, "check accepts a known id for a promotion only");
                    learner.is_learner = false;
                }
                None => {
                    self.members.insert(*id, member.clone());
                }
            },
            ChangeKind::Remove => {
                self.members.remove(id);
                self.removed.insert(*id);
            }
            ChangeKind::Update => {
                let known = self.members.get_mut(id).expect("check accepts a known id only");
                known.peer_urls.clone_from(&member.peer_urls);
            }
        }
        self.successors.retain(|successor| !successor.peer_urls.iter().any(|url| member.peer_urls.contains(url)));
        self.successors.extend(command.successor.clone());
        self.reconfigure(*kind, *id);
        Ok(Change { kind: *kind, id: *id })
    }

    /// Remembers what a refused change means for later ones.
    fn note(&mut self, command: &Command, refusal: &Refusal) {
        match (command.kind, refusal) {
            (ChangeKind::Remove, _) => {
                self.notes.forget(command.id);
                if self.successors.extract_if(.., |successor| successor.id == command.id).count() > 0 {
                    self.notes.cancel(command.id);
                }
            }
            // A learner that this member should have refused can occupy the URLs.
            (ChangeKind::AddVoter | ChangeKind::AddLearner, Refusal::TooManyLearners | Refusal::PeerUrlExist) => {
                self.notes.refuse(&command.member);
            }
            _ => {}
        }
    }

    /// Mirrors a simple (non-joint) raft configuration change.
    fn reconfigure(&mut self, kind: ChangeKind, MemberId(id): MemberId) {
        let ConfState { voters, learners, .. } = &mut self.conf_state;
        let leave = |list: &mut Vec<u64>| list.retain(|&other| other != id);
        let enter = |list: &mut Vec<u64>| {
            if let Err(at) = list.binary_search(&id) {
                list.insert(at, id);
            }
        };
        match kind {
            ChangeKind::AddVoter => {
                leave(learners);
                enter(voters);
            }
            ChangeKind::AddLearner => {
                leave(voters);
                enter(learners);
            }
            ChangeKind::Remove => {
                leave(voters);
                leave(learners);
            }
            ChangeKind::Update => {}
        }
    }

    /// Sets a member's name and client URLs. Returns false and does nothing for an unknown or removed member.
    pub fn set_attributes(&mut self, id: MemberId, name: String, client_urls: Vec<String>) -> bool {
        let refused = self.notes.refused.iter_mut().find(|member| member.id == id);
        match self.members.get_mut(&id).or(refused) {
            Some(member) => {
                member.name = name;
                member.client_urls = client_urls;
                true
            }
            None => false,
        }
    }

    /// Sets the cluster version, as `X.Y.Z`.
    pub fn set_cluster_version(&mut self, version: String) {
        self.cluster_version = Some(version);
    }

    /// Begins or ends a downgrade.
    pub fn set_downgrade(&mut self, downgrade: Downgrade) {
        self.downgrade = Some(downgrade);
    }

    /// Sets raft's configuration from a snapshot's metadata.
    pub fn set_conf_state(&mut self, conf_state: ConfState) {
        self.conf_state = conf_state;
    }
}

/// The etcd storage version of a database. Since 3.6 it is the cluster version; older versions have no such field.
pub fn storage_version(cluster_version: Option<&str>) -> Option<&str> {
    let version = cluster_version?;
    let mut parts = version.split('.').map(|part| part.parse::<u32>().ok());
    let (major, minor) = (parts.next()??, parts.next()??);
    ((major, minor) >= (3, 6)).then_some(version)
}

#[cfg(test)]
mod tests;
