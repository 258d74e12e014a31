//! The faults of the availability table.

use std::ops::Range;
use std::time::Duration;

/// The size of each cluster.
pub const MEMBERS: usize = 3;

/// What happens to the victims of a row.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Fault {
    None,
    Kill,
    FullDisk,
    /// Syncs and writes block on the whole disk.
    HungDisk,
    /// With `--wal-dir`, they block only in the directory of this flag.
    HungDirectory(&'static str),
    SlowSyncs(Duration),
    /// Packets to other members are dropped if they have more bytes.
    DroppedAbove(usize),
    /// Packets to other members are delayed.
    Delayed(Duration),
    /// The stderr of all members blocks. The victims are killed, so that the others log an election.
    UnreadLog,
    /// The proxies in front of all peer ports restart.
    ProxyRestarts,
}

/// One row of the table.
#[derive(Clone, Debug)]
pub struct Row {
    /// The value of `--row`.
    pub name: &'static str,
    /// The text of the first column.
    pub title: &'static str,
    /// The fault.
    pub fault: Fault,
    /// The members that it hits: 0 is the leader, 1 and 2 are the followers.
    pub victims: Range<usize>,
}

impl Row {
    /// Whether the fault spares a majority.
    pub fn has_healthy_majority(&self) -> bool {
        self.victims.len() <= MEMBERS / 2
    }
}

const fn row(name: &'static str, title: &'static str, fault: Fault, victims: Range<usize>) -> Row {
    Row { name, title, fault, victims }
}

/// All rows, in the order of the table.
pub static ROWS: [Row; 13] = [
    row("none", "none", Fault::None, 0..0),
    row("killed", "the leader is killed", Fault::Kill, 0..1),
    row("full-disk", "the leader's disk is full", Fault::FullDisk, 0..1),
    row("hung-data", "the leader's data disk hangs, with `--wal-dir`", Fault::HungDirectory("--data-dir"), 0..1),
    row("hung-wal", "the leader's write-ahead log hangs", Fault::HungDirectory("--wal-dir"), 0..1),
    row("hung-follower", "a follower's disk hangs", Fault::HungDisk, 1..2),
    row("slow-leader", "the leader's syncs take 0.8 s", Fault::SlowSyncs(Duration::from_millis(800)), 0..1),
    row(
        "slow-two",
        "syncs take 1.5 s on the leader and a follower",
        Fault::SlowSyncs(Duration::from_millis(1500)),
        0..2,
    ),
    row("slow-all", "syncs take 1.5 s on all members", Fault::SlowSyncs(Duration::from_millis(1500)), 0..3),
    row("large-packets", "the leader's packets above 1,400 bytes are dropped", Fault::DroppedAbove(1400), 0..1),
    row("delayed", "the leader's packets are delayed by 0.4 s", Fault::Delayed(Duration::from_millis(400)), 0..1),
    row("unread-log", "nobody reads standard error, and the leader is killed", Fault::UnreadLog, 0..1),
    row("proxies", "the proxies of all peer ports restart for 0.3 s, seven times", Fault::ProxyRestarts, 0..0),
];

/// Finds a row by its name. The error lists all names.
pub fn parse(name: &str) -> Result<Row, String> {
    let found = ROWS.iter().find(|row| row.name == name).cloned();
    found.ok_or_else(|| format!("the rows are {}", ROWS.each_ref().map(|row| row.name).join(", ")))
}
