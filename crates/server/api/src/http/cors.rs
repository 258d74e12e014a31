//! Cross-origin resource sharing on the client port (`--cors`).

use http::HeaderValue;
use http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN, HeaderMap, ORIGIN,
};

/// The `Access-Control-Allow-Origin` value, if the request's origin is allowed. An empty list allows all.
pub(super) fn allowed(origins: &[String], request: &HeaderMap) -> Option<HeaderValue> {
    if origins.is_empty() {
        return Some(HeaderValue::from_static("*"));
    }
    let origin = request.get(ORIGIN)?;
    origins.iter().any(|allowed| origin == allowed).then(|| origin.clone())
}

/// Adds etcd's CORS headers to a response.
pub(super) fn add_headers(origin: HeaderValue, response: &mut HeaderMap) {
    response.insert(ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static("POST, GET, OPTIONS, PUT, DELETE"));
    response.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    response.insert(ACCESS_CONTROL_ALLOW_HEADERS, HeaderValue::from_static("accept, content-type, authorization"));
}
