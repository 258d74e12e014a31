//! The work that the driver must do next, as plain data.
//!
//! An `Output` is filled by [`Raft::take`](crate::Raft::take) and emptied by the driver before the next one. The parts do
//! not wait for each other, except that `restore` comes before `committed`, and that appends and committed entries keep
//! their order. `messages` can be sent at once: any write that they depend on is already durable.

use bytes::Bytes;

use crate::{Entry, Fetch, HardState, Index, MemberId, Message, Role, Snapshot, SnapshotMeta, Term};

/// Work for the driver. See the module documentation.
#[derive(Clone, Debug, Default)]
pub struct Output {
    /// To be sent to peers, at once, in order for each peer. They may be lost.
    pub messages: Vec<Message>,
    /// For the Log, in order.
    pub appends: Vec<Append>,
    /// Entries for the Store that are committed and locally durable. Each appears exactly once, in order, without gaps
    /// except after `restore`.
    pub committed: Vec<Entry>,
    /// A snapshot that replaces the Store's whole state before `committed` is applied. It is durable in the log.
    pub restore: Option<Snapshot>,
    /// Confirmed read rounds.
    pub reads: Vec<ReadReady>,
    /// Entries to read from the Log, in any order.
    pub fetches: Vec<Fetch>,
    /// Present when the role or the known leader has changed since the last output.
    pub soft: Option<SoftState>,
}

impl Output {
    /// Whether there is nothing to do.
    pub fn is_empty(&self) -> bool {
        self.messages.is_empty()
            && self.appends.is_empty()
            && self.committed.is_empty()
            && self.restore.is_none()
            && self.reads.is_empty()
            && self.fetches.is_empty()
            && self.soft.is_none()
    }
}

/// Identifies an append. The Log returns it when this append and all before it are durable.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct AppendMark {
    /// Numbers the appends of one `Raft` instance, starting at 1.
    pub sequence: u64,
    /// The last index of the log once this append is written.
    pub index: Index,
    /// That entry's term.
    pub term: Term,
}

/// One write to the Log: the snapshot position first, then entries, then the hard state.
#[derive(Clone, Debug)]
pub struct Append {
    /// Pass this to [`Raft::appended`](crate::Raft::appended) when the write is complete.
    pub mark: AppendMark,
    /// Contiguous entries. If the log already has the first one's index, they replace that entry and all later ones.
    pub entries: Vec<Entry>,
    /// The new hard state, when it has changed.
    pub hard_state: Option<HardState>,
    /// The log restarts after this position. Everything written earlier is discarded.
    pub snapshot: Option<SnapshotMeta>,
    /// Whether the write must be synced before `appended` is called. If false, only the commit index has changed, and
    /// losing it is harmless.
    pub must_sync: bool,
    /// Entries that this write replaces, and that were acknowledged if another member's disk has forgotten them. The Log
    /// must first make them durable elsewhere.
    pub dropped: Vec<Entry>,
}

/// A read may be answered from any state that has applied `index`.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct ReadReady {
    /// A commit index that was current at some point after the read was requested.
    pub index: Index,
    /// The context that was passed to [`Raft::read`](crate::Raft::read).
    pub context: Bytes,
}

/// Volatile state, which is reported but not stored.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct SoftState {
    /// The leader of this term, or [`MemberId::NONE`](MemberId::NONE).
    pub leader: MemberId,
    /// This member's role.
    pub role: Role,
}
