//! Elections: ticks, campaigns, votes and the quorum check.
//!
//! ```text
//!              time out                 could win               won
//!  ┌──────────┐ ─────▶ ┌──────────────┐ ─────▶ ┌───────────┐ ─────▶ ┌────────┐
//!  │ Follower │        │ PreCandidate │        │ Candidate │        │ Leader │
//!  └──────────┘ ◀───── └──────────────┘        └───────────┘        └────────┘
//!        ▲       lost or a leader is found            │                 │
//!        └────────────── lost or a higher term ───────┴─────────────────┘ (or quorum check fails)
//! ```
//!
//! `PreCandidate` is skipped without pre-vote and in a leadership transfer. A member counts its own vote, and requests
//! other votes, only when its term and vote are durable.

use bytes::Bytes;

use crate::doubt::INQUIRY;
use crate::message::CAMPAIGN_TRANSFER;
use crate::progress::Progress;
use crate::quorum::Tally;
use crate::read::Reads;
use crate::retained::Retained;
use crate::role::{Ballot, Leader, State, Votes};
use crate::{Entry, Index, MemberId, Message, MessageKind, Raft, Term};

/// Why a member asks for votes.
#[derive(Clone, Copy)]
enum Campaign {
    Election,
    /// The leader hands over, so voters answer although they have heard from it recently.
    Transfer,
}

impl Raft {
    /// Advances the logical clock by one tick. The driver defines the length of a tick.
    pub fn tick(&mut self) {
        self.election_elapsed = self.election_elapsed.saturating_add(1);
        self.reported_down_ticks = self.reported_down_ticks.saturating_sub(1);
        self.tick_doubt();
        if matches!(self.state, State::Leader(_)) {
            self.tick_retained();
            self.tick_leader();
        } else if self.election_elapsed >= self.election_limit.saturating_add(self.campaign_delay)
            && self.is_promotable()
        {
            self.election_elapsed = 0;
            self.campaign();
        }
    }

    /// Adds ticks to the election timeout after which this member campaigns. It votes as before.
    pub fn set_campaign_delay(&mut self, ticks: u32) {
        self.campaign_delay = ticks;
    }

    /// Tries to become leader now. Nothing happens when this member already leads, may not vote, or has not applied a
    /// configuration change that is already committed.
    pub fn campaign(&mut self) {
        if !self.may_campaign() {
            return;
        }
        match self.config.pre_vote {
            true => self.request_pre_votes(),
            false => self.request_votes(Campaign::Election),
        }
    }

    /// Makes a follower forget its leader, so that it can vote for another member. No effect in other roles.
    pub fn forget_leader(&mut self) {
        if let State::Follower { leader } = &mut self.state {
            *leader = MemberId::NONE;
        }
    }

    /// Handles a leadership transfer by campaigning at once.
    pub(crate) fn handle_timeout_now(&mut self) {
        if matches!(self.state, State::Follower { .. }) && self.may_campaign() {
            self.request_votes(Campaign::Transfer);
        }
    }

    fn is_promotable(&self) -> bool {
        self.voters.is_voter(self.config.id)
            && self.restoring == Index(0)
            && !self.may_have_lost_entries()
            && self.may_elect(self.config.id, self.log_end())
    }

    /// The term and index of the last entry, in the order in which elections compare them.
    pub(crate) fn log_end(&self) -> (Term, crate::Index) {
        (self.tail.last_term(), self.tail.last_index())
    }

    fn may_campaign(&self) -> bool {
        !matches!(self.state, State::Leader(_))
            && self.is_promotable()
            // Changes take effect when they are applied. Until then, this member would count votes among outdated
            // voters, whose majority need not overlap with that of the current ones.
            && !self.tail.has_change(self.applied, self.commit)
    }

    fn request_pre_votes(&mut self) {
        let timed_out = match &mut self.state {
            State::Candidate { votes } => Some(std::mem::take(votes)),
            State::PreCandidate { timed_out, .. } => timed_out.take(),
            State::Follower { .. } | State::Leader(_) => None,
        };
        self.state = State::PreCandidate { votes: Votes::new(), timed_out };
        self.send_vote_requests(MessageKind::PreVote, self.term.next(), Bytes::new());
        // A pre-vote is not binding, so nothing needs to be durable.
        self.record_vote(self.config.id, Ballot::Granted);
    }

