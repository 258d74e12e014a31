//! Builds HTTP responses, and reads the bodies of requests.

use bytes::Bytes;
use fair::Holding;
use fair::memory::V2_REQUESTS;
use futures_util::{Stream, TryStreamExt};
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use net::page::{self, Body, full_body};
use node::Handle;
use std::io;
use std::time::Duration;

/// A request is refused if no part of its body arrives for this long. Nothing else ends it after a half-close.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) const INDEX: HeaderName = HeaderName::from_static("x-etcd-index");
const CLUSTER_ID: HeaderName = HeaderName::from_static("x-etcd-cluster-id");
const RAFT_INDEX: HeaderName = HeaderName::from_static("x-raft-index");
const RAFT_TERM: HeaderName = HeaderName::from_static("x-raft-term");

/// A response without a body.
pub(crate) fn empty(status: StatusCode) -> Response<Body> {
    let mut response = Response::new(full_body(Bytes::new()));
    *response.status_mut() = status;
    response
}

/// A response with JSON.
pub(crate) fn json(status: StatusCode, text: String) -> Response<Body> {
    let mut response = page::json(text).map(full_body);
    *response.status_mut() = status;
    response
}

/// 200 with JSON that is sent as it becomes available. An error aborts the response.
pub(crate) fn streamed(pieces: impl Stream<Item = io::Result<String>> + Send + 'static) -> Response<Body> {
    let frames = pieces.map_ok(|piece| Frame::data(Bytes::from(piece)));
    page::json(String::new()).map(|_| StreamBody::new(frames).boxed_unsync())
}

/// Adds the headers of a successful request for keys.
pub(crate) fn with_indexes(mut response: Response<Body>, handle: &Handle, index: i64) -> Response<Body> {
    let (commit, term) = (handle.status().commit, handle.view().term());
    let headers = [(INDEX, index.into()), (RAFT_INDEX, commit.0.into()), (RAFT_TERM, term.0.into())];
    response.headers_mut().extend::<[(HeaderName, HeaderValue); 3]>(headers);
    response
}

/// Adds the id of the cluster.
pub(crate) fn with_cluster_id(mut response: Response<Body>, handle: &Handle) -> Response<Body> {
    let id = HeaderValue::try_from(syntax::hex(handle.settings().cluster_id)).expect("digits are a header value");
    response.headers_mut().insert(CLUSTER_ID, id);
    response
}

/// The response to a method that is not in the comma-separated list.
pub(crate) fn refuse_method(method: &Method, allowed: &'static str) -> Option<Response<Body>> {
    let is_allowed = allowed.split(',').any(|name| name == method);
    (!is_allowed).then(|| page::method_not_allowed(allowed).map(full_body))
}

/// The type of a request's body in lower case, without parameters.
pub(crate) fn content_type(headers: &HeaderMap) -> String {
    let value = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    value.split(';').next().unwrap_or_default().trim().to_ascii_lowercase()
}

/// Reads a request's body, which counts until the share is dropped. The error is a message for the client.
pub(crate) async fn read(mut body: Body, bytes_max: usize) -> Result<(Vec<u8>, Holding), String> {
    let (mut received, mut share) = (Vec::new(), V2_REQUESTS.holding());
    let stalled = |_| "the rest of the request did not arrive".to_owned();
    while let Some(frame) = tokio::time::timeout(STALL_TIMEOUT, body.frame()).await.map_err(stalled)? {
        let data = frame.map_err(|error| error.to_string())?.into_data().unwrap_or_default();
        let length = received.len() + data.len();
        if length > bytes_max {
            return Err("http: POST too large".to_owned());
        }
        if !share.try_set(length) {
            return Err("too many bytes of unfinished requests on all connections; try again later".to_owned());
        }
        received.extend_from_slice(&data);
    }
    Ok((received, share))
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::future::join_all;
    use futures_util::{StreamExt, stream};

    #[tokio::test(start_paused = true)]
    async fn unfinished_bodies_are_limited_in_time_and_in_memory() {
        let data = Bytes::from(vec![0; 100 << 20]);
        let unfinished = || stream::iter([Ok(Frame::data(data.clone()))]).chain(stream::pending());
        let errors = join_all((0..3).map(|_| read(StreamBody::new(unfinished()).boxed_unsync(), usize::MAX))).await;
        let errors: Vec<String> = errors.into_iter().map(|outcome| outcome.map(drop).unwrap_err()).collect();
        assert_eq!(errors[..2], ["the rest of the request did not arrive"; 2]);
        assert!(errors[2].starts_with("too many bytes"), "{errors:?}");
        assert_eq!(V2_REQUESTS.scheduler().used(), 0);
    }
}
