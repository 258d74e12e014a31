//! `etcdserverpb.Lease`.

use super::answer::{encoded, propose, status_of, wire_header};
use super::audited;
use super::budget::{Access, reserve_temporary, with_reservation};
use super::gate::{Guarded, Permit, Unchecked};
use super::streams::Responses;
use super::traced;
use bytes::Bytes;
use fair::Flow;
use futures_util::stream::FuturesOrdered;
use futures_util::{FutureExt, StreamExt};
use grpc::{Answer, Status};
use net::ELEMENTS_INLINE_MAX;
use node::shares::Length;
use node::{Error, Handle, Unavailable};
use proto::etcdserverpb::{
    InternalRaftRequest, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseLeasesRequest,
    LeaseLeasesResponse, LeaseRevokeRequest, LeaseStatus, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use std::iter::{from_fn, once};
use std::pin::pin;
use std::time::Duration;
use store::Lease;
use store::auth::Operation;

/// The limits on the renewals in a batch, and on the concurrent batches of a stream.
const BATCH_RENEWALS_MAX: usize = 64;
const BATCHES_MAX: usize = 4;
/// The peak memory per element of a list of leases or keys, without the key itself.
const ELEMENT_BYTES: usize = 48;
/// How long a member that stops still answers renewals. Some clients open a stream for each, and never repeat it. The
/// final status must precede the close of the connection.
pub(super) const LAST_RENEWALS_TIMEOUT: Duration = net::drain::IDLE_TIMEOUT.checked_div(2).unwrap();

pub(super) async fn grant(permit: Permit<'_>, mut request: LeaseGrantRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    if request.id == 0 {
        request.id = handle.next_lease_id();
    }
    traced::lease_id(request.id);
    audited::describe(handle, |details| audited::lease(details.restart(), request.id));
    propose(handle, permit.origin(), InternalRaftRequest { lease_grant: Some(request), ..Default::default() }).await
}

pub(super) async fn revoke(permit: Permit<'_>, request: LeaseRevokeRequest) -> Result<Bytes, Status> {
    let handle = permit.handle();
    audited::describe(handle, |details| audited::revocation(details.restart(), handle, request.id));
    propose(handle, permit.origin(), InternalRaftRequest { lease_revoke: Some(request), ..Default::default() }).await
}

/// Sends one response per request, in order. An unknown lease gets TTL 0 and does not end the stream. Requests that
/// arrive together share a read round.
pub(super) async fn keep_alive(
    mut inbound: Guarded<'_, LeaseKeepAliveRequest>,
    outbound: Responses<'_>,
) -> Result<(), Status> {
    let handle = inbound.access().handle;
    let flow = inbound.access().flow;
    let mut batches = FuturesOrdered::new();
    // The final status of the stream, set when no more requests can be read.
    let mut end = None;
    let mut closing = pin!(handle.until_closing());
    let mut has_renewed = false;
    loop {
        // On a follower, each forwarded renewal occupies a connection to the leader.
        let (batches_max, renewals_max) = if handle.leads() { (BATCHES_MAX, BATCH_RENEWALS_MAX) } else { (1, 1) };
        tokio::select! {
            biased;
            first = inbound.next(), if end.is_none() && batches.len() < batches_max => {
                let mut requests = Vec::new();
                for request in once(first).chain(from_fn(|| inbound.next().now_or_never())).take(renewals_max) {
                    match request {
                        Ok(Some(request)) => requests.push(request),
                        Ok(None) | Err(_) => {
                            end = Some(request.map(drop));
                            break;
                        }
                    }
                }
                batches.push_back(renew(handle, flow, requests));
            }
            Some((responses, outcome)) = batches.next() => {
                for response in responses {
                    outbound.ready().await?;
                    outbound.send(response)?;
                }
                outcome.map_err(|error| status_of(&error))?;
                has_renewed = true;
            }
            () = &mut closing, if end.is_none() && has_renewed => end = Some(Err(status_of(&Unavailable::Stopped.into()))),
            else => return end.unwrap_or(Ok(())),
        }
    }
}

