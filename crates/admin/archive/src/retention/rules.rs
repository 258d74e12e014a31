//! The two tables that decide what is deleted. The other modules only find out which row applies.

use crate::record::{Link, Retain};

/// What shows that the archiver's cluster continues an earlier timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Proof {
    Missing,
    /// The cluster has had the timeline's last state. It may have reached that state in another way.
    LastState,
    /// The cluster has all writes of the timeline.
    AllWrites,
}

/// Decides how the archiver's timeline is linked to an earlier one. No link shortens a period.
pub fn link(proof: Proof, has_ended: bool, own: Retain, earlier: Retain) -> Link {
    match proof {
        Proof::Missing => Link::Separate,
        Proof::LastState => Link::Passed,
        // A link holds only until the timeline grows. It is recorded now, because a compaction ends the proof.
        Proof::AllWrites if !has_ended => Link::Passed,
        Proof::AllWrites if own < earlier => Link::Succeeded,
        Proof::AllWrites => Link::Included,
    }
}

/// How a timeline is related to the archiver that asks.
#[derive(Clone, Copy)]
pub enum Relation {
    /// It is the archiver's own, or an earlier one of its history.
    Linked,
    /// It has ended, and may be of this cluster or of one in its series of restores.
    Ended,
    /// Another archiver may still write it.
    Growing,
    /// Another bootstrap has got the same cluster id.
    Twin,
}

/// What a timeline is still needed for.
#[derive(Clone, Copy)]
pub enum Need {
    /// It reaches into its period, or has none.
    Recent,
    /// It is older, but no later snapshot can take its place. It may have the newest state of its history.
    Last,
    /// It is older, and each history that has passed it has a later snapshot that serves the whole period.
    Replaced,
}

/// What is deleted of a timeline.
#[derive(Clone, Copy)]
pub enum Deletion {
    Nothing,
    /// All that precedes the last snapshot before the period.
    OldSnapshots,
    Everything,
}

/// Decides what is deleted of a timeline.
pub fn deletion(relation: Relation, need: Need) -> Deletion {
    match (relation, need) {
        (Relation::Growing | Relation::Twin, _) => Deletion::Nothing,
        (Relation::Linked | Relation::Ended, Need::Recent | Need::Last) => Deletion::OldSnapshots,
        (Relation::Linked | Relation::Ended, Need::Replaced) => Deletion::Everything,
    }
}
