//! The causes of a change of leader. `docs/reference/inspection.md` lists their labels.

use proto::quoratepb::RecordedEvent;

use crate::words::duration;

/// Why a leader has lost its role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cause {
    SlowLog,
    SlowStore,
    NoCommits,
    SlowNetwork,
    NoRenewals,
    Priority,
    Requested,
    Shutdown,
    /// A hand-over whose reason is not known.
    Handover,
    Removed,
    Crash,
    Fault,
    /// The followers have seen what an exit looks like, and the leader's own record is not available.
    Down,
    Pause,
    Partition,
    /// The leader has lost its quorum through orderly stops.
    FollowersStopped,
    NoQuorum,
    Unknown,
}

const LABELS: [(Cause, &str); 18] = [
    (Cause::SlowLog, "slow-log"),
    (Cause::SlowStore, "slow-store"),
    (Cause::NoCommits, "no-commits"),
    (Cause::SlowNetwork, "slow-network"),
    (Cause::NoRenewals, "no-renewals"),
    (Cause::Priority, "priority"),
    (Cause::Requested, "requested"),
    (Cause::Shutdown, "shutdown"),
    (Cause::Handover, "handover"),
    (Cause::Removed, "removed"),
    (Cause::Crash, "crash"),
    (Cause::Fault, "fault"),
    (Cause::Down, "down"),
    (Cause::Pause, "pause"),
    (Cause::Partition, "partition"),
    (Cause::FollowersStopped, "followers-stopped"),
    (Cause::NoQuorum, "no-quorum"),
    (Cause::Unknown, "unknown"),
];

impl Cause {
    /// The identifier in the output. That of a hand-over is its reason in the metrics.
    pub fn label(self) -> &'static str {
        LABELS.iter().find(|(cause, _)| *cause == self).expect("each cause has a label").1
    }

    pub fn parse(label: &str) -> Option<Cause> {
        LABELS.iter().find(|(_, known)| *known == label).map(|(cause, _)| *cause)
    }

    /// Whether an operator has asked for the change.
    pub fn is_intended(self) -> bool {
        use Cause::*;
        matches!(self, Priority | Requested | Shutdown | Handover | Removed | FollowersStopped)
    }
}

/// The cause in the event of a hand-over, and a clause in which "it" is the leader.
pub(super) fn handover_reason(event: &RecordedEvent) -> (Cause, String) {
    let cause = Cause::parse(&event.detail).unwrap_or(Cause::Handover);
    let delay = duration(event.seconds);
    let text = match cause {
        Cause::SlowLog => format!("its disk was slow or full, and its syncs took {delay} or more"),
        Cause::SlowStore => format!("its store was slow or full, and took {delay} or more to apply entries"),
        Cause::NoCommits => "its heartbeats arrived, but its entries did not".to_owned(),
        Cause::SlowNetwork => "the followers reached each other faster than they reached it".to_owned(),
        Cause::NoRenewals => "a follower could not forward lease renewals to it".to_owned(),
        Cause::Priority => "it has a lower --leader-priority".to_owned(),
        Cause::Requested => "a client called move-leader".to_owned(),
        Cause::Shutdown => "it was being stopped".to_owned(),
        _ => "the reason is unknown".to_owned(),
    };
    (cause, text)
}
