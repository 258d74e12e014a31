//! The jobs of a simulated Store, and their results for the checkers.

use disk::SimFile;
use member::core::Apply;
use member::store_driver::Sync;
use prost::Message as _;
use proto::etcdserverpb::InternalRaftRequest;
use store::chain::Link;

/// Work for Store.
pub enum Job {
    /// From Core.
    Apply(Apply),
    /// This much of the revision log is durable.
    Synced(Sync<SimFile>),
}

/// What the checkers want to know of one job.
#[derive(Default)]
pub struct Done {
    /// The hash chain after each entry.
    pub links: Vec<(u64, Link)>,
    /// Requests that were applied: their ids, and the index of each.
    pub requests: Vec<(u64, u64)>,
}

/// The id of a request in the log; none in what members or operators have put there.
pub(super) fn request_id(data: &[u8]) -> Option<u64> {
    InternalRaftRequest::decode(data).ok()?.header.map(|header| header.id)
}
