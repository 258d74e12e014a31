//! A member whose log may have lost its end (Alagappan et al., "Protocol-Aware Recovery", FAST 2018).
//!
//! A damaged last block looks like a write that a crash has torn, but it may have held several acknowledged writes. The
//! member's own log then no longer shows which candidates have all committed entries. It still knows its term (or learns
//! it first, see `lost_vote`), so it has acknowledged nothing in a later one. That is the *term in doubt*.
//!
//! The member helps a candidate only if one of two things shows that the candidate lacks nothing:
//!
//! - Its log reaches the *bound*, a position that the lost log cannot have passed. Any entry of a later term does. The
//!   leader of the term in doubt lowers the bound when it tells where its log has ended, or appends a proposal that this
//!   member has made since its start.
//! - Its log is as recent as that of **every** other voter. A voter's report counts only from a later term. Until then
//!   the voter may still receive an entry, which a leader would commit with the lost acknowledgement.
//!
//! Neither depends on when a message was sent, so late ones do no harm.
//!
//! Requests for votes and pre-votes carry the sender's term and the end of its log, also those of etcd. A member in
//! doubt learns both from them, and announces its own in pre-vote requests whose responses it does not count. Quorate adds
//! both to these responses, so that the member need not wait for the election timeout of each voter.

use bytes::Bytes;

use crate::quorum::Tally;
use crate::role::{Doubt, Inquiry, State};
use crate::{Entry, Index, MemberId, Message, MessageKind, Raft, Term};

/// The context of the requests of a member in doubt, and of the responses that carry the end of a log. etcd ignores it.
pub(crate) const INQUIRY: &[u8] = b"QuorateInquiry";

/// How many of its latest proposals a member in doubt looks for in the leader's appends.
const PROPOSALS_MAX: usize = 16;

/// What a start knows about a log that may have lost its end.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct TornTail {
    /// The index and term of an entry that is known to be committed, or zeros.
    pub committed: (Index, Term),
    /// The term in doubt, if an earlier start has found the loss. Otherwise it is the restored term.
    pub term: Option<Term>,
    /// Whether a later term or vote than the restored one may be lost too.
    pub lacks_vote: bool,
    /// How long the member waits before it accepts a loss. The ticks count only while it has no leader and after a
    /// quorum has answered. `None` is no limit.
    pub ticks: Option<u32>,
}

impl Raft {
    /// Declares that the log may have lost its end. Call it before any input. No proposal of this run may equal one of
    /// an earlier run.
    pub fn doubt_tail(&mut self, TornTail { committed, term, lacks_vote, ticks }: TornTail) {
        self.inquiry = Inquiry {
            doubt: Doubt::Waiting,
            last: self.tail.last_index(),
            highest_term: lacks_vote.then_some(self.term),
            bound: (term.unwrap_or(self.term), Index::MAX),
            committed: (committed.1, committed.0),
            ticks_left: ticks,
            ..Inquiry::default()
        };
        if lacks_vote {
            // The term of the last entry may be ahead of the hard state. Any write would record the vote as known.
            (self.writes.submitted.term, self.writes.submitted.vote) = (self.term, self.vote);
        }
    }

    /// The state of the doubt that [`Raft::doubt_tail`] has declared.
    pub fn doubt(&self) -> Doubt {
        self.inquiry.doubt
    }

    /// The rest of the wait that [`Raft::doubt_tail`] has declared, if it has a limit.
    pub fn doubt_ticks_left(&self) -> Option<u32> {
        self.inquiry.ticks_left
    }

    /// The voters that a member in doubt needs next: those that have not answered, then those that have not told the end
    /// of their logs, and then those whose logs are more recent than its own.
    pub fn awaited_voters(&self) -> Vec<MemberId> {
        if self.inquiry.doubt != Doubt::Waiting {
            return Vec::new();
        }

        let Inquiry { contacts, ends, .. } = &self.inquiry;
        let stages: [&dyn Fn(&MemberId) -> bool; 3] =
            [&|id| !contacts.contains(id), &|id| !ends.contains_key(id), &|id| ends[id] > self.log_end()];
        let mut awaited = stages.into_iter().map(|is_awaited| self.other_voters().filter(is_awaited).collect());
        awaited.find(|ids: &Vec<MemberId>| !ids.is_empty()).unwrap_or_default()
    }

    /// Ends the wait as soon as it delays an election.
    pub fn accept_loss(&mut self) {
        if self.inquiry.doubt == Doubt::Waiting {
            self.inquiry.ticks_left = Some(0);
        }
    }

