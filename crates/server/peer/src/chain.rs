//! Fetches the hash chains and the revisions of the other members, through a path on the peer port that only Quorate has.
//!
//! An etcd member responds with 404, and is then skipped for a while.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode};
use member::ids::MemberId;
use store::chain::Report;
use tokio::task::JoinSet;

use super::remote::Remote;
use super::transport::Transport;
use super::{headers, other_histories};
use net::http_client::{self, Connection, RequestError};

/// The response body is [`Report::encode`].
pub(super) const PATH: &str = "/quorate/chain";

/// How long a member without this path is skipped. It may be replaced by Quorate in the meantime.
const UNSUPPORTED_BACKOFF: Duration = Duration::from_secs(30);

/// Queries all members concurrently.
pub(super) async fn fetch_all(transport: &Arc<Transport>, timeout: Duration) -> BTreeMap<MemberId, Report> {
    let mut requests = JoinSet::new();
    for remote in transport.remotes.load().members.values() {
        let (transport, remote) = (transport.clone(), remote.clone());
        requests.spawn(async move { (remote.id, tokio::time::timeout(timeout, fetch(&transport, &remote)).await) });
    }
    let mut reports = BTreeMap::new();
    while let Some(joined) = requests.join_next().await {
        match joined {
            Ok((id, Ok(Ok(Some((_, body)))))) => reports.extend(Report::decode(&body).map(|report| (id, report))),
            Ok((id, Ok(Err(error)))) => {
                tracing::debug!("remote-peer-id" = %id.hex(), error = %error, "failed to fetch the hash chain of a member");
            }
            // The member has no chain, or the request timed out.
            Ok((_, Ok(Ok(None)) | Err(_))) | Err(_) => {}
        }
    }
    reports
}

/// The revision that a member has applied, which the summary in its response tells.
pub(super) async fn fetch_revision(transport: &Transport, id: MemberId) -> Option<i64> {
    let (headers, _) = fetch(transport, &*transport.member(id)?).await.ok()??;
    headers::summary(&headers).filter(|summary| summary.id == id).map(|summary| summary.lineage.revision)
}

/// Returns `None` if the member has no chain that can be compared.
async fn fetch(transport: &Transport, remote: &Remote) -> Result<Option<(HeaderMap, Bytes)>, RequestError> {
    if remote.no_chain_until.lock().is_some_and(|until| Instant::now() < until) {
        return Ok(None);
    }
    let Some(url) = remote.url() else { return Ok(None) };
    let mut connection = match remote.take_connection(&url) {
        Some(idle) => idle,
        None => Connection::open(&transport.dialer, &url, transport.timeouts.dial, transport.timeouts.write).await?,
    };
    let mut request = http_client::request(Method::GET, &url, PATH, http_client::no_body());
    transport.add_identity_and_summary(request.headers_mut(), Some(remote.id));
    let response = connection.request(request).await?;
    let (status, headers, body) = http_client::read_response(&url, response).await?;
    remote.keep_connection(connection);
    // The chain of another history would raise an alarm against the member that may have the only copy of its writes.
    if other_histories::record_answer(transport, remote, &url, &headers) {
        return Ok(None);
    }
    if status != StatusCode::OK {
        *remote.no_chain_until.lock() = Some(Instant::now() + UNSUPPORTED_BACKOFF);
        return Ok(None);
    }
    Ok(Some((headers, body)))
}
