//! Raft consensus as a pure state machine.
//!
//! A [`Raft`] is the consensus state of one member. Messages, ticks and log positions go in through its methods, and
//! [`Raft::take`] returns the resulting work. It does no IO, reads no clock, takes its randomness from a seed, and
//! never decodes an entry.
//!
//! ```text
//!     tick ─┐                             ┌─▶ messages   to peers, may be lost
//!     step ─┤      ┌────────────────┐     ├─▶ appends    to the Log  ──┐
//!  propose ─┼─────▶│      Raft      │─take┼─▶ committed  to the Store ─┼─┐
//!     read ─┤      └────────────────┘     ├─▶ restore    to the Store ─┤ │
//!           │        ▲            ▲       └─▶ reads, soft              │ │
//!           │        │ appended ◀─┼─────────────── a mark, durable ────┘ │
//!           │        └─ applied ◀─┴─────────────── an index, applied ────┘
//! ```
//!
//! It implements the protocol of etcd's raft (v3.7) with the same messages and fields, so both can share a cluster.
//! Storage is always asynchronous: a leader sends entries to its peers and to its own Log in parallel, and counts its
//! own copy when the Log reports it durable.
//!
//! Asserted invariants:
//!
//! * applied ≤ emitted ≤ min(commit, durable), and commit ≤ last.
//! * Term and commit never decrease; a committed entry is never replaced.
//! * Acknowledgements, votes and vote requests are sent only after the state that they reflect is durable. (etcd
//!   sends vote requests earlier. Waiting prevents a member that crashes in between from campaigning twice in one
//!   term and creating two different entries with equal index and term.)
//! * An entry counts as durable only while no write in flight could change it (see `writes`).
//!
//! The files: `message` (protocol types), `tail` (the log in memory), `retained` (older entries for peers that catch
//! up), `writes` (writes in flight), `voters` and `quorum` (configurations and majorities), `role` (per-role state),
//! `election`, `fast_election` (when the leader is reported down), `replication` (leader), `follower`, `change`
//! (membership), `progress` (one peer as the leader sees it), `read` and `confirmation` (linearizable reads), `step`
//! (validation and dispatch of messages), `contradiction` (protocol violations), `doubt` (a log that may have lost its
//! end), `lost_vote` (and its term with it), `fingerprint` (for the model checker), `compaction`, `error`, `output`,
//! `status`.

mod change;
mod compaction;
mod confirmation;
mod contradiction;
mod doubt;
mod dropped;
mod election;
mod error;
mod fast_election;
mod fingerprint;
mod follower;
mod lost_vote;
mod message;
mod output;
mod progress;
mod quorum;
mod read;
mod replication;
mod retained;
mod role;
mod status;
mod step;
mod tail;
mod voters;
mod writes;

use std::collections::VecDeque;

use bytes::Bytes;

pub use doubt::TornTail;
pub use error::{Contradiction, DropReason, ProposeError, Refused};
pub use fast_election::SUBTICKS_PER_TICK;
pub use ids::{Index, MemberId, Term};
pub use message::{
    CAMPAIGN_TRANSFER, ConfState, Entry, EntryKind, HardState, Message, MessageKind, Snapshot, SnapshotMeta,
    UnknownNumber,
};
pub use output::{Append, AppendMark, Output, ReadReady, SoftState};
pub use progress::{SnapshotOutcome, Stream};
pub use read::{Forwarder, READS_WAITING_MAX};
pub use retained::Fetch;
pub use role::{Doubt, Role};
pub use status::{PeerStatus, Status};
pub use voters::{ChangeError, ChangeKind, ConfChange, Transition};

use read::{Contexts, ReadRequest};
use role::{FastElection, Inquiry, State};
use tail::Tail;
use voters::Voters;
use writes::Writes;

