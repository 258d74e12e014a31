//! HTTP headers of requests and responses between members.

use http::{HeaderMap, HeaderName, HeaderValue};

/// A header of members that keep to the term to which a proposal is bound ([`raft::Raft::binding_term`]). Others append such a
/// proposal in any term, so none is sent to them.
pub(super) const BINDS: &str = "x-quorate-binds";

/// An id as members write it to each other: lower case, no leading zeros.
pub(crate) fn hex(id: u64) -> String {
    format!("{id:x}")
}

pub(super) fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

/// Adds a header whose value is known to be printable; anything else is left out.
pub(super) fn set(headers: &mut HeaderMap, name: &'static str, value: &str) {
    if let Ok(value) = HeaderValue::from_str(value) {
        headers.insert(HeaderName::from_static(name), value);
    }
}
