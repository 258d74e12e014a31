//! Membership changes: proposing one at a time, applying them, and leaving joint configurations.
//!
//! A change takes effect on each member when that member *applies* it, not when it is appended. This is safe because
//! the leader proposes no second change before it has applied the first, and no member campaigns while it has a
//! committed change that is not applied.

use bytes::Bytes;

use crate::role::{Leader, State};
use crate::{ChangeError, ConfChange, ConfState, Entry, EntryKind, Index, MemberId, ProposeError, Raft};

/// An empty `raftpb.ConfChangeV2` as older members encode it: the transition field is present and zero.
const EMPTY_CHANGE: &[u8] = &[0x08, 0x00];

impl Raft {
    /// Proposes a membership change. If another one is not applied yet, or a joint configuration has not been left, an
    /// empty normal entry takes its place in the log, as in etcd.
    ///
    /// # Errors
    /// See [`ProposeError`]. After an error, nothing has been proposed.
    pub fn propose_change(&mut self, kind: EntryKind, data: Bytes) -> Result<(), ProposeError> {
        assert!(kind.is_change(), "a normal entry is proposed by `propose`");
        self.route_proposal(MemberId::NONE, vec![Entry { kind, data, ..Entry::default() }], None)
    }

    /// Checks that the change results in a valid configuration. The state machine calls this before it accepts one.
    ///
    /// # Errors
    /// See [`ChangeError`].
    pub fn check_change(&self, change: &ConfChange) -> Result<(), ChangeError> {
        self.voters.changed(change).map(|_| ())
    }

    /// Applies the next committed change. Call it exactly once for each change entry, in order, and before
    /// [`Raft::applied`] for that entry. If the Store refused the change, pass [`ConfChange::refused`]. An invalid
    /// change ([`Raft::check_change`]) counts as refused on every member.
    ///
    /// Returns the configuration in effect afterwards.
    pub fn apply_change(&mut self, change: ConfChange) -> ConfState {
        let index = self.unapplied_changes.pop_front().expect("every change applied was emitted as a committed entry");
        if index <= self.configured_at {
            // A later snapshot has already set the configuration.
            return self.voters.state();
        }
        self.configured_at = index;
        if let Ok(voters) = self.voters.changed(&change)
            && voters != self.voters
        {
            self.voters = voters;
            self.follow_configuration();
        }
        self.voters.state()
    }

    /// The leader's bookkeeping after the configuration has changed.
    fn follow_configuration(&mut self) {
        let last = self.tail.last_index();
        let members = self.voters.member_ids();
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        leader.progress.retain(|id, _| members.contains(id));
        for (id, peer) in &mut leader.progress {
            peer.learner = self.voters.is_learner(*id);
        }
        if !self.voters.is_voter(leader.transferee) {
            leader.transferee = MemberId::NONE;
        }
        let new: Vec<MemberId> = members.iter().copied().filter(|id| !leader.progress.contains_key(id)).collect();
        for id in new {
            let mut peer = self.new_progress(id, last);
            // Otherwise the next quorum check could count it as inactive before it can respond.
            peer.recent_active = true;
            if id == self.config.id {
                peer.acknowledge(self.tail.durable());
            }
            if let State::Leader(leader) = &mut self.state {
                leader.progress.insert(id, peer);
            }
        }
        self.advance_commit();
        self.confirm_reads(); // A smaller quorum may have answered already.
        if let State::Leader(leader) = &mut self.state {
            leader.broadcast = true; // New members need not wait for a heartbeat.
        }
    }

    /// Whether this member is the leader and no change is in progress, so that a new one would be appended unaltered.
    pub fn takes_change(&self) -> bool {
        let State::Leader(leader) = &self.state else { return false };
        leader.pending_change <= self.applied && !self.voters.is_joint() && self.voters.is_voter(self.config.id)
    }

    /// Replaces changes that are not allowed now with empty entries. Returns the value of [`Leader::pending_change`]
    /// after the entries are appended.
    pub(crate) fn filter_changes(&self, mut pending_change: Index, entries: &mut [Entry]) -> Index {
        for (entry, index) in entries.iter_mut().zip(self.tail.last_index().next().onward()) {
            if !entry.kind.is_change() {
                continue;
            }
            let pending = pending_change > self.applied;
            let leaves = entry.kind == EntryKind::ConfChangeV2 && (entry.data.is_empty() || entry.data == EMPTY_CHANGE);
            if pending || leaves != self.voters.is_joint() {
                *entry = Entry::default();
            } else {
                pending_change = index;
            }
        }
        pending_change
    }

    /// A leader ends a joint configuration automatically once everything up to it is applied.
    pub(crate) fn leave_joint_if_due(&mut self) {
        let State::Leader(leader) = &self.state else {
            return;
        };
        let Leader { pending_change, .. } = **leader;
        if self.voters.auto_leave() && self.applied >= pending_change {
            let leave = Entry { kind: EntryKind::ConfChangeV2, ..Entry::default() };
            // This is refused during a leadership transfer. The next leader then leaves the joint configuration.
            let _ = self.append_proposed(vec![leave]);
        }
    }
}
