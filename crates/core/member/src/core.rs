//! Core runs raft, queues the proposals and reads that wait for it, and decides which entries Store may apply.
//!
//! Core takes [`Input`]s and produces [`Outputs`]. It never executes a command, accesses a disk or reads a clock; a tick
//! is one heartbeat interval. Store receives no entry beyond min(commit, durable), so a member never acknowledges a
//! write that is not on its own disk (etcd #14370).

mod bounds;
mod changes;
mod compaction;
mod config;
mod dispatch;
pub(crate) mod entry;
mod exits;
mod forwarded;
mod health;
mod leases;
mod outputs;
mod pacer;
mod proposals;
mod reads;
mod rejection;
mod rollback;
mod second_leader;
mod sent;
mod status;

use crate::ids::{IdGenerator, Index, MemberId, ReadId, RequestId, Term};
use crate::limits;
use bytes::Bytes;
use changes::{Change, Changes, VoterChange};
use compaction::Compaction;
use raft::{AppendMark, ConfChange, ConfState, Message, MessageKind, Raft, Refused, Restored, Role, SnapshotOutcome};
use std::collections::VecDeque;
use std::time::Duration;

pub use bounds::Bounds;
pub use config::{Config, Timing};
pub use dispatch::Executor;
pub use entry::check_supported;
pub use exits::Process;
pub use outputs::{Apply, InvalidMessage, Outputs};
pub use proposals::Proposal;
pub use raft::Forwarder;
pub use rejection::Rejection;
pub use rollback::Rollback;
pub use status::{DoubtTime, ReceivedTransfer, Stall, Status, Transfer, TransferReason};

/// The ticks, including the current one, in which a new leader is expected to announce that it binds proposals to their
/// term.
const TERM_BINDING_TICKS: u64 = 2;

/// This many local proposals, or this many bytes with the forwarded ones, cost more than a round and do not wait.
const GATHERED_MAX: usize = 256;
const GATHERED_BYTES_MAX: usize = 512 << 10;

/// An input to Core.
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "most inputs are messages, and boxing each would cost more")]
pub enum Input {
    /// A heartbeat interval has passed.
    Tick,
    /// A heartbeat interval divided by [`raft::SUBTICKS_PER_TICK`] has passed. See [`Core::needs_subticks`].
    Subtick,
    /// The time of a monotonic clock. It only paces rounds, see [`Core::deadline`].
    Time(Duration),
    /// A message from another member.
    Message(Message),
    /// A proposal from a client or from Keeper.
    Propose(Proposal),
    /// A configuration change, encoded as raftpb.
    ProposeChange(RequestId, raft::EntryKind, Bytes),
    /// Make a learner a voter.
    Promote(Promotion),
    /// A linearizable read.
    Read(ReadId),
    /// A round that confirms this member as the leader, and is rejected as soon as it is not. It does not wait for
    /// Store. Instead, Keeper is first notified of the committed changes of leases. No heartbeat is needed if this member
    /// and the follower that has forwarded the request are a quorum.
    ConfirmLeader(ReadId, Option<Forwarder>),
    /// Log is durable up to this mark.
    Appended(AppendMark),
    /// The result of a fetch: its first entries, or none if they cannot be read.
    Fetched(raft::Fetch, Vec<raft::Entry>),
    /// Store has applied a batch.
    Applied(Applied),
    /// The revision log is durable up to this index, so the write-ahead log may release these entries.
    Synced(Index),
    /// A message to this member could not be sent.
    Unreachable(MemberId),
    /// This member's process seems to have exited. The report may be false.
    Down(MemberId),
    /// A stream from a peer is open.
    Up {
        /// The peer.
        from: MemberId,
        /// Its process, compared with that of the previous stream.
        process: Process,
    },
    /// A part of an append has arrived.
    Receiving,
    /// Lease requests that were forwarded to this member get no response.
    CannotForward(MemberId),
    /// The transfer of a snapshot has ended.
    SnapshotSent {
        /// The receiver.
        to: MemberId,
        /// Whether it has arrived.
        outcome: SnapshotOutcome,
    },
    /// Transfer leadership to this member.
    Transfer(MemberId),
    /// The member is about to shut down. A leader hands over.
    Resign,
    /// Become leader if possible, unless there is one. A leader can reach a starting member before this input.
    Campaign,
    /// The member is idle: send the deferred commit index to the followers.
    SendCommits,
    /// Whether a watch stream of this member expects its events at once. If none does, the leader may defer its commit
    /// index.
    Watched(bool),
    /// An operator lets this member, if it is in doubt, continue without the voters that are down.
    AcceptLoss,
    /// This member has answered that it has lost its data.
    DataLost(MemberId),
}

