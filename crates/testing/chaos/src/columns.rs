//! The faults of the table of clients.

use clap::ValueEnum;

/// What happens to the victim: the clients' first endpoint, which is a follower.
#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
pub enum Column {
    /// It is killed
    Killed,
    /// It is stopped with SIGSTOP
    Paused,
    /// It is cut off from its peers while it runs
    CutOff,
    /// It restarts, and is cut off from its peers
    Restarted,
    /// The disk of its write-ahead log hangs
    HungDisk,
    /// It loses its data and rejoins under a new id
    Rejoining,
    /// All members are killed; it returns after 1 s, the others after 17 s
    MajorityLost,
    /// It keeps running, and the others are down for 4 s
    ShortLoss,
}

impl Column {
    /// The value of `--column`, and the title in the table.
    pub fn name(self) -> String {
        self.to_possible_value().expect("no column is hidden").get_name().to_owned()
    }

    /// Whether the fault spares a majority.
    pub fn has_healthy_majority(self) -> bool {
        !matches!(self, Column::MajorityLost | Column::ShortLoss)
    }
}
