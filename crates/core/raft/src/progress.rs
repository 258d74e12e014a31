//! The leader's view of one member's log, and flow control for it.
//!
//! ```text
//!            rejection, loss                 first entry is gone
//!   ┌───────┐ ◀───────────── ┌───────────┐
//!   │ Probe │                │ Replicate │ ──────┐
//!   └───────┘ ─────────────▶ └───────────┘       ▼
//!      ▲  │        ack             ▲        ┌──────────┐
//!      │  └───────────────────────┼──────▶ │ Snapshot │
//!      └───────── sent or failed ──┴─ ack ─ └──────────┘
//! ```
//!
//! Probe sends one message at a time until it finds an index at which the logs match. Replicate pipelines messages,
//! bounded by count and by bytes, and advances `next` without waiting for acknowledgements. Snapshot sends nothing
//! until the transfer has finished. This module only tracks state. `replication` decides what to send.

use std::collections::VecDeque;
use std::hash::{Hash, Hasher};

use crate::{Entry, Index};

/// The limit on the entries in a probe. A probe is repeated after each heartbeat until it is answered. On a slow link,
/// the copies of a large one would delay all further entries. A probe for a longer entry is empty.
pub(crate) const PROBE_BYTES_MAX: usize = 4 << 10;

/// How entries are sent to a member.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Stream {
    /// Send one message and wait for the response.
    Probe,
    /// Send without waiting for acknowledgements, within the in-flight limits.
    Replicate,
    /// Send nothing until the snapshot at this index has arrived or failed.
    Snapshot {
        /// The snapshot's position.
        pending: Index,
    },
}

/// How the transfer of a snapshot has ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SnapshotOutcome {
    /// The peer has received all of it.
    Delivered,
    /// The peer has not confirmed it.
    Failed,
}

/// Messages sent and not yet acknowledged: the last index of each, and its bytes.
#[derive(Clone, Hash, Debug)]
struct InFlight {
    sent: VecDeque<(Index, usize)>,
    bytes: usize,
    messages_max: usize,
    bytes_max: usize,
}

impl InFlight {
    fn is_full(&self) -> bool {
        self.sent.len() >= self.messages_max || self.bytes >= self.bytes_max
    }

    fn add(&mut self, last: Index, bytes: usize) {
        assert!(!self.is_full(), "nothing may be sent beyond the in-flight limits");
        assert!(!self.sent.is_empty() || self.bytes == 0, "no bytes are in flight without a message");
        self.sent.push_back((last, bytes));
        self.bytes += bytes;
    }

    fn free(&mut self, acknowledged: Index) {
        while let Some((last, bytes)) = self.sent.front().copied()
            && last <= acknowledged
        {
            self.bytes -= bytes;
            self.sent.pop_front();
        }
    }

    fn clear(&mut self) {
        self.sent.clear();
        self.bytes = 0;
    }
}

/// One member as the leader sees it.
#[derive(Clone, Debug)]
pub(crate) struct Progress {
    /// The highest index up to which the member's log is known to be durable and to match the leader's.
    pub(crate) matched: Index,
    /// The next entry to send. Always above `matched`.
    pub(crate) next: Index,
    pub(crate) stream: Stream,
    /// Has responded since the last quorum check.
    pub(crate) recent_active: bool,
    pub(crate) learner: bool,
    /// Wait for an acknowledgement or a heartbeat response before sending more.
    paused: bool,
    /// The commit index last sent to the member, capped at the index that it can commit.
    sent_commit: Index,
    /// The last entry that a proposal or a read of this member waits for.
    awaited: Index,
    /// Its last acknowledgement allowed a late commit index, see [`crate::Raft::allow_late_commits`].
    pub(crate) allows_late_commits: bool,
    in_flight: InFlight,
    /// Retained entries that were read from the Log for this member.
    pub(crate) fetched: VecDeque<Entry>,
    /// A fetch for this member is outstanding.
    pub(crate) is_fetching: bool,
    /// It was sent a snapshot, and has not reached the entries in memory since.
    pub(crate) is_recovering: bool,
    /// Ticks since its last response. The maximum if there was none.
    silent_ticks: u32,
    /// Ticks for which it has lacked entries and acknowledged none.
    stalled_ticks: u32,
}

/// Omits the timers, and the activity that they measure. See `fingerprint`.
impl Hash for Progress {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (self.matched, self.next, self.stream, self.learner, self.paused).hash(hasher);
        (self.sent_commit, self.awaited, self.allows_late_commits, &self.in_flight).hash(hasher);
        (&self.fetched, self.is_fetching, self.is_recovering).hash(hasher);
    }
}

impl Progress {
    pub(crate) fn new(next: Index, learner: bool, messages_max: usize, bytes_max: usize) -> Progress {
        Progress {
            matched: Index(0),
            next: next.max(Index(1)),
            stream: Stream::Probe,
            recent_active: false,
            learner,
            paused: false,
            sent_commit: Index(0),
            awaited: Index(0),
            allows_late_commits: false,
            in_flight: InFlight { sent: VecDeque::new(), bytes: 0, messages_max, bytes_max },
            fetched: VecDeque::new(),
            is_fetching: false,
            is_recovering: false,
            silent_ticks: u32::MAX,
            stalled_ticks: 0,
        }
    }

