//! The finding about members whose keys differ, although no alarm says so.

use proto::quoratepb::finding::Severity::Critical;
use proto::quoratepb::{Finding, MemberSurvey};

use super::cluster::{Cluster, HASHES, finding, replacement};
use crate::words::list;

/// The revision at which either member has found that the keys of the other differ.
fn difference(a: &MemberSurvey, b: &MemberSurvey) -> Option<i64> {
    let reported = |by: &MemberSurvey, id| by.observation.as_ref()?.differences.get(&id).copied();
    reported(a, b.id).max(reported(b, a.id))
}

pub(super) fn differences(cluster: &Cluster<'_>) -> Vec<Finding> {
    let others = |member| cluster.members.iter().filter(|it| difference(member, it).is_some()).collect::<Vec<_>>();
    let voters = |members: &[&MemberSurvey]| members.iter().filter(|it| !it.is_learner).count();
    let all = cluster.members.iter().map(|member| (member, others(member)));
    let Some((member, others)) = all.max_by_key(|(_, others)| (voters(others), others.len())) else {
        return Vec::new();
    };
    let Some(revision) = others.iter().filter_map(|other| difference(member, other)).max() else { return Vec::new() };
    let names: Vec<&str> = others.iter().map(|other| &*other.name).collect();
    let summary = format!("the keys of {} differ from those of {}", member.name, list(&names));
    let evidence = format!("their histories up to revision {revision} are not equal, so reads depend on the member");
    let others_agree = others.iter().all(|a| others.iter().all(|b| difference(a, b).is_none()));
    let replace = replacement(member);
    let next = if others_agree && voters(&others) >= cluster.diagnosis.quorum as usize {
        ("Replace it, and keep its data directory: it may have writes that the majority lacks", &*replace)
    } else {
        (
            "No majority is known to agree. See \"Members with different data\" in the manual, and compare the hashes",
            HASHES,
        )
    };
    vec![finding("diverged", Critical, summary, evidence, next)]
}
