//! The requests that are timed across zones, and the least that each can take.

use crate::figure::To;
use crate::request::Kind;

/// One load, whose median latency is a row.
pub struct Row {
    pub title: &'static str,
    pub kind: Kind,
    pub to: To,
    pub clients: usize,
    pub has_large_values: bool,
    pub is_beside_writes: bool,
    /// The round trips between members that must follow each other, unless a clock is trusted.
    pub round_trips: u32,
}

const fn row(title: &'static str, kind: Kind, to: To) -> Row {
    Row { title, kind, to, clients: 1, has_large_values: false, is_beside_writes: false, round_trips: 1 }
}

pub const FOLLOWER_GET: &str = "get at a follower (ms)";
pub const FOLLOWER_GET_BESIDE_WRITES: &str = "the same beside 400 writes a second (ms)";
pub const FOLLOWER_RENEWAL: &str = "lease renewal at a follower (ms)";
pub const LEADER_RENEWAL: &str = "lease renewal at the leader (ms)";
pub const LEADER_PUT: &str = "put at the leader (ms)";
pub const LARGE_PUT: &str = "put of 5 KiB at the leader (ms)";

/// The rows that run on every file system. During the first, the members also finish the writes of their start.
pub const OF_DISKS: [&str; 2] = [LEADER_PUT, LARGE_PUT];

/// In the order in which they run. The large values come last, because they replace those that the gets expect.
pub const ROWS: [Row; 10] = [
    row(FOLLOWER_GET, Kind::Range, To::Follower),
    Row { is_beside_writes: true, ..row(FOLLOWER_GET_BESIDE_WRITES, Kind::Range, To::Follower) },
    Row { is_beside_writes: true, ..row("get at the leader, beside those writes (ms)", Kind::Range, To::Leader) },
    Row { clients: 50, ..row("get at a follower, 50 clients (ms)", Kind::Range, To::Follower) },
    row(FOLLOWER_RENEWAL, Kind::KeepAlive, To::Follower),
    row(LEADER_RENEWAL, Kind::KeepAlive, To::Leader),
    row(LEADER_PUT, Kind::Put, To::Leader),
    Row { round_trips: 2, ..row("put at a follower (ms)", Kind::Put, To::Follower) },
    Row { clients: 50, ..row("put at the leader, 50 clients (ms)", Kind::Put, To::Leader) },
    Row { has_large_values: true, ..row(LARGE_PUT, Kind::Put, To::Leader) },
];
