//! The two tables that decide what is deleted. The other modules only find out which row applies.

use crate::record::Link;

/// What shows that the archiver's cluster continues an earlier timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Proof {
    /// Nothing does, or that timeline may still grow.
    None,
    /// The cluster has had the timeline's last state. It may have reached that state in another way.
    LastState,
    /// The cluster has all writes of the timeline.
    AllWrites,
}

/// Who has written that timeline.
#[derive(Clone, Copy)]
pub enum Writer {
    /// This archiver, before a restart. A timeline without a record has no other owner, and counts too.
    Same,
    /// One of several that have run side by side in this place.
    Neighbour,
    /// One in another place, container or boot. This cluster may be a copy of its cluster.
    Stranger,
}

/// How the archiver's period differs from that of the timeline.
#[derive(Clone, Copy)]
pub enum Change {
    None,
    Longer,
    Shorter,
    /// It is shorter, but `--retain` is missing or ambiguous.
    ShorterInDoubt,
}

/// Decides how the archiver's timeline is linked to an earlier one. Only [`Link::Owned`] can shorten a period.
pub fn link(proof: Proof, writer: Writer, change: Change) -> Link {
    match (proof, writer, change) {
        (Proof::None, _, _) => Link::Separate,
        (Proof::LastState, _, _) => Link::Succeeded,
        (Proof::AllWrites, Writer::Same, Change::None | Change::Longer | Change::Shorter) => Link::Owned,
        (Proof::AllWrites, Writer::Same, Change::ShorterInDoubt) => Link::Succeeded,
        (Proof::AllWrites, Writer::Neighbour, Change::None) => Link::Included,
        (Proof::AllWrites, Writer::Neighbour, Change::Longer | Change::Shorter | Change::ShorterInDoubt) => {
            Link::Succeeded
        }
        (Proof::AllWrites, Writer::Stranger, Change::None | Change::Longer) => Link::Included,
        // A clone must not shorten the backup of its original.
        (Proof::AllWrites, Writer::Stranger, Change::Shorter | Change::ShorterInDoubt) => Link::Succeeded,
    }
}

/// How a timeline is related to the archiver that asks.
#[derive(Clone, Copy)]
pub enum Kinship {
    /// It is the archiver's own, or linked to it.
    Linked,
    /// It has ended, and may be of this cluster or of one in its series of restores.
    Ended,
    /// Another archiver may still write it.
    Growing,
    /// Another bootstrap has got the same cluster id.
    Twin,
}

/// The age of a timeline's last object, compared with its period. Without a period, it stays recent.
#[derive(Clone, Copy)]
pub enum Age {
    Recent,
    Outdated,
}

/// What follows a timeline in its history.
#[derive(Clone, Copy)]
pub enum Successor {
    /// No later snapshot is old enough to take its place. The timeline may have the newest state.
    None,
    /// Each history that continues it has a later snapshot that serves the whole period.
    Complete,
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
pub fn deletion(kinship: Kinship, age: Age, successor: Successor) -> Deletion {
    match (kinship, age, successor) {
        (Kinship::Growing | Kinship::Twin, _, _) => Deletion::Nothing,
        (Kinship::Linked | Kinship::Ended, Age::Recent, _) => Deletion::OldSnapshots,
        (Kinship::Linked | Kinship::Ended, Age::Outdated, Successor::None) => Deletion::OldSnapshots,
        (Kinship::Linked | Kinship::Ended, Age::Outdated, Successor::Complete) => Deletion::Everything,
    }
}
