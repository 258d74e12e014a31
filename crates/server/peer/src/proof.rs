//! Proves that a request comes from the process at a member's listed peer URL. Only Quorate has this path.
//!
//! ```text
//!   requester ── request, with a random token ──────▶ peer
//!             ◀─ "is this token yours?", at the URL ──      in the peer's member list
//! ```
//!
//! Ids are no secrets, and a copied configuration has the same certificates, so neither identifies the sender. A URL
//! from a request must never be called, and no response may reveal a token.

use futures_util::stream::{FuturesUnordered, StreamExt};
use http::{HeaderMap, Method, StatusCode};
use member::ids::MemberId;
use net::http_client;
use tokio::sync::Semaphore;

use super::admission;
use super::exchange::exchange;
use super::headers::{header, set};
use super::remote::Remote;
use super::reply::{Reply, plain, text};
use super::tokens::TOKEN_HEADER;
use super::transport::Transport;

/// GET: asks whether the receiver has issued the token.
pub(super) const PATH: &str = "/quorate/proof";
/// A status would not do, because another program at the URL may answer every request with 200.
const CONFIRMATION: &str = "the token is mine\n";

/// Permits to check a token. Each check may open connections, and anyone at the peer port can cause one.
static CHECKS: Semaphore = Semaphore::const_new(16);

/// In the extensions of a request: whether its connection has a verified peer certificate.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct HasCertificate(pub bool);

pub(super) fn has_certificate<B>(request: &http::Request<B>) -> bool {
    request.extensions().get() == Some(&HasCertificate(true))
}

/// The response at [`PATH`].
pub(super) fn answer(is_own: bool) -> Reply {
    if is_own { plain(CONFIRMATION.to_owned()) } else { text(StatusCode::FORBIDDEN, "unknown token") }
}

/// The requester was not found at a listed URL. The text is for the requester's log.
#[derive(Debug, thiserror::Error)]
#[error(
    "the requester does not answer at the peer URLs of member {id:x} ({reasons}): a copied configuration needs its own \
     URLs, and a member that has moved needs `etcdctl member update`"
)]
pub(super) struct Unproven {
    id: MemberId,
    reasons: String,
}

/// Like [`locate`], for the sender and the token in the headers of a request. The error is the text of a refusal.
pub(super) async fn locate_sender(transport: &Transport, headers: &HeaderMap) -> Result<String, String> {
    let remote = admission::sender(headers).and_then(|id| transport.member(id));
    let remote = remote.ok_or("the requester is not in the peer's member list")?;
    let token = header(headers, TOKEN_HEADER).ok_or("the request has neither a peer certificate nor a token")?;
    locate(transport, &remote, token).await.map_err(|error| error.to_string())
}

/// Returns the first URL of `remote` at which the process that has issued `token` answers.
pub(super) async fn locate(transport: &Transport, remote: &Remote, token: &str) -> Result<String, Unproven> {
    let _permit = CHECKS.acquire().await;
    let ask = |url: String| async move {
        let build = || {
            let mut request = http_client::request(Method::GET, &url, PATH, http_client::no_body());
            transport.add_identity(request.headers_mut(), Some(remote.id));
            set(request.headers_mut(), TOKEN_HEADER, token);
            request
        };
        let answer = tokio::time::timeout(2 * transport.timeouts.dial, exchange(transport, remote, &url, build)).await;
        match answer {
            Ok(Ok(Some((StatusCode::OK, body)))) if body == CONFIRMATION => Ok(url),
            Ok(Ok(_)) => Err(format!("another process answers at {url}")),
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err(format!("the request to {url} timed out")),
        }
    };
    let mut answers: FuturesUnordered<_> = remote.urls().into_iter().map(ask).collect();
    let mut reasons = Vec::new();
    while let Some(answer) = answers.next().await {
        match answer {
            Ok(url) => return Ok(url),
            Err(reason) => reasons.push(reason),
        }
    }
    reasons.sort();
    Err(Unproven { id: remote.id, reasons: reasons.join("; ") })
}