/// A request to promote a learner.
#[derive(Clone, Debug)]
pub struct Promotion {
    /// The id of the request that gets the response.
    pub request: RequestId,
    /// The learner.
    pub member: MemberId,
    /// The change, encoded as raftpb. `None` if too few voters have started to allow it.
    pub change: Option<Bytes>,
}

/// Store's report after it has applied a batch.
#[derive(Clone, Debug, Default)]
pub struct Applied {
    /// The last index of the batch.
    pub index: Index,
    /// The configuration changes of the batch, in order, one per configuration entry. A refused entry yields the empty
    /// change.
    pub changes: Vec<ConfChange>,
    /// The size of the data in use after the batch.
    pub data_bytes: u64,
}

/// The consensus component of a member.
pub struct Core {
    raft: Raft,
    config: Config,
    ticks: u64,
    now: Duration,
    pacer: pacer::Pacer,
    output: raft::Output,
    /// The configuration after the last applied change.
    conf_state: ConfState,
    leader: MemberId,
    /// The last term with a known leader, and the tick at which that leader became known.
    led_since: (Term, u64),
    leader_changes: u64,
    /// Whether the last leader was reported down, and none is known since.
    is_replacing: bool,
    applied: Index,
    dispatched: Index,
    proposals: proposals::ProposalQueue,
    sent: sent::Sent,
    superseded: Vec<RequestId>,
    forwarded: forwarded::ForwardedQueue,
    changes: Changes,
    reads: reads::Reads,
    compaction: Compaction,
    /// The sizes of the entries that Store has received but not applied.
    backlog: VecDeque<(Index, u64)>,
    backlog_bytes: u64,
    data_bytes: u64,
    synced: Index,
    batch: Vec<Bytes>,
    invalid_messages: Vec<InvalidMessage>,
    unwanted_snapshots: Vec<Index>,
    /// A deferred append that only updates the commit index.
    deferred: Option<raft::Append>,
    /// Whether there was a tick since the last [`Core::take`].
    ticked: bool,
    health: health::Health,
    exits: exits::Exits,
    leases: leases::Leases,
    rollback: rollback::Detector,
    second_leader: second_leader::Guard,
}

impl Core {
    /// Creates Core from the state that was recovered from the two logs.
    pub fn new(config: Config, restored: Restored) -> Core {
        let applied = restored.applied;
        let mut compaction = Compaction::after(restored.snapshot.index);
        for entry in restored.entries.iter().take_while(|entry| entry.index <= applied) {
            compaction.push(entry.data.len() as u64);
        }

        let sends_whole_log = !restored.entries.iter().any(entry::adds_replica);
        let settings = raft::Config { retain_ticks: config.retain_ticks(0), sends_whole_log, ..config.raft };
        let mut raft = Raft::new(settings, restored);
        // No watch stream is open yet.
        raft.allow_late_commits(true);
        let conf_state = raft.conf_state();
        Core {
            reads: reads::Reads::new(IdGenerator::new(config.raft.id, config.incarnation), config.read_retry_ticks),
            proposals: proposals::ProposalQueue::default(),
            sent: sent::Sent::default(),
            superseded: Vec::new(),
            forwarded: forwarded::ForwardedQueue::default(),
            changes: Changes::default(),
            conf_state,
            leader: MemberId::NONE,
            led_since: (Term(0), 0),
            leader_changes: 0,
            is_replacing: false,
            applied,
            dispatched: applied,
            compaction,
            backlog: VecDeque::new(),
            backlog_bytes: 0,
            data_bytes: 0,
            synced: applied,
            output: raft::Output::default(),
            batch: Vec::new(),
            invalid_messages: Vec::new(),
            unwanted_snapshots: Vec::new(),
            deferred: None,
            ticked: false,
            health: health::Health::new(&config),
            exits: exits::Exits::default(),
            leases: leases::Leases::default(),
            rollback: rollback::Detector::default(),
            second_leader: second_leader::Guard::default(),
            ticks: 0,
            now: Duration::ZERO,
            pacer: pacer::Pacer::default(),
            raft,
            config,
        }
    }

