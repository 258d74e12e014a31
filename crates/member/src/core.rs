//! Core decides: raft, the proposals and reads that wait for it, and what may
//! be handed on.
//!
//! Core takes [`Input`]s and gives [`Outputs`]. It never looks inside a
//! command, never touches a disk and knows no clock: a tick is a heartbeat
//! interval. What goes to Store never exceeds min(commit, durable): nobody
//! answers for what its own disk does not hold (etcd #14370).

mod aside;
mod bounds;
mod changes;
mod config;
mod dispatch;
pub(crate) mod entry;
mod proposals;
mod reads;
mod rejection;
mod sent;

use crate::ids::{IdMaker, Index, MemberId, ReadId, RequestId, Term};
use crate::limits;
use bytes::Bytes;
use changes::{Alters, Change, Changes};
use raft::{AppendMark, ConfChange, ConfState, Message, MessageKind, Raft, Refused, Restored, Role, SnapshotMeta};
use std::collections::VecDeque;

pub use bounds::Bounds;
pub use config::{Config, Timing};
pub use dispatch::Executor;
pub use entry::understood;
pub use proposals::Proposal;
pub use rejection::TurnedBack;

/// Ticks, the present one included, in which a new leader shall say whether it keeps to the terms of proposals.
const BINDS_WITHIN: u64 = 2;

/// Without progress of its log for this part of an election timeout, a leader's disk is taken to hang.
const STUCK_SHARE: u64 = 5;

/// What Core may be told.
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "messages are most of what comes; a box for each would cost more")]
pub enum Input {
    /// A heartbeat interval has passed.
    Tick,
    /// From another member.
    Message(Message),
    /// From a client, or from Keeper.
    Propose(Proposal),
    /// A configuration change, encoded as raftpb.
    ProposeChange(RequestId, raft::EntryKind, Bytes),
    /// Make a learner a voter.
    Promote(Promotion),
    /// A linearizable read wants to know how far it must wait.
    Read(ReadId),
    /// The same, by who needs this member to lead: turned back as soon as it does not.
    ReadAsLeader(ReadId),
    /// Log is durable up to this mark.
    Appended(AppendMark),
    /// Store has applied up to here.
    Applied(Applied),
    /// Store's own log is durable up to here, so ours may forget.
    Synced(Index),
    /// A message to this member could not be sent.
    Unreachable(MemberId),
    /// A snapshot to this member has been sent, or has failed.
    SnapshotSent(MemberId, bool),
    /// Hand leadership over.
    Transfer(MemberId),
    /// Become leader if possible.
    Campaign,
    /// Nothing else has come for a moment: others shall hear of commits that
    /// were put off.
    TellCommits,
}

/// A learner that shall vote.
#[derive(Clone, Debug)]
pub struct Promotion {
    /// The id of the request that gets the answer.
    pub request: RequestId,
    /// The learner.
    pub member: MemberId,
    /// The change, encoded as raftpb; none if too few voters have started for it.
    pub change: Option<Bytes>,
}

/// What Store says after a batch.
#[derive(Clone, Debug, Default)]
pub struct Applied {
    /// The last index of the batch.
    pub index: Index,
    /// Configuration changes in it, in order: every conf-change entry has one,
    /// a refused one is the empty change.
    pub changes: Vec<ConfChange>,
}

/// One job for Store, in order.
#[derive(Debug)]
pub enum Apply {
    /// Committed entries.
    Entries(Vec<store::Entry>),
    /// Replace everything by the snapshot file of this position.
    Restore(SnapshotMeta),
}

/// A message that no correct member sends, and why it was not taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Strange {
    /// Who sent it, as it says.
    pub from: MemberId,
    /// What it was.
    pub kind: MessageKind,
    /// What is wrong with it.
    pub why: Refused,
}

