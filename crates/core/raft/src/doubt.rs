//! A member whose log may have lost its end (Alagappan et al., "Protocol-Aware Recovery", FAST 2018).
//!
//! A damaged last write looks like one that a crash has torn, but it may have been acknowledged. The member's own log
//! then no longer shows which candidates have all committed entries. Another voter has each of them, so the member helps
//! only a candidate that is at least as recent as **every** other voter. The lost write may also have held a vote, so
//! no voter but the candidate may have reached the term of the election before.
//!
//! Requests for votes and pre-votes carry the sender's term and the end of its log, also those of etcd. A member in
//! doubt learns both from them, and announces its own in pre-vote requests whose responses it does not count. Quorate adds
//! both to these responses, so that the member need not wait for the election timeout of each voter.
//!
//! Hearing fewer voters is not enough. A leader that was not heard can still count this member's lost acknowledgement,
//! together with later ones of those that were.

use bytes::Bytes;

use crate::quorum::Tally;
use crate::role::{Doubt, Heard, Inquiry, State};
use crate::{Index, MemberId, Message, MessageKind, Raft, Term};

/// The context of the requests of a member in doubt, and of the responses that carry the end of a log. etcd ignores it.
pub(crate) const INQUIRY: &[u8] = b"QuorateInquiry";

impl Raft {
    /// Declares that the log may have lost its end. Call it before any input. `committed` is the index and term of an
    /// entry that is known to be committed, or zeros.
    ///
    /// The member waits for `ticks`, which count only while it has no leader and after a quorum has answered.
    pub fn doubt_tail(&mut self, (index, term): (Index, Term), ticks: u32) {
        let (doubt, last) = (Doubt::Waiting, self.tail.last_index());
        self.inquiry = Inquiry { doubt, last, committed: (term, index), ticks_left: ticks, ..Inquiry::default() };
    }

    /// The state of the doubt that [`Raft::doubt_tail`] has declared.
    pub fn doubt(&self) -> Doubt {
        self.inquiry.doubt
    }

    /// Whether the doubt allows this member to help `candidate`, whose log has this `end`, to lead `term`.
    pub(crate) fn may_elect(&self, candidate: MemberId, term: Term, end: (Term, Index)) -> bool {
        let is_behind = |heard: &Heard| heard.first_term < term && heard.end <= end;
        self.inquiry.doubt != Doubt::Waiting
            || end >= self.inquiry.committed && self.all_voters_but(candidate, is_behind)
    }

    fn all_voters_but(&self, candidate: MemberId, holds: impl Fn(&Heard) -> bool) -> bool {
        let mut others = self.voters.voter_ids().into_iter().filter(|id| ![self.config.id, candidate].contains(id));
        // The voters are not known until the committed changes are applied.
        !self.tail.has_change(self.applied, self.commit)
            && others.all(|id| self.inquiry.voters.get(&id).is_some_and(&holds))
    }

    /// Learns from a valid message of any term.
    pub(crate) fn inquire(&mut self, message: &Message) {
        use MessageKind::{PreVote, PreVoteResp, Vote};
        if self.inquiry.doubt != Doubt::Waiting || !matches!(message.kind, Vote | PreVote | PreVoteResp) {
            return;
        }
        if self.voters.is_voter(message.from) || self.inquiry.contacts.is_empty() {
            self.inquiry.contacts.insert(message.from);
        }
        let term = match message.kind {
            PreVote => Some(message.term.previous()),
            // The response carries its sender's own term in `commit`. See `describe_log`.
            PreVoteResp => (message.context == INQUIRY).then_some(Term(message.commit.0).min(message.term)),
            _ => Some(message.term),
        };
        if let Some(term) = term.filter(|_| self.voters.is_voter(message.from)) {
            let end = (message.log_term, message.index);
            self.inquiry.voters.entry(message.from).or_insert(Heard { first_term: term, end }).end = end;
            if term > self.term && !self.hears_leader() {
                // This member could otherwise never campaign in a term that is late enough.
                self.become_follower(term, MemberId::NONE);
            }
        }
        self.abandon_if_due();
    }

    /// Adds this member's term and the end of its log to the response to an inquiry.
    pub(crate) fn describe_log(&self, response: &mut Message) {
        (response.log_term, response.index) = self.log_end();
        (response.commit, response.context) = (Index(self.term.0), Bytes::from_static(INQUIRY));
    }

    pub(crate) fn tick_doubt(&mut self) {
        if self.inquiry.doubt != Doubt::Waiting || self.hears_leader() {
            return;
        }
        if matches!(self.state, State::Follower { .. }) {
            self.send_vote_requests(MessageKind::PreVote, self.term.next(), Bytes::from_static(INQUIRY));
        }
        self.inquiry.ticks_left = self.inquiry.ticks_left.saturating_sub(self.delays_election().into());
        self.abandon_if_due();
    }

    /// Ends the wait if its time is over, or if no voter has the entry that is known to be committed.
    fn abandon_if_due(&mut self) {
        let Inquiry { committed, ticks_left, .. } = self.inquiry;
        let is_lost = self.log_end() < committed
            && self.voters.is_voter(self.config.id)
            && self.all_voters_but(MemberId::NONE, |heard| heard.end < committed);
        if !self.hears_leader() && (is_lost || ticks_left == 0 && self.delays_election()) {
            self.inquiry.doubt = Doubt::Abandoned(self.inquiry.last);
        }
    }

    /// Handles the commit index of an accepted heartbeat. This member has acknowledged that entry, so it is durable. If
    /// it is of the leader's term, the log has everything that earlier leaders have committed.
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
            _ if index <= commit => self.settle(),
            _ => {}
        }
    }

    /// Ends a wait without a loss.
    pub(crate) fn settle(&mut self) {
        if self.inquiry.doubt == Doubt::Waiting {
            self.inquiry = Inquiry::default();
        }
    }

    /// Whether a quorum has answered. Until then, waiting delays nothing.
    fn delays_election(&self) -> bool {
        let Inquiry { contacts, .. } = &self.inquiry;
        let has_answered = |id| (id == self.config.id || contacts.contains(&id)).then_some(true);
        !contacts.is_empty() && matches!(self.voters.tally(has_answered), Tally::Won)
    }

    fn hears_leader(&self) -> bool {
        self.leader() != MemberId::NONE && self.election_elapsed < self.config.election_ticks
    }
}
