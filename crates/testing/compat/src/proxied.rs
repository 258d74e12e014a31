//! What is not compared in a lane with proxies. COMPAT.md lists the same differences.

use crate::lane::Proxied;
use crate::request::{Request, Step};
use crate::response::Response;

/// Whether a step is part of the lane. etcd's proxy has no RangeStream, serves outdated ranges from its cache, and
/// ignores the ids, fragments and progress requests of watches.
pub fn includes(proxied: Proxied, step: &Step) -> bool {
    let Step::Send(_, request) = step else { return true };
    match request {
        _ if proxied == Proxied::Ours => true,
        Request::Range(range) => !range.serializable,
        Request::RangeStream(_) | Request::Watch(..) | Request::Replay(_) => false,
        _ => true,
    }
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
