//! How a member is going to start.

use member::boot::Start;
use member::log::Identity;
use store::roster::Member;

/// The member's identity and start mode, determined before its data is opened.
pub struct Plan {
    pub(super) identity: Identity,
    pub(super) start: Start,
    /// Whether the data directory already contained this member.
    pub(super) is_initialized: bool,
    /// The members of the cluster being joined.
    pub(super) join_members: Vec<Member>,
    /// Whether the member has no data, and no peer shows that the cluster has begun without it.
    pub(super) begins_cluster: bool,
}

impl Plan {
    /// The id of the empty cluster that this start would begin.
    pub fn new_cluster(&self) -> Option<u64> {
        self.begins_cluster.then_some(self.identity.cluster_id)
    }
}
