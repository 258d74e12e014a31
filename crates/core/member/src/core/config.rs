//! The configuration of Core, and the tuning of raft for both production and the simulator.

use super::Bounds;
use crate::ids::MemberId;
use crate::limits;
use std::time::Duration;

/// The configuration of Core.
#[derive(Clone, Debug)]
pub struct Config {
    /// raft's own settings.
    pub raft: raft::Config,
    /// The length of a tick in milliseconds.
    pub tick_ms: u64,
    /// `--leader-priority`: leadership moves to the healthy voter with the highest value.
    pub priority: u32,
    /// Applied entries that stay in memory for lagging members.
    pub catch_up_entries: u64,
    /// Ticks after which an unconfirmed read round is retried.
    pub read_retry_ticks: u32,
    /// Ticks that a proposal may wait for a leader.
    pub hold_ticks: u32,
    /// Bytes of unapplied entries beyond which no new entries are accepted. Entries that are already in the log can
    /// exceed it.
    pub backlog_bytes_max: u64,
    /// Whether a membership change that waited for another one is delayed until it would leave a quorum of active
    /// voters.
    pub checks_changes: bool,
    /// `--torn-tail-timeout`: how long a member whose log may have lost its end delays an election.
    /// [`Duration::MAX`] is no limit.
    pub torn_tail_timeout: Duration,
    /// Limits on batches and queues.
    pub bounds: Bounds,
    /// A random number that differs at each start, so that read round numbers are not reused after a restart.
    pub incarnation: u64,
}

/// The intervals from which Core's timeouts are derived.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    /// The heartbeat interval.
    pub tick: Duration,
    /// The election timeout, in ticks.
    pub election_ticks: u32,
    /// See [`limits::request_timeout`].
    pub request_timeout: Duration,
}

impl Config {
    /// Returns the production configuration. `seed` randomizes the election timeouts.
    pub fn new(id: MemberId, seed: u64, incarnation: u64, timing: Timing, catch_up_entries: u64) -> Config {
        let tick_ms = (timing.tick.as_millis() as u32).max(1);
        let raft = raft::Config {
            election_ticks: timing.election_ticks,
            heartbeat_ticks: 1,
            pre_vote: true,
            check_quorum: true,
            lazy_commits: true,
            retain_ticks: (limits::RETAIN_MS / tick_ms).max(timing.election_ticks),
            inflight_bytes_max: limits::IN_FLIGHT_BYTES_MAX,
            uncommitted_bytes_max: limits::UNCOMMITTED_BYTES_MAX,
            ..raft::Config::new(id, seed)
        };
        Config {
            raft,
            tick_ms: tick_ms.into(),
            priority: 0,
            catch_up_entries,
            read_retry_ticks: (limits::READ_RETRY_MS / tick_ms).max(1),
            hold_ticks: (timing.request_timeout.as_millis() as u32).div_ceil(tick_ms),
            backlog_bytes_max: limits::APPLY_BACKLOG_BYTES_MAX,
            checks_changes: true,
            torn_tail_timeout: Duration::MAX,
            bounds: Bounds::default(),
            incarnation,
        }
    }

    /// The ticks for which a report of the transport counts. It is repeated within this time if it still holds.
    pub(super) fn report_ticks(&self) -> u64 {
        (2 * limits::REPORT_INTERVAL_MS).div_ceil(self.tick_ms)
    }

    /// The ticks for which a leader with this much data retains entries for a member that acknowledges none.
    pub(super) fn retain_ticks(&self, data_bytes: u64) -> u32 {
        if self.bounds.retained_bytes == 0 {
            return 0;
        }
        let steps = u32::try_from(data_bytes / limits::RETAIN_STEP_BYTES + 1).unwrap_or(u32::MAX);
        self.raft.retain_ticks.saturating_mul(steps)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_retained_longer_for_more_data() {
        let timing = Timing { tick: Duration::from_millis(100), election_ticks: 10, request_timeout: Duration::ZERO };
        let mut config = Config::new(MemberId(1), 0, 0, timing, 5_000);
        let minutes = |bytes| (timing.tick * config.retain_ticks(bytes)).as_secs() / 60;
        assert_eq!([0, 3 << 30, 20 << 30].map(minutes), [5, 5, 30]);
        config.bounds.retained_bytes = 0;
        assert_eq!(config.retain_ticks(20 << 30), 0);
    }
}
