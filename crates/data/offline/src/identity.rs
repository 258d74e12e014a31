//! The ids of a member as the reports of this crate have them.

/// The ids of a member and its cluster. They are plain numbers, because the tools only print them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The id of the member.
    pub member_id: u64,
    /// The id of its cluster.
    pub cluster_id: u64,
}

impl From<member::log::Identity> for Identity {
    fn from(identity: member::log::Identity) -> Identity {
        Identity { member_id: identity.member_id.0, cluster_id: identity.cluster_id }
    }
}
