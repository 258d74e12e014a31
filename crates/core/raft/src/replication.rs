//! The leader's side: appends proposals, replicates them and advances the commit index.
//!
//! Sending is deferred until [`Raft::take`], so that many proposals and acknowledgements result in one message per
//! peer. Rejected probes and heartbeat responses of lagging peers are handled at once, as in etcd.

use crate::progress::{PROBE_BYTES_MAX, SnapshotOutcome, Stream};
use crate::role::{Leader, State};
use crate::{DropReason, Entry, Index, MemberId, Message, MessageKind, Raft, Snapshot, SnapshotMeta, Term};

/// What to do with an append that has no entries. It still carries the commit index and probes the peer's log.
#[derive(Clone, Copy, PartialEq, Eq)]
enum IfEmpty {
    Send,
    Skip,
}

impl Raft {
    /// Appends proposals of any kind to the leader's own log.
    pub(crate) fn append_proposed(&mut self, mut entries: Vec<Entry>) -> Result<(), DropReason> {
        let State::Leader(leader) = &self.state else {
            unreachable!("only a leader appends proposals");
        };
        if !self.voters.is_voter(self.config.id) {
            // A leader that is no longer a voter only finishes pending entries. If its log grew longer than those of
            // the voters, it could block their election.
            return Err(DropReason::Removed);
        }
        if leader.transferee != MemberId::NONE {
            return Err(DropReason::Transferring);
        }

        let pending_change = self.filter_changes(leader.pending_change, &mut entries);
        let bytes: usize = entries.iter().map(|entry| entry.data.len()).sum();
        let waiting = leader.uncommitted_bytes;
        // Empty entries are exempt from the limit: a leader's first entry, and the one that leaves a joint
        // configuration.
        if waiting > 0 && bytes > 0 && waiting.saturating_add(bytes) > self.config.uncommitted_bytes_max {
            return Err(DropReason::TooMuchUncommitted);
        }

        let first = self.tail.last_index() + 1;
        for (entry, index) in entries.iter_mut().zip(first.onward()) {
            entry.term = self.term;
            entry.index = index;
        }
        self.tail.extend(entries);

        if let State::Leader(leader) = &mut self.state {
            leader.pending_change = pending_change;
            leader.uncommitted_bytes = waiting.saturating_add(bytes);
            leader.broadcast = true;
        }
        Ok(())
    }

    /// Subtracts the applied entries in `(after, to]` from the uncommitted bytes.
    pub(crate) fn free_uncommitted(&mut self, after: Index, to: Index) {
        if let State::Leader(leader) = &mut self.state
            && leader.uncommitted_bytes > 0
        {
            let bytes = self.tail.payload(after, to, self.term);
            leader.uncommitted_bytes = leader.uncommitted_bytes.saturating_sub(bytes);
        }
    }

    pub(crate) fn wants_flush(&self) -> bool {
        matches!(&self.state, State::Leader(leader) if leader.broadcast || leader.heartbeat || leader.read_round)
    }

    /// Creates the deferred messages.
    pub(crate) fn flush(&mut self) {
        let State::Leader(leader) = &mut self.state else {
            return;
        };

        let broadcast = std::mem::take(&mut leader.broadcast);
        let heartbeat = std::mem::take(&mut leader.heartbeat);
        let read_round = std::mem::take(&mut leader.read_round);
        if !broadcast && !heartbeat && !read_round {
            return;
        }

        leader.has_deferred_commits &= !broadcast;
        let peers: Vec<MemberId> = leader.progress.keys().copied().filter(|id| *id != self.config.id).collect();
        for to in peers {
            if broadcast {
                self.stream_to(to);
            }
            if heartbeat || (read_round && self.voters.is_voter(to)) {
                self.send_heartbeat(to);
            }
        }

        if let State::Leader(leader) = &mut self.state {
            leader.flush_commits &= !broadcast;
        }
    }

    /// Whether a commit notification is deferred, see [`crate::Config::lazy_commits`].
    pub fn has_deferred_commits(&self) -> bool {
        matches!(&self.state, State::Leader(leader) if leader.has_deferred_commits)
    }

    /// Sends the deferred commit notifications with the next output.
    pub fn flush_commits(&mut self) {
        if let State::Leader(leader) = &mut self.state
            && leader.has_deferred_commits
        {
            leader.flush_commits = true;
            leader.broadcast = true;
        }
    }

    /// Sends pending entries within the limits, or an empty append if only the commit index is new.
    fn stream_to(&mut self, to: MemberId) {
        while self.send_append(to, IfEmpty::Skip) {}

        let commit = self.commit;
        let lazy = self.config.lazy_commits && self.tail.durable() >= commit;
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let Some(peer) = leader.progress.get(&to).filter(|peer| peer.can_bump_commit(commit)) else {
            return;
        };

        if lazy && !leader.flush_commits && !peer.waits_for_commit() {
            leader.has_deferred_commits = true;
        } else {
            self.send_append(to, IfEmpty::Send);
        }
    }

