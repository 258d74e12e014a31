//! Builds HTTP responses, and reads the bodies of requests.

use bytes::Bytes;
use futures_util::{Stream, TryStreamExt};
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode};
use http_body_util::{BodyExt, LengthLimitError, Limited, StreamBody};
use hyper::body::Frame;
use net::page::{self, Body, full_body};
use node::Handle;
use std::io;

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
    let status = handle.status();
    let headers = [(INDEX, index.into()), (RAFT_INDEX, status.commit.into()), (RAFT_TERM, status.term.into())];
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

/// Reads a request's body. The error is a message for the client.
pub(crate) async fn read(body: Body, bytes_max: usize) -> Result<Bytes, String> {
    match Limited::new(body, bytes_max).collect().await {
        Ok(body) => Ok(body.to_bytes()),
        Err(error) if error.is::<LengthLimitError>() => Err("http: POST too large".to_owned()),
        Err(error) => Err(error.to_string()),
    }
}
