//! The jobs of a simulated Store, and their results for the checkers.

use member::core::Apply;
use member::ids::Index;
use member::store_driver::Sync;
use prost::Message as _;
use proto::etcdserverpb::InternalRaftRequest;
use store::chain::Link;

/// Work for Store.
pub enum Job {
    /// Work from Core to apply.
    Apply(Apply),
    /// This much of the revision log is durable.
    Synced(Sync),
}

/// The results of one job, for the checkers.
#[derive(Default)]
pub struct Done {
    /// The hash chain after each entry.
    pub links: Vec<(Index, Link)>,
    /// Requests that were applied: their ids, and the index of each.
    pub requests: Vec<(u64, Index)>,
}

/// Returns the request id of an entry, or `None` if it has no request header.
pub(super) fn request_id(data: &[u8]) -> Option<u64> {
    InternalRaftRequest::decode(data).ok()?.header.map(|header| header.id)
}
