//! What the events of the last day show: outages, and a cause that ends the terms of leaders again and again.

use std::collections::BTreeMap;

use proto::quoratepb::finding::Severity::Warning;
use proto::quoratepb::{Event, Finding};

use super::cluster::{Cluster, finding};
use crate::events::{Cause, LEADER_CHANGED, events, outages};
use crate::words::{count, duration, list};

/// The rule examines this span, if the survey has asked for its events.
pub const REPEATS_SECONDS: u32 = 24 * 60 * 60;
const REPEATS_MIN: usize = 3;
/// This is the default timeout of etcdctl, so clients have certainly noticed such an outage.
const OUTAGE_SECONDS_MIN: f64 = 5.0;

pub(super) fn recent_outages(cluster: &Cluster<'_>) -> Vec<Finding> {
    let (mut all, now) = outages(cluster.members, REPEATS_SECONDS);
    all.retain(|outage| !outage.is_intended && outage.seconds() >= OUTAGE_SECONDS_MIN);
    let Some(longest) = all.iter().max_by(|one, other| one.seconds().total_cmp(&other.seconds())) else {
        return Vec::new();
    };

    let summary = format!("the cluster has had {} in the last day", count(all.len() as u64, "outage"));
    let evidence = format!("{} ago, {}", duration((now - longest.start).max(1.0)), longest.summary());
    let advice = "Check the power, the machines and the network of these members. This lists what has happened";
    vec![finding("outage", Warning, summary, evidence, (advice, "etcdctl events --since 24h"))]
}

pub(super) fn causes(cluster: &Cluster<'_>) -> Vec<Finding> {
    let mut by_cause = BTreeMap::<Cause, Vec<Event>>::new();
    for event in events(cluster.members, REPEATS_SECONDS).events.into_iter().filter(|it| it.kind == LEADER_CHANGED) {
        match Cause::parse(&event.cause).filter(|cause| !cause.is_intended()) {
            // It becomes a crash when that member is back.
            Some(Cause::Down) => by_cause.entry(Cause::Crash).or_default().push(event),
            Some(cause) => by_cause.entry(cause).or_default().push(event),
            None => {}
        }
    }

    by_cause.retain(|_, changes| changes.len() >= REPEATS_MIN);
    by_cause.iter().map(|(cause, changes)| report(*cause, changes)).collect()
}

fn report(cause: Cause, changes: &[Event]) -> Finding {
    let (reason, advice) = match cause {
        Cause::SlowLog | Cause::SlowStore => {
            ("a slow disk", "Check the free space and the latency of their disks, and what else used them")
        }
        Cause::Crash => ("a crash", "Look in their logs, and in that of the kernel for the out-of-memory killer"),
        Cause::Fault => ("a fault", "Look for the error in their logs, and check their disks"),
        Cause::Pause => ("a pause", "Look for limits on processor time, swapping, and snapshots of virtual machines"),
        Cause::NoQuorum => ("a lost quorum", "Find out what the other members did"),
        Cause::Unknown => ("an unknown cause", "Look in their logs, and check their machines and the network"),
        _ => ("the network", "Check the links between the members for outages, delay and packet loss"),
    };
    let mut leaders: Vec<&str> = changes.iter().map(|event| event.member.as_str()).collect();
    leaders.sort_unstable();
    leaders.dedup();

    let summary = format!("the leader has changed {} times in a day because of {reason}", changes.len());
    let latest = changes.last().map_or("", |event| &event.summary);
    let evidence = format!("it has affected {}. The last time, {latest}", list(&leaders));
    let advice = format!("{advice}. This lists the times");
    finding("repeated-cause", Warning, summary, evidence, (&advice, "etcdctl events --since 24h"))
}
