//! Log lines about raft: leader changes, transfers, stalls and invalid messages.
//!
//! A faulty peer may send thousands of invalid messages. They are logged once per second, with a count of the
//! suppressed lines.

use member::core::{InvalidMessage, Stall, Status, Transfer, TransferReason};
use member::ids::{MemberId, Term};
use raft::{Doubt, Entry};
use std::time::{Duration, Instant};
use telemetry::logging::throttle::Throttle;

/// The minimum interval between lines about invalid messages.
const LOG_INTERVAL: Duration = Duration::from_secs(1);

/// A rate-limited logger for invalid messages.
#[derive(Debug)]
pub struct RaftLogger(Throttle);

impl Default for RaftLogger {
    fn default() -> RaftLogger {
        RaftLogger(Throttle::new(LOG_INTERVAL))
    }
}

impl RaftLogger {
    /// Logs a refused message, unless the rate limit suppresses it.
    pub fn on_invalid_message(&mut self, InvalidMessage { from, kind, why }: &InvalidMessage, now: Instant) {
        let Some(suppressed) = self.0.due("invalid-message", now) else { return };
        let from = from.hex();
        tracing::warn!("remote-peer-id" = %from, ?kind, reason = %why, "suppressed-lines" = suppressed, "refused a Raft message");
    }
}

/// Logs the beginning or the end of a doubt about the end of the log.
pub fn on_doubt(doubt: Doubt) {
    match doubt {
        Doubt::Waiting => {
            tracing::warn!("the write-ahead log may have lost its end; this member asks its peers before it votes");
        }
        Doubt::Settled => tracing::info!("the write-ahead log has all committed entries"),
        Doubt::Abandoned(index) => tracing::error!(
            "after-index" = index.0,
            "acknowledged writes may be lost: no peer has supplied the end of the write-ahead log. Keep the data of \
             any member that is down (docs/guides/repair.md, \"The end of a log is lost\")"
        ),
    }
}

/// Logs the file that keeps the entries which a leader has replaced, if there are any.
pub fn on_dropped(entries: &[Entry]) {
    if let Some(file) = member::log::dropped::path_of(entries) {
        tracing::info!(file, entries = entries.len(), "kept the entries that a leader has replaced");
    }
}

/// Logs a change from the leader `before`, if any. The lines match etcd's, because operators search for them.
pub fn on_leader(before: MemberId, status: &Status) {
    let Some(message) = leader_message(status.id, (before, status.leader), status.term) else { return };
    let (me, term) = (status.id, status.term);
    match status.leader {
        leader if leader == me => tracing::info!(logger = "raft", "{me:x} became leader at term {term}"),
        MemberId::NONE if before != me => {}
        _ => tracing::info!(logger = "raft", "{me:x} became follower at term {term}"),
    }
    match status.leader {
        MemberId::NONE => tracing::warn!(logger = "raft", "{message}"),
        _ => tracing::info!(logger = "raft", "{message}"),
    }
}

/// Logs the start of a transfer.
pub fn on_transfer(Transfer { to, reason, .. }: Transfer) {
    let cause = match reason {
        TransferReason::SlowLog => "the write-ahead log of this member is slow, full or hung",
        TransferReason::SlowStore => "the store of this member is slow, full or hung",
        TransferReason::NoCommits => "the followers receive this member's heartbeats, but not its entries",
        TransferReason::SlowNetwork => "the followers reach each other better than this member",
        TransferReason::NoRenewals => "a follower cannot forward lease renewals to this member",
        TransferReason::Priority => "a healthy member has a higher --leader-priority",
        TransferReason::Requested => "a client has requested it",
        TransferReason::Shutdown => "this member is shutting down",
    };
    let (to, label) = (to.hex(), reason.label());
    match reason.is_fault() {
        true => tracing::warn!("transferee-member-id" = to, reason = label, "transferring leadership: {cause}"),
        false => tracing::info!("transferee-member-id" = to, reason = label, "transferring leadership: {cause}"),
    }
}

/// Logs the start or the end of a stall.
pub fn on_stall(stall: Option<Stall>) {
    match stall {
        Some(stall) => tracing::warn!(cause = stall.label(), "this member is stalled: {stall}"),
        None => tracing::info!("this member no longer reports a stall"),
    }
}

fn leader_message(me: MemberId, (before, after): (MemberId, MemberId), term: Term) -> Option<String> {
    match (before, after) {
        _ if before == after => None,
        (MemberId::NONE, _) => Some(format!("raft.node: {me:x} elected leader {after:x} at term {term}")),
        (_, MemberId::NONE) => Some(format!("raft.node: {me:x} lost leader {before:x} at term {term}")),
        _ => Some(format!("raft.node: {me:x} changed leader from {before:x} to {after:x} at term {term}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leader_changes_are_logged_once_with_etcds_messages() {
        let message = |before, after| leader_message(MemberId(0xa1), (before, after), Term(7));
        assert_eq!(
            message(MemberId::NONE, MemberId(0xb2)).as_deref(),
            Some("raft.node: a1 elected leader b2 at term 7")
        );
        assert_eq!(
            message(MemberId(0xb2), MemberId(0xa1)).as_deref(),
            Some("raft.node: a1 changed leader from b2 to a1 at term 7")
        );
        assert_eq!(message(MemberId(0xa1), MemberId::NONE).as_deref(), Some("raft.node: a1 lost leader a1 at term 7"));
        assert_eq!(message(MemberId(5), MemberId(5)), None);
        assert_eq!(message(MemberId::NONE, MemberId::NONE), None);
    }
}
