//! What is not compared in a lane with proxies. docs/internals/differences.md lists the same differences.

use crate::lane::Proxied;
use crate::request::{Request, Step};
use crate::response::Response;
use proto::etcdserverpb::{TxnRequest, request_op};

/// Whether a step is part of the lane. etcd's proxy has no RangeStream, serves outdated ranges from its cache, and
/// ignores the ids, fragments and progress requests of watches. It also drops the renewals of a stream whose requests
/// have ended, and exits at a txn with an empty operation.
pub fn includes(proxied: Proxied, step: &Step) -> bool {
    let Step::Send(_, request) = step else { return true };
    match request {
        _ if proxied == Proxied::Ours => true,
        // It checks the sort option before the key, and a member afterwards.
        Request::Range(range) => !range.serializable && !range.key.is_empty(),
        Request::RangeStream(_) | Request::Watch(..) | Request::Replay(_) | Request::KeepAlive(_) => false,
        Request::Txn(txn) => !has_empty_operation(txn),
        _ => true,
    }
}

fn has_empty_operation(txn: &TxnRequest) -> bool {
    txn.success.iter().chain(&txn.failure).any(|operation| match &operation.request {
        Some(request_op::Request::RequestTxn(nested)) => has_empty_operation(nested),
        other => other.is_none(),
    })
}

/// Removes the revisions that a proxy takes from an earlier response of its member.
pub fn normalise(request: &Request, response: &mut Response) {
    let headers = match (request, response) {
        (Request::Range(range), Response::Range(response)) if range.serializable => vec![&mut response.header],
        (_, Response::Watch(responses)) => {
            responses.iter_mut().filter(|one| one.canceled && !one.created).map(|one| &mut one.header).collect()
        }
        _ => Vec::new(),
    };
    headers.into_iter().flatten().for_each(|header| header.revision = 0);
}

/// etcd's proxy replaces the status code of most refusals by Unknown.
pub fn is_excluded(proxied: Proxied, real: &Response, ours: &Response) -> bool {
    let (Response::Refused { code, message: real }, Response::Refused { message: ours, .. }) = (real, ours) else {
        return false;
    };
    proxied == Proxied::Both && *code == tonic::Code::Unknown && real == ours
}
