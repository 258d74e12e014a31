//! Reads the cluster's keys at the revision of a snapshot.

use crate::history::ALL;
use proto::etcdserverpb::{HashKvResponse, RangeRequest};
use proto::mvccpb::KeyValue;
use quorate_client::Client;

/// All keys at one revision, and their hash.
#[derive(Debug)]
pub struct Expected {
    /// In key order.
    pub kvs: Vec<KeyValue>,
    /// The hash also depends on the compacted revision in this response.
    pub hash: HashKvResponse,
}

/// Tries each member, `sender` last. None if all are unavailable or have compacted the revision.
pub async fn expected(members: &[Client], sender: usize, revision: i64) -> Option<Expected> {
    for step in 1..=members.len() {
        let member = &members[(sender + step) % members.len()];
        let Ok(range) = member.range(all_at(revision)).await else { continue };
        if let Ok(hash) = member.hash_kv(revision).await {
            return Some(Expected { kvs: range.kvs, hash });
        }
    }
    None
}

/// A request for all keys at a revision.
pub fn all_at(revision: i64) -> RangeRequest {
    RangeRequest { key: ALL.to_vec().into(), range_end: ALL.to_vec().into(), revision, ..RangeRequest::default() }
}