    fn request_votes(&mut self, campaign: Campaign) {
        assert!(!matches!(self.state, State::Leader(_)), "a leader does not campaign");
        self.enter_term(self.term.next());
        self.vote = self.config.id;
        self.state = State::Candidate { votes: Votes::new() };
        // The own vote counts only when it is durable. After a crash, this member could otherwise vote for another
        // candidate in a term that it has already led.
        self.writes.held.own_vote = Some(self.term);
        self.delay_fast_election();
        let context = match campaign {
            Campaign::Transfer => Bytes::from_static(CAMPAIGN_TRANSFER),
            Campaign::Election => Bytes::new(),
        };
        self.send_vote_requests(MessageKind::Vote, self.term, context);
    }

    pub(crate) fn send_vote_requests(&mut self, kind: MessageKind, term: Term, context: Bytes) {
        for to in self.voters.voter_ids() {
            if to == self.config.id {
                continue;
            }
            let mut message = Message::new(kind, to);
            message.term = term;
            message.index = self.tail.last_index();
            message.log_term = self.tail.last_term();
            message.context = context.clone();
            self.send(message);
        }
    }

    /// Whether the sender of a vote or pre-vote request has a log that is at least as recent as this member's.
    pub fn is_up_to_date(&self, request: &Message) -> bool {
        (request.log_term, request.index) >= self.log_end()
    }

    /// Handles a vote or pre-vote request. Learners respond too: they may have been promoted without knowing it yet.
    pub(crate) fn handle_vote_request(&mut self, message: &Message) {
        let pre = message.kind == MessageKind::PreVote;
        // A repeated request gets the same answer, because the first response may be lost. Any second vote in a term
        // could elect two leaders. A pre-vote for a later term binds nobody, so the vote of this term is no obstacle.
        let can_vote = self.vote == message.from
            || (self.vote == MemberId::NONE && self.leader() == MemberId::NONE)
            || (pre && message.term > self.term);
        // Every committed entry is on a majority, so a winner has it if no voter helps a less recent log (Raft, 5.4.1).
        // A member that may have lost entries cannot judge that by its own log.
        let grant = can_vote
            && self.is_up_to_date(message)
            && !self.may_have_lost_entries()
            && self.may_elect(message.from, (message.log_term, message.index));
        let kind = if pre { MessageKind::PreVoteResp } else { MessageKind::VoteResp };
        let mut response = Message::new(kind, message.from);
        response.reject = !grant;
        // A granted pre-vote carries the requested term. Otherwise the candidate could discard it as stale.
        response.term = if grant { message.term } else { self.term };
        if pre && message.context == INQUIRY {
            self.describe_log(&mut response);
            return self.send(response);
        }
        self.send(response);
        if grant && !pre {
            self.election_elapsed = 0;
            self.vote = message.from;
        }
        if grant {
            self.yield_to(message);
        }
    }

    /// Handles a vote response. Only responses of the current campaign's kind count.
    pub(crate) fn count_vote(&mut self, message: &Message) {
        // A voter's sync may outlast the election timeout. The term has not changed since, so the campaign resumes.
        if message.kind == MessageKind::VoteResp
            && !message.reject
            && let State::PreCandidate { timed_out, .. } = &mut self.state
            && let Some(votes) = timed_out.take()
        {
            self.state = State::Candidate { votes };
        }
        let expected = match &self.state {
            State::PreCandidate { .. } => MessageKind::PreVoteResp,
            State::Candidate { .. } => MessageKind::VoteResp,
            State::Follower { .. } | State::Leader(_) => return,
        };
        // A pre-vote is no promise: its sender may grant any number of them. Counting a late one as a vote could elect
        // two leaders in a term.
        if message.kind == expected {
            self.record_vote(message.from, if message.reject { Ballot::Rejected } else { Ballot::Granted });
        }
    }

    /// This member's vote for itself in `term` is durable.
    pub(crate) fn count_own_vote(&mut self, term: Term) {
        match &mut self.state {
            // The sync belongs to an earlier campaign, and says nothing about the vote of this term.
            _ if term != self.term => {}
            State::Candidate { .. } => self.record_vote(self.config.id, Ballot::Granted),
            State::PreCandidate { timed_out: Some(votes), .. } => _ = votes.insert(self.config.id, Ballot::Granted),
            _ => {}
        }
    }

