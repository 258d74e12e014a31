//! What the planning decides.

use super::change::Change;

/// The steps of a run, in their order.
#[derive(Debug, Default)]
pub struct Plan {
    /// The hosts whose members are stopped, and whose folders are then moved aside.
    pub(crate) stops: Vec<usize>,
    /// The changes that need no start.
    pub(crate) updates: Vec<Change>,
    /// Without a quorum, the members start at once.
    pub(crate) together: Vec<Change>,
    /// With one, they do so one at a time: those that are down first, and the leader last.
    pub(crate) in_turn: Vec<Change>,
    /// The restarts that would cost the quorum.
    pub(crate) deferred: Vec<Change>,
    /// The changes of the hosts that the operator has not chosen.
    pub(crate) skipped: Vec<Change>,
    /// The removed hosts that need no further attention afterwards.
    pub(crate) settled: Vec<usize>,
    /// Whether a snapshot is saved first.
    pub(crate) saves_snapshot: bool,
    /// The steps as sentences.
    pub steps: Vec<String>,
    /// While there is one, nothing may be changed.
    pub obstacles: Vec<String>,
    /// Why hosts will not match their folders afterwards.
    pub gaps: Vec<String>,
    /// What the operator should know.
    pub notes: Vec<String>,
    /// Whether a cluster that works will not serve for a moment.
    pub has_outage: bool,
}

impl Plan {
    /// All changes that this run makes.
    pub(crate) fn changes(&self) -> impl Iterator<Item = &Change> {
        self.updates.iter().chain(&self.together).chain(&self.in_turn)
    }
}
