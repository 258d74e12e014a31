//! How a member is going to start.

use config::InitialCluster;
use member::boot::Start;
use member::ids::MemberId;
use member::log::Identity;
use std::collections::BTreeMap;
use store::roster::{self, Member};
use syntax::Url;

/// The member's identity and start mode, determined before its data is opened.
pub struct Plan {
    pub(super) identity: Identity,
    pub(super) start: Start,
    /// Whether the data directory already contained this member.
    pub(super) is_initialized: bool,
    /// The members of the cluster being joined.
    pub(super) join_members: Vec<Member>,
    /// Set if the member has no data or an unused restore, and no peer shows that it joins a working cluster. A backup
    /// above this revision then has writes that the cluster would lack.
    pub(super) begins_at: Option<i64>,
}

impl Plan {
    /// The id of the cluster that this start may begin, and the revision that a backup must not exceed.
    pub fn new_cluster(&self) -> Option<(u64, i64)> {
        Some((self.identity.cluster_id, self.begins_at?))
    }

    /// The message for a `reason` against that beginning.
    pub fn refusal(&self, reason: &str) -> String {
        match self.is_initialized {
            true => format!("this member would begin again with the data of an earlier restore, but {reason}"),
            false => format!("this member has no data and would begin an empty cluster, but {reason}"),
        }
    }
}

/// Returns the cluster id and the initial members by id.
pub fn members_of(cluster: &InitialCluster, token: &str) -> (u64, BTreeMap<MemberId, Member>) {
    let members: BTreeMap<MemberId, Member> = cluster
        .members
        .iter()
        .map(|(name, urls)| {
            let peer_urls: Vec<String> = urls.iter().map(Url::to_string).collect();
            let id = roster::identity::member_id(&peer_urls, token, None);
            (id, Member { id, name: name.clone(), peer_urls, client_urls: Vec::new(), is_learner: false })
        })
        .collect();
    let ids: Vec<MemberId> = members.keys().copied().collect();
    (roster::identity::cluster_id(&ids), members)
}
