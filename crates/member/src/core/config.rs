//! The configuration of Core, and the tuning of raft for both production and the simulator.

use super::Bounds;
use crate::ids::MemberId;
use crate::limits;
use std::time::Duration;

/// What Core is told at birth.
#[derive(Clone, Debug)]
pub struct Config {
    /// raft's own settings.
    pub raft: raft::Config,
    /// Entries kept in memory behind the applied ones, for members that lag.
    pub catch_up_entries: u64,
    /// Ticks after which an unanswered read round is asked again (etcd: 500 ms).
    pub read_retry_ticks: u32,
    /// Ticks that a proposal may wait for a leader.
    pub hold_ticks: u32,
    /// Bytes of entries that may wait for Store; what comes on top of that was in the log by then.
    pub backlog_bytes_max: u64,
    /// A change of the members that has waited for another one is made only while enough voters answer for it.
    pub checks_changes: bool,
    /// How much is gathered and kept.
    pub bounds: Bounds,
    /// Another number at each start, drawn by chance: read rounds of two lives
    /// never share a number.
    pub birth: u64,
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
    pub fn new(id: MemberId, seed: u64, birth: u64, timing: Timing, catch_up_entries: u64) -> Config {
        let tick_ms = (timing.tick.as_millis() as u32).max(1);
        let raft = raft::Config {
            election_ticks: timing.election_ticks,
            heartbeat_ticks: 1,
            pre_vote: true,
            check_quorum: true,
            lazy_commits: true,
            inflight_bytes_max: limits::IN_FLIGHT_BYTES_MAX,
            uncommitted_bytes_max: limits::UNCOMMITTED_BYTES_MAX,
            ..raft::Config::new(id, seed)
        };
        Config {
            raft,
            catch_up_entries,
            read_retry_ticks: (limits::READ_RETRY_MS / tick_ms).max(1),
            hold_ticks: (timing.request_timeout.as_millis() as u32).div_ceil(tick_ms),
            backlog_bytes_max: limits::APPLY_BACKLOG_BYTES_MAX,
            checks_changes: true,
            bounds: Bounds::default(),
            birth,
        }
    }
}
