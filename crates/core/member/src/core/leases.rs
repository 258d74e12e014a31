//! What Keeper must know from Core to answer renewals without waiting for Store (`docs/decisions/007-renewals.md`).

use super::config::Config;
use crate::ids::{Index, Term};
use crate::keeper::Millis;
use crate::keeper::clock::Pace;
use crate::keeper::driver::Notice;
use raft::{EntryKind, Raft, Role};
use std::collections::VecDeque;

/// The allowance for late ticks of a deposed leader.
const MARGIN_TICKS: u64 = 2;

#[derive(Debug, Default)]
pub(super) struct Leases {
    pub notices: Vec<Notice>,
    /// The last entry that was examined for changes of leases.
    examined: Index,
    /// The unapplied entries of which Keeper was notified.
    unapplied: VecDeque<Index>,
    /// This member's term as the leader and its first entry, until that is applied.
    first_entry: Option<(Term, Index)>,
    pace: Pace,
    /// The last term whose leader is known to confirm renewals with a quorum.
    known_term: Term,
    /// Until this tick, a deposed leader may confirm renewals.
    unsafe_until: u64,
    /// The time that leases get in addition to their TTL, if this member leads `known_term`.
    pub extension: Millis,
}

impl Leases {
    /// Notifies Keeper of the committed entries after `applied` that change leases. The caller is the leader.
    pub fn examine(&mut self, raft: &Raft, applied: Index) {
        for entry in raft.committed_after(applied.max(self.examined)).filter(|it| it.kind == EntryKind::Normal) {
            if let Some(leases) = store::leases_changed_by(&entry.data) {
                self.unapplied.push_back(entry.index);
                self.notices.push(Notice::Committed(entry.index, leases));
            }
        }
        self.examined = raft.commit();
    }

    pub fn applied(&mut self, applied: Index) {
        self.notices
            .extend(self.first_entry.take_if(|(_, index)| *index <= applied).map(|(term, _)| Notice::CaughtUp(term)));
        if self.unapplied.front().is_some_and(|index| *index <= applied) {
            while self.unapplied.pop_front_if(|index| *index <= applied).is_some() {}
            self.notices.push(Notice::Applied(applied));
        }
    }

    /// Whether Keeper waits for a notice about Store's progress.
    pub fn wait_for_applied(&self) -> bool {
        !self.unapplied.is_empty() || self.first_entry.is_some()
    }

    pub fn set_pace(&mut self, pace: Pace) {
        if std::mem::replace(&mut self.pace, pace) != pace {
            self.notices.push(Notice::Pace(pace));
        }
    }

    /// Follows the sequence of leaders. Only those of Quorate bind proposals to their term. In any other term, a member
    /// of etcd may have led. It confirms renewals until it steps down, two election timeouts after it lost its quorum.
    pub fn track_leader(&mut self, raft: &Raft, voters: usize, now: u64, config: &Config) {
        let Some(term) = raft.binding_term().filter(|term| *term != self.known_term) else { return };
        let election = u64::from(config.raft.election_ticks);
        // A new cluster begins in term 1, which has no leader.
        if term > self.known_term.max(Term(1)).next() && voters != 1 {
            self.unsafe_until = now + 2 * election + MARGIN_TICKS;
        }
        self.known_term = term;
        self.first_entry = (raft.role() == Role::Leader).then(|| (term, raft.last_index()));
        self.extension = self.unsafe_until.saturating_sub(now).max(election) * config.tick_ms;
    }
}