    /// Declares that the write-ahead log may have lost its end. See [`Raft::doubt_tail`]. Earlier runs have `waited`.
    pub(crate) fn doubt_tail(&mut self, torn: raft::TornTail, waited: Duration) {
        let left = self.config.torn_tail_timeout.saturating_sub(waited);
        // A limit of many years is none.
        let ticks = left.as_millis().div_ceil(self.config.tick_ms.into()).try_into().ok();
        self.raft.doubt_tail(raft::TornTail { ticks, ..torn });
    }

    /// How much of that wait is over. Whole seconds keep the status from changing at each tick.
    fn doubt_time(&self) -> DoubtTime {
        let Some(ticks) = self.raft.doubt_ticks_left() else { return DoubtTime::default() };

        let left = Duration::from_millis(self.config.tick_ms).saturating_mul(ticks);
        let limit = Some(self.config.torn_tail_timeout).filter(|limit| *limit != Duration::MAX).unwrap_or_default();
        let waited_seconds = limit.saturating_sub(left).as_secs();
        DoubtTime { waited_seconds, seconds_left: Some(limit.as_secs() - waited_seconds) }
    }

    /// Processes one input. [`Core::take`] returns the resulting work.
    pub fn step(&mut self, input: Input) {
        if let Input::Down(id) | Input::Up { from: id, process: Process::Other } = input {
            self.second_leader.forget(id);
        }

        match input {
            Input::Tick => self.tick(),
            Input::Subtick => self.raft.subtick(),
            Input::Time(now) => self.now = now,
            Input::Message(message) => self.receive(message),
            Input::Propose(proposal) => self.proposals.wait(proposal, self.ticks),
            Input::ProposeChange(request, kind, data) => {
                self.put_change(Change::Local { request, kind, data, as_leader: false });
            }
            Input::Promote(promotion) => {
                let request = promotion.request;
                if let Err(why) = self.promote(promotion) {
                    self.proposals.reject(request, why);
                }
            }
            Input::Read(id) => self.reads.push(id, self.ticks),
            Input::ConfirmLeader(id, forwarder) => self.reads.push_as_leader(id, forwarder, self.ticks),
            Input::Appended(mark) => {
                self.health.appended(mark);
                self.raft.appended(mark);
            }
            Input::Fetched(fetch, entries) => self.raft.fetched(fetch, entries),
            Input::Applied(applied) => self.applied(applied),
            Input::Synced(index) => {
                assert!(index >= self.synced, "Store's durable position decreased: {} then {index}", self.synced);
                self.synced = index;
            }
            Input::Unreachable(id) => self.raft.report_unreachable(id),
            Input::Down(id) => self.exits.down(&mut self.raft, id, &self.conf_state.voters, self.ticks, &self.config),
            Input::Up { from, process } => self.exits.up(&self.raft, from, process, self.ticks, &self.config),
            Input::Receiving => self.health.receiving(),
            Input::CannotForward(id) if id == self.leader => self.health.cannot_forward(),
            Input::CannotForward(_) => {}
            Input::SnapshotSent { to, outcome } => self.raft.report_snapshot(to, outcome),
            Input::Transfer(to) => self.health.start_transfer(&mut self.raft, to, TransferReason::Requested),
            Input::Resign => self.health.resign(&mut self.raft, |id| self.exits.is_down(id)),
            Input::Campaign if self.raft.leader_id() == MemberId::NONE => self.raft.campaign(),
            Input::Campaign => {}
            Input::SendCommits => self.raft.flush_commits(),
            Input::Watched(is_watched) => self.raft.allow_late_commits(!is_watched),
            Input::AcceptLoss => self.raft.accept_loss(),
            Input::DataLost(id) => self.raft.excuse_voter(id),
        }
    }

