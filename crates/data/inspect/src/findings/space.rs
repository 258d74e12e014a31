//! Findings about alarms and the size of the database.

use std::collections::BTreeMap;

use proto::etcdserverpb::AlarmType;
use proto::quoratepb::finding::Severity::{Critical, Note, Warning};
use proto::quoratepb::{Finding, Observation};
use syntax::go::size::si;

use super::cluster::{Cluster, HASHES, KEEP_DATA, finding, replacement};
use super::divergence::{all_agree, doubt};
use super::kinds::CHANGE_SETTING;
use crate::words::{count, duration, list};

/// The shares of the quota at which a warning begins, and at which it becomes critical.
const QUOTA_WARNING: f64 = 0.8;
const QUOTA_CRITICAL: f64 = 0.95;
/// The same for the index and the memory limit. Floods can take the rest beside the first.
const INDEX_WARNING: f64 = 0.25;
const INDEX_CRITICAL: f64 = 0.5;
/// A member needs this many times the size of its data on the disk, and [`SPARE_BYTES`] (`docs/reference/limits.md`).
const DISK_FACTOR: u64 = 4;
const SPARE_BYTES: u64 = 1_000_000_000;
/// A history is long from this many revisions on, if it also has [`REVISIONS_PER_KEY_MIN`].
const REVISIONS_MIN: u64 = 10_000;
const REVISIONS_PER_KEY_MIN: u64 = 10;
/// A cluster that was compacted before needs a compaction in this period.
const COMPACTION_SECONDS_MAX: f64 = 86_400.0;
/// How long a compaction at the quota is reported.
const REPORTED_SECONDS: f64 = 86_400.0;

const DU: &str = "etcdctl du --depth 2";
/// The advice for an alarm CORRUPT that names no minority. A peer that showed an older history may have stopped since.
const FIND_CORRUPT: &str = "Keep every data directory, also of members that are down. If this cluster is new, one of them \
    may have its older data: see \"Two histories\" in the manual. Otherwise follow \"Members with different data\" there, \
    and run `etcdctl alarm disarm` at its end. First compare the hashes";

pub(super) fn alarms(cluster: &Cluster<'_>) -> Vec<Finding> {
    let mut raised: BTreeMap<AlarmType, Vec<u64>> = BTreeMap::new();
    // Alarms are replicated, so the member that has applied the most has the current ones.
    let newest = cluster.observed().map(|(_, observation)| observation).max_by_key(|observation| observation.applied);
    for alarm in newest.iter().flat_map(|observation| &observation.alarms) {
        raised.entry(alarm.alarm()).or_default().push(alarm.member_id);
    }
    // Quorate names the minority. etcd may name any member that differs from its leader, and an import keeps that alarm.
    let quorate = cluster.observed().filter(|(_, observation)| observation.program == crate::QUORATE).count();
    let names_minority = cluster.has_list && quorate == cluster.members.len() && all_agree(cluster);
    let free_space = freeing_space(newest, quorate == cluster.observed().count());
    let of_alarm = |(kind, ids): (AlarmType, Vec<u64>)| {
        let name = |id: &u64| if *id == 0 { "the cluster".to_owned() } else { cluster.name(*id) };
        let names: Vec<String> = ids.iter().map(name).collect();
        let replace = cluster.members.iter().find(|member| ids.contains(&member.id)).map(replacement);
        let doubt = doubt(cluster.members.iter().filter(|member| !ids.contains(&member.id)));
        let differs = format!("Its data differs. {KEEP_DATA}. Replace it, and disarm the alarm afterwards");
        let next = match (kind, &replace, &doubt) {
            (AlarmType::Nospace, ..) => (free_space.as_str(), DU),
            _ if ids.contains(&0) => (FIND_CORRUPT, HASHES),
            (_, Some(_), Some(doubt)) => (doubt.as_str(), HASHES),
            _ if !names_minority => (FIND_CORRUPT, HASHES),
            (_, Some(replace), None) => (differs.as_str(), replace.as_str()),
            (_, None, _) => ("That member was removed. Disarm the alarm", "etcdctl alarm disarm"),
        };
        let summary = format!("the alarm {} is active, so writes are refused", kind.as_str_name());
        finding("alarm", Critical, summary, format!("it was raised for {}", list(&names)), next)
    };
    let full = cluster.observed().filter(|(_, observation)| observation.is_disk_full).map(|(member, _)| {
        let evidence = "it is waiting for free space in its data directory".to_owned();
        let next = ("Free space on its machine. It then continues without a restart", "df -h; df -i");
        finding("disk-full", Critical, format!("the disk of {} is full", member.name), evidence, next)
    });
    raised.into_iter().map(of_alarm).chain(full).collect()
}

