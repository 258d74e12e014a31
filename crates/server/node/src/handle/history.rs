//! What this member knows about its history and those of its peers.

use super::Handle;
use member::ids::MemberId;
use proto::quoratepb::OtherHistory;
use std::sync::atomic::Ordering;
use store::roster::Member;

impl Handle {
    /// The peers with this cluster's id and another history.
    pub fn other_histories(&self) -> Vec<OtherHistory> {
        let view = self.view();
        let is_known = |id| view.roster().is_removed(id) || view.roster().get(id).is_some_and(Member::has_run);
        let others = self.0.peers.other_histories().into_iter();
        // A member that has never run in a restored history may have a later backup. An initial member that shows no
        // revision runs etcd, and may have done so in this history.
        let is_unproven = |other: &OtherHistory| other.revision == 0 && view.roster().get(MemberId(other.id)).is_some();
        let is_older = |other: &OtherHistory| {
            !view.lineage().is_restored() && !is_known(MemberId(other.id)) && !is_unproven(other)
        };
        others.map(|other| OtherHistory { is_older: is_older(&other), ..other }).collect()
    }

    /// Whether this member's history is known to be confirmed. That is read after its first start.
    pub fn is_confirmed(&self) -> bool {
        self.0.is_confirmed.load(Ordering::Relaxed)
    }

    pub(crate) fn set_confirmed(&self) {
        self.0.is_confirmed.store(true, Ordering::Relaxed);
    }
}
