//! The peers that have this cluster's id and another history. `member::history` has the rule.
//!
//! Requests and responses carry the summary of their sender. Anyone can send a request, so one with another history is
//! only refused and reported. The answer of a member at its listed URL also stops all messages to and from it, until an
//! answer no longer differs.

use http::HeaderMap;
use member::history::{HistorySummary, Relation};
use member::ids::MemberId;
use proto::quoratepb::OtherHistory;

use super::headers::{self, header};
use super::remote::Remote;
use super::transport::Transport;

/// The text of the refusal.
pub(super) const MISMATCH: &str = "history mismatch";
/// What that means for the operator.
pub(super) const EXPLANATION: &str = "the two members have the same cluster id, but they serve separate data, and each \
    may have writes that the other lacks. Delete neither: run `etcdctl doctor`, and see \
    docs/guides/repair.md, \"Two histories\"";
/// In a refusal: the last revision that both have, or 0. Only the member that is ahead may have the marks to find it.
const SHARED_HEADER: &str = "x-quorate-shared-revision";

/// All such peers, by id. A call in the name of a connected member does not count.
pub(super) fn list(transport: &Transport) -> Vec<OtherHistory> {
    let others = transport.strangers.list(|id| is_connected(transport, id));
    // A member that was just replaced has stopped calling, and its successor must not be mistaken for it.
    others.into_iter().filter(|other| !is_replaced(transport, other)).collect()
}

fn is_connected(transport: &Transport, id: MemberId) -> bool {
    transport.member(id).is_some_and(|remote| remote.active_since().is_some())
}

/// Whether `other` was removed, and a connected member is at one of its URLs.
fn is_replaced(transport: &Transport, other: &OtherHistory) -> bool {
    if !transport.local.is_removed(MemberId(other.id)) {
        return false;
    }

    let is_at_its_url = |remote: &Remote| remote.urls().iter().any(|url| other.peer_urls.contains(url));
    transport.remotes.load().members.values().any(|remote| is_at_its_url(remote) && is_connected(transport, remote.id))
}

/// The sender of these headers, if its summary is apart from this member's.
pub(super) fn of_sender(transport: &Transport, headers: &HeaderMap) -> Option<OtherHistory> {
    let summary = headers::summary(headers)?;
    let told = header(headers, SHARED_HEADER).and_then(|shared| shared.parse().ok());
    let shared_revision = match transport.summary().relation(&summary) {
        Relation::Apart { shared } => shared.or(told).unwrap_or(0),
        // The sender may have seen a difference that this member cannot see.
        Relation::Same | Relation::Unknown => told?,
    };

    let HistorySummary { id, lineage, .. } = summary;
    let peer_urls = headers::peer_urls(headers);
    Some(OtherHistory { id: id.0, peer_urls, revision: lineage.revision, shared_revision, is_older: false })
}

/// Tells a refused sender the result of the comparison.
pub(super) fn tell(headers: &mut HeaderMap, other: &OtherHistory) {
    headers::set(headers, SHARED_HEADER, &other.shared_revision.to_string());
}

/// Records the response of a member at `url`. Returns whether it has another history.
pub(super) fn record_answer(transport: &Transport, remote: &Remote, url: &str, headers: &HeaderMap) -> bool {
    // A proxy may answer for a member that is down.
    if transport.is_same_cluster(headers) != Some(true) {
        return false;
    }

    if let Some(other) = of_sender(transport, headers) {
        exclude(transport, remote, url, other);
        return true;
    }

    // `overdue::check` decides about a peer without a summary.
    if headers::summary(headers).is_some() {
        transport.strangers.admit(remote.id);
    }
    false
}

/// Stops all messages to and from the member at `url`, and reports it.
pub(super) fn exclude(transport: &Transport, remote: &Remote, url: &str, other: OtherHistory) {
    let other = OtherHistory { id: remote.id.0, peer_urls: vec![url.to_owned()], ..other };
    if transport.strangers.exclude(other.clone()) {
        tracing::error!(
            "remote-peer-id" = %remote.id.hex(),
            "remote-peer-url" = url,
            "remote-revision" = (other.revision > 0).then_some(other.revision),
            "local-revision" = transport.local.summary().lineage.revision,
            "last-shared-revision" = (other.shared_revision > 0).then_some(other.shared_revision),
            reason = EXPLANATION,
            "a member has another history; no entries are exchanged with it"
        );
    }
}
