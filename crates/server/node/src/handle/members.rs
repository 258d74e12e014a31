//! Membership changes: adding, removing, updating and promoting members.

use super::proposals::Turn;
use super::{Error, Handle, Unavailable};
use crate::metrics;
use bytes::Bytes;
use member::core::{Input, Promotion};
use member::ids::{MemberId, RequestId};
use peer::PromoteError;
use prost::Message;
use proto::etcdserverpb;
use proto::raftpb::{self, ConfChangeType as Kind};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use store::roster::{self, Member};
use store::{MemberAddReply, Refusal, Reply};

/// A member counts as healthy after it has been connected for this long, as in etcd.
const HEALTHY_AFTER: Duration = Duration::from_secs(5);

/// The role in which a member is added.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NewRole {
    /// It counts for the quorum at once.
    Voter,
    /// It only receives entries until it is promoted.
    Learner,
    /// It is a learner that serves clients, and is never promoted automatically.
    Replica,
}

impl Handle {
    /// Adds a member with these peer URLs. Returns it and the new member list.
    ///
    /// # Errors
    /// If the quorum would be at risk (`--strict-reconfig-check`), a URL belongs to another member, the learner
    /// limit is reached, or a member does not know replicas.
    pub async fn add_member(&self, peer_urls: Vec<String>, role: NewRole) -> Result<MemberAddReply, Error> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs());
        let id = roster::identity::member_id(&peer_urls, "", Some(now.cast_signed()));
        let id = if role == NewRole::Replica { id.with_replica_mark() } else { id };
        self.add_with_id(Member { id, peer_urls, is_learner: role != NewRole::Voter, ..Member::default() }).await
    }

    /// Adds a member whose id the caller has chosen.
    ///
    /// # Errors
    /// Those of [`Handle::add_member`], or if the id has been used.
    pub async fn add_with_id(&self, member: Member) -> Result<MemberAddReply, Error> {
        let Member { id, is_learner, .. } = member;
        self.check_addition(&member)?;
        if is_learner {
            self.linearizable().await?;
        }
        if member.is_replica() {
            self.check_new_replica().await?;
        }

        let kind = if is_learner { Kind::ConfChangeAddLearnerNode } else { Kind::ConfChangeAddNode };
        let limit = self.view().roster().learners_max_for(&member, self.learners_max());
        let context = roster::addition_to_json(&member, limit);
        self.check_learners(&encoded_change(0, kind, id, context.clone()))?;
        match self.change(kind, id, context).await? {
            Reply::MemberAdd(reply) => Ok(reply),
            other => Err(unexpected("adding a member", &other)),
        }
    }

    /// Keeps an addition beyond the limit out of the log, where etcd and older builds would judge it by their own flags.
    fn check_learners(&self, change: &[u8]) -> Result<(), Error> {
        let check = |command| self.view().roster().check(&command, self.0.settings.max_learners);
        match roster::Command::decode(change).map(check) {
            Ok(Err(Refusal::TooManyLearners)) => Err(Refusal::TooManyLearners.into()),
            _ => Ok(()),
        }
    }

    /// Removes a member permanently, or cancels a successor that is not added yet. Returns the new member list.
    ///
    /// # Errors
    /// If there is no such member, or the quorum would be at risk (`--strict-reconfig-check`).
    pub async fn remove_member(&self, id: MemberId) -> Result<Vec<etcdserverpb::Member>, Error> {
        self.check_removal(id)?;
        let leaving = self.send_clients_away(id).await;
        if leaving.is_some() {
            // A peer may have failed meanwhile.
            self.check_removal(id)?;
        }
        let is_cancelled = || self.view().roster().is_cancelled(id);
        let was_cancelled = is_cancelled();
        match self.change_members(Kind::ConfChangeRemoveNode, id, Vec::new()).await {
            // Every member refuses the entry, as etcd does, and forgets the successor.
            Err(Error::Refused(Refusal::MemberNotFound)) if !was_cancelled && is_cancelled() => {
                Ok(self.view().roster().to_wire())
            }
            removed => removed,
        }
    }

    /// Changes the peer URLs of a member. Returns the new member list.
    ///
    /// # Errors
    /// When there is no such member, or a URL belongs to another one.
    pub async fn update_member(
        &self,
        id: MemberId,
        peer_urls: Vec<String>,
    ) -> Result<Vec<etcdserverpb::Member>, Error> {
        let member = Member { id, peer_urls, ..Member::default() };
        self.change_members(Kind::ConfChangeUpdateNode, id, roster::member_to_json(&member)).await
    }

    async fn change_members(
        &self,
        kind: Kind,
        id: MemberId,
        context: Vec<u8>,
    ) -> Result<Vec<etcdserverpb::Member>, Error> {
        match self.change(kind, id, context).await? {
            Reply::Members(reply) => Ok(reply.members),
            other => Err(unexpected("a membership change", &other)),
        }
    }

    async fn change(&self, kind: Kind, id: MemberId, context: Vec<u8>) -> Result<Reply, Error> {
        self.propose_change(|request| encoded_change(request, kind, id, context)).await
    }

    /// Proposes a configuration change and waits until this member has applied it.
    pub(super) async fn propose_change(&self, encode: impl FnOnce(RequestId) -> Bytes) -> Result<Reply, Error> {
        let request = self.next_id();
        let change = encode(request);
        let input = || Input::ProposeChange(request, raft::EntryKind::ConfChange, change.clone());
        self.submit_and_wait(request, input(), Turn::unscheduled(), || Some(input())).await
    }

    /// A new voter counts towards the quorum size, but cannot vote until it has started.
    fn check_addition(&self, new: &Member) -> Result<(), Error> {
        if !self.0.settings.strict_reconfig_check {
            return Ok(());
        }
        let view = self.view();
        let reason = if !new.is_learner && !view.roster().can_add_voter() {
            Error::from(Refusal::MemberNotEnoughStarted)
        } else {
            let (healthy, voters) = self.healthy_voters();
            if voters == 1 || healthy > voters.div_ceil(2) {
                return Ok(());
            }
            Unavailable::Unhealthy.into()
        };
        tracing::warn!("requested-member-add" = ?new.peer_urls, error = %reason, "rejecting member add request");
        Err(reason)
    }

    fn check_removal(&self, id: MemberId) -> Result<(), Error> {
        let view = self.view();
        let is_learner =
            view.roster().members().chain(view.roster().successors()).any(|it| it.id == id && it.is_learner);
        if !self.0.settings.strict_reconfig_check || is_learner {
            return Ok(());
        }
        let reason = if !view.roster().can_remove_voter(id) {
            Error::from(Refusal::MemberNotEnoughStarted)
        } else {
            let is_down = id != self.0.settings.member_id && self.responsive_since(id).is_none();
            let (healthy, voters) = self.healthy_voters();
            if is_down || healthy > 1 + voters.saturating_sub(1) / 2 {
                return Ok(());
            }
            Unavailable::Unhealthy.into()
        };
        let member = format!("{id:x}");
        tracing::warn!("requested-member-remove-id" = member, error = %reason, "rejecting member remove request");
        Err(reason)
    }

    /// Returns the number of healthy voters, including this member, and the number of all voters.
    fn healthy_voters(&self) -> (usize, usize) {
        let view = self.view();
        let voters: Vec<MemberId> = view.roster().members().filter(|it| !it.is_learner).map(|it| it.id).collect();
        (voters.iter().filter(|id| self.is_healthy(**id)).count(), voters.len())
    }

    fn is_healthy(&self, id: MemberId) -> bool {
        let since = self.responsive_since(id);
        id == self.0.settings.member_id || since.is_some_and(|since| since.elapsed() > HEALTHY_AFTER)
    }

    /// Since when a peer is connected, unless it ignores the heartbeats of this leader.
    fn responsive_since(&self, id: MemberId) -> Option<Instant> {
        self.0.peers.active_since(id).filter(|_| !self.status().silent_peers.contains(&id))
    }

    /// Promotes a learner and returns the new member list. A follower forwards the request, because only the leader
    /// knows the learner's progress. The leader checks the caller again, by `token`.
    ///
    /// # Errors
    /// If the learner does not exist or is too far behind, too few voters have started, or no leader responds in time.
    pub async fn promote(&self, id: MemberId, token: Option<Bytes>) -> Result<Vec<etcdserverpb::Member>, Error> {
        let deadline = Instant::now() + self.0.settings.request_timeout;
        // A leader that did not respond may still have promoted the learner.
        let mut may_be_promoted = false;
        loop {
            let leader = self.status().leader;
            let answer = if leader == self.0.settings.member_id {
                self.promote_as_leader(id).await
            } else if token.is_none() && leader != MemberId::NONE && self.is_auth_enabled() {
                // A client's certificate cannot be forwarded.
                return Err(Unavailable::NotLeader.into());
            } else {
                self.promote_at(leader, id, token.clone()).await
            };
            match answer {
                Err(Error::Unavailable(Unavailable::NotLeader)) => {}
                Err(Error::Refused(Refusal::MemberNotLearner)) if may_be_promoted => {
                    self.linearizable().await?;
                    return Ok(self.view().roster().to_wire());
                }
                answer => return answer,
            }
            may_be_promoted |= leader != MemberId::NONE;
            self.wait_before_retry(leader, deadline).await?;
        }
    }

    /// Forwards the promotion to the leader. Returns `NotLeader` if it does not respond.
    async fn promote_at(
        &self,
        leader: MemberId,
        id: MemberId,
        token: Option<Bytes>,
    ) -> Result<Vec<etcdserverpb::Member>, Error> {
        let forwarded =
            async { if leader == MemberId::NONE { None } else { Some(self.0.peers.promote(leader, id, token).await) } };
        Err(match self.unless_leader_changes(leader, forwarded).await.flatten() {
            None => Unavailable::NotLeader.into(),
            Some(Ok(members)) => return Ok(members),
            Some(Err(PromoteError::NotFound)) => Refusal::MemberNotFound.into(),
            Some(Err(PromoteError::NotLearner)) => Refusal::MemberNotLearner.into(),
            Some(Err(PromoteError::NotReady)) => Unavailable::LearnerNotReady.into(),
            Some(Err(PromoteError::Other(reason))) => {
                let leader = format!("{leader:x}");
                tracing::debug!("remote-peer-id" = leader, reason, "the leader has not promoted the learner");
                Unavailable::NotLeader.into()
            }
        })
    }

    /// Promotes a learner that has caught up and is healthy. Returns false if it is not ready.
    ///
    /// # Errors
    /// If this member is not the leader, and in the same cases as [`Handle::promote`].
    pub(crate) async fn promote_if_ready(&self, id: MemberId) -> Result<bool, Error> {
        Ok(self.is_healthy(id) && self.promote_if_caught_up(id).await?)
    }

    /// Like [`Handle::promote_if_ready`], however briefly the learner has been connected.
    pub(crate) async fn promote_if_caught_up(&self, id: MemberId) -> Result<bool, Error> {
        match self.try_promotion(id).await {
            Ok(_) => {
                metrics::promoted(None);
                self.audit_own_action("Cluster.MemberPromote", &[("member", &id.hex())]);
                Ok(true)
            }
            Err(Error::Unavailable(Unavailable::LearnerNotReady)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Records a change that no client has requested, if there is an audit log.
    pub(crate) fn audit_own_action(&self, call: &'static str, fields: &[(&'static str, &str)]) {
        if let Some(log) = &self.0.settings.audit {
            log.own_action(call, fields);
        }
    }

    /// Promotes a learner as the leader. The metrics count every attempt, including forwarded ones.
    async fn promote_as_leader(&self, id: MemberId) -> Result<Vec<etcdserverpb::Member>, Error> {
        let outcome = self.try_promotion(id).await;
        match &outcome {
            Err(Error::Unavailable(Unavailable::NotLeader)) => {}
            outcome => metrics::promoted(outcome.as_ref().err().map(|error| PromoteError::from(error).to_string())),
        }
        outcome
    }

    async fn try_promotion(&self, id: MemberId) -> Result<Vec<etcdserverpb::Member>, Error> {
        self.wait_applied().await?;
        let request = self.next_id();
        let is_allowed = !self.0.settings.strict_reconfig_check || self.view().roster().can_promote_learner();
        let change =
            is_allowed.then(|| encoded_change(request, Kind::ConfChangeAddNode, id, roster::promotion_to_json(id)));
        let started = Instant::now();
        let ticket = self.submit(request, Input::Promote(Promotion { request, member: id, change }), None)?;
        let answer = tokio::time::timeout(self.0.settings.request_timeout, ticket.answer(&mut None)).await;
        match self.outcome(answer, started)? {
            Reply::Members(reply) => Ok(reply.members),
            other => Err(unexpected("a promotion", &other)),
        }
    }
}

fn encoded_change(request: RequestId, kind: Kind, id: MemberId, context: Vec<u8>) -> Bytes {
    let change = raftpb::ConfChange { id: request, r#type: kind.into(), node_id: id.0, context: context.into() };
    change.encode_to_vec().into()
}

fn unexpected(operation: &str, reply: &Reply) -> Error {
    Error::Other(format!("unexpected reply to {operation}: {reply:?}"))
}

impl From<&Error> for PromoteError {
    fn from(error: &Error) -> PromoteError {
        match error {
            Error::Refused(Refusal::MemberNotFound) => PromoteError::NotFound,
            Error::Refused(Refusal::MemberNotLearner) => PromoteError::NotLearner,
            Error::Unavailable(Unavailable::LearnerNotReady) => PromoteError::NotReady,
            other => PromoteError::Other(other.to_string()),
        }
    }
}
