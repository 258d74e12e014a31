//! Explanations for the operator when one member refuses the messages of another.

use std::time::Instant;

use http::HeaderMap;
use member::ids::MemberId;

use super::headers::header;
use super::other_histories;
use super::transport::{Rejected, Transport};
use syntax::hex;

/// etcd's error text for a request from another cluster.
pub(super) const CLUSTER_MISMATCH: &str = "cluster ID mismatch";

/// Logs etcd's line about a peer that belongs to another cluster. `headers` are those of its response.
pub(super) fn log_other_cluster(transport: &Transport, peer: MemberId, headers: &HeaderMap) {
    tracing::warn!(
        "remote-peer-id" = peer.hex(),
        "remote-peer-cluster-id" = header(headers, "x-etcd-cluster-id"),
        "local-member-id" = transport.identity.member_id.hex(),
        "local-member-cluster-id" = hex(transport.identity.cluster_id),
        error = CLUSTER_MISMATCH,
        "request sent was ignored by remote peer due to cluster ID mismatch"
    );
}

/// Logs a received message that is not delivered to raft. Rate-limited, because the sender will send more.
pub(super) fn log_rejected(transport: &Transport, from: MemberId, rejected: &Rejected) {
    let from = from.hex();
    let kind = format!("{from} {rejected}");
    let Some(suppressed) = transport.refusals.lock().due(&kind, Instant::now()) else { return };
    let reason = match rejected {
        Rejected::Mismatch(to) => wrong_member(&to.hex(), &transport.identity.member_id.hex()),
        Rejected::Removed => "the peer has been removed from the cluster".to_owned(),
        Rejected::MissingSnapshotBody | Rejected::Local | Rejected::Proposal(_) => {
            "members of this version do not send such messages".to_owned()
        }
    };
    tracing::warn!("remote-peer-id" = from, error = %rejected, reason, "suppressed-lines" = suppressed, "failed to process Raft message");
}

pub(super) fn wrong_member(wanted: &str, me: &str) -> String {
    format!(
        "peer expects member {wanted}, this is {me}: a peer URL leads to the wrong member (were data directories or \
         addresses swapped?), or this member has replaced the expected one"
    )
}

/// Appends an explanation to the error text with which a peer has refused this member.
pub(super) fn explain(error_text: &str) -> String {
    let meaning = match error_text {
        CLUSTER_MISMATCH => {
            "the peer is in another cluster; compare --initial-cluster, --initial-cluster-token and --data-dir"
        }
        "to field mismatch" => "its peer URL leads to another member: were data directories or addresses swapped?",
        other_histories::MISMATCH => other_histories::EXPLANATION,
        "incompatible version" => "the two versions cannot run in one cluster",
        _ => return error_text.to_owned(),
    };
    format!("{error_text} ({meaning})")
}
