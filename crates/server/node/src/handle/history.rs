//! What this member knows about its history and those of its peers.

use super::Handle;
use member::ids::MemberId;
use proto::quoratepb::OtherHistory;
use std::sync::atomic::Ordering;
use store::View;

impl Handle {
    /// The peers with this cluster's id and another history.
    pub fn other_histories(&self) -> Vec<OtherHistory> {
        let view = self.view();
        let others = self.0.peers.other_histories().into_iter();
        others.map(|other| OtherHistory { is_older: is_older(&view, &other), ..other }).collect()
    }

    /// Whether this member's history is known to be confirmed. That is read after its first start.
    pub fn is_confirmed(&self) -> bool {
        self.0.is_confirmed.load(Ordering::Relaxed)
    }

    pub(crate) fn set_confirmed(&self) {
        self.0.is_confirmed.store(true, Ordering::Relaxed);
    }
}

/// Whether the history of `other` is known to be older than the one in `view`.
fn is_older(view: &View, other: &OtherHistory) -> bool {
    // A member that has never run in a restored history may have a later backup.
    if view.lineage().is_restored() {
        return false;
    }

    let id = MemberId(other.id);
    if view.roster().is_removed(id) {
        return false;
    }

    match view.roster().get(id) {
        Some(member) if member.has_run() => false,
        // An initial member that shows no revision runs etcd, and may have done so in this history.
        Some(_) => other.revision != 0,
        None => true,
    }
}