/// The advice for the alarm NOSPACE. It leads to [`DU`]. What discards nothing comes first.
fn freeing_space(newest: Option<&Observation>, is_quorate: bool) -> String {
    // A second compaction at the same revision fails.
    let compact = newest.filter(|it| it.revision > it.compacted).map_or_else(
        || "The history is compacted already".to_owned(),
        |it| {
            format!(
                "Only if they are well below it, run `etcdctl compaction {} --physical`, which discards the history of \
                 all keys",
                it.revision
            )
        },
    );
    let then = if is_quorate {
        "The alarm ends once enough is free, unless --auto-disarm-nospace is off. Only if it stays then,"
    } else {
        "Defragment the members that run etcd, and"
    };
    format!(
        "If the live keys fill the quota, raise --quota-backend-bytes, or delete keys and repeat this check. {compact}. \
         {then} run `etcdctl alarm disarm`. First find the size of the live keys"
    )
}

pub(super) fn quota(cluster: &Cluster<'_>) -> Vec<Finding> {
    // etcd counts its free pages too.
    let used = |it: &Observation| if it.program == crate::QUORATE { it.size_in_use_bytes } else { it.size_bytes };
    let share = |it: &Observation| used(it) as f64 / it.quota_bytes as f64;
    let limited = cluster.observed().filter(|(_, it)| it.quota_bytes > 0 && share(it) >= QUOTA_WARNING);
    let Some((member, fullest)) = limited.max_by(|(_, a), (_, b)| share(a).total_cmp(&share(b))) else {
        return Vec::new();
    };
    let severity = if share(fullest) >= QUOTA_CRITICAL { Critical } else { Warning };
    let summary = format!("the database uses {:.0} % of its quota", 100.0 * share(fullest));
    let (size, quota, in_use) = (si(used(fullest)), si(fullest.quota_bytes), si(fullest.size_in_use_bytes));
    let evidence = format!("{} has {size} of {quota}; keys and their history take {in_use}", member.name);
    let next = if fullest.size_in_use_bytes < used(fullest) / 2 {
        ("Most of it is free pages. Release them", "etcdctl defrag --cluster")
    } else {
        ("Writes are refused at the quota. Compact the history, or find the largest prefixes", DU)
    };
    vec![finding("quota", severity, summary, evidence, next)]
}

pub(super) fn volume(cluster: &Cluster<'_>) -> Vec<Finding> {
    let needed = |data_bytes: u64| data_bytes.saturating_mul(DISK_FACTOR).saturating_add(SPARE_BYTES);
    let is_small = |it: &Observation| it.quota_bytes > 0 && (1..needed(it.quota_bytes)).contains(&it.volume_bytes);
    let small = cluster.observed().filter(|(_, it)| is_small(it));
    let Some((member, it)) = small.min_by_key(|(_, it)| it.volume_bytes) else { return Vec::new() };

    let fitting = it.volume_bytes.saturating_sub(SPARE_BYTES) / DISK_FACTOR;
    let severity = if it.size_in_use_bytes as f64 >= QUOTA_WARNING * fitting as f64 { Warning } else { Note };
    let size = si(it.volume_bytes);
    let quota = si(it.quota_bytes);
    let evidence = format!(
        "{} has {size}, but needs {} to catch up or to repair its data at the quota of {quota}",
        member.name,
        si(needed(it.quota_bytes))
    );
    let advice = match fitting > it.size_in_use_bytes {
        true => format!("Enlarge the volume, or set --quota-backend-bytes to at most {fitting}"),
        false => "Enlarge the volume, or move --data-dir to a larger one".to_owned(),
    };
    let summary = "a volume is too small for the quota".to_owned();
    vec![finding("small-volume", severity, summary, evidence, (&advice, CHANGE_SETTING))]
}