    /// Sends one append, or a snapshot instead, unless the peer is paused. Returns whether entries were sent.
    fn send_append(&mut self, to: MemberId, if_empty: IfEmpty) -> bool {
        let State::Leader(leader) = &mut self.state else {
            return false;
        };
        let Some(peer) = leader.progress.get_mut(&to) else {
            return false;
        };
        if peer.is_paused() {
            return false;
        }

        let before = peer.next - 1;
        if before == Index(0) && !self.config.sends_whole_log {
            self.send_snapshot(to);
            return false;
        }

        let compacted = self.tail.first() - 1;
        let log_term = if before < compacted { leader.retained.term(before) } else { self.tail.term(before) };
        let Some(log_term) = log_term else {
            self.send_snapshot(to);
            return false;
        };

        let bytes_max = peer.message_bytes(self.config.message_bytes_max);
        let mut entries = match peer.takes_entries() {
            true if before < compacted => leader.retained.batch((to, peer), compacted, bytes_max, &mut self.fetches),
            true => self.tail.batch(peer.next, bytes_max),
            false => Vec::new(),
        };

        // A probe waits for its entries. If an empty one were acknowledged first, the next append would overlap them, and
        // the peer would ignore it.
        let awaits_fetch = peer.stream == Stream::Probe && peer.is_fetching;
        if entries.is_empty() && (if_empty == IfEmpty::Skip || awaits_fetch) {
            return false;
        }
        if peer.stream == Stream::Probe && entries.first().is_some_and(|entry| entry.data.len() > PROBE_BYTES_MAX) {
            entries.clear();
            peer.pause();
        }

        let bytes = entries.iter().map(|entry| entry.data.len()).sum();
        let has_entries = !entries.is_empty();
        peer.sent(entries.len(), bytes, self.commit);

        let mut message = Message::new(MessageKind::App, to);
        message.index = before;
        message.log_term = log_term;
        message.entries = entries;
        message.commit = self.commit;
        self.send(message);
        has_entries
    }

    /// The peer needs released entries. Inactive peers are skipped, because snapshots are expensive.
    fn send_snapshot(&mut self, to: MemberId) {
        let index = self.applied.max(self.configured_at);
        let term = self.tail.term(index).expect("the last applied entry's term is in memory");
        let conf_state = self.voters.state();
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let Some(peer) = leader.progress.get_mut(&to).filter(|peer| peer.recent_active) else {
            return;
        };
        peer.become_snapshot(index);
        let mut message = Message::new(MessageKind::Snap, to);
        message.snapshot = Some(Snapshot { meta: SnapshotMeta { index, term, conf_state }, data: bytes::Bytes::new() });
        self.send(message);
    }

    pub(crate) fn send_heartbeat(&mut self, to: MemberId) {
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let Some(peer) = leader.progress.get_mut(&to) else {
            return;
        };
        // A heartbeat does not check that the logs match. Beyond `matched`, the peer may have entries of a deposed
        // leader, and would commit those.
        let commit = peer.matched.min(self.commit);
        peer.set_sent_commit(commit);
        let mut message = Message::new(MessageKind::Heartbeat, to);
        message.commit = commit;
        message.context = leader.reads.heartbeat_context();
        // Announces support for bound proposals. etcd leaves this field empty and ignores it.
        message.log_term = self.term;
        self.send(message);
    }

    /// Handles a follower's acknowledgement or rejection.
    pub(crate) fn handle_append_response(&mut self, message: &Message) {
        let from = message.from;
        let last = self.tail.last_index();
        let first = self.tail.first();
        let retained_after = self.retained_after();
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let Some(peer) = leader.progress.get_mut(&from) else {
            return;
        };

        if message.reject && message.index <= peer.matched {
            // The rejection is stale, or the peer has lost entries. It then cannot help a quorum, and would reject
            // every further probe at once.
            return;
        }
        peer.responded();
        peer.allows_late_commits = message.commit != Index(0);

        if message.reject {
            // `log_term` is the follower's term at the hint. Local entries with a higher term cannot match.
            let mut hint = message.reject_hint;
            if message.log_term > Term(0) {
                (hint, _) = self.tail.conflict_hint(hint, message.log_term);
                hint = leader.retained.conflict_hint(hint, message.log_term);
            }

            if peer.step_back(message.index, hint) {
                if peer.stream == Stream::Replicate {
                    peer.become_probe();
                }
                self.send_append(from, IfEmpty::Send);
            }
            return;
        }

        assert!(message.index <= last, "an acknowledgement beyond the log is refused by `step`");
        let recovers = peer.matched == message.index && peer.stream == Stream::Probe;
        if !peer.acknowledge(message.index) && !recovers {
            return;
        }

        if peer.matched == last || (peer.stream == Stream::Replicate && peer.matched >= first) {
            peer.is_recovering = false;
        }
        match peer.stream {
            Stream::Probe => peer.become_replicate(),
            Stream::Snapshot { .. } if peer.matched >= retained_after => {
                // The log covers everything after the peer's position, whichever snapshot it installed.
                peer.become_probe();
                peer.become_replicate();
            }
            Stream::Snapshot { .. } => {}
            Stream::Replicate => peer.free_in_flight(message.index),
        }

        let caught_up = peer.matched == last;
        let transferee = leader.transferee;
        // The next output sends further entries to this peer, and a higher commit index to all.
        leader.broadcast = true;
        self.advance_commit();

        if transferee == from && caught_up {
            self.send(Message::new(MessageKind::TimeoutNow, from));
        }
    }