/// Work that Core gives away; cleared by the driver after each round.
#[derive(Debug, Default)]
pub struct Outputs {
    /// To other members, may go at once.
    pub messages: Vec<Message>,
    /// To Log, in order.
    pub appends: Vec<raft::Append>,
    /// To Store, in order.
    pub applies: Vec<Apply>,
    /// Reads that may be answered from the present View.
    pub reads: Vec<ReadId>,
    /// Reads that failed.
    pub failed_reads: Vec<(ReadId, TurnedBack)>,
    /// Proposals that were not proposed.
    pub turned_back: Vec<(RequestId, TurnedBack)>,
    /// Proposals of which those that still have no answer are [overtaken](TurnedBack::Overtaken).
    pub overtaken: Vec<RequestId>,
    /// Log may forget entries up to here.
    pub release: Option<Index>,
    /// Messages worth a word to the operator.
    pub strange: Vec<Strange>,
    /// Positions of snapshots that came and were not taken: their files are of
    /// no use, one receipt of each.
    pub unwanted_snapshots: Vec<Index>,
}

impl Outputs {
    /// Nothing to hand on.
    pub fn is_empty(&self) -> bool {
        // As in every driver: one more is missed here.
        let Outputs {
            messages,
            appends,
            applies,
            reads,
            failed_reads,
            turned_back,
            overtaken,
            release,
            strange,
            unwanted_snapshots,
        } = self;
        messages.is_empty()
            && appends.is_empty()
            && applies.is_empty()
            && reads.is_empty()
            && failed_reads.is_empty()
            && turned_back.is_empty()
            && overtaken.is_empty()
            && release.is_none()
            && strange.is_empty()
            && unwanted_snapshots.is_empty()
    }
}

/// Copied numbers that others see.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// This member.
    pub id: MemberId,
    /// Who leads; 0 if nobody is known to.
    pub leader: MemberId,
    /// It is known, and has said nothing for longer than any voter would wait.
    pub leader_is_silent: bool,
    /// What this member is.
    pub role: Role,
    /// Whether it only learns.
    pub is_learner: bool,
    /// The present term.
    pub term: Term,
    /// Highest committed index.
    pub commit: Index,
    /// Highest applied index.
    pub applied: Index,
    /// Times another leader has been seen.
    pub leader_changes: u64,
    /// Read rounds that ended with the leader that was asked.
    pub lost_rounds: u64,
    /// Proposals waiting for a leader.
    pub held: usize,
    /// Bytes of them.
    pub held_bytes: usize,
}

impl Status {
    /// The current term, if this member is the leader. The lease driver must be notified when this changes.
    pub fn leader_term(&self) -> Option<Term> {
        (self.role == Role::Leader).then_some(self.term)
    }
}

/// The decider of one member.
pub struct Core {
    raft: Raft,
    config: Config,
    ticks: u64,
    output: raft::Output,
    /// Configuration as of each applied change; peers and status read it.
    conf_state: ConfState,
    leader: MemberId,
    /// The last term in which a leader was known, and the tick in which it was first heard of.
    led_since: (Term, u64),
    leader_changes: u64,
    applied: Index,
    handed: Index,
    proposals: proposals::Held,
    sent: sent::Sent,
    overtaken: Vec<RequestId>,
    aside: aside::Aside,
    changes: Changes,
    reads: reads::Reads,
    /// Sizes of entries that are handed on, to bound the tail in memory.
    tail: VecDeque<(Index, u64)>,
    tail_bytes: u64,
    /// Sizes of entries that Store has and has not applied.
    backlog: VecDeque<(Index, u64)>,
    backlog_bytes: u64,
    compacted: Index,
    synced: Index,
    batch: Vec<Bytes>,
    strange: Vec<Strange>,
    unwanted_snapshots: Vec<Index>,
    /// A commit that the log need not hurry to write.
    deferred: Option<raft::Append>,
    /// A tick has come since the last take.
    ticked: bool,
    /// How far the log was durable, and since which tick it is no further.
    stuck: (Index, u64),
    /// The tick at which this member last began to hand over because of that.
    handed_over: u64,
}

