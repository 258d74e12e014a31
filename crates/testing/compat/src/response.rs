//! Normalises responses for comparison. Ids, terms and the documented exclusions are removed. Everything else must be
//! equal.

use crate::excluded::{HASH_REVISION, KEYS_ONLY_LEASE, SORT_OPTION, TXN_REFUSAL_ORDER};
use crate::request::{Request, Symbols};
use proto::etcdserverpb::response_op::Response as Op;
use proto::etcdserverpb::{
    CompactionResponse, DeleteRangeResponse, HashKvResponse, LeaseGrantResponse, LeaseKeepAliveResponse,
    LeaseLeasesResponse, LeaseRevokeResponse, LeaseTimeToLiveResponse, PutResponse, RangeResponse, ResponseHeader,
    TxnResponse, WatchResponse,
};
use proto::mvccpb::KeyValue;
use testkit::Release;

/// A response or a refusal.
#[derive(Clone, Debug, PartialEq)]
#[allow(missing_docs, reason = "the variants are named after the RPCs")]
pub enum Response {
    Range(RangeResponse),
    Put(PutResponse),
    Delete(DeleteRangeResponse),
    Txn(TxnResponse),
    Compact(CompactionResponse),
    Grant(LeaseGrantResponse),
    Revoke(LeaseRevokeResponse),
    KeepAlive(Vec<LeaseKeepAliveResponse>),
    TimeToLive(LeaseTimeToLiveResponse),
    Leases(LeaseLeasesResponse),
    HashKv(HashKvResponse),
    Watch(Vec<WatchResponse>),
    Refused { code: tonic::Code, message: String },
    Nothing,
}

/// Server-assigned lease ids are replaced by this plus their position.
const ASSIGNED: i64 = 1 << 58;
/// A lane lasts less than this many seconds.
const LANE_SECONDS_MAX: i64 = 3600;

fn header(header: &mut Option<ResponseHeader>) {
    if let Some(header) = header {
        header.cluster_id = header.cluster_id.min(1);
        header.member_id = header.member_id.min(1);
        header.raft_term = header.raft_term.min(1);
    }
}

fn lease(symbols: &Symbols, id: &mut i64) {
    if let Some(number) = symbols.leases.iter().position(|named| named == id) {
        *id = ASSIGNED + number as i64;
    }
}

fn kv(symbols: &Symbols, kv: &mut KeyValue) {
    lease(symbols, &mut kv.lease);
}

fn range(symbols: &Symbols, response: &mut RangeResponse, keys_only: bool) {
    header(&mut response.header);
    for one in &mut response.kvs {
        if keys_only && KEYS_ONLY_LEASE.applies_to(symbols.release) {
            one.lease = 0;
        }
        kv(symbols, one);
    }
}

fn txn(symbols: &Symbols, response: &mut TxnResponse) {
    header(&mut response.header);
    for op in &mut response.responses {
        match &mut op.response {
            Some(Op::ResponseRange(response)) => {
                // Empty values indicate a `keys_only` request.
                let keys_only = response.kvs.iter().all(|kv| kv.value.is_empty());
                range(symbols, response, keys_only);
            }
            Some(Op::ResponsePut(response)) => {
                header(&mut response.header);
                response.prev_kv.iter_mut().for_each(|one| kv(symbols, one));
            }
            Some(Op::ResponseDeleteRange(response)) => {
                header(&mut response.header);
                response.prev_kvs.iter_mut().for_each(|one| kv(symbols, one));
            }
            Some(Op::ResponseTxn(response)) => txn(symbols, response),
            None => {}
        }
    }
}

impl Response {
    /// The revision in its header, if any.
    pub fn revision(&self) -> Option<i64> {
        let header = match self {
            Response::Range(response) => &response.header,
            Response::Put(response) => &response.header,
            Response::Delete(response) => &response.header,
            Response::Txn(response) => &response.header,
            Response::Compact(response) => &response.header,
            Response::Revoke(response) => &response.header,
            _ => return None,
        };
        header.as_ref().map(|header| header.revision)
    }

    /// The number of watch events in it.
    pub fn events(&self) -> u64 {
        match self {
            Response::Watch(responses) => responses.iter().map(|response| response.events.len() as u64).sum(),
            _ => 0,
        }
    }