    /// Handles a message from a peer. Raft rejects messages that are malformed, contradictory or misaddressed, so a
    /// peer cannot crash this member with them.
    fn receive(&mut self, message: Message) {
        if !self.health.receive(&message, &self.raft, &self.conf_state.voters) {
            return;
        }
        if self.second_leader.drops(&message, &self.raft, self.ticks * self.config.tick_ms) {
            return;
        }

        if message.kind == MessageKind::Prop && self.raft.role() == Role::Leader {
            if !self.forwarded.has_capacity(&message, &self.config.bounds) {
                self.propose_forwarded();
            }
            return self.forwarded.put(message, self.ticks, &self.config.bounds);
        }

        self.accept(message);
    }

    /// Handles a message that need not wait for the next round.
    fn accept(&mut self, message: Message) {
        let has_entries = matches!(message.kind, MessageKind::App | MessageKind::Prop) && !message.entries.is_empty();
        if has_entries && self.is_behind() {
            // Drop the message as if the network had lost it. A leader resends entries, and a forwarded proposal times
            // out.
            return;
        }

        let changes = message.entries.iter().any(|entry| entry.kind.is_change());
        if message.kind == MessageKind::Prop && changes && self.raft.role() == Role::Leader {
            return self.put_change(Change::Forwarded(Box::new(message)));
        }

        self.step_raft(message);
    }

    /// Passes a message to raft.
    fn step_raft(&mut self, message: Message) {
        let Message { from, kind, term, .. } = message;
        let snapshot = message.snapshot.as_ref().map(|snapshot| snapshot.meta.index);

        let stepped = self.raft.step(message);
        self.unwanted_snapshots.extend(snapshot.filter(|&index| index != self.raft.restoring()));
        if kind == MessageKind::Heartbeat {
            self.rollback.heartbeat(&self.raft, (from, term), stepped, self.config.raft.election_ticks);
        }

        let Err(why) = stepped else { return };
        // These rejections are normal when the membership or the leader changes.
        let is_expected = matches!(why, Refused::Proposal(_) | Refused::UnknownPeer);
        if !is_expected && self.invalid_messages.len() < limits::INVALID_REPORTS_MAX {
            self.invalid_messages.push(InvalidMessage { from, kind, why });
        }
    }