impl Core {
    /// A member as its two logs left it.
    pub fn new(config: Config, restored: Restored) -> Core {
        let applied = restored.applied;
        let compacted = restored.snapshot.index;
        let mut tail = VecDeque::new();
        let mut tail_bytes = 0;
        for entry in restored.entries.iter().take_while(|entry| entry.index <= applied) {
            tail_bytes += entry.data.len() as u64;
            tail.push_back((entry.index, entry.data.len() as u64));
        }
        let raft = Raft::new(config.raft, restored);
        let conf_state = raft.conf_state();
        Core {
            reads: reads::Reads::new(IdMaker::new(config.raft.id, config.birth), config.read_retry_ticks),
            proposals: proposals::Held::default(),
            sent: sent::Sent::default(),
            overtaken: Vec::new(),
            aside: aside::Aside::default(),
            changes: Changes::default(),
            conf_state,
            leader: 0,
            led_since: (0, 0),
            leader_changes: 0,
            applied,
            handed: applied,
            tail,
            tail_bytes,
            backlog: VecDeque::new(),
            backlog_bytes: 0,
            compacted,
            synced: applied,
            output: raft::Output::default(),
            batch: Vec::new(),
            strange: Vec::new(),
            unwanted_snapshots: Vec::new(),
            deferred: None,
            ticked: false,
            stuck: (0, 0),
            handed_over: 0,
            ticks: 0,
            raft,
            config,
        }
    }

    /// Takes one input. What it causes comes out of [`Core::take`].
    pub fn step(&mut self, input: Input) {
        match input {
            Input::Tick => self.tick(),
            Input::Message(message) => self.hear(message),
            Input::Propose(proposal) => self.proposals.wait(proposal, self.ticks),
            Input::ProposeChange(request, kind, data) => {
                self.put_change(Change::Own { request, kind, data, as_leader: false });
            }
            Input::Promote(promotion) => {
                let request = promotion.request;
                if let Err(why) = self.promote(promotion) {
                    self.proposals.turn_back(request, why);
                }
            }
            Input::Read(id) => self.reads.ask(id, self.ticks),
            Input::ReadAsLeader(id) => self.reads.ask_as_leader(id, self.ticks),
            Input::Appended(mark) => self.raft.appended(mark),
            Input::Applied(applied) => self.applied(applied),
            Input::Synced(index) => {
                assert!(index >= self.synced, "Store's durable position went back: {} then {index}", self.synced);
                self.synced = index;
            }
            Input::Unreachable(id) => self.raft.report_unreachable(id),
            Input::SnapshotSent(id, ok) => self.raft.report_snapshot(id, ok),
            Input::Transfer(to) => self.raft.transfer_leader(to),
            Input::Campaign => self.raft.campaign(),
            Input::TellCommits => self.raft.tell_commits(),
        }
    }

    /// What raft refuses is malformed, contradicts what is known or is not for
    /// us; a peer cannot make this member stop by sending it.
    fn hear(&mut self, message: Message) {
        let brings_entries =
            matches!(message.kind, MessageKind::App | MessageKind::Prop) && !message.entries.is_empty();
        if brings_entries && self.is_behind() {
            // As if the network had lost it: a leader sends it again, whoever proposed is told that time is up.
            return;
        }
        if message.kind == MessageKind::Prop && self.raft.is_transferring() {
            return self.aside.put(message, self.ticks, &self.config.bounds);
        }
        let changes = message.entries.iter().any(|entry| entry.kind.is_change());
        if message.kind == MessageKind::Prop && changes && self.raft.role() == Role::Leader {
            return self.put_change(Change::Passed(Box::new(message)));
        }
        self.hand_in(message);
    }

    /// Gives a message to raft.
    fn hand_in(&mut self, message: Message) {
        let (from, kind) = (message.from, message.kind);
        let snapshot = message.snapshot.as_ref().map(|snapshot| snapshot.meta.index);
        let stepped = self.raft.step(message);
        self.unwanted_snapshots.extend(snapshot.filter(|&index| index != self.raft.restoring()));
        let Err(why) = stepped else { return };
        // Members that come and go, and leaders that change, explain these.
        let is_usual = matches!(why, Refused::Proposal(_) | Refused::UnknownPeer);
        if !is_usual && self.strange.len() < limits::REFUSED_TOLD_MAX {
            self.strange.push(Strange { from, kind, why });
        }
    }

