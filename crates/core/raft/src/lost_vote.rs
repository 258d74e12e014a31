//! A member in doubt that may have lost its term and its vote too, because it has no second record of them.
//!
//! It may have voted for any other voter, in any term that this voter has reached. Following a leader of an earlier term
//! would break that promise. The member therefore takes part in nothing until **every** other voter has told its term.
//! It then assumes that it has voted in the highest one, which becomes the term in doubt.
//!
//! A member that has a leader ignores a request for a pre-vote in a later term, but refuses one for an earlier term, with
//! its own. So does etcd. This member therefore asks for the first term.
//!
//! No response says which request it answers. This assumes that none that was meant for the previous run arrives.

use bytes::Bytes;

use crate::{Index, MemberId, Message, MessageKind, Raft, Term};

const FIRST_TERM: Term = Term(1);

impl Raft {
    pub(crate) fn lacks_vote(&self) -> bool {
        self.inquiry.highest_term.is_some()
    }

    pub(crate) fn ask_for_terms(&mut self) {
        self.assume_vote_if_all_answered();
        if self.lacks_vote() {
            self.send_vote_requests(MessageKind::PreVote, FIRST_TERM, Bytes::new());
        }
    }

    /// Handles a valid message in place of the protocol.
    pub(crate) fn step_without_vote(&mut self, message: &Message) {
        match message.kind {
            // Its sender may lack a vote too.
            MessageKind::PreVote => {
                let refusal = Message::new(MessageKind::PreVoteResp, message.from);
                self.send(Message { term: self.term.max(FIRST_TERM), reject: true, ..refusal });
            }
            MessageKind::PreVoteResp => {
                self.inquiry.highest_term = self.inquiry.highest_term.max(Some(message.term));
                self.note_contact(message.from);
                self.assume_vote_if_all_answered();
            }
            MessageKind::Heartbeat => self.inquiry.has_ignored_leader = true,
            _ => {}
        }
    }

    fn assume_vote_if_all_answered(&mut self) {
        if self.all_other_voters(|id| self.inquiry.contacts.contains(&id)) {
            self.assume_vote();
            // A voter that has answered may have a leader, which later inquiries must not disturb.
            self.inquiry.contacts.clone_from(&self.inquiry.excused);
            self.inquiry.has_ignored_leader = false;
        }
    }

    /// Enters the highest term that was heard, without a vote to give. Does nothing if the vote is known.
    pub(crate) fn assume_vote(&mut self) {
        let Some(term) = self.inquiry.highest_term.take() else { return };

        self.become_follower(term, MemberId::NONE);
        if self.vote == MemberId::NONE {
            self.vote = self.config.id;
        }
        self.acknowledged_in = term;
        self.inquiry.bound = (term, Index::MAX);
    }
}