    /// Moves all ready work into `outputs`. Call it once after a series of [`Core::step`] calls, because batches are
    /// formed here.
    pub fn take(&mut self, outputs: &mut Outputs) {
        // This comes first, so that a round started for a new leader is not mistaken for one of the previous leader.
        self.update_leader();

        self.pacer.finish(self.now, self.finished());
        if self.proposals_deadline().is_none() {
            self.propose_waiting(outputs);
        }
        self.pacer.begin(self.now, self.raft.commit(), self.raft.last_index());

        let before = outputs.reads.len();
        self.reads.confirm_forwarded(&self.raft, &mut outputs.reads);
        self.reads.start(&mut self.raft, self.ticks, self.now);

        self.raft.take(&mut self.output);
        let raft::Output { messages, appends, committed, restore, reads, fetches, .. } = &mut self.output;
        outputs.fetches.append(fetches);
        self.health.send(messages);
        self.health.appending(appends);
        outputs.messages.append(messages);

        defer_commits(&mut self.deferred, appends, &mut outputs.appends);
        if std::mem::take(&mut self.ticked) {
            // On an idle member, no later write would carry the deferred commit index.
            outputs.appends.extend(self.deferred.take());
            self.compaction.tick();
        }

        for ready in reads.drain(..) {
            self.reads.confirmed(&ready.context, ready.index, &mut outputs.reads);
        }

        // A leader that lags must not revoke a lease that has been revoked and granted again.
        if self.raft.role() == Role::Leader && (outputs.reads.len() > before || self.health.is_lagging()) {
            self.leases.examine(&self.raft, self.applied);
        }
        self.leases.set_pace(self.health.pace);
        outputs.notices.append(&mut self.leases.notices);

        if let Some(snapshot) = restore.take() {
            let meta = snapshot.meta;
            assert!(
                meta.index > self.dispatched,
                "the snapshot at {} is not after the last entry passed to Store ({})",
                meta.index,
                self.dispatched
            );
            self.dispatched = meta.index;
            self.conf_state = meta.conf_state.clone();
            self.sent.replaced(meta.term);
            self.compaction = Compaction::after(meta.index);
            outputs.applies.push(Apply::Restore(meta));
        }

        let entries: Vec<raft::Entry> = std::mem::take(committed);
        self.dispatch_entries(entries, outputs);

        self.reads.release(self.applied, &mut outputs.reads);
        outputs.failed_reads.append(&mut self.reads.failed);

        // An entry may leave the write-ahead log only when it is durable in Store.
        let positions = (self.synced.min(self.applied), self.applied);
        let release = self.compaction.compact(&mut self.raft, &self.config, positions, self.data_bytes);
        outputs.release = release.or(outputs.release);

        outputs.rejected.append(&mut self.proposals.rejected);
        outputs.superseded.append(&mut self.superseded);
        outputs.invalid_messages.append(&mut self.invalid_messages);
        outputs.unwanted_snapshots.append(&mut self.unwanted_snapshots);
    }

    /// Returns the current status.
    pub fn status(&self) -> Status {
        let id = self.raft.id();
        let [log_wait, store_wait] = self.health.waits();
        Status {
            id,
            leader: self.raft.leader_id(),
            leader_is_silent: self.raft.leader_is_silent(),
            is_replacing_leader: self.raft.is_replacing_leader(),
            role: self.raft.role(),
            is_learner: self.conf_state.learners.contains(&id),
            term: self.raft.term(),
            commit: self.raft.commit(),
            applied: self.applied,
            leader_changes: self.leader_changes,
            lost_rounds: self.reads.lost,
            held: self.proposals.waiting(),
            held_bytes: self.proposals.waiting_bytes(),
            is_lagging: self.health.is_lagging(),
            stall: self.health.stall,
            log_wait,
            store_wait,
            silent_peers: self.health.silent_peers(&self.raft),
            late_peers: self.health.late_peers(&self.raft),
            down_peers: self.exits.down_peers(),
            transfer: self.health.transfer,
            received_transfer: self.health.received_transfer,
            lease_extension: self.leases.extension,
            doubt: self.raft.doubt(),
            doubt_time: self.doubt_time(),
            awaited_voters: self.raft.awaited_voters(),
        }
    }

    /// The evidence that this member lacks entries which it has acknowledged. The driver asks before each
    /// [`Core::take`]. If there is any, it writes the marker (`boot::rollback::mark`) and halts the member.
    pub fn rollback(&self) -> Option<Rollback> {
        self.rollback.found
    }

    /// Whether confirmed reads, renewals, superseded proposals or the end of a round wait for Store to apply entries.
    pub fn waits_for_applied(&self) -> bool {
        self.reads.wait_for_applied()
            || self.sent.wait_for_applied()
            || self.leases.wait_for_applied()
            || (self.raft.role() == Role::Leader && self.pacer.has_round())
    }

    /// Whether some followers have not been sent the commit index. The driver must then step [`Input::SendCommits`]
    /// unless another input arrives soon.
    pub fn has_unsent_commits(&self) -> bool {
        self.raft.has_deferred_commits()
    }

