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
    /// Whether the member has no data or an unused restore, and no peer shows that the cluster has begun without it.
    pub(super) begins_cluster: bool,
}

impl Plan {
    /// The id of the cluster that this start would begin.
    pub fn new_cluster(&self) -> Option<u64> {
        self.begins_cluster.then_some(self.identity.cluster_id)
    }

    /// The message for a `reason` against that beginning.
    pub fn refusal(&self, reason: &str) -> String {
        match self.is_initialized {
            true => format!("this member would begin again with the data of an earlier restore, but {reason}"),
            false => format!("this member has no data and would begin an empty cluster, but {reason}"),
        }
    }
}
