//! The messages and persistent types of the protocol, without their encoding.
//!
//! Numbers and field meanings mirror etcd's `raftpb` exactly. Callers encode and decode them. This module has no
//! protocol logic and never looks inside an entry's data.

use bytes::Bytes;
use ids::{Index, MemberId, Term};

/// The context of vote requests in a leadership transfer. They override the leader's lease.
pub const CAMPAIGN_TRANSFER: &[u8] = b"CampaignTransfer";

/// A number that matches no variant of the target enum.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct UnknownNumber(
    /// The number that was given.
    pub i32,
);

impl std::fmt::Display for UnknownNumber {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "no variant has number {}", self.0)
    }
}

impl std::error::Error for UnknownNumber {}

/// The type of an entry's data. Numbers as in `raftpb.EntryType`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
#[repr(u8)]
pub enum EntryKind {
    /// A command for the state machine; empty data is a leader's first entry or a refused change.
    #[default]
    Normal = 0,
    /// One membership change (`raftpb.ConfChange`).
    ConfChange = 1,
    /// Several membership changes (`raftpb.ConfChangeV2`); empty data leaves a joint configuration.
    ConfChangeV2 = 2,
}

impl EntryKind {
    /// Whether applying this entry may change the configuration.
    pub fn is_change(self) -> bool {
        self != EntryKind::Normal
    }
}

impl TryFrom<i32> for EntryKind {
    type Error = UnknownNumber;

    fn try_from(number: i32) -> Result<Self, UnknownNumber> {
        Ok(match number {
            0 => EntryKind::Normal,
            1 => EntryKind::ConfChange,
            2 => EntryKind::ConfChangeV2,
            other => return Err(UnknownNumber(other)),
        })
    }
}

/// One position of the replicated log. Cloning is cheap: `data` is shared.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Entry {
    /// The type of `data`.
    pub kind: EntryKind,
    /// The term of the leader that created the entry. It never changes.
    pub term: Term,
    /// Its position.
    pub index: Index,
    /// Opaque to this crate.
    pub data: Bytes,
}

impl Entry {
    /// The length of the entry as `raftpb.Entry`, in bytes; message size limits count this.
    pub fn encoded_len(&self) -> usize {
        let data = match self.data.len() {
            0 => 0,
            len => 1 + varint_len(len as u64) + len,
        };
        2 + 1 + varint_len(self.term.0) + 1 + varint_len(self.index.0) + data
    }
}

fn varint_len(value: u64) -> usize {
    let bits = (64 - value.leading_zeros()).max(1) as usize;
    bits.div_ceil(7)
}

/// The state that must survive a crash, besides the entries.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct HardState {
    /// The highest term seen.
    pub term: Term,
    /// The candidate that this member voted for in `term`, or [`MemberId::NONE`].
    pub vote: MemberId,
    /// The highest index known to be committed. It may lag after a crash; it is never ahead of the entries.
    pub commit: Index,
}

/// A configuration as it is stored and sent. Lists are sorted by id when they come from this crate.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct ConfState {
    /// Members whose votes and acknowledgements count.
    pub voters: Vec<MemberId>,
    /// Members that receive entries but do not count towards a quorum.
    pub learners: Vec<MemberId>,
    /// The voters of the old configuration. Not empty means the configuration is joint: both majorities are needed.
    pub voters_outgoing: Vec<MemberId>,
    /// Outgoing voters that become learners when the joint configuration is left.
    pub learners_next: Vec<MemberId>,
    /// Whether the leader leaves the joint configuration automatically.
    pub auto_leave: bool,
}

/// A snapshot's position in the log, and the configuration at that position.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct SnapshotMeta {
    /// The last entry the snapshot covers.
    pub index: Index,
    /// That entry's term.
    pub term: Term,
    /// The configuration after that entry.
    pub conf_state: ConfState,
}

/// A snapshot message's content. The state itself travels outside raft.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Snapshot {
    /// Position and configuration.
    pub meta: SnapshotMeta,
    /// Opaque; etcd up to 3.6 puts its version 2 store here.
    pub data: Bytes,
}

/// The type of a message. Numbers as in `raftpb.MessageType`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[repr(u8)]
pub enum MessageKind {
    /// Local: start an election.
    Hup = 0,
    /// Local: send heartbeats.
    Beat = 1,
    /// A proposal forwarded to the leader. It has no term, and only the kind and data of its entries are used.
    Prop = 2,
    /// Entries after `(index, log_term)`, and the leader's commit.
    App = 3,
    /// Acknowledges everything up to `index`, or rejects `index` with a hint where the logs may agree.
    AppResp = 4,
    /// Asks for a vote.
    Vote = 5,
    /// Grants or rejects a vote.
    VoteResp = 6,
    /// A snapshot for a member whose next entry the leader no longer holds.
    Snap = 7,
    /// The leader is alive. `commit` is safe for the receiver, and `context` identifies a read round.
    Heartbeat = 8,
    /// Answers a heartbeat, echoing its context.
    HeartbeatResp = 9,
    /// Local: messages to a member are being lost.
    Unreachable = 10,
    /// Local: the result of sending a snapshot.
    SnapStatus = 11,
    /// Local: check that a quorum is still active.
    CheckQuorum = 12,
    /// Asks the leader to hand leadership to `from`.
    TransferLeader = 13,
    /// The leader asks this member to campaign at once.
    TimeoutNow = 14,
    /// Asks the leader for an index that makes a read linearizable; `entries[0].data` is the context.
    ReadIndex = 15,
    /// Answers with that index and the same context.
    ReadIndexResp = 16,
    /// Asks whether a vote would be granted in `term`, changing nothing.
    PreVote = 17,
    /// Grants or rejects a pre-vote.
    PreVoteResp = 18,
    /// Local to etcd's storage threads; never used here.
    StorageAppend = 19,
    /// Local to etcd's storage threads; never used here.
    StorageAppendResp = 20,
    /// Local to etcd's storage threads; never used here.
    StorageApply = 21,
    /// Local to etcd's storage threads; never used here.
    StorageApplyResp = 22,
    /// Local: forget the current leader.
    ForgetLeader = 23,
}

