//! Starting the link to another member: its queues and the tasks that serve them.

use std::sync::Arc;

use super::headers::hex;
use super::remote::{self, Remote};
use super::transport::{Inner, Remotes};
use super::{acquaint, pipeline, probe, reader};

/// Strangers with whom we speak because they spoke to us first.
pub(super) const STRANGERS_MAX: usize = 64;

/// Starts the tasks of a link.
pub(super) fn begin(inner: &Arc<Inner>, id: u64, urls: Vec<String>, is_member: bool) -> Arc<Remote> {
    let (remote, inbox) = Remote::new(id, urls);
    let remote = Arc::new(remote);
    pipeline::start(inner, &remote, inbox);
    acquaint::start(inner, &remote);
    if is_member {
        reader::start(inner, &remote);
        probe::start(inner, &remote);
    }
    remote
}

/// Somebody not in our roster wrote: remember where it can be answered.
pub(super) fn meet(inner: &Arc<Inner>, id: u64, urls: Vec<String>) {
    let remotes = inner.remotes.load();
    if id == inner.identity.member_id || urls.is_empty() || remotes.get(id).is_some() || inner.local.is_removed(id) {
        return;
    }
    let _changing = remote::lock(&inner.changing);
    let mut after = Remotes::clone(&inner.remotes.load());
    if after.get(id).is_some() {
        return;
    }
    // Whoever is let go is met again with the next word from there.
    if after.strangers.len() >= STRANGERS_MAX {
        after.strangers.remove(0).stop();
    }
    tracing::info!("remote-peer-id" = %hex(id), "remote-peer-urls" = ?urls, "added new remote peer");
    after.strangers.push(begin(inner, id, urls, false));
    inner.remotes.store(Arc::new(after));
}