/// The fixed settings of a member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Config {
    /// This member. Not zero, and not one of the two highest ids, which etcd reserves.
    pub id: MemberId,
    /// The minimum election timeout, in ticks. The actual timeout is drawn from `election_ticks..2 * election_ticks`.
    pub election_ticks: u32,
    /// Ticks between heartbeats. Less than `election_ticks`.
    pub heartbeat_ticks: u32,
    /// Encoded bytes of entries in one append message, unless a single entry is larger.
    pub message_bytes_max: usize,
    /// Append messages sent to one peer and not yet acknowledged.
    pub inflight_messages_max: usize,
    /// Payload bytes in those messages. The last message may exceed the limit.
    pub inflight_bytes_max: usize,
    /// Payload bytes that a leader may append beyond what it has applied. A single proposal may exceed the limit.
    pub uncommitted_bytes_max: usize,
    /// Check that an election could be won before increasing the term.
    pub pre_vote: bool,
    /// A leader without an active quorum steps down, and vote requests are ignored while a leader is active.
    pub check_quorum: bool,
    /// Defers messages that only advance the commit index, until the next entries, a heartbeat or
    /// [`Raft::flush_commits`]. That applies only to a member that [allows it](Raft::allow_late_commits), and whose
    /// proposals and reads do not wait for the index. Nothing is deferred while the leader's own disk lags.
    pub lazy_commits: bool,
    /// Ticks for which a leader retains compacted entries for a peer that makes no progress. Zero retains none, so the
    /// driver never gets a [`Fetch`].
    pub retain_ticks: u32,
    /// Whether a member with an empty log may get all entries from the first. Otherwise it gets a snapshot.
    pub sends_whole_log: bool,
    /// The seed for election timeouts.
    pub seed: u64,
}

impl Config {
    /// etcd's defaults for member `id`: 10 election ticks, 1 heartbeat tick, 1 MiB per message and 512 messages in
    /// flight.
    pub fn new(id: MemberId, seed: u64) -> Config {
        Config {
            id,
            election_ticks: 10,
            heartbeat_ticks: 1,
            message_bytes_max: 1024 * 1024,
            inflight_messages_max: 512,
            inflight_bytes_max: 512 * 1024 * 1024,
            uncommitted_bytes_max: usize::MAX,
            pre_vote: true,
            check_quorum: true,
            lazy_commits: false,
            retain_ticks: 0,
            sends_whole_log: true,
            seed,
        }
    }

    fn check(&self) {
        assert!(self.id != MemberId::NONE, "a member's id is not zero");
        assert!(self.id < MemberId(u64::MAX - 1), "the two highest ids are reserved");
        assert!(self.heartbeat_ticks > 0, "heartbeats need at least one tick");
        assert!(self.election_ticks > self.heartbeat_ticks, "an election must take longer than a heartbeat");
        assert!(self.inflight_messages_max > 0, "at least one message must be allowed in flight");
        assert!(self.inflight_bytes_max >= self.message_bytes_max, "one message must be allowed in flight");
    }
}

/// The state read from disk at startup. The caller has validated it; inconsistencies fail an assertion.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Restored {
    /// The last hard state written. Its commit index may lag behind `applied`.
    pub hard_state: HardState,
    /// The position just before the first entry, and the configuration **at `applied`**.
    pub snapshot: SnapshotMeta,
    /// All entries after that position. They are durable.
    pub entries: Vec<Entry>,
    /// The Store's applied index: at least the snapshot's index, at most the last entry's.
    pub applied: Index,
}

