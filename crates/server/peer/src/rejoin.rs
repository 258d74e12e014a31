//! The requests of a member that has lost its data ([`member::rejoin`]). It has no id, and therefore no transport.
//!
//! Both routes carry JSON. etcd answers them with 404.

use super::local::RejoinError;
use super::reply::{self, Reply, text};
use super::transport::Transport;
use http::{Method, StatusCode};
use member::rejoin::Request;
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
}

pub(super) async fn handle(transport: &Transport, body: &[u8]) -> Reply {
    match serde_json::from_slice(body) {
        Ok(Body { cluster_id, peer_urls, old, stored }) if cluster_id == transport.identity.cluster_id => {
            reply::json(to_json(&transport.local.rejoin(Request { peer_urls, old, stored }).await))
        }
        Ok(_) => text(StatusCode::PRECONDITION_FAILED, "the request is for another cluster"),
        Err(error) => text(StatusCode::BAD_REQUEST, &format!("invalid request to rejoin: {error}")),
    }
}

pub(super) fn removed(transport: &Transport) -> Reply {
    reply::json(to_json(&transport.local.removed_ids()))
}

fn to_json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("numbers and strings always serialize")
}

/// The ids that the peer at `url` knows as removed. Empty if there is no valid response.
pub async fn fetch_removed(dialer: &Dialer, url: &str, timeout: Duration) -> Vec<u64> {
    let response = http_client::get(dialer, url, REMOVED_PATH, timeout).await.ok();
    response.and_then(|response| serde_json::from_slice(response.body()).ok()).unwrap_or_default()
}

/// Asks the peer at `url` for the id under which this member may join. The request is safe to repeat.
///
/// # Errors
/// If that peer is not the leader, refuses, or does not respond.
pub async fn request_rejoin(
    dialer: &Dialer,
    url: &str,
    cluster_id: u64,
    Request { peer_urls, old, stored }: Request,
    timeout: Duration,
) -> Result<u64, RejoinError> {
    let failed = |error: &dyn std::fmt::Display| RejoinError::Failed(format!("{url}: {error}"));
    let body = http_client::full_body(to_json(&Body { cluster_id, peer_urls, old, stored }).into());
    let exchange = async {
        let mut connection = Connection::open(dialer, url, timeout, timeout).await?;
        let response = connection.request(http_client::request(Method::POST, url, PATH, body)).await?;
        http_client::read_response(url, response).await
    };
    let response = tokio::time::timeout(timeout, exchange).await.map_err(|_| failed(&"the request timed out"))?;
    match response.map_err(|error| RejoinError::Failed(error.to_string()))? {
        (StatusCode::OK, _, body) => serde_json::from_slice(&body).map_err(|error| failed(&error))?,
        (StatusCode::NOT_FOUND, ..) => Err(RejoinError::Unsupported),
        (status, ..) => Err(failed(&status)),
    }
}
