//! Builds HTTP bodies and responses.

use crate::failure::{Failure, UNAUTHENTICATED};
use bytes::Bytes;
use http::Response;
use http::header::{CONTENT_TYPE, HeaderName, HeaderValue, WWW_AUTHENTICATE};
use net::page::{Body, full_body};

const JSON: HeaderValue = HeaderValue::from_static("application/json");

/// etcd forwards the headers of the gRPC response. This is the only one.
const GRPC_TYPE: (HeaderName, HeaderValue) =
    (HeaderName::from_static("grpc-metadata-content-type"), HeaderValue::from_static("application/grpc"));

pub(crate) fn json_response(json: Bytes) -> Response<Body> {
    let mut response = Response::new(full_body(json));
    response.headers_mut().insert(CONTENT_TYPE, JSON);
    response.headers_mut().insert(GRPC_TYPE.0, GRPC_TYPE.1);
    response
}

pub(crate) fn error_response(failure: &Failure) -> Response<Body> {
    let mut response = Response::new(full_body(failure.body()));
    *response.status_mut() = failure.status();
    response.headers_mut().insert(CONTENT_TYPE, JSON);
    if failure.code == UNAUTHENTICATED
        && let Ok(text) = HeaderValue::from_str(&failure.message)
    {
        response.headers_mut().insert(WWW_AUTHENTICATE, text);
    }
    response
}
