//! Asks another member for its state or activity, through a path on the peer port that only Quorate has.

use bytes::Bytes;
use http::{Method, StatusCode};
use net::http_client;
use prost::Message as _;
use proto::quoratepb::PeerRequest;

use super::exchange::exchange;
use super::transport::Transport;

/// The body of the request is a [`PeerRequest`].
pub(super) const PATH: &str = "/quorate/inspect";

/// See [`Peers::inspect`](crate::Peers::inspect).
pub(super) async fn ask(transport: &Transport, id: u64, request: &PeerRequest) -> Result<Option<Bytes>, String> {
    let Some(remote) = transport.member(id) else { return Ok(None) };
    let Some(url) = remote.url() else { return Ok(None) };
    let build = || {
        let body = http_client::full_body(request.encode_to_vec().into());
        let mut request = http_client::request(Method::POST, &url, PATH, body);
        transport.add_identity(request.headers_mut(), Some(id));
        request
    };
    match exchange(transport, &remote, &url, build).await.map_err(|error| error.to_string())? {
        Some((StatusCode::OK, body)) => Ok(Some(body)),
        Some((StatusCode::NOT_FOUND, _)) => Ok(None),
        Some((status, _)) => Err(format!("{url} answers with {status}")),
        None => Err(format!("{url} belongs to another cluster")),
    }
}
