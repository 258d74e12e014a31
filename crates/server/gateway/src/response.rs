//! Builds HTTP bodies and responses.

use crate::failure::{Failure, UNAUTHENTICATED};
use bytes::Bytes;
use http::Response;
use http::header::{CONTENT_TYPE, HeaderName, HeaderValue, WWW_AUTHENTICATE};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full};
use std::io;

/// The body of a request or a response.
pub type Body = UnsyncBoxBody<Bytes, io::Error>;

const JSON: HeaderValue = HeaderValue::from_static("application/json");

/// etcd forwards the headers of the gRPC response. This is the only one.
const GRPC_TYPE: (HeaderName, HeaderValue) =
    (HeaderName::from_static("grpc-metadata-content-type"), HeaderValue::from_static("application/grpc"));

pub(crate) fn json_response(json: Bytes) -> Response<Body> {
    let mut response = Response::new(full(json));
    response.headers_mut().insert(CONTENT_TYPE, JSON);
    response.headers_mut().insert(GRPC_TYPE.0, GRPC_TYPE.1);
    response
}

pub(crate) fn error_response(failure: &Failure) -> Response<Body> {
    let mut response = Response::new(full(failure.body()));
    *response.status_mut() = failure.status();
    response.headers_mut().insert(CONTENT_TYPE, JSON);
    if failure.code == UNAUTHENTICATED
        && let Ok(text) = HeaderValue::from_str(&failure.message)
    {
        response.headers_mut().insert(WWW_AUTHENTICATE, text);
    }
    response
}

pub(crate) fn full(bytes: Bytes) -> Body {
    Full::new(bytes).map_err(|never| match never {}).boxed_unsync()
}
