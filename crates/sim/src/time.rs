//! Simulated time, and the timing of simulated members.

/// Simulated time since the beginning, in microseconds.
pub type Micros = u64;

/// One second.
pub const SECOND: Micros = 1_000_000;
/// A tick, in microseconds: the heartbeat interval.
pub const TICK: Micros = 100_000;
/// Ticks of an election timeout.
pub const ELECTION_TICKS: u32 = 10;
/// Time after which a proposal without an outcome is made again.
pub const RETRY: Micros = 7_000_000;
