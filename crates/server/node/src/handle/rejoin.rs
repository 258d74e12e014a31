//! Executes the decisions of [`member::rejoin`] about another member that has lost its data.

use super::{Error, Handle};
use member::ids::MemberId;
use member::rejoin::{self, Change, Decision, Leader, Refusal, Request};
use peer::RejoinError;
use std::time::Instant;
use store::AlarmKind;

/// The decisions for one request: remove, add, answer.
const DECISIONS_MAX: usize = 3;

impl Handle {
    /// As the leader, replaces the requester if necessary. Returns the id under which it may join.
    pub(crate) async fn rejoin(&self, request: Request) -> Result<MemberId, RejoinError> {
        self.check_leads()?;
        let mut last = self.0.last_replacement.lock().await;
        for _ in 0..DECISIONS_MAX {
            let read = self.unless_leader_changes(self.0.settings.member_id, self.linearizable()).await;
            self.check_leads()?;
            read.and_then(Result::ok).ok_or(Refusal::NoQuorum)?;
            let change = match self.decide(&request, *last)? {
                Decision::Join(id) => return Ok(id),
                Decision::Propose(change) => change,
            };
            if let Change::Remove { old, successor } = &change {
                *last = Some(Instant::now());
                tracing::warn!(
                    "removed-member-id" = %old.hex(),
                    "added-member-id" = %successor.id.hex(),
                    "peer-urls" = ?successor.peer_urls,
                    "replacing a member that has lost its data"
                );
            }
            match self.propose_replacement(&change).await {
                // A refusal means that another change came first.
                Ok(()) | Err(Error::Refused(_)) => {}
                Err(error) => return Err(RejoinError::Failed(error.to_string())),
            }
        }
        Err(Refusal::Outdated.into())
    }

    fn check_leads(&self) -> Result<(), RejoinError> {
        match self.status().leader {
            MemberId::NONE => Err(RejoinError::NoLeader),
            leader if leader == self.0.settings.member_id => Ok(()),
            leader => Err(RejoinError::NotLeader(leader.0)),
        }
    }

    fn decide(&self, request: &Request, last: Option<Instant>) -> Result<Decision, Refusal> {
        let (view, settings) = (self.view(), &self.0.settings);
        let is_connected = |&id: &MemberId| id == settings.member_id || self.0.peers.active_since(id).is_some();
        let leader = Leader {
            is_enabled: settings.auto_rejoin,
            connected: view.roster().members().map(|member| member.id).filter(is_connected).collect(),
            is_corrupt: view.alarms().any(AlarmKind::CORRUPT),
            learners_max: self.learners_max(),
            is_too_soon: last.is_some_and(|last| last.elapsed() < settings.auto_rejoin_interval),
        };
        rejoin::decide(view.roster(), &leader, request)
    }

    /// Counts a replacement towards the rate limit, which then also holds after a change of leader.
    pub(crate) async fn record_replacement(&self) {
        *self.0.last_replacement.lock().await = Some(Instant::now());
    }

    /// Adds the successor of a removed member, if that is still due.
    pub(crate) async fn add_successor(&self) -> Result<(), Error> {
        self.linearizable().await?;
        let Some(change) = rejoin::addition(self.view().roster(), self.learners_max()) else { return Ok(()) };
        self.propose_replacement(&change).await
    }

    async fn propose_replacement(&self, change: &Change) -> Result<(), Error> {
        self.propose_change(|id| change.encode(id)).await?;
        match change {
            Change::Remove { old, successor } => self.audit_own_action(
                "Cluster.MemberRemove",
                &[("member", &old.hex()), ("successor", &successor.id.hex())],
            ),
            Change::Add(new, _) => self.audit_own_action(
                "Cluster.MemberAdd",
                &[("member", &new.id.hex()), ("peer_urls", &new.peer_urls.join(","))],
            ),
        }
        Ok(())
    }
}