/// The consensus state of one member. See the crate documentation.
#[derive(Clone, Debug)]
pub struct Raft {
    config: Config,
    rng: fastrand::Rng,
    term: Term,
    vote: MemberId,
    state: State,
    voters: Voters,
    tail: Tail,
    writes: Writes,
    commit: Index,
    /// The last entry given to the Store.
    emitted: Index,
    applied: Index,
    /// A snapshot whose position is not durable in the Log yet, and the append that carries it, once that is emitted.
    snapshot: Option<(Snapshot, Option<u64>)>,
    /// This member does not campaign until the Store has installed the snapshot at this index. Zero if none is pending.
    restoring: Index,
    /// Change entries given to the Store whose outcome has not come back through `apply_change`.
    unapplied_changes: VecDeque<Index>,
    /// The index of the applied change or the snapshot that set the current configuration.
    configured_at: Index,
    /// The highest commit index that a leader has sent beyond the local log; see `contradiction`.
    suspected_loss: Index,
    inquiry: Inquiry,
    /// The last term in which this member may have acknowledged entries. A term is durable before any of them.
    acknowledged_in: Term,
    /// The last term whose leader has announced that it appends only proposals that are bound to that term, or to none.
    binding_announced_in: Term,
    /// The last term that this member has led since its start.
    last_led: Option<Term>,
    /// For the next [`Append::dropped`].
    dropped: Vec<Entry>,
    election_elapsed: u32,
    election_limit: u32,
    /// See [`Raft::set_campaign_delay`].
    campaign_delay: u32,
    /// See [`Raft::allow_late_commits`].
    allows_late_commits: bool,
    fast_election: Option<FastElection>,
    /// The ticks that remain of the election timeout since the leader was reported down.
    reported_down_ticks: u32,
    contexts: Contexts,
    messages: Vec<Message>,
    reads: Vec<ReadReady>,
    fetches: Vec<Fetch>,
    reported_soft: SoftState,
}

impl Raft {
    /// Creates a follower without a leader from the state on disk.
    ///
    /// The hard state's term may lag behind the last entry's (a torn last write); the vote of such a term cannot have
    /// been cast. The commit is the highest of those in hard state, snapshot and `applied`.
    pub fn new(config: Config, restored: Restored) -> Raft {
        config.check();
        let Restored { hard_state, snapshot, entries, applied } = restored;
        let tail = Tail::new((snapshot.index, snapshot.term), entries);
        let commit = hard_state.commit.max(snapshot.index).max(applied);
        assert!(commit <= tail.last_index(), "committed up to {commit}, but the log ends at {}", tail.last_index());
        assert!(applied >= snapshot.index, "applied {applied} is before the start of the log at {}", snapshot.index);
        let lost_term = hard_state.term < tail.last_term();
        let mut raft = Raft {
            config,
            rng: fastrand::Rng::with_seed(config.seed),
            term: hard_state.term.max(tail.last_term()),
            acknowledged_in: hard_state.term.max(tail.last_term()),
            vote: if lost_term { MemberId::NONE } else { hard_state.vote },
            state: State::Follower { leader: MemberId::NONE },
            voters: Voters::from_state(&snapshot.conf_state),
            tail,
            writes: Writes::new(hard_state),
            commit,
            emitted: applied,
            applied,
            snapshot: None,
            restoring: Index(0),
            unapplied_changes: VecDeque::new(),
            configured_at: applied,
            suspected_loss: Index(0),
            inquiry: Inquiry::default(),
            binding_announced_in: Term(0),
            last_led: None,
            dropped: Vec::new(),
            election_elapsed: 0,
            election_limit: 0,
            campaign_delay: 0,
            allows_late_commits: false,
            fast_election: None,
            reported_down_ticks: 0,
            contexts: Contexts::default(),
            messages: Vec::new(),
            reads: Vec::new(),
            fetches: Vec::new(),
            reported_soft: SoftState { leader: MemberId::NONE, role: Role::Follower },
        };
        raft.draw_election_limit();
        raft
    }

    /// Proposes normal entries, all or none, in this order. A follower forwards them to the leader without
    /// confirmation.
    ///
    /// # Errors
    /// See [`ProposeError`]. After an error, nothing has been proposed.
    pub fn propose(&mut self, data: Vec<Bytes>) -> Result<(), ProposeError> {
        let entries = data.into_iter().map(|data| Entry { data, ..Entry::default() }).collect();
        self.route_proposal(MemberId::NONE, entries, None)
    }

    /// The term to which new proposals are bound: only the leader of that term appends them, and no member forwards
    /// them further. Once an entry of a later term has been applied, such a proposal is either applied too or never
    /// will be.
    ///
    /// None if no leader is known, or the leader has not announced support for binding.
    pub fn binding_term(&self) -> Option<Term> {
        let binds = match self.state {
            State::Leader(_) => true,
            State::Follower { leader } => leader != MemberId::NONE && self.binding_announced_in == self.term,
            State::PreCandidate { .. } | State::Candidate { .. } => false,
        };
        binds.then_some(self.term)
    }

