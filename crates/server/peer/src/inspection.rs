//! Asks another member for its state or activity, through a path on the peer port that only Quorate has.

use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode};
use member::ids::MemberId;
use net::http_client;
use prost::Message as _;
use proto::quoratepb::PeerRequest;

use super::exchange::exchange;
use super::headers::set;
use super::proof;
use super::tokens::TOKEN_HEADER;
use super::transport::Transport;

/// The body of the request is a [`PeerRequest`].
pub(super) const PATH: &str = "/quorate/inspect";

/// Why a member could not be inspected.
#[derive(Debug, thiserror::Error)]
pub enum InspectError {
    /// There is no response.
    #[error(transparent)]
    Request(#[from] http_client::RequestError),
    /// The member refused the request.
    #[error("{0}")]
    Refused(String),
}

/// Checks a request without a peer certificate. The activity has keys, users and the addresses of clients, for whichever
/// user the request names, so only a member gets it. An observation has none of these.
pub(super) async fn admit(transport: &Transport, request: &PeerRequest, headers: &HeaderMap) -> Result<(), String> {
    if request.activity.is_some() {
        proof::locate_sender(transport, headers).await?;
    }
    Ok(())
}

/// See [`Peers::inspect`](crate::Peers::inspect).
pub(super) async fn ask(
    transport: &Transport,
    id: MemberId,
    request: &PeerRequest,
) -> Result<Option<Bytes>, InspectError> {
    let Some(remote) = transport.member(id) else { return Ok(None) };
    let Some(url) = remote.url() else { return Ok(None) };
    let issued = transport.tokens.issue();
    let build = || {
        let body = http_client::full_body(request.encode_to_vec().into());
        let mut request = http_client::request(Method::POST, &url, PATH, body);
        transport.add_identity(request.headers_mut(), Some(id));
        set(request.headers_mut(), TOKEN_HEADER, &issued.token);
        request
    };
    match exchange(transport, &remote, &url, build).await? {
        Some((StatusCode::OK, body)) => Ok(Some(body)),
        Some((StatusCode::NOT_FOUND, _)) => Ok(None),
        Some((status, _)) => Err(InspectError::Refused(format!("{url} answers with {status}"))),
        None => Err(InspectError::Refused(format!("{url} belongs to another cluster"))),
    }
}