    /// Advances the timeouts. `last` is the leader's last index. The driver limits the duration of a stalled transfer.
    pub(crate) fn tick(&mut self, last: Index) {
        self.silent_ticks = self.silent_ticks.saturating_add(1);
        let is_stalled = self.matched < last && !matches!(self.stream, Stream::Snapshot { .. });
        self.stalled_ticks = if is_stalled { self.stalled_ticks.saturating_add(1) } else { 0 };
    }

    pub(crate) fn responded(&mut self) {
        self.recent_active = true;
        self.silent_ticks = 0;
    }

    /// Messages in flight are probably lost.
    pub(crate) fn unreachable(&mut self) {
        if self.stream == Stream::Replicate {
            self.become_probe();
        }
    }

    /// The position after which the leader should retain entries for this member, if any. A member that is down holds
    /// none, unless that would waste a snapshot. No member holds entries for ever without making progress.
    pub(crate) fn needs_after(&self, election_ticks: u32, retain_ticks: u32) -> Option<Index> {
        let is_live = self.is_recovering || self.silent_ticks < election_ticks;
        let position = if self.stream == Stream::Replicate { self.matched } else { self.next - 1 };
        (is_live && self.stalled_ticks < retain_ticks).then_some(position)
    }

    fn reset(&mut self, stream: Stream) {
        self.paused = false;
        self.stream = stream;
        self.in_flight.clear();
    }

    pub(crate) fn become_probe(&mut self) {
        let past_snapshot = match self.stream {
            Stream::Snapshot { pending } => pending + 1,
            _ => Index(0),
        };
        self.reset(Stream::Probe);
        self.next = past_snapshot.max(self.matched + 1);
        self.sent_commit = self.sent_commit.min(self.next - 1);
    }

    pub(crate) fn become_replicate(&mut self) {
        self.reset(Stream::Replicate);
        self.next = self.matched + 1;
    }

    pub(crate) fn become_snapshot(&mut self, index: Index) {
        self.reset(Stream::Snapshot { pending: index });
        self.next = index + 1;
        self.sent_commit = index;
        self.is_recovering = true;
        self.stalled_ticks = 0;
    }

    /// Sending a snapshot has succeeded or failed. Either way, pause until the member responds.
    pub(crate) fn snapshot_ended(&mut self, outcome: SnapshotOutcome) {
        if outcome == SnapshotOutcome::Failed {
            self.stream = Stream::Snapshot { pending: Index(0) };
        }
        self.become_probe();
        self.is_recovering = outcome == SnapshotOutcome::Delivered;
        self.paused = true;
    }

    /// Whether entries may be put into a message now; an empty message is always allowed when not paused.
    pub(crate) fn takes_entries(&self) -> bool {
        self.stream != Stream::Replicate || !self.in_flight.is_full()
    }

    /// The limit on the entries in the next message, given that of any message.
    pub(crate) fn message_bytes(&self, bytes_max: usize) -> usize {
        if self.stream == Stream::Probe { bytes_max.min(PROBE_BYTES_MAX) } else { bytes_max }
    }

    pub(crate) fn is_paused(&self) -> bool {
        match self.stream {
            Stream::Probe | Stream::Replicate => self.paused,
            Stream::Snapshot { .. } => true,
        }
    }

    /// Waits for the response to a probe.
    pub(crate) fn pause(&mut self) {
        self.paused = true;
    }

    /// Resumes sending without an acknowledgement, because the member has answered a heartbeat.
    pub(crate) fn resume(&mut self) {
        self.paused = false;
    }

    /// Records a sent append message with `count` entries, `bytes` of payload and its commit index.
    pub(crate) fn sent(&mut self, count: usize, bytes: usize, commit: Index) {
        match self.stream {
            Stream::Replicate => {
                if count > 0 {
                    self.next += count as u64;
                    self.in_flight.add(self.next - 1, bytes);
                }
                self.paused = self.in_flight.is_full();
            }
            Stream::Probe => {
                if count > 0 {
                    self.paused = true;
                }
            }
            Stream::Snapshot { .. } => panic!("no entries are sent while a snapshot is in progress"),
        }
        self.sent_commit = commit;
    }

    pub(crate) fn set_sent_commit(&mut self, commit: Index) {
        self.sent_commit = commit;
    }

    /// Records that a request of this member waits until it learns that `index` is committed.
    pub(crate) fn await_commit(&mut self, index: Index) {
        self.awaited = self.awaited.max(index);
    }

    /// Whether the member may be waiting for a commit index that has not been sent to it.
    pub(crate) fn waits_for_commit(&self) -> bool {
        !self.allows_late_commits || self.awaited > self.sent_commit
    }