    /// Removes the fields that may differ.
    pub fn normalise(&mut self, symbols: &Symbols, request: &Request) {
        match self {
            Response::Range(response) => {
                let keys_only =
                    matches!(request, Request::Range(range) | Request::RangeStream(range) if range.keys_only);
                range(symbols, response, keys_only);
            }
            Response::Put(response) => {
                header(&mut response.header);
                response.prev_kv.iter_mut().for_each(|one| kv(symbols, one));
            }
            Response::Delete(response) => {
                header(&mut response.header);
                response.prev_kvs.iter_mut().for_each(|one| kv(symbols, one));
            }
            Response::Txn(response) => txn(symbols, response),
            Response::Compact(response) => header(&mut response.header),
            Response::Grant(response) => {
                header(&mut response.header);
                lease(symbols, &mut response.id);
            }
            Response::Revoke(response) => header(&mut response.header),
            Response::KeepAlive(responses) => {
                for response in responses {
                    header(&mut response.header);
                    lease(symbols, &mut response.id);
                }
            }
            Response::TimeToLive(response) => {
                header(&mut response.header);
                lease(symbols, &mut response.id);
                // etcd returns them in the random order of a Go map.
                response.keys.sort();
                if (0..LANE_SECONDS_MAX).contains(&(response.granted_ttl - response.ttl)) {
                    response.ttl = response.granted_ttl;
                }
            }
            Response::Leases(response) => {
                header(&mut response.header);
                response.leases.iter_mut().for_each(|one| lease(symbols, &mut one.id));
                // etcd sorts them by expiry, and its followers return any order.
                response.leases.sort_by_key(|one| one.id);
            }
            Response::HashKv(response) => {
                header(&mut response.header);
                if HASH_REVISION.applies_to(symbols.release) {
                    response.hash_revision = 0;
                }
            }
            Response::Watch(responses) => responses.iter_mut().for_each(|response| watch(symbols, response)),
            Response::Refused { message, .. } => without_length(message),
            Response::Nothing => {}
        }
    }
}

/// Removes the actual size from a "message too large" error. Lease ids differ between the sides, and so may their
/// encoded lengths.
fn without_length(message: &mut String) {
    const TOO_LONG: &str = "grpc: received message larger than max (";
    if let Some(lengths) = message.strip_prefix(TOO_LONG)
        && let Some((_, limit)) = lengths.split_once(" vs. ")
    {
        *message = format!("{TOO_LONG}… vs. {limit}");
    }
}

fn watch(symbols: &Symbols, response: &mut WatchResponse) {
    header(&mut response.header);
    for event in &mut response.events {
        event.kv.iter_mut().chain(&mut event.prev_kv).for_each(|one| kv(symbols, one));
    }
}

const INVALID_SORT: &str = "etcdserver: invalid sort option";

/// Errors of txn operations at apply time.
const REFUSED_OPS: [&str; 4] = [
    "etcdserver: requested lease not found",
    "etcdserver: key not found",
    "etcdserver: mvcc: required revision is a future revision",
    "etcdserver: mvcc: required revision has been compacted",
];

/// Whether an exclusion explains the difference between these responses. The other exclusions are applied when requests
/// are generated or responses normalised.
pub fn is_excluded(release: Release, request: &Request, real: &Response, ours: &Response) -> bool {
    match (request, real, ours) {
        (Request::Range(asked), _, Response::Refused { message, .. }) => {
            SORT_OPTION.applies_to(release) && message == INVALID_SORT && !is_known_order(asked.sort_order)
        }
        (Request::Txn(_), Response::Refused { message: real, .. }, Response::Refused { message: ours, .. }) => {
            let known = |message: &String| REFUSED_OPS.contains(&message.as_str());
            TXN_REFUSAL_ORDER.applies_to(release) && known(real) && known(ours)
        }
        _ => false,
    }
}

/// Whether a range has one of the three defined sort orders.
fn is_known_order(order: i32) -> bool {
    (0..3).contains(&order)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_length_of_a_long_message_is_removed() {
        let shown = |message: &str| {
            let mut message = message.to_owned();
            without_length(&mut message);
            message
        };
        let limit = |limit| shown(&format!("grpc: received message larger than max (588408 vs. {limit})"));
        assert_eq!(limit(584288), "grpc: received message larger than max (… vs. 584288)");
        assert_ne!(limit(584288), limit(584289));
        assert_eq!(shown("etcdserver: request is too large"), "etcdserver: request is too large");
    }
}