    /// The index of the last entry, durable or not.
    pub fn last_index(&self) -> Index {
        self.tail.last_index()
    }

    /// The index of the last entry that is durable on this member.
    pub fn durable_index(&self) -> Index {
        self.tail.durable()
    }

    /// Starts a read round. The result is a [`ReadReady`] with the same context. It may never arrive, so the caller
    /// retries with a new context after a timeout and after every leader change.
    ///
    /// A context must not be empty and must never be reused by any member. Reuse of a recent local context fails an
    /// assertion.
    ///
    /// # Errors
    /// [`ProposeError`]; the context counts as used.
    pub fn read(&mut self, context: Bytes) -> Result<(), ProposeError> {
        self.contexts.record(&context);
        self.route_read(ReadRequest { from: self.config.id, context, commit: self.commit })
    }

    /// Records that this append and all earlier ones are durable. Marks may be skipped, repeated or delayed.
    pub fn appended(&mut self, mark: AppendMark) {
        let done = self.writes.done(mark.sequence);
        self.tail.durable_to(done.durable);
        self.messages.extend(done.held.messages);
        self.count_own_copy();
        if let Some(term) = done.held.own_vote {
            self.count_own_vote(term);
        }
    }

    /// Records that the Store has applied all entries up to `index`. Configuration changes among them must already have
    /// been passed to [`Raft::apply_change`]. An index below the previous one has no effect.
    pub fn applied(&mut self, index: Index) {
        assert!(index <= self.emitted, "the Store has applied {index}, but was given entries up to {}", self.emitted);
        if index <= self.applied {
            return;
        }
        while let Some(change) = self.unapplied_changes.pop_front_if(|change| *change <= index) {
            assert!(
                change <= self.configured_at,
                "the change at {change} must be passed to `apply_change` before it counts as applied"
            );
        }
        self.free_uncommitted(self.applied, index);
        self.applied = index;
        if self.restoring <= index {
            self.restoring = Index(0);
        }
        self.leave_joint_if_due();
    }

    /// The index of the accepted snapshot that the Store has not installed yet, or 0.
    pub fn restoring(&self) -> Index {
        self.restoring
    }

    /// Adds all pending work to `out`. The driver must empty `out` between calls.
    pub fn take(&mut self, out: &mut Output) {
        self.flush();
        self.take_append(out);
        let released = self.writes.settle();
        assert!(released.own_vote.is_none(), "a vote is always written before it counts");
        self.messages.extend(released.messages);
        self.emit_committed(out);
        out.messages.append(&mut self.messages);
        out.reads.append(&mut self.reads);
        out.fetches.append(&mut self.fetches);
        let soft = self.soft_state();
        if soft != self.reported_soft {
            self.reported_soft = soft;
            out.soft = Some(soft);
        }
    }

    /// Whether [`Raft::take`] would return any work.
    pub fn has_work(&self) -> bool {
        !self.messages.is_empty()
            || !self.reads.is_empty()
            || !self.fetches.is_empty()
            || self.wants_flush()
            || self.wants_append()
            || self.restore_is_ready()
            || (self.snapshot.is_none() && self.commit.min(self.tail.durable()) > self.emitted)
            || (!self.writes.held.is_empty() && self.writes.is_clear())
            || self.soft_state() != self.reported_soft
    }

    /// The current configuration.
    pub fn conf_state(&self) -> ConfState {
        self.voters.state()
    }

    /// The term at `index`, if that entry is in memory or is the last compacted one.
    pub fn term_of(&self, index: Index) -> Option<Term> {
        self.tail.term(index)
    }

    /// The committed entries after `index`, durable or not. They must be in memory, as a leader's unapplied ones are.
    pub fn committed_after(&self, index: Index) -> impl Iterator<Item = &Entry> {
        self.tail.range(index + 1..=self.commit)
    }

    fn soft_state(&self) -> SoftState {
        SoftState { leader: self.leader(), role: self.state.role() }
    }

