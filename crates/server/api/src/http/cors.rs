//! Cross-origin resource sharing on the client port (`--cors`).

use http::HeaderValue;
use http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN, HeaderMap, ORIGIN,
};

/// The `Access-Control-Allow-Origin` value, if the request's origin is allowed. An empty list allows all.
pub(super) fn allowed(origins: &[String], request: &HeaderMap) -> Option<HeaderValue> {
    if origins.is_empty() || origins == ["*"] {
        return Some(HeaderValue::from_static("*"));
    }
    let origin = request.get(ORIGIN)?;
    origins.iter().any(|allowed| origin == allowed).then(|| origin.clone())
}

/// Whether the list names the request's origin. `--cors` demands a port, and a browser omits the default one.
pub(super) fn is_listed(origins: &[String], request: &HeaderMap) -> bool {
    let Some(origin) = request.get(ORIGIN) else { return false };
    let port = if origin.as_bytes().starts_with(b"https:") { ":443" } else { ":80" };
    origins.iter().any(|listed| origin == listed || listed.strip_suffix(port).is_some_and(|it| origin == it))
}

/// Adds etcd's CORS headers to a response.
pub(super) fn add_headers(origin: HeaderValue, response: &mut HeaderMap) {
    response.insert(ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static("POST, GET, OPTIONS, PUT, DELETE"));
    response.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    response.insert(ACCESS_CONTROL_ALLOW_HEADERS, HeaderValue::from_static("accept, content-type, authorization"));
}