/// Renews a batch, up to the first request that is refused. Returns the responses, and the error that follows them.
async fn renew(
    handle: &Handle,
    flow: &Flow,
    requests: Vec<Unchecked<'_, LeaseKeepAliveRequest>>,
) -> (Vec<Bytes>, Result<(), Error>) {
    let (allowed, outcome) = Unchecked::check_batch(requests).await;
    let ids: Vec<i64> = allowed.into_iter().map(|request| request.id).collect();
    if ids.is_empty() {
        return (Vec::new(), outcome);
    }
    // As in etcd, the header has the revision from before the renewal.
    let header = Some(wire_header(&handle.header(handle.revision())));
    let response = |(id, ttl)| encoded(&LeaseKeepAliveResponse { header, id, ttl });
    let _spans = traced::renewals(&ids);
    match handle.keep_alive(flow, &ids).await {
        Ok(ttls) => (ids.into_iter().zip(ttls).map(response).collect(), outcome),
        Err(error) => (Vec::new(), Err(error)),
    }
}

pub(super) async fn time_to_live(mut permit: Permit<'_>, request: LeaseTimeToLiveRequest) -> Result<Answer, Status> {
    let handle = permit.handle();
    let view = handle.view();
    let count = view.lease(request.id).filter(|_| request.keys).map_or(0, Lease::key_count);
    // A follower holds each key twice: in the leader's response and in its own.
    let of_keys = move |lease: &Lease| lease.keys().take(count).map(|key| 2 * key.len() + ELEMENT_BYTES).sum();
    let bytes = permit
        .read(Length::long_if(count > ELEMENTS_INLINE_MAX), move || view.lease(request.id).map_or(0, of_keys))
        .await;
    let mut reservation = reserve_temporary(&permit, bytes).await;
    let found =
        handle.time_to_live(permit.flow(), request.id, request.keys).await.map_err(|error| status_of(&error))?;
    check_keys(&mut permit, &found.keys).await.map_err(|error| status_of(&error))?;
    audited::lease_keys(handle, request.id, &found.keys);
    let header = handle.header(handle.revision());
    let response = LeaseTimeToLiveResponse {
        header: Some(wire_header(&header)),
        id: request.id,
        ttl: found.ttl,
        granted_ttl: found.granted_ttl,
        keys: found.keys,
    };
    let is_long = response.keys.len() > ELEMENTS_INLINE_MAX;
    let response = permit.read_reserved(Length::long_if(is_long), &mut reservation, move || encoded(&response)).await;
    Ok(with_reservation(response, reservation, Access::Read))
}

/// Checks the keys that the leader has reported. Some may have been attached after the permit was issued.
async fn check_keys(permit: &mut Permit<'_>, keys: &[Bytes]) -> Result<(), Error> {
    if permit.handle().view().may(permit.caller(), Operation::Admin).is_ok() {
        return Ok(());
    }
    for key in keys {
        permit.view(Operation::Read { key, range_end: &[] }).await?;
        // Let the thread serve its other connections.
        tokio::task::coop::consume_budget().await;
    }
    Ok(())
}

pub(super) async fn leases(permit: Permit<'_>, _: LeaseLeasesRequest) -> Result<Answer, Status> {
    let handle = permit.handle();
    let bytes = handle.view().lease_count() * ELEMENT_BYTES;
    let mut reservation = reserve_temporary(&permit, bytes).await;
    let leases = handle.leases(permit.flow()).await.map_err(|error| status_of(&error))?;
    let header = handle.header(handle.revision());
    let response =
        permit.read_reserved(Length::long_if(leases.len() > ELEMENTS_INLINE_MAX), &mut reservation, move || {
            let leases = leases.into_iter().map(|id| LeaseStatus { id }).collect();
            encoded(&LeaseLeasesResponse { header: Some(wire_header(&header)), leases })
        });
    Ok(with_reservation(response.await, reservation, Access::Read))
}
