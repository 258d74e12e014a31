//! Explanations for the operator when one member refuses the messages of another.

use std::time::Instant;

use super::headers::hex;
use super::remote;
use super::transport::{Inner, Rejected};

/// A message that came and does not reach raft. Its sender goes on sending.
pub(super) fn say_rejected(inner: &Inner, from: u64, rejected: &Rejected) {
    let from = hex(from);
    let kind = format!("{from} {rejected}");
    let Some(untold) = remote::lock(&inner.refusals).due(&kind, Instant::now()) else { return };
    let reason = match rejected {
        Rejected::Mismatch(to) => wrong_member(&hex(*to), &hex(inner.identity.member_id)),
        Rejected::Removed => "it has been removed from the cluster; it is told so".to_owned(),
        Rejected::Bare | Rejected::Local | Rejected::Proposal(_) => "no member of this version sends such".to_owned(),
    };
    tracing::warn!("remote-peer-id" = from, error = %rejected, reason, "suppressed-lines" = untold, "failed to process Raft message");
}

pub(super) fn wrong_member(wanted: &str, me: &str) -> String {
    format!(
        "it wants member {wanted}, this is {me}: a peer URL leads to the wrong member (were data directories or addresses \
         exchanged?), or this one has replaced that one"
    )
}

/// What another member says when it refuses this one, with what it means.
pub(super) fn explained(said: &str) -> String {
    let meaning = match said {
        "cluster ID mismatch" => {
            "it is of another cluster, by its --initial-cluster, --initial-cluster-token or --data-dir, or by this one's"
        }
        "to field mismatch" => "its peer URL leads to another member: were data directories or addresses exchanged?",
        "incompatible version" => "the two versions do not go together",
        _ => return said.to_owned(),
    };
    format!("{said} ({meaning})")
}
