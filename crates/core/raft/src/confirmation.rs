//! The leader's side of a read: it shows that no later leader was elected before the read began.
//!
//! That takes a quorum of voters that were still in this term. If the leader and the member that asks are one, as among
//! three voters, the answer goes out at once. Otherwise the read waits for the responses to a heartbeat (see `read`).

use crate::quorum::Tally;
use crate::read::{Forwarder, ReadRequest};
use crate::role::State;
use crate::step::context_entry;
use crate::{DropReason, Index, MemberId, Message, MessageKind, Raft, ReadReady};

impl Raft {
    /// Whether a forwarded request needs no read round. If so, no later leader was elected before the forwarder noted
    /// its term, and [`Raft::commit`] covers every entry that was committed by then.
    pub fn is_confirmed_by(&self, forwarder: Forwarder) -> bool {
        let leads_its_term = matches!(self.state, State::Leader(_)) && forwarder.term == self.term;
        leads_its_term && self.knows_commit() && self.is_quorum_with(forwarder.id)
    }

    /// A new leader has all committed entries, but its commit index may be behind its predecessor's until it commits an
    /// entry of its own. A read at that index could miss an acknowledged write (Raft, 8).
    fn knows_commit(&self) -> bool {
        self.tail.matches(self.commit, self.term)
    }

    /// Whether this member and `other` are a quorum. `other` adds nothing if it is a learner, or this member itself.
    fn is_quorum_with(&self, other: MemberId) -> bool {
        let is_in_term = |id: MemberId| Some(id == self.config.id || id == other);
        self.voters.tally(is_in_term) == Tally::Won
    }

    /// Handles a read on the leader.
    pub(crate) fn lead_read(&mut self, request: ReadRequest) -> Result<(), DropReason> {
        let knows_commit = self.knows_commit();
        let State::Leader(leader) = &mut self.state else {
            unreachable!("only a leader answers reads");
        };
        if leader.reads.is_full() {
            return Err(DropReason::TooManyReads);
        }

        match knows_commit {
            true => self.begin_read(request),
            false => leader.reads.hold(request),
        }
        Ok(())
    }

    /// Binds the read to the current commit index. Answers it, or schedules heartbeats to confirm the leadership.
    pub(crate) fn begin_read(&mut self, request: ReadRequest) {
        let commit = self.commit;
        let from = request.from;
        let is_confirmed = self.is_quorum_with(from);
        let State::Leader(leader) = &mut self.state else {
            unreachable!("only a leader answers reads");
        };

        // The member needs this index to serve the read, so it must not be deferred.
        if let Some(peer) = leader.progress.get_mut(&from) {
            peer.await_commit(commit);
        }
        if !is_confirmed {
            leader.reads.add(request, commit);
            leader.read_round = true;
            // A learner is in no round, and gets the index with a heartbeat of its own.
            if from != self.config.id && !self.voters.is_voter(from) {
                self.send_heartbeat(from);
            }
            return;
        }

        // An append tells it the index. The response to a heartbeat makes the leader repeat appends that were lost.
        let lacks_index = from != self.config.id && request.commit < commit;
        leader.broadcast |= lacks_index;
        self.answer_read(request, commit);
        if lacks_index {
            self.send_heartbeat(from);
        }
    }

    /// Answers the reads that a quorum has confirmed.
    pub(crate) fn confirm_reads(&mut self) {
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        for (request, index) in leader.reads.confirm(self.config.id, &self.voters) {
            self.answer_read(request, index);
        }
    }

    fn answer_read(&mut self, request: ReadRequest, index: Index) {
        if request.from == self.config.id {
            self.reads.push(ReadReady { index, context: request.context });
            return;
        }

        let mut message = Message::new(MessageKind::ReadIndexResp, request.from);
        message.index = index;
        message.entries = vec![context_entry(request.context)];
        self.send(message);
    }
}
