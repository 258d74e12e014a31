//! The entry point for messages: validation, term handling and dispatch.
//!
//! No message from a peer may fail an assertion. Malformed messages are refused here. Protocol violations, such as a
//! replaced committed entry or a commit beyond the log, are refused in `contradiction`.

use bytes::Bytes;

use crate::doubt::INQUIRY;
use crate::error::{DropReason, ProposeError, Refused};
use crate::message::CAMPAIGN_TRANSFER;
use crate::read::ReadRequest;
use crate::role::State;
use crate::voters::Voters;
use crate::{Entry, EntryKind, Index, MemberId, Message, MessageKind, Raft, Term};

/// Real terms and indexes never reach this. Accepting higher ones could lead to an overflow.
const NUMBER_MAX: u64 = 1 << 62;

/// What to do with a message after the term check.
enum Verdict {
    Handle,
    Done,
}

impl Raft {
    /// Processes one message from a peer.
    ///
    /// # Errors
    /// See [`Refused`]; the caller drops the message (and may count it).
    pub fn step(&mut self, message: Message) -> Result<(), Refused> {
        self.validate(&message)?;
        if self.lacks_vote() {
            self.step_without_vote(&message);
            return Ok(());
        }

        self.inquire(&message);
        self.contradicts(&message).map_err(Refused::Contradiction)?;
        match self.check_term(&message) {
            Verdict::Done => Ok(()),
            Verdict::Handle => self.handle(message),
        }
    }

    /// Refuses malformed messages.
    fn validate(&self, message: &Message) -> Result<(), Refused> {
        use MessageKind::*;
        if message.kind.is_local() || message.kind == ForgetLeader {
            return Err(Refused::LocalOnly);
        }
        if message.to != self.config.id || message.from == MemberId::NONE {
            return Err(Refused::BadAddress);
        }
        // In these kinds `from` is the transferee or the original sender, so it may be this member.
        let forwarded = message.kind == TransferLeader || message.kind.is_termless();
        if message.from == self.config.id && !forwarded {
            return Err(Refused::BadAddress);
        }
        // Responses, proposals and reads must come from known members. A leader may not be known here yet.
        let members_only = message.kind.is_response() || matches!(message.kind, Prop | ReadIndex);
        if members_only && !self.voters.contains(message.from) {
            return Err(Refused::UnknownPeer);
        }
        if message.term > Term(NUMBER_MAX) || message.index > Index(NUMBER_MAX) {
            return Err(Refused::Malformed);
        }
        let well_formed = match message.kind {
            Prop => message.term == Term(0) && !message.entries.is_empty(),
            ReadIndex => message.term == Term(0) && message.entries.len() == 1,
            ReadIndexResp => message.term != Term(0) && message.entries.len() == 1,
            App => message.term != Term(0) && has_valid_entries(message),
            Snap => message.term != Term(0) && has_valid_snapshot(message),
            _ => message.term != Term(0),
        };
        match well_formed {
            true => Ok(()),
            false => Err(Refused::Malformed),
        }
    }

    /// Compares the message's term with the local one, and steps down if necessary.
    fn check_term(&mut self, message: &Message) -> Verdict {
        use MessageKind::*;
        if message.kind.is_termless() || message.term == self.term {
            return Verdict::Handle;
        }
        if message.term < self.term {
            self.answer_old_term(message);
            return Verdict::Done;
        }
        let is_vote_request = matches!(message.kind, Vote | PreVote);
        if is_vote_request && self.has_lease() && message.context != CAMPAIGN_TRANSFER {
            // The leader was active recently. The candidate was partitioned or removed, and must not disrupt the
            // cluster.
            return Verdict::Done;
        }
        match message.kind {
            // Pre-vote requests and grants carry a future term, which must not be adopted.
            PreVote if message.context == INQUIRY && message.term.previous() > self.term => {
                // A member in doubt needs reports from its own term. One without a configuration takes no responses.
                self.become_follower(message.term.previous(), MemberId::NONE);
            }
            PreVote => {}
            PreVoteResp if !message.reject => {}
            App | Heartbeat | Snap => self.become_follower(message.term, message.from),
            _ => self.become_follower(message.term, MemberId::NONE),
        }
        Verdict::Handle
    }

    fn has_lease(&self) -> bool {
        self.config.check_quorum
            && self.leader() != MemberId::NONE
            && self.election_elapsed < self.config.election_ticks
    }

    /// Sends the current term to a member of an older term that could otherwise get stuck.
    fn answer_old_term(&mut self, message: &Message) {
        use MessageKind::*;
        match message.kind {
            // A leader of an older term would otherwise never learn of ours, since our vote requests are ignored.
            Heartbeat | App if self.config.check_quorum || self.config.pre_vote => {
                self.send(Message::new(AppResp, message.from));
            }
            PreVote => {
                let mut response = Message::new(PreVoteResp, message.from);
                response.term = self.term;
                response.reject = true;
                self.send(response);
            }
            _ => {}
        }
    }