    /// While proposals or reads gather behind a round, the time at which the driver must step [`Input::Time`].
    pub fn deadline(&self) -> Option<Duration> {
        self.proposals_deadline().into_iter().chain(self.reads.deadline).min()
    }

    fn proposals_deadline(&self) -> Option<Duration> {
        let bounds = self.config.bounds;
        let bytes = self.proposals.waiting_bytes() + self.forwarded.bytes();
        let may_grow = self.proposals.waiting() < GATHERED_MAX.min(bounds.held)
            && (1..GATHERED_BYTES_MAX.min(bounds.held_bytes)).contains(&bytes);
        self.pacer.holds_until(self.now).filter(|_| may_grow && self.may_propose())
    }

    /// Whether a fast election is in progress. The driver must then step [`Input::Subtick`] in addition to the ticks.
    pub fn needs_subticks(&self) -> bool {
        self.raft.needs_subticks()
    }

    /// Returns raft's own, more detailed status.
    pub fn raft_status(&self) -> raft::Status {
        self.raft.status()
    }

    /// The term of an entry that is still in memory.
    pub fn term_at(&self, index: Index) -> Option<Term> {
        self.raft.term_of(index)
    }

    /// The configuration as applied.
    pub fn conf_state(&self) -> &ConfState {
        &self.conf_state
    }

    fn tick(&mut self) {
        self.ticks += 1;
        self.raft.tick();
        // A follower gives up a silent leader when it campaigns. The clients of a replica need the same sign.
        if self.raft.leader_is_silent() && self.raft.id().has_replica_mark() {
            self.raft.forget_leader();
        }
        self.rollback.tick(&self.raft);
        self.update_leader();
        self.health.tick(&mut self.raft, &self.conf_state.voters, self.applied, self.dispatched);
        self.exits.tick(self.ticks, &self.config);
        self.proposals.expire(self.ticks, self.config.hold_ticks);
        self.sent.expire(self.ticks, self.config.hold_ticks);
        self.forwarded.expire(self.ticks, self.config.hold_ticks);
        for (request, why) in self.changes.expire(self.ticks, self.config.hold_ticks) {
            self.proposals.reject(request, why);
        }
        self.reads.tick(self.ticks, self.config.hold_ticks);
        self.ticked = true;
    }

    /// Only the leader knows a learner's progress. As in etcd, a learner is ready when it has 90 % of the leader's log.
    fn promote(&mut self, promotion: Promotion) -> Result<(), Rejection> {
        let status = self.raft.status();
        if status.role != Role::Leader {
            return Err(Rejection::NotLeader);
        }
        let learner = status.peers.get(&promotion.member).ok_or(Rejection::NoSuchMember)?;
        if learner.matched.0.saturating_mul(10) < status.durable.0.saturating_mul(9) {
            return Err(Rejection::LearnerNotReady);
        }
        let data = promotion.change.ok_or(Rejection::TooFewStarted)?;
        let (request, kind) = (promotion.request, raft::EntryKind::ConfChange);
        self.put_change(Change::Local { request, kind, data, as_leader: true });
        Ok(())
    }

    fn put_change(&mut self, change: Change) {
        let is_blocked = self.raft.role() == Role::Leader && !self.raft.takes_change();
        if let Some((request, why)) = self.changes.put(change, self.ticks, is_blocked, &self.config.bounds) {
            self.proposals.reject(request, why);
        }
    }

    /// Proposes queued configuration changes while none is in progress.
    fn propose_changes(&mut self) {
        while !self.changes.is_empty() && self.may_propose() {
            let leads = self.raft.role() == Role::Leader;
            if leads && !self.raft.takes_change() {
                return;
            }
            let status = self.raft.status();
            let is_checked = leads && self.config.checks_changes;
            match self.changes.next(|voter_change| !is_checked || keeps_majority(&status, voter_change)) {
                Some(Change::Local { request, as_leader: true, .. }) if !leads => {
                    self.proposals.reject(request, Rejection::NotLeader);
                }
                Some(Change::Local { request, kind, data, .. }) => match self.raft.propose_change(kind, data) {
                    Ok(()) => self.record_sent([request].into_iter()),
                    Err(_) => self.proposals.reject(request, Rejection::TooMany),
                },
                Some(Change::Forwarded(message)) => self.step_raft(*message),
                None => return,
            }
        }
    }

