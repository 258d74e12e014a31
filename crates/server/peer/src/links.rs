//! Starting the link to another member: its queues and the tasks that serve them.

use std::sync::Arc;

use super::remote::Remote;
use super::transport::{Remotes, Transport};
use super::{first_start_check, pipeline, probe, reader};
use member::ids::MemberId;

/// The limit on links to senders that are not in the member list.
pub(super) const UNLISTED_MAX: usize = 64;

/// Whether the other end of a link is in the member list.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Listing {
    Member,
    Unlisted,
}

/// Starts the tasks of a link.
pub(super) fn start(transport: &Arc<Transport>, id: MemberId, urls: Vec<String>, listing: Listing) -> Arc<Remote> {
    let (remote, inbox) = Remote::new(id, urls);
    let remote = Arc::new(remote);
    pipeline::start(transport, &remote, inbox);
    first_start_check::start(transport, &remote);
    if listing == Listing::Member {
        reader::start(transport, &remote);
        probe::start(transport, &remote);
    }
    remote
}

/// Adds a link to a sender that is not in the member list, so that raft can respond to it.
pub(super) fn add_unlisted(transport: &Arc<Transport>, id: MemberId, urls: Vec<String>) {
    let remotes = transport.remotes.load();
    if id == transport.identity.member_id
        || urls.is_empty()
        || remotes.get(id).is_some()
        || transport.local.is_removed(id)
    {
        return;
    }
    let _changing = transport.changing.lock();
    let mut after = Remotes::clone(&transport.remotes.load());
    if after.get(id).is_some() {
        return;
    }
    // An evicted sender is added again with its next request.
    if after.unlisted.len() >= UNLISTED_MAX {
        after.unlisted.remove(0).stop();
    }
    tracing::info!("remote-peer-id" = %id.hex(), "remote-peer-urls" = ?urls, "added new remote peer");
    after.unlisted.push(start(transport, id, urls, Listing::Unlisted));
    transport.remotes.store(Arc::new(after));
}
