//! Simulated time, and the timing of simulated members.

use member::core::Timing;
use member::limits;
use std::time::Duration;

/// Simulated time since the beginning, in microseconds.
pub type Micros = u64;

/// One second.
pub const SECOND: Micros = 1_000_000;
/// A tick, in microseconds: the heartbeat interval.
pub const TICK: Micros = 100_000;
/// Ticks of an election timeout.
pub const ELECTION_TICKS: u32 = 10;
/// The election timeout.
pub const ELECTION_TIMEOUT: Micros = ELECTION_TICKS as Micros * TICK;
/// The request timeout. The lease driver retries a proposal that has no outcome after this time.
pub const REQUEST_TIMEOUT: Micros = TIMING.request_timeout.as_micros() as Micros;
/// The timing of Core.
pub const TIMING: Timing = Timing {
    tick: Duration::from_micros(TICK),
    election_ticks: ELECTION_TICKS,
    request_timeout: limits::request_timeout(Duration::from_micros(ELECTION_TIMEOUT)),
};