    fn applied(&mut self, applied: Applied) {
        assert!(applied.index >= self.applied, "applied went back: {} then {}", self.applied, applied.index);
        assert!(
            applied.index <= self.dispatched,
            "applied {} was never passed to Store ({})",
            applied.index,
            self.dispatched
        );

        self.applied = applied.index;
        self.data_bytes = applied.data_bytes;
        self.raft.set_retain_ticks(self.config.retain_ticks(self.data_bytes));

        while let Some((_, size)) = self.backlog.pop_front_if(|(index, _)| *index <= applied.index) {
            self.backlog_bytes -= size;
        }

        for change in applied.changes {
            self.conf_state = self.raft.apply_change(change);
        }
        self.raft.applied(applied.index);
        self.leases.applied(applied.index);
        self.sent.applied(applied.index, &mut self.superseded);
    }

    /// Records proposals that raft has just accepted.
    fn record_sent(&mut self, ids: impl Iterator<Item = RequestId>) {
        if let Some(term) = self.raft.binding_term() {
            let last = (self.raft.role() == Role::Leader).then(|| self.raft.last_index());
            self.sent.record(term, self.ticks, last, ids);
        }
    }

    /// The last entry whose round has ended on this member. A follower's part is its write, so that its proposals travel
    /// with the acknowledgement.
    fn finished(&self) -> Index {
        if self.raft.role() == Role::Leader { self.applied } else { self.raft.durable_index() }
    }

    fn propose_forwarded(&mut self) {
        while self.raft.leader_id() != MemberId::NONE
            && !self.raft.is_transferring()
            && let Some(message) = self.forwarded.next()
        {
            self.accept(message);
        }
    }

    /// Proposes the queued proposals, or rejects them.
    fn propose_waiting(&mut self, outputs: &mut Outputs) {
        self.propose_forwarded();
        self.propose_changes();

        if self.proposals.is_empty() {
            return;
        }
        if self.raft.commit().saturating_since(self.applied) > limits::APPLY_BACKLOG_MAX || self.is_behind() {
            self.proposals.reject_all(Rejection::TooMany);
            return;
        }

        // Keep the proposals for the next leader.
        if !self.may_propose() {
            self.proposals.hold(self.config.bounds.held, self.config.bounds.held_bytes);
            return;
        }

        let leads = (self.raft.role() == Role::Leader).then_some(self.raft.term());
        // Split the proposals into messages within the peers' size limit.
        while self.proposals.take_batch(leads, self.config.raft.message_bytes_max, &mut self.batch) {
            if self.raft.propose(std::mem::take(&mut self.batch)).is_err() {
                // There is too much uncommitted data.
                outputs.rejected.append(&mut self.proposals.dropped());
                self.proposals.reject_all(Rejection::TooMany);
                return;
            }

            let mut ids = self.proposals.proposed();
            self.record_sent(ids.drain(..));
            self.proposals.reuse(ids);
        }
    }

    /// Whether Store's backlog exceeds its limit.
    fn is_behind(&self) -> bool {
        self.backlog_bytes > self.config.backlog_bytes_max
    }

