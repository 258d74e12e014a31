//! A short request to a member that is safe to repeat, on an idle connection if there is one.

use bytes::Bytes;
use http::{Request, StatusCode};
use net::http_client::{self, Connection, RequestBody, RequestError};

use super::remote::Remote;
use super::transport::Transport;

/// Sends the request that `build` returns to `url`. Returns `None` if a member of another cluster has answered.
pub(super) async fn exchange(
    transport: &Transport,
    remote: &Remote,
    url: &str,
    build: impl Fn() -> Request<RequestBody>,
) -> Result<Option<(StatusCode, Bytes)>, RequestError> {
    // The other end may have closed an idle connection.
    let reused = match remote.take_connection(url) {
        Some(mut connection) => connection.request(build()).await.ok().map(|response| (connection, response)),
        None => None,
    };
    let (connection, response) = match reused {
        Some(both) => both,
        None => {
            let mut connection =
                Connection::open(&transport.dialer, url, transport.timeouts.dial, transport.timeouts.write).await?;
            let response = connection.request(build()).await?;
            (connection, response)
        }
    };
    let (status, headers, body) = http_client::read_response(url, response).await?;
    if transport.is_same_cluster(&headers) == Some(false) {
        return Ok(None);
    }
    remote.keep_connection(connection);
    Ok(Some((status, body)))
}