    fn record_vote(&mut self, from: MemberId, ballot: Ballot) {
        let (votes, pre) = match &mut self.state {
            State::PreCandidate { votes, .. } => (votes, true),
            State::Candidate { votes } => (votes, false),
            State::Follower { .. } | State::Leader(_) => unreachable!("only campaigns count votes"),
        };
        // Votes are kept by voter, so that a duplicated response counts once.
        votes.entry(from).or_insert(ballot);
        match self.voters.tally(|id| votes.get(&id).map(|ballot| *ballot == Ballot::Granted)) {
            Tally::Pending => {}
            Tally::Lost => self.become_follower(self.term, MemberId::NONE),
            Tally::Won if pre => self.request_votes(Campaign::Election),
            Tally::Won => self.become_leader(),
        }
    }

    pub(crate) fn become_follower(&mut self, term: Term, leader: MemberId) {
        self.enter_term(term);
        self.state = State::Follower { leader };
    }

    /// Enters `term`, which may be the current one, and resets the election timer.
    fn enter_term(&mut self, term: Term) {
        assert!(term >= self.term, "terms never decrease: {term} after {}", self.term);
        if term != self.term {
            self.term = term;
            self.vote = MemberId::NONE;
        }
        self.election_elapsed = 0;
        self.draw_election_limit();
    }

    pub(crate) fn draw_election_limit(&mut self) {
        let ticks = self.config.election_ticks;
        self.election_limit = ticks + self.rng.u32(0..ticks);
    }

    fn become_leader(&mut self) {
        self.enter_term(self.term);
        self.fast_election = None;
        self.last_led = Some(self.term);
        // A member in doubt campaigns only if its own log provably lacks nothing.
        self.settle();
        let last = self.tail.last_index();
        let mut progress: std::collections::BTreeMap<MemberId, Progress> =
            self.voters.member_ids().into_iter().map(|id| (id, self.new_progress(id, last + 1))).collect();
        if let Some(own) = progress.get_mut(&self.config.id) {
            own.acknowledge(self.tail.durable());
            own.recent_active = true;
        }
        self.state = State::Leader(Box::new(Leader {
            progress,
            reads: Reads::default(),
            retained: Retained::default(),
            transferee: MemberId::NONE,
            // An earlier leader's entries may include an unapplied change. Waiting for all of them is simple and rare.
            pending_change: last,
            uncommitted_bytes: 0,
            heartbeat_elapsed: 0,
            broadcast: true,
            flush_commits: false,
            has_deferred_commits: false,
            // Others learn at once that their proposals are bound to this term.
            heartbeat: true,
            read_round: false,
        }));
        // Entries of earlier terms commit only with one of this term. Without it, they and all reads would wait for the
        // next proposal.
        let first = Entry { term: self.term, index: last + 1, ..Entry::default() };
        self.tail.extend([first]);
    }

    pub(crate) fn new_progress(&self, id: MemberId, next: crate::Index) -> Progress {
        let crate::Config { inflight_messages_max, inflight_bytes_max, .. } = self.config;
        Progress::new(next, self.voters.is_learner(id), inflight_messages_max, inflight_bytes_max)
    }

    fn tick_leader(&mut self) {
        if self.election_elapsed >= self.config.election_ticks {
            self.election_elapsed = 0;
            if self.config.check_quorum && !self.is_quorum_active() {
                self.become_follower(self.term, MemberId::NONE);
            }
            if let State::Leader(leader) = &mut self.state {
                // A transfer has one election timeout to succeed.
                leader.transferee = MemberId::NONE;
            }
        }
        let heartbeat_ticks = self.config.heartbeat_ticks;
        if let State::Leader(leader) = &mut self.state {
            leader.heartbeat_elapsed += 1;
            if leader.heartbeat_elapsed >= heartbeat_ticks {
                leader.heartbeat_elapsed = 0;
                leader.heartbeat = true;
            }
        }
    }

    /// Whether a quorum was active since the last call. Resets the activity of all peers.
    fn is_quorum_active(&mut self) -> bool {
        let State::Leader(leader) = &mut self.state else {
            return false;
        };
        let active = |id| leader.progress.get(&id).map(|peer| peer.recent_active);
        let has_quorum = self.voters.tally(active) == Tally::Won;
        for (id, peer) in &mut leader.progress {
            peer.recent_active = *id == self.config.id;
        }
        has_quorum
    }
}
