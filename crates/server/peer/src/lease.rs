//! Forwards lease requests from a follower to the leader, which tracks the deadlines.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use http::{Method, StatusCode};
use member::core::Forwarder;
use member::ids::MemberId;
use prost::Message as _;
use proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseTimeToLiveRequest};
use proto::leasepb::{LeaseInternalRequest, LeaseInternalResponse};

use super::exchange::exchange;
use super::headers::{set, set_forwarder};
use super::local::RemainingLease;
use super::remote::Remote;
use super::transport::Transport;
use net::http_client::{self, RequestError};
use syntax::hex;

/// A longer list of keys is decoded on the blocking pool.
const INLINE_BYTES_MAX: usize = 64 << 10;

/// Why a forwarded lease request failed.
#[derive(Debug, thiserror::Error)]
pub enum ForwardError {
    /// The leader timed out while applying committed entries.
    #[error("waiting for node to catch up its applied index has timed out")]
    ApplyTimeout,
    /// The target member is unknown or no longer the leader.
    #[error("not a primary lessor")]
    NotPrimary,
    /// The HTTP request failed.
    #[error(transparent)]
    Request(#[from] RequestError),
    /// The response was unexpected.
    #[error("lease: unknown error({0})")]
    Unexpected(String),
    /// The request timed out.
    #[error("lease request to the leader timed out")]
    Timeout,
}

/// A request to the leader.
struct Post {
    path: &'static str,
    body: Bytes,
    forwarder: Option<Forwarder>,
}

/// Renews a lease. Returns its TTL in seconds, or 0 if it does not exist.
pub(super) async fn keep_alive(
    transport: &Transport,
    leader: MemberId,
    id: i64,
    forwarder: Option<Forwarder>,
) -> Result<i64, ForwardError> {
    let request = Post { path: "/leases", body: LeaseKeepAliveRequest { id }.encode_to_vec().into(), forwarder };
    let Some(body) = post(transport, leader, request).await? else { return Ok(0) };
    let response = LeaseKeepAliveResponse::decode(body).map_err(|error| ForwardError::Unexpected(error.to_string()))?;
    if response.id != id {
        return Err(ForwardError::Unexpected(format!("renewed lease {:x} instead of {id:x}", response.id)));
    }
    Ok(response.ttl)
}

/// Returns the remaining time of a lease. The TTL is -1 if it does not exist.
pub(super) async fn time_to_live(
    transport: &Transport,
    leader: MemberId,
    id: i64,
    keys: bool,
) -> Result<RemainingLease, ForwardError> {
    let query = LeaseTimeToLiveRequest { id, keys };
    let body = LeaseInternalRequest { lease_time_to_live_request: Some(query) }.encode_to_vec().into();
    let Some(body) = post(transport, leader, Post { path: "/leases/internal", body, forwarder: None }).await? else {
        return Ok(RemainingLease { ttl: -1, ..RemainingLease::default() });
    };
    let response = net::blocking_if(body.len() > INLINE_BYTES_MAX, || LeaseInternalResponse::decode(body)).await;
    match response.map_err(|error| ForwardError::Unexpected(error.to_string()))?.lease_time_to_live_response {
        Some(response) if response.id == id => {
            Ok(RemainingLease { ttl: response.ttl, granted_ttl: response.granted_ttl, keys: response.keys })
        }
        _ => Err(ForwardError::Unexpected("the response is for another lease".to_owned())),
    }
}

/// Sends one POST, on an idle connection if there is one. Returns `None` if the lease does not exist.
async fn post(transport: &Transport, leader: MemberId, post: Post) -> Result<Option<Bytes>, ForwardError> {
    let remote = transport.member(leader).ok_or(ForwardError::NotPrimary)?;
    let timeout = transport.timeouts.dial + transport.timeouts.read;
    let attempt = monitored(transport, &remote, attempt(transport, &remote, post));
    let (status, text) = tokio::time::timeout(timeout, attempt).await.map_err(|_| ForwardError::Timeout)??;
    match status {
        StatusCode::OK => Ok(Some(text)),
        StatusCode::REQUEST_TIMEOUT => Err(ForwardError::ApplyTimeout),
        StatusCode::NOT_FOUND => Ok(None),
        _ => {
            let text = String::from_utf8_lossy(&text).trim().to_owned();
            if text.contains("not a primary lessor") {
                Err(ForwardError::NotPrimary)
            } else {
                Err(ForwardError::Unexpected(text))
            }
        }
    }
}

/// Awaits a request, and reports the peer while it answers no lease request at all.
async fn monitored<T, E>(
    transport: &Transport,
    remote: &Remote,
    request: impl Future<Output = Result<T, E>>,
) -> Result<T, E> {
    let (mut request, mut pause) = (std::pin::pin!(request), transport.timeouts.forward);
    loop {
        let before = remote.lease_responses.load(Ordering::Relaxed);
        let outcome = tokio::time::timeout(pause, &mut request).await;
        pause = transport.timeouts.forward;
        if matches!(outcome, Ok(Ok(_))) {
            remote.lease_responses.fetch_add(1, Ordering::Relaxed);
        } else if remote.lease_responses.load(Ordering::Relaxed) == before {
            transport.local.cannot_forward(remote.id);
            pause = transport.timeouts.redial;
        }
        if let Ok(outcome) = outcome {
            return outcome;
        }
    }
}

async fn attempt(
    transport: &Transport,
    remote: &Remote,
    Post { path, body, forwarder }: Post,
) -> Result<(StatusCode, Bytes), ForwardError> {
    let url = remote.url().ok_or(ForwardError::NotPrimary)?;
    let build = || {
        let mut request = http_client::request(Method::POST, &url, path, http_client::full_body(body.clone()));
        set(request.headers_mut(), "content-type", "application/protobuf");
        set(request.headers_mut(), "x-etcd-cluster-id", &hex(transport.identity.cluster_id));
        if let Some(forwarder) = forwarder {
            set_forwarder(request.headers_mut(), forwarder);
        }
        request
    };
    // Another cluster at the leader's URL would report the lease as expired.
    exchange(transport, remote, &url, build).await?.ok_or(ForwardError::NotPrimary)
}
