//! What Core publishes about itself.

use crate::ids::{Index, MemberId, Term};
use crate::keeper::Millis;
use raft::{Forwarder, Role};
use std::fmt;

/// A copy of Core's state for other components.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// This member.
    pub id: MemberId,
    /// The leader, or [`MemberId::NONE`] if none is known.
    pub leader: MemberId,
    /// The leader is known, but has sent nothing for longer than any voter's election timeout.
    pub leader_is_silent: bool,
    /// No leader is known, and the last one was reported down less than an election timeout ago.
    pub is_replacing_leader: bool,
    /// The raft role of this member.
    pub role: Role,
    /// Whether this member is a learner.
    pub is_learner: bool,
    /// The current term.
    pub term: Term,
    /// Highest committed index.
    pub commit: Index,
    /// Highest applied index.
    pub applied: Index,
    /// The number of leader changes seen.
    pub leader_changes: u64,
    /// Read rounds that a leader change aborted.
    pub lost_rounds: u64,
    /// Proposals waiting for a leader.
    pub held: usize,
    /// The size of those proposals.
    pub held_bytes: usize,
    /// This member applies committed entries with a noticeable delay.
    pub is_lagging: bool,
    /// This member has made no progress for two election timeouts, while a majority does.
    pub stall: Option<Stall>,
    /// The ticks for which Log has had work and made no progress. 0 unless that is slow.
    pub log_wait: u64,
    /// The same for Store.
    pub store_wait: u64,
    /// On a leader: the members that have answered no heartbeat for an election timeout. They may be connected.
    pub silent_peers: Vec<MemberId>,
    /// The voters that have answered none for half that time. A leader may step down before they count as silent.
    pub late_peers: Vec<MemberId>,
    /// The members whose connections are closed and refused.
    pub down_peers: Vec<MemberId>,
    /// The last transfer of leadership that this member has started.
    pub transfer: Option<Transfer>,
    /// The last time that a leader has told this member to campaign.
    pub received_transfer: Option<ReceivedTransfer>,
    /// The time that leases get in addition to their TTL at the start of this leader's term.
    pub lease_extension: Millis,
    /// Whether the log may lack acknowledged entries. When the wait ends, the driver calls `boot::tail::conclude`.
    pub doubt: raft::Doubt,
    /// How long that wait has lasted.
    pub doubt_time: DoubtTime,
    /// The voters that it needs.
    pub awaited_voters: Vec<MemberId>,
}

/// The two parts of `--torn-tail-timeout`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DoubtTime {
    /// In this run and in earlier ones.
    pub waited_seconds: u64,
    /// Until the member continues without the other voters. `None` if it never does.
    pub seconds_left: Option<u64>,
}

impl Status {
    /// Whether a leader is known and not silent.
    pub fn has_live_leader(&self) -> bool {
        self.leader != MemberId::NONE && !self.leader_is_silent
    }

    /// Whether this member is a learner that serves clients.
    pub fn is_replica(&self) -> bool {
        self.is_learner && self.id.has_replica_mark()
    }

    /// Whether this member refuses most calls, because it is any other learner.
    pub fn refuses_clients(&self) -> bool {
        self.is_learner && !self.is_replica()
    }

    /// The current term, if this member is the leader. The lease driver must be notified when this changes.
    pub fn leader_term(&self) -> Option<Term> {
        (self.role == Role::Leader).then_some(self.term)
    }

    /// What this member sends with a request that it forwards to `leader`, if it still follows that one.
    ///
    /// The status must have been read after the request's arrival. A runtime publishes each status before it dispatches
    /// the outputs of the same round, so no vote or acknowledgement of a later term has left the member by then.
    pub fn forwarder_to(&self, leader: MemberId) -> Option<Forwarder> {
        (self.leader == leader).then_some(Forwarder { id: self.id, term: self.term })
    }
}

/// Why a member cannot serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stall {
    /// Writes to the write-ahead log do not complete.
    Log,
    /// Committed entries are not applied.
    Store,
    /// The leader's heartbeats arrive, but its entries or the responses do not.
    Replication,
}

impl Stall {
    /// The name in metrics and in the log.
    pub fn label(self) -> &'static str {
        match self {
            Stall::Log => "log",
            Stall::Store => "store",
            Stall::Replication => "replication",
        }
    }
}

impl fmt::Display for Stall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Stall::Log => "its write-ahead log makes no progress",
            Stall::Store => "its store makes no progress",
            Stall::Replication => "its replication from the leader makes no progress",
        })
    }
}

/// A transfer of leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transfer {
    /// Counts this member's transfers since its start, from 1.
    pub number: u64,
    /// The target.
    pub to: MemberId,
    /// The reason.
    pub reason: TransferReason,
    /// The delay of the slow Log or Store, in ticks. 0 for the other reasons.
    pub delay: u64,
}

/// A transfer of leadership, as its target sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReceivedTransfer {
    /// The leader.
    pub from: MemberId,
    /// The leader's term.
    pub term: Term,
    /// etcd and earlier builds send none.
    pub reason: Option<TransferReason>,
    /// See [`Transfer::delay`].
    pub delay: u64,
}

/// Why a leader hands over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransferReason {
    /// Its write-ahead log is slow, full or hung.
    SlowLog,
    /// Its Store is slow, full or hung.
    SlowStore,
    /// Healthy followers receive its heartbeats, but not its entries.
    NoCommits,
    /// The followers reach each other much faster than they reach it.
    SlowNetwork,
    /// A follower receives its heartbeats, but cannot forward renewals to it.
    NoRenewals,
    /// A healthy voter has a higher priority.
    Priority,
    /// A client has called `MoveLeader`.
    Requested,
    /// It shuts down.
    Shutdown,
}

impl TransferReason {
    /// All reasons. Members tell each other a reason by its position here.
    pub const ALL: [TransferReason; 8] = {
        use TransferReason::*;
        [SlowLog, SlowStore, NoCommits, SlowNetwork, NoRenewals, Priority, Requested, Shutdown]
    };

    /// Whether the reason is the health of the leader.
    pub fn is_fault(self) -> bool {
        !matches!(self, TransferReason::Priority | TransferReason::Requested | TransferReason::Shutdown)
    }

    /// The name in metrics and in the log.
    pub fn label(self) -> &'static str {
        match self {
            TransferReason::SlowLog => "slow-log",
            TransferReason::SlowStore => "slow-store",
            TransferReason::NoCommits => "no-commits",
            TransferReason::SlowNetwork => "slow-network",
            TransferReason::NoRenewals => "no-renewals",
            TransferReason::Priority => "priority",
            TransferReason::Requested => "requested",
            TransferReason::Shutdown => "shutdown",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_leader_is_not_live() {
        let is_live =
            |leader, leader_is_silent| Status { leader, leader_is_silent, ..Status::default() }.has_live_leader();
        assert!(is_live(MemberId(1), false) && !is_live(MemberId(1), true) && !is_live(MemberId::NONE, false));
    }

    #[test]
    fn the_labels_of_metrics_stay_as_documented() {
        assert_eq!([Stall::Log, Stall::Store, Stall::Replication].map(Stall::label), ["log", "store", "replication"]);
        assert_eq!(
            TransferReason::ALL.map(TransferReason::label).join(" "),
            "slow-log slow-store no-commits slow-network no-renewals priority requested shutdown"
        );
    }
}
