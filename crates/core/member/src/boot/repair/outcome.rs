//! The options and results of a repair.

use crate::ids::Index;
use crate::log::Identity;
use store::roster::Member;

/// How to repair a member.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The settings with which entries are applied again. The ids do not matter.
    pub store: store::Settings,
    /// The identity that the flags derive. It replaces a lost one if the store lists that member, and no other member
    /// remains.
    pub identity: Option<Identity>,
    /// `--force-new-cluster`: accept the loss of the vote and of the end of the write-ahead log. The other members are
    /// then removed in the same step. An entry that is known to be committed is never dropped.
    pub is_forced: bool,
}

/// The result of a repair. Only `Repaired` has changed the logs.
#[derive(Clone, Debug)]
pub enum Outcome {
    /// The member can be opened.
    Repaired(Report),
    /// The vote and the end of the log are intact, but the store must come from another member.
    NeedsImage {
        /// This member.
        identity: Identity,
        /// The lowest applied index of a usable image.
        index_min: Index,
        /// The other members, as far as they are known.
        peers: Vec<Member>,
        /// The damage, in one line.
        cause: String,
    },
    /// The member may have lost a vote or an acknowledged entry.
    BeyondRepair {
        /// This member, if it is known.
        identity: Option<Identity>,
        /// The other members, as far as they are known.
        peers: Vec<Member>,
        /// The damage, in one line.
        cause: String,
        /// Whether [`Options::is_forced`] would repair it.
        can_force: bool,
    },
    /// No file is damaged, or one belongs to another member, program or version.
    NotDamage,
}

/// A completed repair.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// What was rebuilt. If both logs were, it describes the store.
    pub kind: Kind,
    /// The damage, in one line.
    pub cause: String,
    /// See [`has_damage`](super::has_damage).
    pub has_damage: bool,
    /// The applied index of the repaired store.
    pub applied: Index,
    /// The directory with the replaced files, if any were kept.
    pub files: Option<String>,
}

/// What a repair has rebuilt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The store, from the write-ahead log.
    StoreFromLog,
    /// The store, from another member's image.
    StoreFromPeer,
    /// The write-ahead log, from the store's position on.
    Wal,
    /// The same, for a single member whose log lacks its end. The store has all but the writes of the last moments.
    WalWithoutEnd,
}
