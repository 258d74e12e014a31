//! Changes of who belongs to the cluster and who votes.

use super::{Error, Handle, Unavailable};
use crate::metrics;
use crate::peer::PromoteError;
use bytes::Bytes;
use member::core::{Input, Promotion};
use member::ids::{MemberId, RequestId};
use prost::Message;
use proto::etcdserverpb;
use proto::raftpb::{self, ConfChangeType as Kind};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use store::roster::{self, Member};
use store::{MemberAddReply, Refusal, Reply};

/// How long a connection must have held for the member behind it to count as healthy (etcd's number).
const HEALTHY_AFTER: Duration = Duration::from_secs(5);

impl Handle {
    /// Adds a member that has these peer URLs; it, and all members afterwards.
    ///
    /// # Errors
    /// When a majority would be at risk (`--strict-reconfig-check`), when a URL belongs to another member, and when there are
    /// learners enough.
    pub async fn add_member(&self, peer_urls: Vec<String>, is_learner: bool) -> Result<MemberAddReply, Error> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs());
        let id = roster::identity::member_id(&peer_urls, "", Some(now.cast_signed()));
        let member = Member { id, peer_urls, is_learner, ..Member::default() };
        self.check_addition(&member)?;
        let kind = if is_learner { Kind::ConfChangeAddLearnerNode } else { Kind::ConfChangeAddNode };
        match self.change(kind, id, roster::member_to_json(&member)).await? {
            Reply::MemberAdd(reply) => Ok(reply),
            other => Err(unexpected("a member's addition", &other)),
        }
    }

    /// Removes a member for ever; all members afterwards.
    ///
    /// # Errors
    /// When there is no such member, and when a majority would be at risk (`--strict-reconfig-check`).
    pub async fn remove_member(&self, id: MemberId) -> Result<Vec<etcdserverpb::Member>, Error> {
        self.check_removal(id)?;
        self.change_members(Kind::ConfChangeRemoveNode, id, Vec::new()).await
    }

    /// Gives a member other peer URLs; all members afterwards.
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
            other => Err(unexpected("a change of the members", &other)),
        }
    }

    /// Puts a change of the configuration into the log and waits for its outcome here.
    async fn change(&self, kind: Kind, id: MemberId, context: Vec<u8>) -> Result<Reply, Error> {
        let request = self.next_id();
        let change = encoded_change(request, kind, id, context);
        let asked = || Input::ProposeChange(request, raft::EntryKind::ConfChange, change.clone());
        self.decide(request, asked(), || Some(asked())).await
    }

    /// A new voter that has not started counts for the majority and adds nothing to it.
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
        let is_learner = view.roster().get(id).is_some_and(|member| member.is_learner);
        if !self.0.settings.strict_reconfig_check || is_learner {
            return Ok(());
        }
        let reason = if !view.roster().can_remove_voter(id) {
            Error::from(Refusal::MemberNotEnoughStarted)
        } else {
            let is_down = id != self.0.settings.member_id && self.0.peers.active_since(id).is_none();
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

    /// How many voters this member has been connected to for a while, itself included, and how many there are.
    fn healthy_voters(&self) -> (usize, usize) {
        let view = self.view();
        let voters: Vec<MemberId> = view.roster().members().filter(|it| !it.is_learner).map(|it| it.id).collect();
        (voters.iter().filter(|id| self.is_healthy(**id)).count(), voters.len())
    }

    fn is_healthy(&self, id: MemberId) -> bool {
        let since = self.0.peers.active_since(id);
        id == self.0.settings.member_id || since.is_some_and(|since| since.elapsed() > HEALTHY_AFTER)
    }

    /// Makes a learner a voter; all members afterwards. Whether it is ready only the leader knows: a follower asks there.
    ///
    /// # Errors
    /// When there is no such learner, it lacks too much of the log, too few voters have started, or no leader can be asked in
    /// time.
    pub async fn promote(&self, id: MemberId) -> Result<Vec<etcdserverpb::Member>, Error> {
        let deadline = Instant::now() + self.0.settings.request_timeout;
        // A leader that was asked has given no answer: it may have promoted the learner all the same.
        let mut is_open = false;
        loop {
            let leader = self.status().leader;
            let answer = if leader == self.0.settings.member_id {
                self.promote_here(id).await
            } else {
                self.promote_at(leader, id).await
            };
            match answer {
                Err(Error::Unavailable(Unavailable::NotLeader)) => {}
                Err(Error::Refused(Refusal::MemberNotLearner)) if is_open => {
                    self.linearizable().await?;
                    return Ok(self.view().roster().to_wire());
                }
                answer => return answer,
            }
            is_open |= leader != 0;
            self.try_again(deadline).await?;
        }
    }

    /// Has the leader do it. "Not leader" if it gives no answer.
    async fn promote_at(&self, leader: MemberId, id: MemberId) -> Result<Vec<etcdserverpb::Member>, Error> {
        let asked = async { if leader == 0 { None } else { Some(self.0.peers.promote(leader, id).await) } };
        Err(match self.while_leading(leader, asked).await.flatten() {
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

    /// Makes a learner a voter if it has caught up and has been connected to this leader for a while. False if it is not ready.
    ///
    /// # Errors
    /// When this member does not lead, and as [`Handle::promote`].
    pub async fn promote_if_ready(&self, id: MemberId) -> Result<bool, Error> {
        if !self.is_healthy(id) {
            return Ok(false);
        }
        match self.try_promotion(id).await {
            Ok(_) => {
                metrics::promoted(None);
                Ok(true)
            }
            Err(Error::Unavailable(Unavailable::LearnerNotReady)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Does it as the leader. Each try counts, also those that other members ask for.
    async fn promote_here(&self, id: MemberId) -> Result<Vec<etcdserverpb::Member>, Error> {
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
        let is_allowed = !self.0.settings.strict_reconfig_check || self.view().roster().can_take_voter();
        let change =
            is_allowed.then(|| encoded_change(request, Kind::ConfChangeAddNode, id, roster::promotion_to_json(id)));
        let started = Instant::now();
        let ticket = self.ask(request, Input::Promote(Promotion { request, member: id, change }))?;
        let answer = tokio::time::timeout(self.0.settings.request_timeout, ticket.answer()).await;
        match self.outcome(answer, started)? {
            Reply::Members(reply) => Ok(reply.members),
            other => Err(unexpected("a promotion", &other)),
        }
    }
}

fn encoded_change(request: RequestId, kind: Kind, id: MemberId, context: Vec<u8>) -> Bytes {
    let change = raftpb::ConfChange { id: request, r#type: kind.into(), node_id: id, context: context.into() };
    change.encode_to_vec().into()
}

fn unexpected(what: &str, reply: &Reply) -> Error {
    Error::Other(format!("{what} was answered with {reply:?}"))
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
