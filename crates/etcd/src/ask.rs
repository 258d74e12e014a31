//! Asking other members over HTTP: who they are, which version they run.

use crate::dial::Dialer;
use crate::http_client::{self, Lane, RequestError};
use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode};
use std::time::Duration;
use store::roster::{self, Member};

/// More than this is not an answer to such a question.
const ANSWER_BYTES_MAX: usize = 1 << 20;

/// An answer.
#[derive(Debug)]
pub struct Answer {
    /// HTTP status.
    pub status: StatusCode,
    /// HTTP headers.
    pub headers: HeaderMap,
    /// The whole body.
    pub body: Bytes,
}

/// GET `http://authority/path` within `patience`.
///
/// # Errors
/// In words, without the address: the caller names it.
pub async fn get(authority: &str, path: &str, patience: Duration) -> Result<Answer, String> {
    get_through(&Dialer::default(), authority, path, patience).await
}

/// GET `path` at a URL with the certificates of the dialer, within `patience`.
///
/// # Errors
/// In words, without the address: the caller names it.
pub async fn get_through(dialer: &Dialer, url: &str, path: &str, patience: Duration) -> Result<Answer, String> {
    match tokio::time::timeout(patience, get_without_timeout(dialer, url, path)).await {
        Ok(answer) => answer.map_err(RequestError::into_reason),
        Err(_) => Err(format!("no answer within {} ms", patience.as_millis())),
    }
}

async fn get_without_timeout(dialer: &Dialer, url: &str, path: &str) -> Result<Answer, RequestError> {
    let stream = dialer.dial(url).await.map_err(|error| RequestError::unreachable(url, error))?;
    let mut lane = Lane::over(url, stream).await?;
    let answer = lane.request(http_client::request(Method::GET, url, path, http_client::no_body())).await?;
    let (status, headers, body) = http_client::read_limited(url, answer, ANSWER_BYTES_MAX).await?;
    Ok(Answer { status, headers, body })
}

/// What a member says of its cluster.
#[derive(Debug)]
pub struct Cluster {
    /// Its id.
    pub id: u64,
    /// Who is in it, as far as that member knows.
    pub members: Vec<Member>,
}

impl Cluster {
    /// The member with this id, if it has run: it publishes its client URLs when it first serves.
    pub fn has_run(&self, id: u64) -> Option<&Member> {
        self.members.iter().find(|member| member.id == id && !member.client_urls.is_empty())
    }
}

/// Asks the member at a peer URL for its cluster.
///
/// # Errors
/// In words, without the URL.
pub async fn cluster(dialer: &Dialer, url: &str, patience: Duration) -> Result<Cluster, String> {
    let answer = get_through(dialer, url, "/members", patience).await?;
    let id = answer.headers.get("X-Etcd-Cluster-ID").and_then(|value| value.to_str().ok());
    let id = id.and_then(|hex| u64::from_str_radix(hex, 16).ok()).ok_or("it names no cluster id")?;
    let list: Vec<&serde_json::value::RawValue> =
        serde_json::from_slice(&answer.body).map_err(|error| format!("its member list cannot be read: {error}"))?;
    let members: Result<Vec<Member>, _> =
        list.iter().map(|one| roster::member_from_json(one.get().as_bytes())).collect();
    Ok(Cluster { id, members: members.map_err(|error| error.to_string())? })
}