    /// Whether sending `commit` would advance the member's commit index.
    pub(crate) fn can_bump_commit(&self, commit: Index) -> bool {
        commit > self.sent_commit && self.sent_commit < self.next - 1
    }

    /// Handles an acknowledgement. Returns false if it is stale.
    pub(crate) fn acknowledge(&mut self, index: Index) -> bool {
        if index <= self.matched {
            return false;
        }
        self.matched = index;
        self.stalled_ticks = 0;
        self.next = self.next.max(index + 1);
        self.paused = false;
        true
    }

    pub(crate) fn free_in_flight(&mut self, index: Index) {
        self.in_flight.free(index);
    }

    /// Handles the rejection of the entries after index `rejected`. `hint` is the index at which the logs may match.
    /// Returns false if the rejection is stale.
    pub(crate) fn step_back(&mut self, rejected: Index, hint: Index) -> bool {
        if matches!(self.stream, Stream::Snapshot { .. }) {
            // It answers an append from before the snapshot. `next` must stay, so that the log is retained from there.
            return false;
        }
        if self.stream == Stream::Replicate {
            if rejected <= self.matched {
                return false;
            }
            self.next = self.matched + 1;
        } else {
            if self.next - 1 != rejected {
                return false;
            }
            self.next = rejected.min(hint.saturating_add(1)).max(self.matched + 1);
            self.paused = false;
        }
        self.sent_commit = self.sent_commit.min(self.next - 1);
        true
    }

    pub(crate) fn in_flight_messages(&self) -> usize {
        self.in_flight.sent.len()
    }

    pub(crate) fn in_flight_bytes(&self) -> usize {
        self.in_flight.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn progress() -> Progress {
        Progress::new(Index(5), false, 2, 100)
    }

    #[test]
    fn probe_sends_one_message() {
        let mut peer = progress();
        assert!(!peer.is_paused());
        peer.sent(1, 10, Index(0));
        assert!(peer.is_paused());
        assert_eq!(peer.next, Index(5), "a probe is not optimistic");
        peer.resume();
        assert!(!peer.is_paused());
    }

    #[test]
    fn replicate_is_bounded_by_count_and_bytes() {
        let mut peer = progress();
        peer.acknowledge(Index(4));
        peer.become_replicate();
        peer.sent(1, 10, Index(0));
        assert!(!peer.is_paused());
        peer.sent(2, 10, Index(0));
        assert_eq!((peer.next, peer.is_paused()), (Index(8), true));
        assert!(!peer.takes_entries());
        assert!(peer.acknowledge(Index(5)));
        peer.free_in_flight(Index(5));
        assert!(peer.takes_entries() && !peer.is_paused());
        peer.sent(1, 95, Index(0));
        assert!(peer.is_paused(), "the byte limit is reached");
        assert_eq!((peer.in_flight_messages(), peer.in_flight_bytes()), (2, 105));
        peer.resume();
        peer.sent(0, 0, Index(0));
        assert!(peer.is_paused(), "an empty message does not lift the limit");
    }

    #[test]
    fn rejections() {
        let mut peer = Progress::new(Index(10), false, 2, 100);
        assert!(!peer.step_back(Index(8), Index(3)), "answers an older probe");
        assert!(peer.step_back(Index(9), Index(3)));
        assert_eq!(peer.next, Index(4));
        assert!(peer.step_back(Index(3), Index(7)), "never forward");
        assert_eq!(peer.next, Index(3));
        peer.acknowledge(Index(3));
        peer.become_replicate();
        peer.sent(2, 1, Index(0));
        assert!(!peer.step_back(Index(3), Index(0)), "stale");
        assert!(peer.step_back(Index(5), Index(0)));
        assert_eq!(peer.next, Index(4));
    }

    #[test]
    fn snapshot_success_and_failure() {
        let mut peer = progress();
        peer.become_snapshot(Index(20));
        assert!(peer.is_paused());
        peer.snapshot_ended(SnapshotOutcome::Delivered);
        assert_eq!((peer.next, peer.stream, peer.is_paused()), (Index(21), Stream::Probe, true));
        peer.become_snapshot(Index(30));
        peer.snapshot_ended(SnapshotOutcome::Failed);
        assert_eq!((peer.next, peer.is_paused()), (Index(1), true));
    }

    #[test]
    fn a_rejection_during_a_snapshot_is_stale() {
        let mut peer = progress();
        peer.become_snapshot(Index(20));
        assert!(!peer.step_back(Index(20), Index(3)));
        assert_eq!(peer.next, Index(21));
    }

    #[test]
    fn a_commit_index_is_sent_once() {
        let mut peer = progress();
        peer.acknowledge(Index(4));
        peer.become_replicate();
        assert!(peer.can_bump_commit(Index(3)));
        peer.sent(0, 0, Index(4));
        assert!(!peer.can_bump_commit(Index(4)));
        assert!(!peer.can_bump_commit(Index(9)), "it holds nothing beyond 4 that could be committed");
    }
}
