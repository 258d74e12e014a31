//! `POST /members/promote/ID`. Promotions are forwarded to the leader, because only it knows a learner's progress.
//!
//! As in etcd, the client's token travels in `Authorization`, and the leader checks it.

use std::time::Instant;

use bytes::Bytes;
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use member::ids::MemberId;
use proto::etcdserverpb::Member;

use super::local::PromoteError;
use super::reply::{self, Reply, text};
use super::transport::Transport;
use net::descriptors::FORWARDS;
use net::http_client::{self, Connection};

/// The path prefix, which is followed by the member id in decimal.
pub(super) const PREFIX: &str = "/members/promote/";

/// Handles a promotion request from another member.
pub(super) async fn handle(transport: &Transport, path: &str, headers: &HeaderMap) -> Reply {
    let id_text = path.strip_prefix(PREFIX).unwrap_or_default();
    // `parse` would accept a leading plus sign.
    let Some(id) = id_text.parse().ok().map(MemberId).filter(|_| !id_text.starts_with('+')) else {
        return text(StatusCode::NOT_FOUND, &format!("member {id_text} not found in cluster"));
    };
    let error = match transport.local.promote(id, grpc::token(headers)).await {
        Ok(members) => return reply::members(members),
        Err(error) => error,
    };
    if let Some(suppressed) = transport.refusals.lock().due(PREFIX, Instant::now()) {
        tracing::warn!("member-id" = %id.hex(), error = %error, "suppressed-lines" = suppressed, "failed to promote a member");
    }
    let status = match error {
        PromoteError::NotFound => StatusCode::NOT_FOUND,
        PromoteError::NotLearner | PromoteError::NotReady => StatusCode::PRECONDITION_FAILED,
        PromoteError::Other(_) => return reply::internal_error(),
    };
    text(status, &error.to_string())
}

/// Forwards a promotion to the leader. It uses a new connection and no retry, because a repeated promotion is refused.
pub(super) async fn forward(
    transport: &Transport,
    leader: MemberId,
    id: MemberId,
    token: Option<Bytes>,
) -> Result<Vec<Member>, PromoteError> {
    let other = |error: &dyn std::fmt::Display| PromoteError::Other(error.to_string());
    let url =
        transport.member(leader).and_then(|remote| remote.url()).ok_or_else(|| other(&"the leader is not known"))?;
    let exchange = async {
        let _permit = FORWARDS.acquire().await;
        let mut connection =
            Connection::open(&transport.dialer, &url, transport.timeouts.dial, transport.timeouts.write).await?;
        let mut request = http_client::request(Method::POST, &url, &format!("{PREFIX}{id}"), http_client::no_body());
        if let Some(token) = token.and_then(|token| HeaderValue::from_bytes(&token).ok()) {
            request.headers_mut().insert(AUTHORIZATION, token);
        }
        let response = connection.request(request).await?;
        http_client::read_response(&url, response).await
    };
    let timeout = transport.timeouts.dial + transport.timeouts.read;
    let result = tokio::time::timeout(timeout, exchange).await.map_err(|elapsed| other(&elapsed))?;
    let (status, _, body) = result.map_err(|error| other(&error))?;
    let body_text = String::from_utf8_lossy(&body);
    let mentions = |error: PromoteError| body_text.contains(&error.to_string());
    match status {
        StatusCode::OK => reply::read_members(&body).map_err(|error| other(&error)),
        StatusCode::NOT_FOUND => Err(PromoteError::NotFound),
        StatusCode::PRECONDITION_FAILED if mentions(PromoteError::NotReady) => Err(PromoteError::NotReady),
        StatusCode::PRECONDITION_FAILED if mentions(PromoteError::NotLearner) => Err(PromoteError::NotLearner),
        _ => Err(other(&format_args!("{status}: {}", body_text.trim()))),
    }
}