    fn leader(&self) -> MemberId {
        self.state.leader(self.config.id)
    }

    fn hard_state(&self) -> HardState {
        HardState { term: self.term, vote: self.vote, commit: self.commit }
    }

    fn wants_append(&self) -> bool {
        let snapshot_waits = matches!(self.snapshot, Some((_, None)));
        self.tail.has_untaken() || snapshot_waits || self.hard_state() != self.writes.submitted
    }

    /// Combines all changes since the last append into one write.
    fn take_append(&mut self, out: &mut Output) {
        if !self.wants_append() {
            return;
        }
        let submitted = self.writes.submitted;
        let now = self.hard_state();
        assert!(
            now.term >= submitted.term && now.commit >= submitted.commit,
            "term and commit never decrease: {submitted:?} to {now:?}"
        );
        assert!(now.commit <= self.tail.last_index(), "the commit index is within the log");
        let entries = self.tail.take();
        let new_snapshot = matches!(self.snapshot, Some((_, None)));
        let must_sync = !entries.is_empty() || new_snapshot || (now.term, now.vote) != (submitted.term, submitted.vote);
        let mark = self.writes.begin(self.tail.last_index(), self.tail.last_term(), must_sync);
        let mut snapshot = None;
        if new_snapshot && let Some((content, sequence)) = &mut self.snapshot {
            *sequence = Some(mark.sequence);
            snapshot = Some(content.meta.clone());
        }
        self.writes.submitted = now;
        let hard_state = (now != submitted).then_some(now);
        let dropped = std::mem::take(&mut self.dropped);
        out.appends.push(Append { mark, entries, hard_state, snapshot, must_sync, dropped });
    }

    fn restore_is_ready(&self) -> bool {
        matches!(self.snapshot, Some((_, Some(sequence))) if self.writes.is_done(sequence))
    }

    /// Outputs the snapshot and the committed entries for the Store, as far as they are durable locally.
    fn emit_committed(&mut self, out: &mut Output) {
        if self.restore_is_ready()
            && let Some((snapshot, _)) = self.snapshot.take()
        {
            assert!(out.restore.is_none() && out.committed.is_empty(), "the driver empties an output before the next");
            assert!(snapshot.meta.index > self.emitted, "a snapshot is ahead of the Store");
            self.emitted = snapshot.meta.index;
            out.restore = Some(snapshot);
        }
        let ready = self.commit.min(self.tail.durable());
        if self.snapshot.is_some() || ready <= self.emitted {
            return;
        }
        let entries = self.tail.slice(self.emitted + 1..=ready);
        let changes = entries.iter().filter(|entry| entry.kind.is_change());
        self.unapplied_changes.extend(changes.map(|entry| entry.index));
        self.emitted = ready;
        out.committed.extend(entries);
    }

    /// Advances the commit index to `index`. A lower index has no effect.
    fn commit_to(&mut self, index: Index) {
        if index <= self.commit {
            return;
        }
        let last = self.tail.last_index();
        assert!(
            index <= last,
            "the leader says {index} is committed here, but the log ends at {last}: was it lost or damaged?"
        );
        self.commit = index;
    }

    /// Queues a message. Votes, vote requests and acknowledgements are held until the state they reflect is durable.
    fn send(&mut self, mut message: Message) {
        use MessageKind::*;
        if message.from == MemberId::NONE {
            message.from = self.config.id;
        }
        let carries_own_term = matches!(message.kind, Vote | VoteResp | PreVote | PreVoteResp);
        assert_eq!(message.term != Term(0), carries_own_term, "only votes carry a term of their own");
        if !carries_own_term && !message.kind.is_termless() {
            message.term = self.term;
        }
        assert!(message.to != self.config.id && message.to != MemberId::NONE, "messages go to other members");
        if message.kind == AppResp && !message.reject {
            self.acknowledged_in = self.term;
        }
        match message.kind {
            // A request for a pre-vote shows a member in doubt that its sender has left the earlier terms for good.
            AppResp | Vote | VoteResp | PreVote | PreVoteResp => self.writes.held.messages.push(message),
            _ => self.messages.push(message),
        }
    }
}
