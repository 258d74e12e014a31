//! Releases of etcd that apply some entries differently (docs/internals/differences.md, "Mixed clusters").

use super::changes::Changes;
use crate::handle::Handle;
use member::ids::MemberId;
use std::collections::BTreeSet;
use syntax::Version;

/// The connected members with such a release, each with its version.
fn peers(handle: &Handle) -> Vec<(MemberId, Version)> {
    let connected = handle.peers().members().into_iter().filter(|id| handle.peers().active_since(*id).is_some());
    let versions = connected.filter_map(|id| Some((id, handle.peers().version_of(id)?)));
    versions.filter(|(_, version)| version.required_upgrade().is_some()).collect()
}

/// Warns once of each member with such a release.
pub async fn warn_of_old_etcd(handle: Handle) {
    let mut logged = BTreeSet::new();
    let mut changes = Changes::of(&handle);

    loop {
        for (id, version) in peers(&handle).into_iter().filter(|peer| logged.insert(*peer)) {
            tracing::warn!(
                "remote-peer-id" = id.hex(),
                "remote-version" = %version,
                advice = version.required_upgrade().map(|required| format!("upgrade it to {required} or later")),
                "a member runs a release of etcd that applies some requests differently, so the members' keys can diverge"
            );
        }

        if !changes.next().await {
            return;
        }
    }
}