    /// Moves all that is ready into `outputs`. Call once after a run of
    /// [`Core::step`]: batching happens here.
    pub fn take(&mut self, outputs: &mut Outputs) {
        // First, so that reads which waited for a leader go to the one that has
        // just appeared and are not taken for rounds of the one before.
        self.notice_leader();
        self.propose_waiting(outputs);
        self.reads.start(&mut self.raft, self.ticks);
        self.raft.take(&mut self.output);
        let raft::Output { messages, appends, committed, restore, reads, .. } = &mut self.output;
        outputs.messages.append(messages);
        defer_commits(&mut self.deferred, appends, &mut outputs.appends);
        if std::mem::take(&mut self.ticked) {
            outputs.appends.extend(self.deferred.take());
        }
        for ready in reads.drain(..) {
            self.reads.confirmed(&ready.context, ready.index);
        }
        if let Some(snapshot) = restore.take() {
            let meta = snapshot.meta;
            assert!(
                meta.index > self.handed,
                "a snapshot at {} behind what was handed on ({})",
                meta.index,
                self.handed
            );
            self.handed = meta.index;
            self.conf_state = meta.conf_state.clone();
            self.sent.replaced(meta.term);
            self.compacted = meta.index;
            self.tail.clear();
            self.tail_bytes = 0;
            outputs.applies.push(Apply::Restore(meta));
        }
        let entries: Vec<raft::Entry> = std::mem::take(committed);
        self.hand_on(entries, outputs);
        self.reads.release(self.applied, &mut outputs.reads);
        outputs.failed_reads.append(&mut self.reads.failed);
        self.compact(outputs);
        outputs.turned_back.append(&mut self.proposals.turned_back);
        outputs.overtaken.append(&mut self.overtaken);
        outputs.strange.append(&mut self.strange);
        outputs.unwanted_snapshots.append(&mut self.unwanted_snapshots);
    }

    /// Numbers for others to see.
    pub fn status(&self) -> Status {
        let id = self.raft.id();
        Status {
            id,
            leader: self.raft.leader_id(),
            leader_is_silent: self.raft.leader_is_silent(),
            role: self.raft.role(),
            is_learner: self.conf_state.learners.contains(&id),
            term: self.raft.term(),
            commit: self.raft.commit(),
            applied: self.applied,
            leader_changes: self.leader_changes,
            lost_rounds: self.reads.lost,
            held: self.proposals.waiting(),
            held_bytes: self.proposals.waiting_bytes(),
        }
    }

    /// Whether reads are confirmed, or proposals overtaken, and wait only for Store to apply.
    pub fn waits_for_applied(&self) -> bool {
        self.reads.wait_for_applied() || self.sent.wait_for_applied()
    }

    /// Whether others have not heard of a commit yet: [`Input::TellCommits`] is
    /// due if nothing else comes soon.
    pub fn owes_commits(&self) -> bool {
        self.raft.owes_commits()
    }

