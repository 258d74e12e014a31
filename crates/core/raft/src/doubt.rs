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
//!
//! One voter is enough if it was the last leader, and has run ever since. It has every entry of its term, and all that
//! were committed before. A later leader would have needed the vote of any quorum, so a quorum that has not left that
//! term shows that there was none. The exception is this member's own vote, if that is what it has lost. It has then
//! acknowledged nothing since, so that leader has committed nothing. But its entries must never prevail over those of
//! the next leader, so that one skips all terms in which the vote may have been.

use bytes::Bytes;

use crate::quorum::Tally;
use crate::role::{Doubt, Heard, Inquiry, State};
use crate::{Index, MemberId, Message, MessageKind, Raft, Term};

/// The context of the requests of a member in doubt, and of the responses that carry the end of a log. etcd ignores it.
pub(crate) const INQUIRY: &[u8] = b"QuorateInquiry";

/// How far a lost vote can be beyond the last leader's term. Each step is a campaign of which that leader has not
/// heard, so this many take at least eleven days with the default election timeout.
const SKIPPED_TERMS: u64 = 1_000_000;

fn last_skipped(leader: &Heard) -> Term {
    Term(leader.first_term.0.saturating_add(SKIPPED_TERMS))
}

impl Raft {
    /// Declares that the log may have lost its end. Call it before any input. `committed` is the index and term of an
    /// entry that is known to be committed, or zeros.
    ///
    /// The member waits for `ticks`, which count only while it has no leader and after a quorum has answered.
    pub fn doubt_tail(&mut self, (index, term): (Index, Term), ticks: u32) {
        self.inquiry = Inquiry {
            doubt: Doubt::Waiting,
            last: self.tail.last_index(),
            first_term: self.term,
            committed: (term, index),
            ticks_left: ticks,
            ..Inquiry::default()
        };
    }

    /// The state of the doubt that [`Raft::doubt_tail`] has declared.
    pub fn doubt(&self) -> Doubt {
        self.inquiry.doubt
    }

    /// The rest of the wait that [`Raft::doubt_tail`] has declared.
    pub fn doubt_ticks_left(&self) -> u32 {
        self.inquiry.ticks_left
    }

    /// Whether the doubt allows this member to help `candidate`, whose log has this `end`, to lead `term`.
    pub(crate) fn may_elect(&self, candidate: MemberId, term: Term, end: (Term, Index)) -> bool {
        if self.inquiry.doubt != Doubt::Waiting {
            return true;
        }
        if end < self.inquiry.committed {
            return false;
        }

        self.all_voters_but(candidate, |heard| heard.first_term < term && heard.end <= end)
            || self.last_leader().is_some_and(|(_, heard)| last_skipped(&heard) < term && heard.end <= end)
    }

    /// The voter that provably was the last leader, and has run since.
    fn last_leader(&self) -> Option<(MemberId, Heard)> {
        let (&leader, &heard) = self.inquiry.voters.iter().find(|(_, heard)| heard.led == Some(heard.first_term))?;
        if heard.end.0 != heard.first_term || self.tail.has_change(self.applied, self.commit) {
            return None;
        }

        let first_term = |id| match id == self.config.id {
            true => Some(self.inquiry.first_term),
            false => self.inquiry.voters.get(&id).map(|heard| heard.first_term),
        };
        let has_stayed = |id| first_term(id).map(|term| term <= heard.first_term);
        let is_last = has_stayed(self.config.id) == Some(true) && self.voters.tally(has_stayed) == Tally::Won;
        is_last.then_some((leader, heard))
    }

    /// Moves this member and the last leader into the last skipped term. That leader would otherwise learn of it only
    /// after a failed campaign.
    fn skip_terms(&mut self) {
        let Some((leader, heard)) = self.last_leader() else { return };
        if self.term >= last_skipped(&heard) || self.hears_leader() || self.all_voters_but(MemberId::NONE, |_| true) {
            return;
        }

        self.become_follower(last_skipped(&heard), MemberId::NONE);
        let mut refusal = Message::new(MessageKind::PreVoteResp, leader);
        refusal.term = self.term;
        refusal.reject = true;
        self.send(refusal);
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
            let heard = self.inquiry.voters.entry(message.from).or_insert(Heard { first_term: term, end, led: None });
            heard.end = end;
            if message.kind == PreVoteResp {
                heard.led = Some(Term(message.reject_hint.0)).filter(|led| *led != Term(0));
            }

            if term > self.term && !self.hears_leader() {
                // This member could otherwise never campaign in a term that is late enough.
                self.become_follower(term, MemberId::NONE);
            }
        }
        self.abandon_if_due();
    }

    /// Adds to the response to an inquiry this member's term, the end of its log, and the last term that it has led in
    /// this run. Older builds leave the last at 0.
    pub(crate) fn describe_log(&self, response: &mut Message) {
        (response.log_term, response.index) = self.log_end();
        response.commit = Index(self.term.0);
        response.reject_hint = Index(self.last_led.unwrap_or_default().0);
        response.context = Bytes::from_static(INQUIRY);
    }

    pub(crate) fn tick_doubt(&mut self) {
        if self.inquiry.doubt != Doubt::Waiting || self.hears_leader() {
            return;
        }

        self.skip_terms();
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