    pub(crate) fn handle_heartbeat_response(&mut self, message: &Message) {
        let from = message.from;
        let last = self.tail.last_index();
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let Some(peer) = leader.progress.get_mut(&from) else {
            return;
        };
        peer.responded();
        peer.resume();
        // This also recovers from lost in-flight messages, and from an unanswered probe of an up-to-date peer.
        let lags = peer.matched < last || peer.stream == Stream::Probe;
        if !message.context.is_empty() {
            leader.reads.answered(from, &message.context);
            self.confirm_reads();
        }
        if lags {
            self.send_append(from, IfEmpty::Send);
        }
    }

    /// Counts the durable part of the leader's own log towards the quorum.
    pub(crate) fn count_own_copy(&mut self) {
        // The leader sends entries while it still writes them. If its copy counted before the sync, a crash could leave
        // a committed entry on a minority.
        let durable = self.tail.durable();
        if let State::Leader(leader) = &mut self.state
            && let Some(own) = leader.progress.get_mut(&self.config.id)
            && own.acknowledge(durable)
        {
            self.advance_commit();
        }
    }

    /// Commits the highest entry that a quorum holds, if it is from this term. Returns whether the commit index has
    /// risen.
    pub(crate) fn advance_commit(&mut self) -> bool {
        let State::Leader(leader) = &mut self.state else {
            return false;
        };

        let held = |id| leader.progress.get(&id).map_or(Index(0), |peer| peer.matched);
        let Some(index) = self.voters.quorum_index(held) else {
            return false;
        };
        // A majority is not enough for an entry of an earlier term: a candidate with a newer last entry could still win
        // and overwrite it (Raft, 5.4.2). It commits with the first entry of this term.
        if index <= self.commit || !self.tail.matches(index, self.term) {
            return false;
        }

        leader.broadcast = true;
        // These reads have waited for the first commit of this term, see `lead_read`.
        let held_reads = leader.reads.take_held();
        self.commit_to(index);
        for request in held_reads {
            self.begin_read(request);
        }
        true
    }

    /// Transfers leadership to `to`. A follower forwards the request to its leader. Proposals are dropped until the
    /// transfer succeeds or an election timeout has passed. Learners, unknown ids and the leader itself are ignored as
    /// targets, as in etcd.
    pub fn transfer_leader(&mut self, to: MemberId) {
        let last = self.tail.last_index();
        let leader = match &mut self.state {
            State::Leader(leader) => leader,
            State::Follower { leader } if *leader != MemberId::NONE && to != MemberId::NONE => {
                let mut message = Message::new(MessageKind::TransferLeader, *leader);
                message.from = to;
                return self.send(message);
            }
            _ => return,
        };
        let Leader { progress, transferee, .. } = &mut **leader;
        let Some(peer) = progress.get(&to).filter(|peer| !peer.learner) else {
            return;
        };
        if *transferee == to {
            return;
        }
        *transferee = MemberId::NONE;
        if to == self.config.id {
            return;
        }
        *transferee = to;
        self.election_elapsed = 0;
        if peer.matched == last {
            self.send(Message::new(MessageKind::TimeoutNow, to));
        } else {
            self.send_append(to, IfEmpty::Send);
        }
    }

    /// Tells the target of the transfer in progress to campaign, even if it lacks entries. It then needs a quorum of
    /// voters that lack them too, so no committed entry is lost.
    pub fn force_transfer(&mut self) {
        if let Some(to) = self.transferee() {
            self.send(Message::new(MessageKind::TimeoutNow, to));
        }
    }

    /// The driver could not reach a peer. Messages in flight are probably lost.
    pub fn report_unreachable(&mut self, id: MemberId) {
        if let State::Leader(leader) = &mut self.state
            && let Some(peer) = leader.progress.get_mut(&id)
        {
            peer.unreachable();
        }
    }

    /// Records the result of sending a snapshot to a peer.
    pub fn report_snapshot(&mut self, id: MemberId, outcome: SnapshotOutcome) {
        if let State::Leader(leader) = &mut self.state
            && let Some(peer) = leader.progress.get_mut(&id)
            && matches!(peer.stream, Stream::Snapshot { .. })
        {
            peer.snapshot_ended(outcome);
        }
    }
}
