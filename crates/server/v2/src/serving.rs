//! Whether this member serves API version 2 at all.

use crate::error::{Code, Error};
use node::{Handle, Unavailable, View};
use store::Refusal;
use syntax::{Version, version};

/// Older versions of etcd have a store of their own for API version 2.
const WITHOUT_V2_STORE: Version = Version { major: 3, minor: 6, patch: 0 };

/// Refuses all requests if the member is stopping or corrupt, or if the cluster would have two sets of keys.
pub(crate) fn check(handle: &Handle, view: &View) -> Result<(), Error> {
    if handle.is_stopping() {
        return Err(node::Error::from(Unavailable::Stopped).into());
    }
    if handle.is_corrupt() {
        return Err(node::Error::from(Refusal::Corrupt).into());
    }
    if may_have_v2_store(handle, view) {
        return Err(Error::new(Code::Internal, v2keys::MIXED_CLUSTER));
    }
    Ok(())
}

/// Whether a member may run etcd 3.5. The cluster version can stay at 3.5 after the last such member is replaced.
fn may_have_v2_store(handle: &Handle, view: &View) -> bool {
    // A new cluster has the minimum version until all members have started.
    let decided = view.roster().cluster_version().filter(|text| *text != version::MIN_CLUSTER).and_then(Version::parse);
    if decided >= Some(WITHOUT_V2_STORE) {
        return false;
    }
    let mut others = view.roster().members().filter(|member| member.id != handle.settings().member_id);
    others.any(|member| match handle.peers().version_of(member.id) {
        Some(version) => version < WITHOUT_V2_STORE,
        // A member without client URLs has never served, and etcd serves nothing as a replica.
        None => decided.is_some() && !member.client_urls.is_empty() && !member.is_replica(),
    })
}
