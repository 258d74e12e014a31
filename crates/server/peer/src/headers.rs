//! HTTP headers of requests and responses between members.

use http::{HeaderMap, HeaderName, HeaderValue};
use member::core::Forwarder;
use member::history::HistorySummary;
use member::ids::{MemberId, Term};
use syntax::{Version, hex};

use super::settings::Identity;

/// Sent by members that append a bound proposal only in its term ([`raft::Raft::binding_term`]). Other members would
/// append it in any term, so they are not sent such proposals.
pub(super) const BOUND_TERM_HEADER: &str = "x-quorate-binds";

/// Sent by members that apply entries about users and roles.
pub(super) const AUTH_HEADER: &str = "x-quorate-auth";

/// In the response that opens a stream: the versions of the members that the sender knows, as `id=version,…`. A member
/// that restarts learns from it what an unreachable member last ran.
const VERSIONS_HEADER: &str = "x-quorate-versions";

/// In the response that opens a stream: a number that differs at each start of the sender.
pub(super) const PROCESS_HEADER: &str = "x-quorate-process";

/// In the response to a request for a stream: a member of each cluster that the sender's has replaced, as `id,…`.
const REPLACES_HEADER: &str = "x-quorate-replaces";

/// The [`HistorySummary`] of the sender. It is in the requests that carry raft's messages or ask for the hash chain, in
/// their responses, and in that with the member list.
const SUMMARY_HEADER: &str = "x-quorate-history";

/// In a forwarded renewal: the [`Forwarder`], as `id=term`. The id is hexadecimal. etcd ignores it.
const FORWARDER_HEADER: &str = "x-quorate-forwarder";

pub(super) fn set_forwarder(headers: &mut HeaderMap, Forwarder { id, term }: Forwarder) {
    set(headers, FORWARDER_HEADER, &format!("{id:x}={term}"));
}

/// `None` if the header is missing or malformed. The renewal then takes a read round.
pub(super) fn forwarder(headers: &HeaderMap) -> Option<Forwarder> {
    let (id, term) = header(headers, FORWARDER_HEADER)?.split_once('=')?;
    Some(Forwarder { id: MemberId(u64::from_str_radix(id, 16).ok()?), term: Term(term.parse().ok()?) })
}

pub(super) fn set_summary(headers: &mut HeaderMap, summary: &HistorySummary) {
    set(headers, SUMMARY_HEADER, &summary.to_string());
}

/// `None` if the sender is etcd.
pub(super) fn summary(headers: &HeaderMap) -> Option<HistorySummary> {
    HistorySummary::parse(header(headers, SUMMARY_HEADER)?)
}

/// The URLs that the sender of a request claims.
pub(super) fn peer_urls(headers: &HeaderMap) -> Vec<String> {
    let list = header(headers, "x-peerurls").unwrap_or("");
    list.split(',').filter(|url| !url.is_empty()).map(str::to_owned).collect()
}

/// Sets the headers that identify the sender of a request.
pub(super) fn set_identity(headers: &mut HeaderMap, identity: &Identity) {
    set(headers, "x-server-from", &identity.member_id.hex());
    set(headers, "x-server-version", syntax::version::SERVER);
    set(headers, "x-min-cluster-version", syntax::version::MIN_CLUSTER);
    set(headers, "x-etcd-cluster-id", &hex(identity.cluster_id));
    set(headers, "x-peerurls", &identity.peer_urls.join(","));
    set(headers, BOUND_TERM_HEADER, "1");
    set(headers, AUTH_HEADER, "1");
}

pub(super) fn set_replaced(headers: &mut HeaderMap, ids: &[u64]) {
    if !ids.is_empty() {
        set(headers, REPLACES_HEADER, &Vec::from_iter(ids.iter().copied().map(hex)).join(","));
    }
}

/// The ids that [`set_replaced`] has set.
pub(super) fn replaced(headers: &HeaderMap) -> impl Iterator<Item = u64> {
    header(headers, REPLACES_HEADER).unwrap_or_default().split(',').filter_map(|id| u64::from_str_radix(id, 16).ok())
}

/// Sets [`VERSIONS_HEADER`].
pub(super) fn set_versions(headers: &mut HeaderMap, versions: impl Iterator<Item = (MemberId, Version)>) {
    let pairs: Vec<String> = versions.map(|(id, version)| format!("{id:x}={version}")).collect();
    set(headers, VERSIONS_HEADER, &pairs.join(","));
}

/// Reads [`VERSIONS_HEADER`]. Malformed pairs are skipped.
pub(super) fn versions(headers: &HeaderMap) -> Vec<(MemberId, Version)> {
    let pairs = header(headers, VERSIONS_HEADER).unwrap_or_default().split(',').filter_map(|pair| pair.split_once('='));
    pairs
        .filter_map(|(id, version)| Some((MemberId(u64::from_str_radix(id, 16).ok()?), Version::parse(version)?)))
        .collect()
}

/// Whether the sender is a version of Quorate without authentication. etcd sends neither header.
pub(super) fn lacks_auth(headers: &HeaderMap) -> bool {
    headers.contains_key(BOUND_TERM_HEADER) && !headers.contains_key(AUTH_HEADER)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_header_names_a_forwarder() {
        let mut headers = HeaderMap::new();
        assert_eq!(forwarder(&headers), None, "etcd sends none");

        let sent = Forwarder { id: MemberId(0xfe12), term: Term(19) };
        set_forwarder(&mut headers, sent);
        assert_eq!((header(&headers, FORWARDER_HEADER), forwarder(&headers)), (Some("fe12=19"), Some(sent)));

        for malformed in ["", "fe12", "fe12=", "=19", "x=19", "fe12=-1", "fe12=19=1"] {
            set(&mut headers, FORWARDER_HEADER, malformed);
            assert_eq!(forwarder(&headers), None, "{malformed}");
        }
    }

    #[test]
    fn only_quorate_without_the_header_lacks_authentication() {
        let mut headers = HeaderMap::new();
        assert!(!lacks_auth(&headers), "etcd has authentication");
        set(&mut headers, BOUND_TERM_HEADER, "1");
        assert!(lacks_auth(&headers));
        set(&mut headers, AUTH_HEADER, "1");
        assert!(!lacks_auth(&headers));
    }
}
