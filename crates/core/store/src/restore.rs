//! Restores a backup as the initial state of a new cluster.
//!
//! Keys, history, leases, alarms, users and roles come from the backup. The identity of the old cluster is discarded:
//! members, removed ids, raft's configuration and the log position.

use std::sync::Arc;

use bolt::ReadAt;
use proto::raftpb::ConfState;

use crate::auth::{Auth, Edit};
use crate::fault::Fault;
use crate::ids::{Index, Term};
use crate::roster::{Member, Roster};
use crate::snapshot::{Metadata, Reader, chain, state};
use crate::store::Store;

/// The cluster state that replaces the backup's in a restored store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RestoredCluster {
    /// The initial members, all voters.
    pub members: Vec<Member>,
    /// The applied index of the restored store.
    pub index: Index,
    /// The term of that index.
    pub term: Term,
    /// The amount added to the backup's revision. If it is positive, all earlier revisions are compacted. A watch from
    /// a revision that the old cluster reached after the backup then gets a compaction error instead of missing
    /// changes.
    pub bump: i64,
    /// Users that were removed, each with the role that records this. A backup without that role loses the user, and
    /// the role of the user's name unless another has it.
    pub removed_users: Vec<(String, String)>,
}

impl Store {
    /// Replaces all state with a backup, for an initial member of a new cluster. The backup may be an image from etcd
    /// 3.4 or later. Durable when this returns.
    ///
    /// # Errors
    /// [`Fault::Image`] if the image is invalid. The store is then unchanged.
    pub fn restore(&mut self, image: &dyn ReadAt, cluster: &RestoredCluster) -> Result<(), Fault> {
        let reader = Reader::open_backup(image)?.raised_by(cluster.bump);
        self.replace(reader, |mut metadata, sum| {
            for (user, record) in &cluster.removed_users {
                if metadata.auth.role(record).is_none() {
                    remove_user(Arc::make_mut(&mut metadata.auth), user);
                }
            }
            let state = state(with_members(metadata, &cluster.members), cluster.index, cluster.term, None, &[]);
            let chain = chain(&state, sum, &[])?;
            Ok((state, chain))
        })
    }
}

fn remove_user(auth: &mut Auth, name: &str) {
    auth.edit(Edit::UserDeleted(name.to_owned().into()));
    if !auth.users().any(|user| user.roles.iter().any(|role| role == name)) {
        auth.edit(Edit::RoleDeleted(name.to_owned().into()));
    }
}

/// The metadata of a backup, with its members replaced by these.
fn with_members(metadata: Metadata, members: &[Member]) -> Metadata {
    let mut voters: Vec<u64> = members.iter().map(|member| member.id.0).collect();
    voters.sort_unstable();
    let conf_state = ConfState { voters, ..ConfState::default() };
    let version = metadata.roster.cluster_version().map(str::to_owned);
    let roster = Roster::restore(members.to_vec(), [], version, metadata.roster.downgrade().cloned(), conf_state);
    Metadata { roster: Arc::new(roster), ..metadata }
}