    fn update_leader(&mut self) {
        if self.raft.role() != Role::Leader {
            self.reads.follow();
        }

        let leader = self.raft.leader_id();
        if leader != self.leader {
            if leader != MemberId::NONE {
                // A leader that was falsely reported down has not changed.
                self.leader_changes += u64::from(!self.is_replacing || self.led_since.0 != self.raft.term());
                self.reads.leader_changed();
            }
            self.leader = leader;
        }

        if leader != MemberId::NONE && self.led_since.0 != self.raft.term() {
            self.led_since = (self.raft.term(), self.ticks);
            self.health.begin_term(self.raft.term());
            self.pacer.reset(self.raft.last_index());
        }

        self.is_replacing = self.raft.is_replacing_leader();
        self.leases.track_leader(&self.raft, self.conf_state.voters.len(), self.ticks, &self.config);
    }

    /// Whether proposals can be appended or forwarded now. A new leader's first entries may arrive before the heartbeat
    /// that announces that it binds proposals to their term. Proposals wait briefly for that heartbeat, so that they
    /// can be retried if this leader fails too.
    fn may_propose(&self) -> bool {
        let is_new = self.ticks - self.led_since.1 < TERM_BINDING_TICKS;
        let awaits_binding = is_new && self.raft.binding_term().is_none();
        self.raft.leader_id() != MemberId::NONE && !self.raft.is_transferring() && !awaits_binding
    }

    /// Passes committed entries to Store, in batches of bounded size.
    fn dispatch_entries(&mut self, entries: Vec<raft::Entry>, outputs: &mut Outputs) {
        let Some(last) = entries.last().map(|entry| entry.index) else { return };
        assert!(last <= self.raft.commit(), "Store receives only committed entries");
        assert!(last <= self.raft.durable_index(), "Store receives only entries that are durable on this member");

        let bounds = self.config.bounds;
        let mut batch = Vec::with_capacity(entries.len().min(bounds.apply_batch));
        let mut bytes = 0;
        for entry in entries {
            assert_eq!(entry.index, self.dispatched + 1, "entries are passed to Store once and in order");
            self.dispatched = entry.index;
            self.sent.dispatched(entry.index, entry.term);
            if entry::adds_replica(&entry) {
                self.raft.stop_sending_whole_log();
            }

            let size = entry.data.len() as u64;
            self.compaction.push(size);
            self.health.committed(size);
            self.backlog.push_back((entry.index, size));
            self.backlog_bytes += size;

            bytes += entry.data.len();
            batch.push(entry::store_entry(entry));
            if batch.len() == bounds.apply_batch || bytes >= bounds.apply_batch_bytes {
                outputs.applies.push(Apply::Entries(std::mem::take(&mut batch)));
                bytes = 0;
            }
        }

        if !batch.is_empty() {
            outputs.applies.push(Apply::Entries(batch));
        }
    }
}

/// Whether the active voters are still a majority after the change. This is etcd's rule for a healthy cluster.
fn keeps_majority(status: &raft::Status, voter_change: VoterChange) -> bool {
    let is_active = |id: MemberId| id == status.id || status.peers.get(&id).is_some_and(|peer| peer.recent_active);
    let voters: Vec<MemberId> = status.peers.iter().filter(|(_, peer)| !peer.learner).map(|(id, _)| *id).collect();
    let active =
        |without: Option<MemberId>| voters.iter().filter(|id| Some(**id) != without && is_active(**id)).count();
    match voter_change {
        VoterChange::Nothing => true,
        VoterChange::Adds(id) => {
            voters.len() == 1 || active(None) + usize::from(is_active(id)) > voters.len().div_ceil(2)
        }
        VoterChange::Removes(id) if !voters.contains(&id) => true,
        VoterChange::Removes(id) => active(Some(id)) > (voters.len() - 1) / 2,
    }
}

/// Moves appends to `out`, but defers one that only updates the commit index until the next write. A lost commit index
/// is recoverable, and a separate write costs two thread switches per put.
fn defer_commits(deferred: &mut Option<raft::Append>, appends: &mut Vec<raft::Append>, out: &mut Vec<raft::Append>) {
    for append in appends.drain(..) {
        if append.entries.is_empty() && append.snapshot.is_none() && !append.must_sync {
            *deferred = Some(append);
        } else {
            out.extend(deferred.take());
            out.push(append);
        }
    }
}
