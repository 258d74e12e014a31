//! Well-formed messages that no correct member can have sent.
//!
//! The sender is faulty, has lost its data, or is not a member. Such a message is refused before any state changes. It
//! must not crash the process or take effect, and above all must not replace committed entries. Violations of this
//! member's own invariants are caught by assertions elsewhere.
//!
//! One contradiction may be this member's fault: the leader's commit index is beyond the local log. The disk may have
//! lost acknowledged entries. Until they are back, or the member restarts, it neither votes nor campaigns. Otherwise it
//! could help to elect a leader that lacks committed entries.

use crate::role::State;
use crate::{Contradiction, MemberId, Message, MessageKind, Raft};

impl Raft {
    /// Checks a well-formed message against the local state. Changes nothing but `suspected_loss`.
    pub(crate) fn contradicts(&mut self, message: &Message) -> Result<(), Contradiction> {
        use MessageKind::*;
        if message.kind.is_termless() || message.term < self.term {
            return Ok(()); // Messages of older terms change no state anyway.
        }
        match message.kind {
            App | Heartbeat | Snap => {
                self.has_another_leader(message)?;
                match message.kind {
                    App => self.replaces_committed(message),
                    Heartbeat => self.commits_beyond_log(message),
                    _ => self.snapshot_replaces_committed(message),
                }
            }
            AppResp if message.term == self.term && !message.reject && self.leads() => {
                let (index, last) = (message.index, self.tail.last_index());
                if index > last { Err(Contradiction::AckBeyondLog { index, last }) } else { Ok(()) }
            }
            ReadIndexResp if message.term == self.term => match self.leader() {
                MemberId::NONE => Ok(()),
                known if known == message.from => Ok(()),
                known => Err(Contradiction::NotTheLeader { known }),
            },
            _ => Ok(()),
        }
    }

    /// Whether this member may have lost entries that it has acknowledged.
    pub(crate) fn may_have_lost_entries(&self) -> bool {
        self.suspected_loss > self.tail.last_index()
    }

    fn leads(&self) -> bool {
        matches!(self.state, State::Leader(_))
    }

    fn has_another_leader(&self, message: &Message) -> Result<(), Contradiction> {
        let known = self.leader();
        if message.term > self.term || known == MemberId::NONE || known == message.from {
            return Ok(());
        }
        Err(Contradiction::TwoLeaders { known, term: message.term })
    }

    fn commits_beyond_log(&mut self, message: &Message) -> Result<(), Contradiction> {
        let (commit, last) = (message.commit, self.tail.last_index());
        if commit <= last {
            // An older copy of the log may have other entries at these indexes, which the leader has overwritten since.
            let is_forgotten = commit > self.commit && message.term > self.acknowledged_in;
            return if is_forgotten { Err(Contradiction::CommitNotAcknowledged { commit }) } else { Ok(()) };
        }
        if self.voters.is_voter(message.from) {
            self.suspected_loss = self.suspected_loss.max(commit);
        }
        Err(Contradiction::CommitBeyondLog { commit, last })
    }

    /// A leader has all committed entries. Compacted entries are not compared.
    fn replaces_committed(&self, message: &Message) -> Result<(), Contradiction> {
        let before = std::iter::once((message.index, message.log_term));
        let entries = message.entries.iter().map(|entry| (entry.index, entry.term));
        for (index, term) in before.chain(entries).take_while(|(index, _)| *index <= self.commit) {
            if self.tail.term(index).is_some_and(|known| known != term) {
                return Err(Contradiction::CommittedReplaced { index, commit: self.commit });
            }
        }
        Ok(())
    }

    /// A snapshot at a committed index must have that entry's term. A later one must not have a lower term.
    fn snapshot_replaces_committed(&self, message: &Message) -> Result<(), Contradiction> {
        let Some(meta) = message.snapshot.as_ref().map(|snapshot| &snapshot.meta) else { return Ok(()) };
        let (index, commit) = (meta.index, self.commit);
        let differs = match index <= commit {
            true => self.tail.term(index).is_some_and(|known| known != meta.term),
            false => self.tail.term(commit).is_some_and(|known| known > meta.term),
        };
        if differs { Err(Contradiction::CommittedReplaced { index, commit }) } else { Ok(()) }
    }
}
