//! Findings about the learners that take the place of members which have lost their data (`--auto-rejoin`).

use proto::etcdserverpb::Member;
use proto::quoratepb::Finding;
use proto::quoratepb::finding::Severity::Warning;

use super::cluster::{Cluster, finding};

/// The successors that are not promoted yet, according to the members that have applied the most entries. One that has
/// installed a snapshot may not know them all.
fn all<'a>(cluster: &'a Cluster<'_>) -> Vec<&'a Member> {
    let newest = cluster.observed().map(|(_, it)| it.applied).max();
    let current = cluster.observed().filter(|(_, it)| Some(it.applied) == newest);
    let mut all: Vec<&Member> = current.flat_map(|(_, it)| &it.successors).collect();
    all.sort_by_key(|member| member.id);
    all.dedup_by_key(|member| member.id);
    all
}

/// Whether the cluster promotes this learner by itself.
pub(super) fn is_successor(cluster: &Cluster<'_>, id: u64) -> bool {
    all(cluster).iter().any(|member| member.id == id)
}

pub(super) fn pending(cluster: &Cluster<'_>) -> Vec<Finding> {
    let of = |it: &Member| {
        let summary = format!("member {:x} is still to be added", it.id);
        let evidence = format!("it succeeds a member at {} that has lost its data", it.peer_urls.join(","));
        let advice = "It is added when there is a quorum and --max-learners allows another learner, so promote or remove \
                      one. Or cancel the addition";
        finding(
            "pending-successor",
            Warning,
            summary,
            evidence,
            (advice, &format!("etcdctl member remove {:x}", it.id)),
        )
    };
    all(cluster).into_iter().filter(|it| cluster.members.iter().all(|member| member.id != it.id)).map(of).collect()
}
