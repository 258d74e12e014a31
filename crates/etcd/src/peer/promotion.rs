//! `POST /members/promote/ID`: only the leader knows whether a learner is ready to vote, so everybody asks there.

use http::{Method, StatusCode};
use proto::etcdserverpb::Member;

use super::headers::hex;
use super::local::PromoteError;
use super::reply::{self, Answer, text};
use super::transport::Inner;
use crate::http_client::{self, Lane};

/// The id follows, as a decimal number.
pub(super) const PREFIX: &str = "/members/promote/";

/// What another member is answered.
pub(super) async fn answer(inner: &Inner, path: &str) -> Answer {
    let asked = path.strip_prefix(PREFIX).unwrap_or_default();
    // A sign would be taken for a part of the number.
    let Some(id) = asked.parse().ok().filter(|_| !asked.starts_with('+')) else {
        return text(StatusCode::NOT_FOUND, &format!("member {asked} not found in cluster"));
    };
    let error = match inner.local.promote(id).await {
        Ok(members) => return reply::members(members),
        Err(error) => error,
    };
    tracing::warn!("member-id" = %hex(id), error = %error, "failed to promote a member");
    let status = match error {
        PromoteError::NotFound => StatusCode::NOT_FOUND,
        PromoteError::NotLearner | PromoteError::NotReady => StatusCode::PRECONDITION_FAILED,
        PromoteError::Other(_) => return reply::internal_error(),
    };
    text(status, &error.to_string())
}

/// Asks the leader. On a connection of its own: what is asked twice is refused the second time.
pub(super) async fn ask(inner: &Inner, leader: u64, id: u64) -> Result<Vec<Member>, PromoteError> {
    let other = |error: &dyn std::fmt::Display| PromoteError::Other(error.to_string());
    let url = inner.member(leader).and_then(|remote| remote.url()).ok_or_else(|| other(&"the leader is not known"))?;
    let asking = async {
        let mut lane = Lane::open(&inner.dialer, &url, inner.timeouts.dial, inner.timeouts.write).await?;
        let request = http_client::request(Method::POST, &url, &format!("{PREFIX}{id}"), http_client::no_body());
        let answer = lane.request(request).await?;
        http_client::read_answer(&url, answer).await
    };
    let patience = inner.timeouts.dial + inner.timeouts.read;
    let answered = tokio::time::timeout(patience, asking).await.map_err(|late| other(&late))?;
    let (status, _, body) = answered.map_err(|error| other(&error))?;
    let words = String::from_utf8_lossy(&body);
    let says = |error: PromoteError| words.contains(&error.to_string());
    match status {
        StatusCode::OK => reply::read_members(&body).map_err(|error| other(&error)),
        StatusCode::NOT_FOUND => Err(PromoteError::NotFound),
        StatusCode::PRECONDITION_FAILED if says(PromoteError::NotReady) => Err(PromoteError::NotReady),
        StatusCode::PRECONDITION_FAILED if says(PromoteError::NotLearner) => Err(PromoteError::NotLearner),
        _ => Err(other(&format_args!("{status}: {}", words.trim()))),
    }
}
