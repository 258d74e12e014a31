//! The finding about members that have repaired their data.

use proto::quoratepb::finding::Severity::Warning;
use proto::quoratepb::{Finding, MemberSurvey, Observation, Repair};

use super::cluster::{Cluster, finding};
use crate::words::{count, duration};

/// How long a repair is reported. The alert `EtcdMemberRepaired` lasts as long.
const REPORTED_SECONDS: f64 = 86_400.0;

pub(super) fn recent(cluster: &Cluster<'_>) -> Vec<Finding> {
    let of = |(member, observation): (&MemberSurvey, &Observation)| {
        let now = observation.counters.as_ref()?.time;
        let recent = observation.repairs.iter().filter(|repair| now - repair.time < REPORTED_SECONDS);
        let mut evidence: Vec<String> = recent.map(|repair| describe(repair, now)).collect();
        if evidence.is_empty() {
            return None;
        }
        let recorded = count(observation.recorded_repairs, "repair");
        evidence.push(format!("member/repairs in its data directory lists {recorded}"));
        let summary = format!("{} has repaired its data; its disk may be failing", member.name);
        let advice = format!(
            "This finding ends {} after the last repair. Replace the disk if repairs recur or the kernel reports \
             errors. On its machine",
            duration(REPORTED_SECONDS)
        );
        Some(finding("repaired", Warning, summary, evidence.join("; "), (&advice, "dmesg --level=err,warn")))
    };
    cluster.observed().filter_map(of).collect()
}

fn describe(repair: &Repair, now: f64) -> String {
    let action = match repair.kind.as_str() {
        "store-from-log" => "rebuilt its revision log from its write-ahead log",
        "store-from-peer" => "rebuilt its revision log from a snapshot of a peer",
        "wal" => "rewrote its write-ahead log",
        "rejoin" => "rejoined under a new id",
        _ => "repaired its data",
    };
    let files = if repair.files.is_empty() { "" } else { ", and moved the damaged files to " };
    format!("{} ago it {action}{files}{}", duration((now - repair.time).max(1.0)), repair.files)
}
