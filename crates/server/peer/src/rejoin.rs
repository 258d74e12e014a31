//! The requests of a member that has lost its data ([`member::rejoin`]). It has no id, and therefore no transport.
//!
//! Both routes carry JSON. etcd answers them with 404. The leader must never remove a member for a requester that it
//! has not found at that member's URLs: a copy of a configuration would replace the original whenever that restarts.

use super::callback::Callback;
use super::local::RejoinError;
use super::proof;
use super::reply::{self, Reply, text};
use super::transport::Transport;
use http::{Method, StatusCode};
use member::ids::MemberId;
use member::rejoin::{Refusal, Request};
use member::start::RejoinCall;
use net::Dialer;
use net::http_client::{self, Connection};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// POST: asks the leader for an id.
pub(super) const PATH: &str = "/quorate/rejoin";
/// GET: the removed ids.
pub(super) const REMOVED_PATH: &str = "/quorate/removed";

#[derive(Serialize, Deserialize)]
struct Body {
    cluster_id: u64,
    peer_urls: Vec<String>,
    old: Option<u64>,
    stored: Option<u64>,
    /// See `proof`.
    token: String,
    /// See [`RejoinCall::is_empty`].
    #[serde(default)]
    is_empty: bool,
}

pub(super) async fn handle(transport: &Transport, body: &[u8]) -> Reply {
    match serde_json::from_slice(body) {
        Ok(Body { cluster_id, peer_urls, old, stored, token, is_empty })
            if cluster_id == transport.identity.cluster_id =>
        {
            let request = Request { peer_urls, old: old.map(MemberId), stored: stored.map(MemberId) };
            if is_empty {
                report_lost_voter(transport, &request, &token).await;
            }
            reply::json(to_json(&decide(transport, request, &token).await.map(|id| id.0)))
        }
        Ok(_) => text(StatusCode::PRECONDITION_FAILED, "the request is for another cluster"),
        Err(error) => text(StatusCode::BAD_REQUEST, &format!("invalid request to rejoin: {error}")),
    }
}

/// The requester waits for a leader, so this member must not wait for the voter that the requester has been.
async fn report_lost_voter(transport: &Transport, request: &Request, token: &str) {
    if let Some(id) = request.old.filter(|id| transport.local.awaits(*id))
        && let Some(remote) = transport.member(id)
        && proof::locate(transport, &remote, token).await.is_ok()
    {
        transport.local.data_lost(id);
    }
}

async fn decide(transport: &Transport, request: Request, token: &str) -> Result<MemberId, RejoinError> {
    let outdated = RejoinError::from(Refusal::Outdated);
    // A request that names no old id removes nobody, and is outdated if a removal is the next step. Only the leader gets
    // that far, so the refusals of the others cannot hide its answer.
    let (id, successor) = match transport.local.rejoin(Request { old: None, ..request.clone() }).await {
        Ok(successor) => (successor, Some(successor)),
        Err(error) if error == outdated => (request.old.ok_or(error)?, None),
        Err(error) => return Err(error),
    };

    // The link to a successor that was just added may not exist yet. The requester then asks again.
    let remote = transport.member(id).ok_or(outdated)?;
    // The refusal is not final, because the name of a new machine may resolve only later.
    let located = proof::locate(transport, &remote, token).await;
    located.map_err(|error| RejoinError::Refused { reason: error.to_string(), is_final: false })?;
    match successor {
        Some(id) => Ok(id),
        None => transport.local.rejoin(request).await,
    }
}

pub(super) fn removed(transport: &Transport) -> Reply {
    let ids: Vec<u64> = transport.local.removed_ids().iter().map(|id| id.0).collect();
    reply::json(to_json(&ids))
}

fn to_json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("numbers and strings always serialize")
}

/// The ids that the peer at `url` knows as removed. `None` if there is no valid response, as from etcd.
pub async fn fetch_removed(dialer: &Dialer, url: &str, timeout: Duration) -> Option<Vec<MemberId>> {
    let ids: Vec<u64> =
        serde_json::from_slice(http_client::get(dialer, url, REMOVED_PATH, timeout).await.ok()?.body()).ok()?;
    Some(ids.into_iter().map(MemberId).collect())
}

/// Asks the peer at `url` for the id under which this member may join. The request is safe to repeat. It must be
/// awaited within [`Callback::during`].
///
/// # Errors
/// If that peer is not the leader, refuses, or does not respond.
pub async fn request_rejoin(
    dialer: &Dialer,
    callback: &Callback,
    url: &str,
    call: &RejoinCall,
    timeout: Duration,
) -> Result<MemberId, RejoinError> {
    let failed = |error: &dyn std::fmt::Display| RejoinError::Failed(format!("{url}: {error}"));
    let body = Body {
        cluster_id: call.cluster_id,
        peer_urls: call.request.peer_urls.clone(),
        old: call.request.old.map(|id| id.0),
        stored: call.request.stored.map(|id| id.0),
        token: callback.token.to_string(),
        is_empty: call.is_empty,
    };
    let body = http_client::full_body(to_json(&body).into());

    let exchange = async {
        let mut connection = Connection::open(dialer, url, timeout, timeout).await?;
        let response = connection.request(http_client::request(Method::POST, url, PATH, body)).await?;
        http_client::read_response(url, response).await
    };
    let response = tokio::time::timeout(timeout, exchange).await.map_err(|_| failed(&"the request timed out"))?;
    match response.map_err(|error| RejoinError::Failed(error.to_string()))? {
        (StatusCode::OK, _, body) => {
            let decision: Result<u64, RejoinError> = serde_json::from_slice(&body).map_err(|error| failed(&error))?;
            decision.map(MemberId)
        }
        (StatusCode::NOT_FOUND, ..) => Err(RejoinError::Unsupported),
        (status, ..) => Err(failed(&status)),
    }
}
