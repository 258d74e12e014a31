//! Proposes commands: checks the space, waits for the client's turn, submits the entry and waits for its result.

use super::{DISK_FULL_TIMEOUT, Error, Handle, Unavailable, v2_expiry};
use crate::metrics;
use crate::run::waiters::{ProposalAnswer, Ticket};
use crate::shares::Length;
use crate::shares::write_cost;
use fair::{Flow, Grant, Scheduler};
use member::core::{Input, Proposal, Rejection};
use member::ids::{MemberId, RequestId};
use prost::Message;
use proto::etcdserverpb::{AlarmRequest, InternalRaftRequest};
use std::pin::pin;
use std::time::{Duration, Instant};
use store::auth::Caller;
use store::{Alarm, AlarmKind, Refusal, Reply};
use telemetry::audit;
use tokio::time::error::Elapsed;
use tokio::time::timeout_at;

/// The pause before a proposal is submitted again that did not fit into a queue of Core.
const BACKLOG_PAUSE: Duration = Duration::from_millis(20);
/// The interval at which a delayed request checks that the member applies entries.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// The work of a put, which needs no View.
const PUT_WORK: usize = 4;
/// The work that [`Handle::turn`] assumes.
const FEW_COMMANDS_WORK: usize = 4 * PUT_WORK;

/// The most records of a reply that are read on the thread of its request, and their size.
const INLINE_RECORDS_MAX: usize = 256;
const INLINE_READ_BYTES_MAX: usize = 1 << 20;

/// What a client expects in response to a proposal.
#[derive(Clone, Copy)]
pub enum Response {
    /// A reply with all its KeyValues. It is short.
    Short,
    /// A reply of about this many bytes. The caller has reserved them, and calls [`Handle::read_reply`].
    Long(usize),
}

/// The client of a proposal.
#[derive(Clone, Copy)]
pub struct Origin<'a> {
    /// The user for the header of the entry.
    pub caller: &'a Caller,
    /// The flow that the proposal counts against.
    pub flow: &'a Flow,
}

/// The permission to submit a proposal.
pub(super) struct Turn {
    grant: Option<Grant>,
    /// The start of the request timeout.
    started: Instant,
}

impl Turn {
    /// For the member's own proposals, and for changes of the membership.
    pub(super) fn unscheduled() -> Turn {
        Turn { grant: None, started: Instant::now() }
    }
}

