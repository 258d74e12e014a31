//! HTTP headers of requests and responses between members.

use http::{HeaderMap, HeaderName, HeaderValue};

/// Sent by members that append a bound proposal only in its term ([`raft::Raft::binding_term`]). Other members would
/// append it in any term, so they are not sent such proposals.
pub(super) const BOUND_TERM_HEADER: &str = "x-quorate-binds";

/// Formats an id for the peer protocol: lower-case hexadecimal without leading zeros.
pub(crate) fn hex(id: u64) -> String {
    format!("{id:x}")
}

pub(super) fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

/// Sets a header. An invalid value is skipped.
pub(super) fn set(headers: &mut HeaderMap, name: &'static str, value: &str) {
    if let Ok(value) = HeaderValue::from_str(value) {
        headers.insert(HeaderName::from_static(name), value);
    }
}