    /// Stops waiting for a voter that has lost its data. The doubt then ends with a possible loss.
    pub fn excuse_voter(&mut self, id: MemberId) {
        if !self.hears_leader() && self.awaited_voters().contains(&id) {
            self.inquiry.excused.insert(id);
            self.inquiry.contacts.insert(id);
            self.inquiry.ends.insert(id, (Term(0), Index(0)));
        }
    }

    /// Whether the doubt allows this member to help `candidate`, whose log has this `end`.
    pub(crate) fn may_elect(&self, candidate: MemberId, end: (Term, Index)) -> bool {
        if self.inquiry.doubt != Doubt::Waiting {
            return true;
        }
        if self.lacks_vote() || end < self.inquiry.committed {
            return false;
        }

        let is_covered = |id| id == candidate || self.inquiry.ends.get(&id).is_some_and(|other| *other <= end);
        end >= self.inquiry.bound || self.all_other_voters(is_covered)
    }

    fn other_voters(&self) -> impl Iterator<Item = MemberId> {
        self.voters.voter_ids().into_iter().filter(|id| *id != self.config.id)
    }

    pub(crate) fn all_other_voters(&self, holds: impl Fn(MemberId) -> bool) -> bool {
        // The voters are not known until the committed changes are applied.
        !self.tail.has_change(self.applied, self.commit) && self.other_voters().all(holds)
    }

    fn term_in_doubt(&self) -> Term {
        self.inquiry.bound.0
    }

    /// Learns from a valid message of any term.
    pub(crate) fn inquire(&mut self, message: &Message) {
        use MessageKind::{App, Heartbeat, PreVote, PreVoteResp, Vote};
        match (self.inquiry.doubt, message.kind) {
            (Doubt::Waiting | Doubt::Abandoned(_), Heartbeat) => self.leave_term_if_forgotten(message),
            (Doubt::Waiting, App) => self.find_own_proposal(&message.entries),
            (Doubt::Waiting, Vote | PreVote | PreVoteResp) => {
                self.note_contact(message.from);
                self.note_report(message);
                self.abandon_if_due();
            }
            _ => {}
        }
    }

    pub(crate) fn note_contact(&mut self, id: MemberId) {
        if self.voters.is_voter(id) || self.inquiry.contacts.is_empty() {
            self.inquiry.contacts.insert(id);
        }
    }

    fn note_report(&mut self, message: &Message) {
        let (term, led) = match message.kind {
            _ if !self.voters.is_voter(message.from) => return,
            MessageKind::PreVote => (message.term.previous(), Term(0)),
            MessageKind::Vote => (message.term, Term(0)),
            _ if message.context != INQUIRY => return,
            // See `describe_log`.
            _ => (Term(message.commit.0).min(message.term), Term(message.reject_hint.0)),
        };

        let end = (message.log_term, message.index);
        if term > self.term_in_doubt() {
            self.inquiry.ends.insert(message.from, end);
        }
        if led == self.term_in_doubt() && end.0 == led {
            self.inquiry.bound = self.inquiry.bound.min(end);
        }

        if term > self.term && !self.hears_leader() {
            // Its inquiries would otherwise be refused for their term.
            self.become_follower(term, MemberId::NONE);
        }
    }

    /// Answers an inquiry with this member's term, the end of its log, and the last term that it has led in this run. A
    /// leader tells none, because its log still grows.
    pub(crate) fn describe_log(&self, response: &mut Message) {
        let led = if matches!(self.state, State::Leader(_)) { None } else { self.last_led };

        (response.log_term, response.index) = self.log_end();
        response.commit = Index(self.term.0);
        response.reject_hint = Index(led.unwrap_or_default().0);
        response.context = Bytes::from_static(INQUIRY);
    }

    /// Remembers a proposal of this member on its way to the leader.
    pub(crate) fn note_own_proposal(&mut self, entry: &Entry) {
        if self.inquiry.doubt != Doubt::Waiting || entry.data.is_empty() {
            return;
        }

        let proposals = &mut self.inquiry.proposals;
        proposals.truncate(PROPOSALS_MAX - 1);
        proposals.push_front(entry.data.clone());
    }

    /// The leader has appended such an entry after everything that it had sent to the previous run.
    fn find_own_proposal(&mut self, entries: &[Entry]) {
        let term = self.term_in_doubt();
        let is_own = |entry: &&Entry| entry.term == term && self.inquiry.proposals.contains(&entry.data);
        if let Some(entry) = entries.iter().find(is_own) {
            self.inquiry.bound = self.inquiry.bound.min((term, entry.index));
        }
    }