impl MessageKind {
    const ALL: [MessageKind; 24] = {
        use MessageKind::*;
        [
            Hup,
            Beat,
            Prop,
            App,
            AppResp,
            Vote,
            VoteResp,
            Snap,
            Heartbeat,
            HeartbeatResp,
            Unreachable,
            SnapStatus,
            CheckQuorum,
            TransferLeader,
            TimeoutNow,
            ReadIndex,
            ReadIndexResp,
            PreVote,
            PreVoteResp,
            StorageAppend,
            StorageAppendResp,
            StorageApply,
            StorageApplyResp,
            ForgetLeader,
        ]
    };

    /// Kinds that are only used within a member. They are refused from the network.
    pub fn is_local(self) -> bool {
        use MessageKind::*;
        matches!(
            self,
            Hup | Beat
                | Unreachable
                | SnapStatus
                | CheckQuorum
                | StorageAppend
                | StorageAppendResp
                | StorageApply
                | StorageApplyResp
        )
    }

    /// Response kinds. They are accepted only from members of the configuration.
    pub fn is_response(self) -> bool {
        use MessageKind::*;
        matches!(self, AppResp | VoteResp | HeartbeatResp | ReadIndexResp | PreVoteResp)
    }

    /// Requests forwarded towards the leader, which belong to no term.
    pub(crate) fn is_termless(self) -> bool {
        matches!(self, MessageKind::Prop | MessageKind::ReadIndex)
    }
}

impl TryFrom<i32> for MessageKind {
    type Error = UnknownNumber;

    fn try_from(number: i32) -> Result<Self, UnknownNumber> {
        usize::try_from(number).ok().and_then(|at| Self::ALL.get(at).copied()).ok_or(UnknownNumber(number))
    }
}

impl TryFrom<u8> for MessageKind {
    type Error = UnknownNumber;

    fn try_from(number: u8) -> Result<Self, UnknownNumber> {
        MessageKind::try_from(i32::from(number))
    }
}

/// One message between members. Fields that a kind does not use are zero or empty.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Message {
    /// The message type.
    pub kind: MessageKind,
    /// The receiver.
    pub to: MemberId,
    /// The sender; for `TransferLeader` the transferee.
    pub from: MemberId,
    /// The sender's term; for (pre-)votes and granted pre-votes the term campaigned for; zero on `Prop` and `ReadIndex`.
    pub term: Term,
    /// The term of the entry at `index` (`App`, votes), or at `reject_hint` (rejecting `AppResp`). `Prop`: the term to which it
    /// is bound, or zero. `Heartbeat`: the leader's term if it supports bound proposals.
    pub log_term: Term,
    /// The meaning depends on [`MessageKind`].
    pub index: Index,
    /// `App`: contiguous from `index + 1`. `Prop`, `ReadIndex`, `ReadIndexResp`: see the kind.
    pub entries: Vec<Entry>,
    /// The leader's commit index (`App`), limited to the receiver's matched index (`Heartbeat`). `AppResp`: 1 if the
    /// sender allows a late commit index. `ReadIndex`: the sender's commit index. etcd leaves these two empty and ignores
    /// them.
    pub commit: Index,
    /// Unused between members.
    pub vote: MemberId,
    /// Only on `Snap`.
    pub snapshot: Option<Snapshot>,
    /// The request is rejected.
    pub reject: bool,
    /// In a rejection, the index at which the logs may match.
    pub reject_hint: Index,
    /// A read round, or the kind of campaign.
    pub context: Bytes,
}

impl Message {
    /// An empty message; sender and term are filled in when it is sent.
    pub fn new(kind: MessageKind, to: MemberId) -> Message {
        Message {
            kind,
            to,
            from: MemberId::NONE,
            term: Term(0),
            log_term: Term(0),
            index: Index(0),
            entries: Vec::new(),
            commit: Index(0),
            vote: MemberId::NONE,
            snapshot: None,
            reject: false,
            reject_hint: Index(0),
            context: Bytes::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_keep_their_numbers() {
        for number in 0..24u8 {
            assert_eq!(MessageKind::try_from(number).unwrap() as u8, number);
        }
        assert_eq!(MessageKind::try_from(24), Err(UnknownNumber(24)));
        assert_eq!(MessageKind::try_from(-1), Err(UnknownNumber(-1)));
        for number in 0..3 {
            assert_eq!(EntryKind::try_from(number).unwrap() as i32, number);
        }
        assert_eq!(EntryKind::try_from(3), Err(UnknownNumber(3)));
    }

    #[test]
    fn entry_length_counts_tags_and_varints() {
        let mut entry = Entry { kind: EntryKind::Normal, term: Term(1), index: Index(1), data: Bytes::new() };
        assert_eq!(entry.encoded_len(), 6);
        entry.index = Index(128);
        entry.data = Bytes::from(vec![0; 200]);
        assert_eq!(entry.encoded_len(), 2 + 2 + 3 + (1 + 2 + 200));
        entry.term = Term(u64::MAX);
        assert_eq!(entry.encoded_len(), 2 + 11 + 3 + (1 + 2 + 200));
    }
}