pub(super) fn quota_compactions(cluster: &Cluster<'_>) -> Vec<Finding> {
    let compactions = cluster.observed().filter_map(|(member, it)| {
        let latest = it.quota_compaction?;
        let seconds_ago = it.counters.as_ref()?.time - latest.time;
        (seconds_ago < REPORTED_SECONDS).then_some((member, latest, seconds_ago))
    });
    let Some((member, latest, seconds_ago)) = compactions.max_by_key(|(_, latest, _)| latest.revision) else {
        return Vec::new();
    };

    let summary = "the history of Kubernetes has filled the quota, and a part of it was compacted early".to_owned();
    let evidence = format!(
        "{} has made {} since its start, the last one {} ago at revision {}",
        member.name,
        count(latest.count, "such compaction"),
        duration(seconds_ago),
        latest.revision
    );
    let advice = "Writes fail for some seconds each time. Raise --quota-backend-bytes, or find the objects with the \
                  most history";
    vec![finding("quota-compaction", Warning, summary, evidence, (advice, "etcdctl du --depth 4"))]
}

pub(super) fn index_memory(cluster: &Cluster<'_>) -> Vec<Finding> {
    let share = |it: &Observation| it.index_bytes as f64 / it.memory_limit_bytes as f64;
    let limited = cluster.observed().filter(|(_, it)| it.memory_limit_bytes > 0 && share(it) >= INDEX_WARNING);
    let Some((member, fullest)) = limited.max_by(|(_, a), (_, b)| share(a).total_cmp(&share(b))) else {
        return Vec::new();
    };
    let severity = if share(fullest) >= INDEX_CRITICAL { Critical } else { Warning };
    let summary = format!("the index of the keys takes {:.0} % of the memory limit", 100.0 * share(fullest));
    let (size, limit, keys) = (si(fullest.index_bytes), si(fullest.memory_limit_bytes), count(fullest.keys, "key"));
    let evidence = format!("{} needs {size} of {limit} for {keys} and their history", member.name);
    let advice = "A member can run out of memory under load. Raise the limit and restart it, or delete keys and compact \
                  the history. To find the prefixes with the most keys";
    vec![finding("index-memory", severity, summary, evidence, (advice, DU))]
}

pub(super) fn compaction(cluster: &Cluster<'_>) -> Vec<Finding> {
    let observations = || cluster.observed().map(|(_, observation)| observation);
    let Some(newest) = observations().filter(|it| it.counters.is_some()).max_by_key(|it| it.applied) else {
        return Vec::new();
    };
    let revisions = newest.revision.abs_diff(newest.compacted);
    let quiet = |it: &Observation| it.counters.as_ref().map(|now| now.time - it.compacted_at.max(now.started));
    let seconds = observations().filter_map(quiet).fold(0.0, f64::max);
    if observations().any(|it| it.has_auto_compaction)
        || revisions < REVISIONS_MIN.max(newest.keys.saturating_mul(REVISIONS_PER_KEY_MIN))
        || (newest.compacted > 0 && seconds < COMPACTION_SECONDS_MAX)
    {
        return Vec::new();
    }
    let last = if newest.compacted > 0 { format!("none in the last {}", duration(seconds)) } else { "none".to_owned() };
    let evidence =
        format!("it has {} for {}; compactions: {last}", count(revisions, "revision"), count(newest.keys, "key"));
    // etcd does not tell its flags.
    let advice = if newest.program == crate::ETCD {
        "If --auto-compaction-retention is set, wait for that period. Otherwise set it on all members, or discard all \
         but the last 1,000 revisions now"
    } else {
        "Set --auto-compaction-retention on all members, or discard all but the last 1,000 revisions now"
    };
    let command = format!("etcdctl compaction {}", newest.revision.saturating_sub(1000));
    vec![finding("no-compaction", Warning, "the history is not compacted".to_owned(), evidence, (advice, &command))]
}