impl Handle {
    /// Proposes a command of the member itself, and waits until this member has applied it.
    ///
    /// The command is encoded before the future is created. `InternalRaftRequest` has a field for every kind of
    /// request, and would make the future expensive to move.
    ///
    /// # Errors
    /// [`Error::Refused`] if the command is refused. [`Error::Unavailable`] on a temporary failure; the command may
    /// then still take effect later.
    pub fn propose(&self, request: InternalRaftRequest) -> impl Future<Output = Result<Reply, Error>> + Send + '_ {
        self.propose_in_turn(request, None, Response::Short)
    }

    /// Inlined, because each call copies the command.
    #[inline(always)]
    fn propose_in_turn(
        &self,
        request: InternalRaftRequest,
        flow: Option<Flow>,
        response: Response,
    ) -> impl Future<Output = Result<Reply, Error>> + Send + '_ {
        let cost = store::request_cost_bytes(&request);
        let work = if request.put.is_some() { PUT_WORK } else { self.0.view.load().command_work(&request) };
        let is_maintenance = request.compaction.is_some() || request.alarm.is_some();
        let scheduler = if is_maintenance { &self.shares().maintenance } else { &self.shares().writes };
        let prepared = self.prepare(request);

        async move {
            let prepared = prepared?;
            if cost > 0 {
                self.check_space(cost, prepared.data.len()).await?;
            }

            let pending = metrics::Pending::begin(&prepared.data);
            let response_bytes = if let Response::Long(bytes) = response { bytes } else { 0 };
            let work = write_cost(work, prepared.data.len(), response_bytes);
            let turn = match flow.as_ref().map(|flow| (flow, scheduler.try_acquire(flow, work))) {
                None => Ok(Turn::unscheduled()),
                Some((_, grant @ Some(_))) => Ok(Turn { grant, started: Instant::now() }),
                Some((flow, None)) => {
                    // Other writes may fill the quota or the disk during the wait, so the space is checked again.
                    let delayed = async {
                        let turn = self.wait_for_turn(scheduler, flow, work).await?;
                        self.check_space_again(cost, prepared.data.len()).await.map(|()| turn)
                    };
                    Box::pin(delayed).await
                }
            };

            let outcome = match turn {
                Ok(turn) => self.wait_for(prepared, turn).await,
                Err(error) => Err(error),
            };
            match outcome {
                // A request that Store refuses is still a successful proposal.
                Ok(_) | Err(Error::Refused(_)) => pending.applied(),
                Err(Error::Unavailable(Unavailable::TooManyRequests | Unavailable::Stopped)) => pending.withdrawn(),
                Err(Error::Unavailable(_) | Error::Other(_)) => drop(pending),
            }

            if let (Err(Error::Refused(Refusal::NoSpace)), Some(quota)) = (&outcome, self.0.settings.quota_bytes) {
                // Either an alarm is active, or the quota was reached after the check above.
                let view = self.view();
                if !view.alarms().any(AlarmKind::NO_SPACE) && view.size_in_use_bytes() + cost >= quota {
                    Box::pin(self.raise_no_space(quota, cost)).await?;
                }
            }

            match (outcome, response) {
                (Ok(reply @ Reply::Unread(..)), Response::Short) => {
                    Box::pin(self.read_reply(&flow.unwrap_or_default(), &mut None, reply)).await
                }
                (outcome, _) => outcome,
            }
        }
    }

    /// Reads the KeyValues that a reply lacks: on this thread if they are few and cached, otherwise on another one.
    ///
    /// # Errors
    /// If a record is unreadable. The member then halts.
    pub async fn read_reply(&self, flow: &Flow, reservation: &mut Option<Grant>, reply: Reply) -> Result<Reply, Error> {
        let Reply::Unread(_, unread) = &reply else { return Ok(reply) };

        let is_long = unread.count() > INLINE_RECORDS_MAX || unread.size_bytes() > INLINE_READ_BYTES_MAX;
        let read =
            self.shares().read_records(flow, Length::long_if(is_long), reservation, move || reply.clone().read()).await;
        read.map_err(|fault| self.fail(fault))
    }

    /// Proposes a command in the turn and the name of a client. The future is boxed, because its size would otherwise be
    /// added to every enclosing future.
    ///
    /// # Errors
    /// As [`Handle::propose`].
    #[inline]
    pub fn propose_as<'a>(
        &'a self,
        Origin { caller, flow }: Origin<'_>,
        mut request: InternalRaftRequest,
        response: Response,
    ) -> impl Future<Output = Result<Reply, Error>> + Send + use<'a> {
        request.header = Some(caller.header());
        Box::pin(self.propose_in_turn(request, Some(flow.clone()), response))
    }

    /// Like [`Handle::propose_as`], for a request that must not wait for a full disk.
    ///
    /// # Errors
    /// Also if the disk stays full and the command has no quota cost, such as a deletion.
    #[inline]
    pub fn propose_for_client<'a>(
        &'a self,
        origin: Origin<'_>,
        request: InternalRaftRequest,
        response: Response,
    ) -> impl Future<Output = Result<Reply, Error>> + Send + use<'a> {
        // Commands with a cost wait in `propose`.
        let would_wait = self.is_full() && store::request_cost_bytes(&request) == 0;
        let waiting_bytes = would_wait.then(|| request.encoded_len());
        let proposed = self.propose_as(origin, request, response);

        async move {
            if let Some(bytes) = waiting_bytes {
                Box::pin(self.wait_for_space(bytes)).await?;
            }
            proposed.await
        }
    }

    /// Waits up to a second for disk space, then refuses the command. `bytes` is its encoded size. It does not refuse
    /// immediately, because space may become free soon and etcd's client retries without a pause. Internal requests
    /// without a quota cost skip this check and wait for the disk.
    ///
    /// # Errors
    /// If the disk stays full. Fails immediately if the waiting commands exceed their size limit.
    async fn wait_for_space(&self, bytes: usize) -> Result<(), Error> {
        let _queued = self.0.fatal.queue(bytes).ok_or(Unavailable::DiskFull)?;
        let space = tokio::time::timeout(DISK_FULL_TIMEOUT, self.0.fatal.until_space());
        space.await.map_err(|_| Unavailable::DiskFull.into())
    }

    #[inline]
    fn prepare(&self, mut request: InternalRaftRequest) -> Result<Proposal, Error> {
        v2_expiry::check(&request, || self.view())?;

        let has_flag = request.lease_grant.is_some()
            || (request.cluster_member_attr_set.is_some() && self.view().lineage().is_native());
        if let Some(grant) = &mut request.lease_grant {
            grant.ttl = grant.ttl.max(store::Settings::lease_seconds_min_for(self.0.settings.election_timeout));
        }

        let mut proposal = Proposal::new(self.next_id(), request, None);
        if has_flag {
            proposal.data = store::with_flag(&proposal.data);
        }

        if proposal.data.len() > self.0.settings.max_request_bytes {
            return Err(Refusal::RequestTooLarge.into());
        }
        Ok(proposal)
    }

    /// Waits for a client's turn for a few short commands of `bytes` in all, which then go through [`Handle::propose`].
    /// This is for work that cannot be cancelled once it has begun.
    ///
    /// # Errors
    /// If this member stops, or applies nothing for the request timeout.
    pub async fn turn(&self, flow: &Flow, bytes: usize) -> Result<Option<Grant>, Error> {
        let writes = &self.shares().writes;
        let cost = write_cost(FEW_COMMANDS_WORK, bytes, 0);
        match writes.try_acquire(flow, cost) {
            None => Ok(Box::pin(self.wait_for_turn(writes, flow, cost)).await?.grant),
            grant => Ok(grant),
        }
    }

    /// The wait counts towards the request timeout only while this member applies nothing.
    async fn wait_for_turn(&self, scheduler: &Scheduler, flow: &Flow, cost: usize) -> Result<Turn, Error> {
        let mut granted = pin!(async {
            let grant = scheduler.acquire(flow, cost).await;
            if !self.has_leader() && !self.is_stopping() {
                // Core would hold the proposal beyond the timeout of its request.
                let _stopped = self.status_changes().wait_for(|status| status.leader != MemberId::NONE).await.is_err();
            }
            grant
        });

        let timeout = self.0.settings.request_timeout;
        let applied = || self.0.view.load().applied();
        let mut started = Instant::now();
        let mut seen = applied();
        loop {
            let check = (started + timeout).min(Instant::now() + PROGRESS_INTERVAL);
            let grant = timeout_at(check.into(), &mut granted).await.ok();
            if seen < applied() {
                started = Instant::now();
                seen = applied();
            }

            if self.is_stopping() {
                return Err(Unavailable::Stopped.into());
            } else if started.elapsed() >= timeout {
                return Err(self.timed_out(started).into());
            } else if grant.is_some() {
                return Ok(Turn { grant, started });
            }
        }
    }

    async fn wait_for(&self, proposal: Proposal, turn: Turn) -> Result<Reply, Error> {
        let retained = self.0.retry_buffer.retain(&proposal);
        let retry = || retained.as_ref().map(|retained| Input::Propose(retained.proposal.clone()));
        self.submit_and_wait(proposal.id, Input::Propose(proposal), turn, retry).await
    }

    /// Submits a proposal with this id to Core and waits for its outcome. If it was [lost in a leader
    /// change](Rejection::Superseded) or a queue was full, the input from `retry` is submitted, if there is one. The
    /// proposal takes effect at most once.
    pub(super) async fn submit_and_wait(
        &self,
        id: RequestId,
        first: Input,
        Turn { mut grant, started }: Turn,
        retry: impl Fn() -> Option<Input>,
    ) -> Result<Reply, Error> {
        let _traced = traces::proposal::Proposal::begin(id);
        let deadline = started + self.0.settings.request_timeout;

        let mut input = first;
        loop {
            let ticket = self.submit(id, input, grant.take())?;
            let reason = match timeout_at(deadline.into(), ticket.answer(&mut grant)).await {
                Ok(Some(Err(Rejection::Superseded))) => Unavailable::TimeoutLeaderFailed,
                Ok(Some(Err(Rejection::TooMany))) if Instant::now() + PROGRESS_INTERVAL < deadline => {
                    Unavailable::TooManyRequests
                }
                answer => return self.outcome(answer, started),
            };

            if reason == Unavailable::TooManyRequests {
                Box::pin(tokio::time::sleep(BACKLOG_PAUSE)).await;
            }
            input = retry().ok_or(reason)?;
        }
    }

    /// Registers a waiter for `id` and submits the input to Core.
    pub(super) fn submit(&self, id: RequestId, input: Input, grant: Option<Grant>) -> Result<Ticket, Error> {
        if self.is_stopping() {
            return Err(Unavailable::Stopped.into());
        }

        let entry = self.0.settings.audit.as_ref().and_then(|_| audit::current());
        entry.iter().for_each(|entry| entry.set_outcome(None));

        // The waiter is registered first. On an idle member, the result can arrive before `request` returns.
        let ticket = self.0.waiters.proposals.register(id, grant, Instant::now(), entry);
        if self.0.inbox.request(input).is_err() {
            self.0.waiters.proposals.answer(id, Err(Rejection::TooMany));
        }
        Ok(ticket)
    }

    /// Converts a waiter's result or timeout into the result for the client.
    pub(super) fn outcome(
        &self,
        answer: Result<Option<ProposalAnswer>, Elapsed>,
        started: Instant,
    ) -> Result<Reply, Error> {
        match answer {
            Ok(Some(Ok(outcome))) => Ok(outcome?),
            Ok(Some(Err(Rejection::TooMany))) => Err(Unavailable::TooManyRequests.into()),
            Ok(Some(Err(Rejection::NotLeader | Rejection::Superseded))) => Err(Unavailable::NotLeader.into()),
            Ok(Some(Err(Rejection::NoSuchMember))) => Err(Refusal::MemberNotFound.into()),
            Ok(Some(Err(Rejection::LearnerNotReady))) => Err(Unavailable::LearnerNotReady.into()),
            Ok(Some(Err(Rejection::TooFewStarted))) => Err(Refusal::MemberNotEnoughStarted.into()),
            Ok(Some(Err(_))) | Err(_) => Err(self.timed_out(started).into()),
            Ok(None) => Err(Unavailable::Stopped.into()),
        }
    }

    /// Refuses a write that grows the database if it exceeds the quota or the disk is full. A full disk affects only
    /// this member, so clients can fail over to another one.
    async fn check_space(&self, cost: u64, bytes: usize) -> Result<(), Error> {
        if self.is_full() {
            Box::pin(self.wait_for_space(bytes)).await?;
        }

        let Some(quota) = self.0.settings.quota_bytes else { return Ok(()) };
        if self.0.view.load().size_in_use_bytes() + cost < quota {
            return Ok(());
        }

        // Raise the alarm again if it was disarmed while the quota is still exceeded.
        let alarm = Alarm { member: self.0.settings.member_id, kind: AlarmKind::NO_SPACE };
        let is_raised = self.view().alarms().iter().any(|raised| raised == alarm);
        if !is_raised {
            Box::pin(self.raise_no_space(quota, cost)).await?;
        }
        Err(Refusal::NoSpace.into())
    }

    /// The check after a delay. It also keeps a txn out of the log that [would now diverge](store::View::would_diverge).
    async fn check_space_again(&self, cost: u64, bytes: usize) -> Result<(), Error> {
        let has_alarm = || self.0.view.load().alarms().any(AlarmKind::NO_SPACE);
        if cost == 0 {
            return Ok(());
        }

        self.check_space(cost, bytes).await?;

        if has_alarm() {
            // The alarm may have been disarmed through another member.
            Box::pin(self.linearizable()).await?;
        }
        if has_alarm() { Err(Refusal::NoSpace.into()) } else { Ok(()) }
    }

    /// Raises this member's NOSPACE alarm, unless another request is already doing so.
    async fn raise_no_space(&self, quota: u64, cost: u64) -> Result<(), Error> {
        if let Ok(_raising) = self.0.raising_alarm.try_lock()
            && self.may_raise_no_space(cost).await
        {
            let alarm = AlarmRequest { action: 1, member_id: self.0.settings.member_id.0, alarm: 1 };
            let raise = InternalRaftRequest { alarm: Some(alarm), ..InternalRaftRequest::default() };
            self.record_over_quota(cost);
            tracing::warn!(quota_size_bytes = quota, "message exceeded backend quota; raising alarm");
            // The client is refused even if raising the alarm fails.
            match audit::unrecorded(self.wait_for(self.prepare(raise)?, Turn::unscheduled())).await {
                Ok(_) => tracing::warn!(
                    "quota-bytes" = quota,
                    "the database has reached its quota; raised the NOSPACE alarm"
                ),
                Err(error) => tracing::warn!("quota-bytes" = quota, %error, "cannot raise the NOSPACE alarm"),
            }
        }
        Ok(())
    }
}
