//! The work that Core hands to the other components.

use super::rejection::Rejection;
use crate::ids::{Index, MemberId, ReadId, RequestId};
use crate::keeper::driver::Notice;
use crate::log::Release;
use raft::{Message, MessageKind, Refused, SnapshotMeta};

/// One job for Store, in order.
#[derive(Debug)]
pub enum Apply {
    /// Committed entries.
    Entries(Vec<store::Entry>),
    /// Replace all state with the snapshot at this position.
    Restore(SnapshotMeta),
}

/// A rejected message that no correct member would send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InvalidMessage {
    /// The sender that the message names.
    pub from: MemberId,
    /// The kind of the message.
    pub kind: MessageKind,
    /// The reason for the rejection.
    pub why: Refused,
}

/// The work that Core produces. The driver drains it after each round.
#[derive(Debug, Default)]
pub struct Outputs {
    /// Messages to peers, which may be sent immediately.
    pub messages: Vec<Message>,
    /// Writes for Log, in order.
    pub appends: Vec<raft::Append>,
    /// Jobs for Store, in order.
    pub applies: Vec<Apply>,
    /// Input for Keeper, in order.
    pub notices: Vec<Notice>,
    /// Reads that may be answered from the current View.
    pub reads: Vec<ReadId>,
    /// Reads that failed.
    pub failed_reads: Vec<(ReadId, Rejection)>,
    /// Rejected proposals.
    pub rejected: Vec<(RequestId, Rejection)>,
    /// Proposals that are [superseded](Rejection::Superseded) unless they already have a response.
    pub superseded: Vec<RequestId>,
    /// Entries to read from the write-ahead log.
    pub fetches: Vec<raft::Fetch>,
    /// What Log may release.
    pub release: Option<Release>,
    /// Invalid messages to report to the operator.
    pub invalid_messages: Vec<InvalidMessage>,
    /// The indexes of rejected snapshots, once for each received copy. Their files can be discarded.
    pub unwanted_snapshots: Vec<Index>,
}

impl Outputs {
    /// Whether there is nothing to dispatch.
    pub fn is_empty(&self) -> bool {
        // The pattern lists every field, so that a new one cannot be forgotten.
        let Outputs {
            messages,
            appends,
            applies,
            notices,
            reads,
            failed_reads,
            rejected,
            superseded,
            fetches,
            release,
            invalid_messages,
            unwanted_snapshots,
        } = self;
        messages.is_empty()
            && appends.is_empty()
            && applies.is_empty()
            && notices.is_empty()
            && reads.is_empty()
            && failed_reads.is_empty()
            && rejected.is_empty()
            && superseded.is_empty()
            && fetches.is_empty()
            && release.is_none()
            && invalid_messages.is_empty()
            && unwanted_snapshots.is_empty()
    }
}
