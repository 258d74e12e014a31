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
    // A new cluster has the minimum version until all members have started. Only the links tell more then.
    let decided = view.roster().cluster_version().filter(|text| *text != version::MIN_CLUSTER);
    match decided.and_then(Version::parse).or_else(|| handle.peers().oldest_version()) {
        Some(oldest) if oldest < WITHOUT_V2_STORE => Err(Error::new(Code::Internal, v2keys::MIXED_CLUSTER)),
        _ => Ok(()),
    }
}
