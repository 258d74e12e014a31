//! What the planning decides.

use super::change::Change;

/// A step that gives a member the role that the operator has chosen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RoleChange {
    /// The host has no member, and gets a replica.
    Add(Change),
    /// The replica on this host gets a vote.
    Promote(usize),
    /// The voter on this host is removed, and returns as a replica.
    Demote(usize),
}

impl RoleChange {
    pub fn host(&self) -> usize {
        match self {
            RoleChange::Add(Change { host, .. }) | RoleChange::Promote(host) | RoleChange::Demote(host) => *host,
        }
    }
}

/// The steps of a run, in their order.
#[derive(Debug, Default)]
pub struct Plan {
    /// The hosts whose members are stopped, and whose folders are then moved aside.
    pub(crate) stops: Vec<usize>,
    /// The changes that need no start.
    pub(crate) updates: Vec<Change>,
    /// Without a quorum, the members start at once.
    pub(crate) together: Vec<Change>,
    /// With one, they do so one at a time: those that are down first, then the others with the leader last, and
    /// then the replicas.
    pub(crate) in_turn: Vec<Change>,
    /// These follow, when all hosts have their files.
    pub(crate) roles: Vec<RoleChange>,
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
        let added = self.roles.iter().filter_map(|step| match step {
            RoleChange::Add(change) => Some(change),
            RoleChange::Promote(_) | RoleChange::Demote(_) => None,
        });
        self.updates.iter().chain(&self.together).chain(&self.in_turn).chain(added)
    }
}
