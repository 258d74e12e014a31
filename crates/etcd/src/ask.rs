//! Single HTTP GET requests to members, for example for their member list or version.

use crate::dial::Dialer;
use crate::http_client::{self, Connection, RequestError};
use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode};
use std::time::Duration;
use store::roster::{self, Member};

/// The size limit of a response body.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// An HTTP response.
#[derive(Debug)]
pub struct Answer {
    /// HTTP status.
    pub status: StatusCode,
    /// HTTP headers.
    pub headers: HeaderMap,
    /// The whole body.
    pub body: Bytes,
}

/// Sends a GET request for `http://authority/path`.
///
/// # Errors
/// The reason as text. It does not include the address.
pub async fn get(authority: &str, path: &str, timeout: Duration) -> Result<Answer, String> {
    get_through(&Dialer::default(), authority, path, timeout).await
}

/// Sends a GET request for `path` to `url`, with the dialer's TLS settings.
///
/// # Errors
/// The reason as text. It does not include the URL.
pub async fn get_through(dialer: &Dialer, url: &str, path: &str, timeout: Duration) -> Result<Answer, String> {
    match tokio::time::timeout(timeout, get_without_timeout(dialer, url, path)).await {
        Ok(response) => response.map_err(RequestError::into_reason),
        Err(_) => Err(format!("no answer within {} ms", timeout.as_millis())),
    }
}

async fn get_without_timeout(dialer: &Dialer, url: &str, path: &str) -> Result<Answer, RequestError> {
    let stream = dialer.dial(url).await.map_err(|error| RequestError::unreachable(url, error))?;
    let mut connection = Connection::over(url, stream).await?;
    let response = connection.request(http_client::request(Method::GET, url, path, http_client::no_body())).await?;
    let (status, headers, body) = http_client::read_limited(url, response, RESPONSE_BYTES_MAX).await?;
    Ok(Answer { status, headers, body })
}

/// A cluster as one of its members reports it.
#[derive(Debug)]
pub struct Cluster {
    /// The cluster id.
    pub id: u64,
    /// The member list, which may be out of date.
    pub members: Vec<Member>,
}

impl Cluster {
    /// The member with this id, if it has run before. A member publishes its client URLs when it first serves.
    pub fn has_run(&self, id: u64) -> Option<&Member> {
        self.members.iter().find(|member| member.id == id && !member.client_urls.is_empty())
    }
}

/// Fetches the cluster id and the member list from a peer URL.
///
/// # Errors
/// The reason as text. It does not include the URL.
pub async fn cluster(dialer: &Dialer, url: &str, timeout: Duration) -> Result<Cluster, String> {
    let response = get_through(dialer, url, "/members", timeout).await?;
    let id = response.headers.get("X-Etcd-Cluster-ID").and_then(|value| value.to_str().ok());
    let id = id.and_then(|hex| u64::from_str_radix(hex, 16).ok()).ok_or("the response has no cluster id")?;
    let list: Vec<&serde_json::value::RawValue> =
        serde_json::from_slice(&response.body).map_err(|error| format!("cannot parse the member list: {error}"))?;
    let members: Result<Vec<Member>, _> =
        list.iter().map(|one| roster::member_from_json(one.get().as_bytes())).collect();
    Ok(Cluster { id, members: members.map_err(|error| error.to_string())? })
}