    /// raft's own, longer status.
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
        self.hand_over_if_stuck();
        self.proposals.expire(self.ticks, self.config.hold_ticks);
        self.sent.expire(self.ticks, self.config.hold_ticks);
        self.aside.expire(self.ticks, self.config.hold_ticks);
        for (request, why) in self.changes.expire(self.ticks, self.config.hold_ticks) {
            self.proposals.turn_back(request, why);
        }
        self.reads.tick(self.ticks, self.config.hold_ticks);
        self.ticked = true;
    }

    /// A leader whose own disk makes no progress can answer nobody, and holds
    /// all that it is sent. After an election timeout of that it hands over to
    /// the member that has most.
    fn hand_over_if_stuck(&mut self) {
        if self.raft.role() != Role::Leader {
            self.stuck = (0, self.ticks);
            return;
        }
        let status = self.raft.status();
        if status.durable == status.last || status.durable != self.stuck.0 {
            self.stuck = (status.durable, self.ticks);
            return;
        }
        if self.ticks - self.stuck.1.max(self.handed_over) < u64::from(self.config.raft.election_ticks) {
            return;
        }
        // Raft resets `recent_active` once per election timeout. If no peer is active, the next tick tries again: after
        // another timeout it would be reset again.
        let heir = status.peers.iter().filter(|(id, peer)| **id != status.id && !peer.learner && peer.recent_active);
        if let Some((&heir, _)) = heir.max_by_key(|(_, peer)| peer.matched) {
            self.raft.transfer_leader(heir);
            self.handed_over = self.ticks;
        }
    }

    /// Whether this leader's disk makes no progress, so that it can answer nobody.
    fn is_stuck(&self) -> bool {
        let patience = u64::from(self.config.raft.election_ticks) / STUCK_SHARE;
        self.ticks - self.stuck.1 >= patience.max(2)
    }

    /// Only the leader knows what a learner has. It is ready with nine tenths of what the leader has, as with etcd.
    fn promote(&mut self, promotion: Promotion) -> Result<(), TurnedBack> {
        let status = self.raft.status();
        if status.role != Role::Leader {
            return Err(TurnedBack::NotLeader);
        }
        let learner = status.peers.get(&promotion.member).ok_or(TurnedBack::NoSuchMember)?;
        if learner.matched.saturating_mul(10) < status.durable.saturating_mul(9) {
            return Err(TurnedBack::LearnerNotReady);
        }
        let data = promotion.change.ok_or(TurnedBack::TooFewStarted)?;
        let (request, kind) = (promotion.request, raft::EntryKind::ConfChange);
        self.put_change(Change::Own { request, kind, data, as_leader: true });
        Ok(())
    }

    fn put_change(&mut self, change: Change) {
        let is_late = self.raft.role() == Role::Leader && !self.raft.takes_change();
        if let Some((request, why)) = self.changes.put(change, self.ticks, is_late, &self.config.bounds) {
            self.proposals.turn_back(request, why);
        }
    }

    /// Proposes changes of the configuration, as far as none is in progress.
    fn propose_changes(&mut self) {
        while !self.changes.is_empty() && self.may_propose() {
            let leads = self.raft.role() == Role::Leader;
            if leads && !self.raft.takes_change() {
                return;
            }
            let status = self.raft.status();
            let is_checked = leads && self.config.checks_changes;
            match self.changes.next(|alters| !is_checked || keeps_majority(&status, alters)) {
                Some(Change::Own { request, as_leader: true, .. }) if !leads => {
                    self.proposals.turn_back(request, TurnedBack::NotLeader);
                }
                Some(Change::Own { request, kind, data, .. }) => match self.raft.propose_change(kind, data) {
                    Ok(()) => self.note_sent([request].into_iter()),
                    Err(_) => self.proposals.turn_back(request, TurnedBack::TooMany),
                },
                Some(Change::Passed(message)) => self.hand_in(*message),
                None => return,
            }
        }
    }

    fn applied(&mut self, applied: Applied) {
        assert!(applied.index >= self.applied, "applied went back: {} then {}", self.applied, applied.index);
        assert!(applied.index <= self.handed, "applied {} was never handed on ({})", applied.index, self.handed);
        self.applied = applied.index;
        while let Some((_, size)) = self.backlog.pop_front_if(|(index, _)| *index <= applied.index) {
            self.backlog_bytes -= size;
        }
        for change in applied.changes {
            self.conf_state = self.raft.apply_change(change);
        }
        self.raft.applied(applied.index);
        self.sent.applied(applied.index, &mut self.overtaken);
    }

    /// Raft has just taken these.
    fn note_sent(&mut self, ids: impl Iterator<Item = RequestId>) {
        if let Some(term) = self.raft.binding_term() {
            let last = (self.raft.role() == Role::Leader).then(|| self.raft.last_index());
            self.sent.note(term, self.ticks, last, ids);
        }
    }

    /// Proposes what waits, or says why not.
    fn propose_waiting(&mut self, outputs: &mut Outputs) {
        while self.raft.leader_id() != 0
            && !self.raft.is_transferring()
            && let Some(message) = self.aside.next()
        {
            self.hear(message);
        }
        self.propose_changes();
        if self.proposals.is_empty() {
            return;
        }
        if self.raft.commit().saturating_sub(self.applied) > limits::APPLY_BACKLOG_MAX || self.is_behind() {
            self.proposals.refuse_all(TurnedBack::TooMany);
            return;
        }
        // Soon somebody leads, and that is who is to have them.
        if !self.may_propose() {
            self.proposals.hold(self.config.bounds.held, self.config.bounds.held_bytes);
            return;
        }
        // A leader that cannot answer renewals must not revoke leases.
        let counts = self.raft.role() == Role::Leader && !self.is_stuck();
        let leads = counts.then_some(self.raft.term());
        // In messages of a size that a peer takes.
        while self.proposals.take_some(leads, self.config.raft.message_bytes_max, &mut self.batch) {
            if self.raft.propose(std::mem::take(&mut self.batch)).is_err() {
                // Too much is uncommitted.
                outputs.turned_back.append(&mut self.proposals.dropped());
                self.proposals.refuse_all(TurnedBack::TooMany);
                return;
            }
            let mut ids = self.proposals.proposed();
            self.note_sent(ids.drain(..));
            self.proposals.reuse(ids);
        }
    }

    /// Whether Store has so much to do that it must not get more.
    fn is_behind(&self) -> bool {
        self.backlog_bytes > self.config.backlog_bytes_max
    }

    fn notice_leader(&mut self) {
        if self.raft.role() != Role::Leader {
            self.reads.follow();
        }
        let leader = self.raft.leader_id();
        if leader != self.leader {
            if leader != 0 {
                self.leader_changes += 1;
                self.reads.leader_changed();
            }
            self.leader = leader;
        }
        if leader != 0 && self.led_since.0 != self.raft.term() {
            self.led_since = (self.raft.term(), self.ticks);
        }
    }

    /// Whether proposals can go into the log now, here or through the leader. A new leader's first entries may come before the
    /// heartbeat that says that it keeps to their terms: what waits so long can be proposed again if that leader fails too.
    fn may_propose(&self) -> bool {
        let is_new = self.ticks - self.led_since.1 < BINDS_WITHIN;
        let awaits_word = is_new && self.raft.binding_term().is_none();
        self.raft.leader_id() != 0 && !self.raft.is_transferring() && !awaits_word
    }

    fn hand_on(&mut self, entries: Vec<raft::Entry>, outputs: &mut Outputs) {
        if entries.is_empty() {
            return;
        }
        let bounds = self.config.bounds;
        let mut batch = Vec::with_capacity(entries.len().min(bounds.apply_batch));
        let mut bytes = 0;
        for entry in entries {
            assert_eq!(entry.index, self.handed + 1, "entries are handed on once and in order");
            self.handed = entry.index;
            self.sent.handed(entry.index, entry.term);
            let size = entry.data.len() as u64;
            self.tail.push_back((entry.index, size));
            self.tail_bytes += size;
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

    /// Forgets entries that Store holds durably and that are more than
    /// `catch_up_entries` (or too many bytes) behind.
    fn compact(&mut self, outputs: &mut Outputs) {
        let durable = self.synced.min(self.applied);
        let mut target = durable.min(self.applied.saturating_sub(self.config.catch_up_entries));
        if self.tail_bytes > self.config.bounds.tail_bytes {
            target = target.max(self.within_bytes(durable));
        }
        // Forgetting is cheap per entry but not per call: let some gather.
        let step = (self.config.catch_up_entries / 8).clamp(1, 512);
        if target < self.compacted + step {
            return;
        }
        while self.tail.front().is_some_and(|&(index, _)| index <= target) {
            let (_, size) = self.tail.pop_front().expect("there is a front");
            self.tail_bytes -= size;
        }
        self.raft.compact(target);
        self.compacted = target;
        outputs.release = Some(target);
    }

    /// The lowest index to forget, up to `durable`, so that the rest of the
    /// tail fits its bytes.
    fn within_bytes(&self, durable: Index) -> Index {
        let mut bytes = self.tail_bytes;
        let mut target = 0;
        for &(index, size) in &self.tail {
            if bytes <= self.config.bounds.tail_bytes || index > durable {
                break;
            }
            bytes -= size;
            target = index;
        }
        target
    }
}

/// Whether the voters that answer this leader are a majority after the change too: etcd's rule for healthy members.
fn keeps_majority(status: &raft::Status, alters: Alters) -> bool {
    let answers = |id: MemberId| id == status.id || status.peers.get(&id).is_some_and(|peer| peer.recent_active);
    let voters: Vec<MemberId> = status.peers.iter().filter(|(_, peer)| !peer.learner).map(|(id, _)| *id).collect();
    let active = |without: Option<MemberId>| voters.iter().filter(|id| Some(**id) != without && answers(**id)).count();
    match alters {
        Alters::Nothing => true,
        Alters::Adds(id) => voters.len() == 1 || active(None) + usize::from(answers(id)) > voters.len().div_ceil(2),
        Alters::Removes(id) if !voters.contains(&id) => true,
        Alters::Removes(id) => active(Some(id)) > (voters.len() - 1) / 2,
    }
}

/// Passes appends on, but keeps one that says only how far is committed for
/// the next that says more: a lost commit is found again, and a write of its
/// own costs two hand-offs for every put.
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
