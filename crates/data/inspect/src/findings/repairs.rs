//! The findings about members that have repaired their data, may have lost some, or keep copies of it.

use std::collections::BTreeMap;

use proto::quoratepb::finding::Severity::{Note, Warning};
use proto::quoratepb::{Finding, MemberSurvey, Observation, Repair};

use super::cluster::{Cluster, finding};
use crate::words::{count, duration, list};

/// How long a repair is reported. The alert `EtcdMemberRepaired` lasts as long.
const REPORTED_SECONDS: f64 = 86_400.0;

/// Copies are reported from this size on. A change of the leader under ordinary writes leaves a few kilobytes.
const KEPT_BYTES_MIN: u64 = 16 << 20;
/// A write-ahead log that was set aside has one preallocated segment, however little it holds.
const PREALLOCATED_BYTES: u64 = 64_000_000;
/// The kinds of copies that may hold a lost write, and how to read each. The files from before an import or an export
/// are expected, and the start that makes them says when they can go.
const KEPT: [(&str, &str); 3] = [
    ("dropped", "`etcdutl dropped FILE`"),
    ("damaged", "`etcdutl salvage FOLDER --output FILE`"),
    ("before-snapshot", "`etcdutl snapshot restore FILE --skip-hash-check`"),
];

/// The kind of record that reports a loss and no repair.
const POSSIBLE_LOSS: &str = "possible-loss";

/// The last possible loss that a member has recorded.
pub(super) fn possible_loss(observation: &Observation) -> Option<&Repair> {
    observation.repairs.iter().find(|repair| repair.kind == POSSIBLE_LOSS)
}

pub(super) fn possible_losses(cluster: &Cluster<'_>) -> Vec<Finding> {
    let of = |(member, observation): (&MemberSurvey, &Observation)| {
        let loss = possible_loss(observation)?;
        let age = Some(observation.counters.as_ref()?.time - loss.time).filter(|age| *age < REPORTED_SECONDS)?;
        let summary = format!("{} may have lost acknowledged writes", member.name);
        let evidence = format!(
            "{} ago it continued with a log that may have lost its end, or with a snapshot that lacked its writes; \
             member/repairs in its data directory has the cause",
            duration(age.max(1.0))
        );
        let advice = "After a snapshot, keep the file that the cause names, and see \"Copies that a member keeps\" in \
                      docs/guides/repair.md. For a log, do not wipe a member that was down, because it may have the writes. \
                      See \"The end of a log is lost\" there, and check the disk on its machine";
        Some(finding(POSSIBLE_LOSS, Warning, summary, evidence, (advice, "dmesg --level=err,warn")))
    };
    cluster.observed().filter_map(of).collect()
}

pub(super) fn recent(cluster: &Cluster<'_>) -> Vec<Finding> {
    let of = |(member, observation): (&MemberSurvey, &Observation)| {
        let now = observation.counters.as_ref()?.time;
        let recent = observation.repairs.iter().filter(|repair| now - repair.time < REPORTED_SECONDS);
        let recent = recent.filter(|repair| repair.kind != POSSIBLE_LOSS);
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

pub(super) fn kept_copies(cluster: &Cluster<'_>) -> Vec<Finding> {
    cluster.observed().filter_map(|(member, it)| large_copies(member, &it.kept.as_ref()?.bytes)).collect()
}

fn large_copies(member: &MemberSurvey, bytes: &BTreeMap<String, u64>) -> Option<Finding> {
    let mut total = 0_u64;
    let mut sizes = Vec::new();
    let mut readers = Vec::new();
    for (kind, reader) in KEPT {
        let Some(&size) = bytes.get(kind).filter(|size| **size > 0) else { continue };
        let padding = if kind == "damaged" { PREALLOCATED_BYTES } else { 0 };
        total = total.saturating_add(size.saturating_sub(padding));
        sizes.push(format!("member/{kind}* has {} MiB", size.div_ceil(1 << 20)));
        readers.push(format!("{kind}* with {reader}"));
    }
    if total < KEPT_BYTES_MIN {
        return None;
    }

    let summary = format!("{} keeps large copies of data that it has replaced", member.name);
    let advice = format!(
        "They can hold writes that the cluster lacks. Read {}. Then delete them with `rm -r`, or move them elsewhere; the \
         member may keep running. See \"Copies that a member keeps\" in docs/guides/repair.md. List them in its data directory",
        list(&readers)
    );
    let command = "find member -maxdepth 1 -name 'dropped-*' -o -name 'damaged*' -o -name before-snapshot";
    Some(finding("kept-copies", Note, summary, sizes.join("; "), (&advice, command)))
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