    /// A heartbeat commits what its receiver has acknowledged. If that is lost, the log ends earlier or has replaced
    /// entries again, and this leader would never resend it. The leader of the next term knows no acknowledgements.
    fn leave_term_if_forgotten(&mut self, heartbeat: &Message) {
        let is_in_doubt = heartbeat.term == self.term && self.term == self.term_in_doubt();
        if is_in_doubt && heartbeat.commit > self.commit && !self.tail.matches(heartbeat.commit, self.term) {
            self.become_follower(self.term.next(), MemberId::NONE);
        }
    }

    pub(crate) fn tick_doubt(&mut self) {
        if self.inquiry.doubt != Doubt::Waiting || self.hears_leader() {
            return;
        }

        if self.lacks_vote() {
            self.ask_for_terms();
        } else if matches!(self.state, State::Follower { .. }) {
            self.end_term_in_doubt();
            self.send_vote_requests(MessageKind::PreVote, self.term.next(), Bytes::from_static(INQUIRY));
        }

        let elapsed = self.delays_election().into();
        self.inquiry.ticks_left = self.inquiry.ticks_left.map(|ticks| ticks.saturating_sub(elapsed));
        self.abandon_if_due();
    }

    /// Moves the voters to a later term, so that their reports count. That would depose a leader, so it waits until all
    /// have answered, which those with a leader do not.
    fn end_term_in_doubt(&mut self) {
        let unreported: Vec<MemberId> = self.other_voters().filter(|id| !self.inquiry.ends.contains_key(id)).collect();
        if unreported.is_empty() || !self.all_other_voters(|id| self.inquiry.contacts.contains(&id)) {
            return;
        }

        if self.term == self.term_in_doubt() {
            self.become_follower(self.term.next(), MemberId::NONE);
        }
        // etcd takes no term from a request for a pre-vote.
        for id in unreported {
            self.send(Message { term: self.term, reject: true, ..Message::new(MessageKind::PreVoteResp, id) });
        }
    }

    /// Ends the wait if its time is over, or if no voter has the entry that is known to be committed.
    fn abandon_if_due(&mut self) {
        let Inquiry { committed, ticks_left, ref ends, .. } = self.inquiry;
        let is_lost = self.log_end() < committed
            && self.voters.is_voter(self.config.id)
            && self.all_other_voters(|id| ends.get(&id).is_some_and(|end| *end < committed));

        if !self.hears_leader() && (is_lost || ticks_left == Some(0) && self.delays_election()) {
            self.assume_vote();
            self.inquiry.doubt = Doubt::Abandoned(self.inquiry.last);
        }
    }

    /// Handles the commit index of an accepted heartbeat. At or beyond the bound, this run has acknowledged that entry,
    /// so the log has everything again that a leader can count.
    pub(crate) fn settle_by_heartbeat(&mut self, commit: Index) {
        if self.inquiry.doubt != Doubt::Waiting || self.tail.term(commit) != Some(self.term) {
            return;
        }

        let (term, index) = self.inquiry.committed;
        match self.tail.term(index.min(commit)) {
            // The others have elected a leader that has lost the same entry.
            Some(found) if found != term && (index <= commit || found > term) => {
                self.inquiry.doubt = Doubt::Abandoned(self.inquiry.last);
            }
            _ if index <= commit && (self.term, commit) >= self.inquiry.bound => self.settle(),
            _ => {}
        }
    }

    /// Ends a wait, because the log has everything that any voter has.
    pub(crate) fn settle(&mut self) {
        match self.inquiry.doubt {
            Doubt::Waiting if self.inquiry.excused.is_empty() => self.inquiry = Inquiry::default(),
            Doubt::Waiting => self.inquiry.doubt = Doubt::Abandoned(self.inquiry.last),
            Doubt::Settled | Doubt::Abandoned(_) => {}
        }
    }

    /// Whether a quorum has answered, or a leader shows that there is one. Until then, waiting delays nothing.
    fn delays_election(&self) -> bool {
        let Inquiry { contacts, has_ignored_leader, .. } = &self.inquiry;
        let has_answered = |id| (id == self.config.id || contacts.contains(&id)).then_some(true);
        *has_ignored_leader || !contacts.is_empty() && matches!(self.voters.tally(has_answered), Tally::Won)
    }

    fn hears_leader(&self) -> bool {
        self.leader() != MemberId::NONE && self.election_elapsed < self.config.election_ticks
    }
}
