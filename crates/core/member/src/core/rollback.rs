//! Detects that this member lacks entries that it has acknowledged, as after a rollback to an older disk image.
//!
//! Such files are intact, so no start notices the loss. But the member may have been one of the majority that stores a
//! write, and could now help to elect a leader without it.
//!
//! A heartbeat of etcd or Quorate commits only entries that its receiver has acknowledged in that term. Such entries
//! are durable and are never truncated, so no delay or reordering of messages makes raft refuse the commit index. A
//! refused heartbeat is therefore evidence of a loss.
//!
//! A finding is never withdrawn. Its absence proves nothing: a new leader knows no earlier acknowledgements, and treats
//! the member as one that is behind (`docs/decisions/023-repair.md`, "Undetected rollbacks").

use crate::ids::{Index, MemberId, Term};
use raft::{Contradiction, Raft, Refused, Role};

/// The evidence that a member has lost entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rollback {
    /// The term of the leader that holds the acknowledgement.
    pub term: Term,
    /// An index that the member has acknowledged, and lacks.
    pub index: Index,
}

/// The first heartbeat after a start decides at once. A member that has been in contact with its cluster must refuse
/// all heartbeats for an election timeout, so that a stray message cannot stop it. That covers a machine whose memory
/// was rolled back too.
#[derive(Debug, Default)]
pub(super) struct Detector {
    has_had_contact: bool,
    /// The ticks since the first of an unbroken series of refused heartbeats.
    refused_ticks: Option<u32>,
    pub found: Option<Rollback>,
}

impl Detector {
    pub fn tick(&mut self, raft: &Raft) {
        self.refused_ticks = self.refused_ticks.map(|ticks| ticks.saturating_add(1));
        // A leader receives no heartbeats. It would otherwise count as just started, and one stray message could stop
        // it.
        if raft.role() == Role::Leader {
            self.contact();
        }
    }

    /// Records raft's result for a heartbeat of this sender and term.
    pub fn heartbeat(
        &mut self,
        raft: &Raft,
        (from, term): (MemberId, Term),
        result: Result<(), Refused>,
        timeout: u32,
    ) {
        use Contradiction::{CommitBeyondLog, CommitNotAcknowledged};
        match result {
            // Raft does not compare a heartbeat of an earlier term with the log, so that one shows nothing.
            Ok(()) if term == raft.term() => self.contact(),
            Err(Refused::Contradiction(CommitBeyondLog { commit, .. } | CommitNotAcknowledged { commit })) => {
                // Waiting is a risk after a start: if this leader fails meanwhile, the evidence is gone, and the member
                // votes. If it already follows another leader, though, this heartbeat may be a stray one.
                let is_first = !self.has_had_contact && [MemberId::NONE, from].contains(&raft.leader_id());
                if is_first || *self.refused_ticks.get_or_insert(0) >= timeout {
                    self.found = Some(Rollback { term, index: commit });
                }
            }
            _ => {}
        }
    }

    fn contact(&mut self) {
        (self.has_had_contact, self.refused_ticks) = (true, None);
    }
}