    fn handle(&mut self, message: Message) -> Result<(), Refused> {
        use MessageKind::*;
        match message.kind {
            Vote | PreVote => self.handle_vote_request(&message),
            VoteResp | PreVoteResp => self.count_vote(&message),
            App | Heartbeat | Snap => return self.handle_leader_message(message),
            TimeoutNow => self.handle_timeout_now(),
            AppResp => self.handle_append_response(&message),
            HeartbeatResp => self.handle_heartbeat_response(&message),
            TransferLeader => self.transfer_leader(message.from),
            Prop => {
                let bound = (message.log_term != Term(0)).then_some(message.log_term);
                return self.route_proposal(message.from, message.entries, bound).map_err(Refused::Proposal);
            }
            ReadIndex => {
                let Message { from, entries, commit, .. } = message;
                let request = ReadRequest { from, context: first_data(entries), commit };
                return self.route_read(request).map_err(Refused::Proposal);
            }
            ReadIndexResp => {
                if let State::Follower { .. } = self.state {
                    self.reads.push(crate::ReadReady { index: message.index, context: first_data(message.entries) });
                }
            }
            Hup | Beat | Unreachable | SnapStatus | CheckQuorum | StorageAppend | StorageAppendResp | StorageApply
            | StorageApplyResp | ForgetLeader => unreachable!("local kinds are refused by `step`"),
        }
        Ok(())
    }

    /// Appends proposals on the leader, and forwards them otherwise. `from` is [`MemberId::NONE`] for local proposals.
    ///
    /// Only the leader of term `bound` may append a bound proposal. It is never forwarded further, because its sender
    /// proposes it again once it is certain that it was not appended.
    pub(crate) fn route_proposal(
        &mut self,
        from: MemberId,
        entries: Vec<Entry>,
        bound: Option<Term>,
    ) -> Result<(), ProposeError> {
        if entries.is_empty() {
            return Ok(());
        }
        if bound.is_some_and(|term| term != self.term || !matches!(self.state, State::Leader(_))) {
            return Err(ProposeError::Dropped(DropReason::OtherTerm));
        }
        match &self.state {
            State::Leader(_) => {
                self.append_proposed(entries).map_err(ProposeError::Dropped)?;
                let last = self.tail.last_index();
                if let State::Leader(leader) = &mut self.state
                    && let Some(peer) = leader.progress.get_mut(&from)
                {
                    peer.await_commit(last);
                }
                Ok(())
            }
            State::Follower { leader } if *leader != MemberId::NONE => {
                let mut message = Message::new(MessageKind::Prop, *leader);
                message.from = from;
                message.entries = entries;
                // Another member's proposal stays unbound: that member does not rely on a binding.
                if from == MemberId::NONE {
                    message.log_term = self.binding_term().unwrap_or_default();
                    self.note_own_proposal(&message.entries[0]);
                }
                self.send(message);
                Ok(())
            }
            _ => Err(ProposeError::NoLeader),
        }
    }

    /// Handles a read on the leader, and forwards it otherwise.
    pub(crate) fn route_read(&mut self, request: ReadRequest) -> Result<(), ProposeError> {
        match &self.state {
            State::Leader(_) => self.lead_read(request).map_err(ProposeError::Dropped),
            State::Follower { leader } if *leader != MemberId::NONE => {
                let mut message = Message::new(MessageKind::ReadIndex, *leader);
                message.from = request.from;
                message.commit = request.commit;
                message.entries = vec![context_entry(request.context)];
                self.send(message);
                Ok(())
            }
            _ => Err(ProposeError::NoLeader),
        }
    }
}

/// Read contexts travel as the data of one otherwise empty entry.
pub(crate) fn context_entry(data: Bytes) -> Entry {
    Entry { kind: EntryKind::Normal, data, ..Entry::default() }
}

fn first_data(entries: Vec<Entry>) -> Bytes {
    entries.into_iter().next().map(|entry| entry.data).unwrap_or_default()
}

/// Entries follow `(index, log_term)` without a gap, with terms that never decrease or exceed the leader's.
fn has_valid_entries(message: &Message) -> bool {
    let mut index: Index = message.index;
    let mut term = message.log_term;
    for entry in &message.entries {
        if index.checked_add(1) != Some(entry.index) || entry.term < term {
            return false;
        }
        index = entry.index;
        term = entry.term;
    }
    term <= message.term
}

fn has_valid_snapshot(message: &Message) -> bool {
    let Some(snapshot) = &message.snapshot else {
        return false;
    };
    let meta = &snapshot.meta;
    (Index(1)..=Index(NUMBER_MAX)).contains(&meta.index)
        && (Term(1)..=message.term).contains(&meta.term)
        && Voters::is_valid(&meta.conf_state)
}
