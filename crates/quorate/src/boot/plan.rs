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
}
