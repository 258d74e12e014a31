//! Handles the leader's messages: entries, commit indexes and snapshots.
//!
//! Acknowledgements are created here, but sent only when the acknowledged entries are durable.

use crate::role::State;
use crate::{Index, MemberId, Message, MessageKind, Raft, Refused, Snapshot};

impl Raft {
    /// Handles an `App`, `Heartbeat` or `Snap` of this term. Its sender is the leader.
    pub(crate) fn handle_leader_message(&mut self, message: Message) -> Result<(), Refused> {
        match &mut self.state {
            State::Follower { leader } => {
                assert!(*leader == MemberId::NONE || *leader == message.from, "a second leader is refused by `step`");
                *leader = message.from;
                self.election_elapsed = 0;
            }
            State::PreCandidate { .. } | State::Candidate { .. } => self.become_follower(self.term, message.from),
            State::Leader(_) => unreachable!("another leader in this leader's own term is refused by `step`"),
        }
        self.fast_election = None;

        match message.kind {
            MessageKind::App => self.handle_append(message),
            MessageKind::Heartbeat => {
                if message.log_term == self.term {
                    self.binding_announced_in = self.term;
                }
                self.commit_to(message.commit);
                self.settle_by_heartbeat(message.commit);
                let mut response = Message::new(MessageKind::HeartbeatResp, message.from);
                response.context = message.context;
                self.send(response);
            }
            MessageKind::Snap => {
                let snapshot = message.snapshot.ok_or(Refused::Malformed)?;
                self.handle_snapshot(message.from, snapshot);
            }
            other => unreachable!("{other:?} is not sent by leaders"),
        }
        Ok(())
    }

    /// Sets whether a leader may defer this member's commit index, see [`crate::Config::lazy_commits`]. The next
    /// acknowledgement tells it. By default it may not, as for a member of etcd.
    pub fn allow_late_commits(&mut self, is_allowed: bool) {
        self.allows_late_commits = is_allowed;
    }

    fn handle_append(&mut self, message: Message) {
        let mut response = Message::new(MessageKind::AppResp, message.from);
        response.commit = Index(self.allows_late_commits.into());

        if message.index < self.commit {
            response.index = self.commit;
            return self.send(response);
        }

        if !self.tail.matches(message.index, message.log_term) {
            // The logs cannot match at an index whose local term is above the leader's `log_term`.
            let (hint, term) = self.tail.conflict_hint(message.index.min(self.tail.last_index()), message.log_term);
            response.index = message.index;
            response.reject = true;
            response.reject_hint = hint;
            response.log_term = term;
            return self.send(response);
        }

        // Entries that this log already has are skipped. Otherwise a delayed append would truncate later entries that
        // are already acknowledged.
        let last_new = message.index + message.entries.len() as u64;
        let known = message.entries.iter().take_while(|entry| self.tail.matches(entry.index, entry.term)).count();
        if known < message.entries.len() {
            let from = message.index + known as u64 + 1;
            assert!(
                from > self.commit,
                "the leader replaces entry {from}, but everything up to {} is committed here",
                self.commit
            );

            if from <= self.tail.last_index() {
                self.note_dropped(from);
                self.tail.truncate(from);
                self.writes.cut_claims(from);
            }
            self.tail.extend(message.entries.into_iter().skip(known));
        }

        // Beyond `last_new`, this log may have entries of a deposed leader, which must not be committed.
        self.commit_to(message.commit.min(last_new));
        response.index = last_new;
        self.send(response);
    }

    fn handle_snapshot(&mut self, from: crate::MemberId, snapshot: Snapshot) {
        let restored = self.restore(snapshot);
        let mut response = Message::new(MessageKind::AppResp, from);
        response.index = if restored { self.tail.last_index() } else { self.commit };
        self.send(response);
    }

    /// Restarts the log from a snapshot, unless it is redundant. The Store gets it once its position is durable.
    fn restore(&mut self, snapshot: Snapshot) -> bool {
        let meta = &snapshot.meta;
        if meta.index <= self.commit {
            return false;
        }
        let voters = crate::voters::Voters::from_state(&meta.conf_state);
        if !voters.contains(self.config.id) {
            return false; // This member is not in its configuration.
        }
        if self.tail.matches(meta.index, meta.term) {
            // The log already has these entries. Only the commit index must advance.
            self.commit_to(meta.index);
            return false;
        }
        let committed_before = self.commit;
        // A later entry of the same term follows all entries of this log.
        if meta.term != self.tail.last_term() || meta.index < self.tail.last_index() {
            self.note_dropped(self.tail.first().max(self.applied + 1));
        }
        self.writes.cut_claims(committed_before + 1);
        self.tail.restart((meta.index, meta.term), committed_before);
        self.commit = meta.index;
        self.voters = voters;
        self.configured_at = meta.index;
        self.restoring = meta.index;
        self.snapshot = Some((snapshot, None));
        true
    }
}
