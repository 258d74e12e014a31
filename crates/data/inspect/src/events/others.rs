//! States the events other than changes of leader. What several members have recorded becomes one event.

use std::collections::{BTreeMap, BTreeSet};

use proto::quoratepb::finding::Severity::{self, Critical, Note, Warning};
use proto::quoratepb::recorded_event::Kind;
use proto::quoratepb::{Event, RecordedEvent};

use super::causes::{Cause, handover_reason};
use super::elections::Leadership;
use super::records::{Records, peer};
use crate::words::duration;

/// Members notice the same change of a link within this time.
const SAME_LINK_SECONDS: f64 = 10.0;

/// An event, and all members that have recorded it.
struct Shared<'a> {
    event: &'a RecordedEvent,
    members: Vec<u64>,
}

pub(super) fn events(records: &Records, terms: &[Leadership]) -> Vec<Event> {
    let has_handed_over = |it: &&Leadership| it.ending.as_ref().is_some_and(|ending| ending.target.is_some());
    let handed_over: BTreeSet<u64> = terms.iter().filter(has_handed_over).map(|it| it.term).collect();

    let mut all = records.all();
    // When all members stop, none takes over. The change of leader tells that.
    let is_told = |it: &RecordedEvent| handed_over.contains(&it.term) || it.detail == Cause::Shutdown.label();
    all.retain(|it| it.kind() != Kind::HandoverBegun || !is_told(it));
    join(all).iter().filter_map(|shared| describe(records, shared)).collect()
}

fn join(all: Vec<&RecordedEvent>) -> Vec<Shared<'_>> {
    let mut joined: Vec<Shared<'_>> = Vec::new();
    // The position of the latest event about each link, member or alarm.
    let mut latest = BTreeMap::new();
    for event in all {
        let (subject, seconds_max) = match event.kind() {
            Kind::PeerLost | Kind::PeerBack => (Some((Kind::PeerLost, "")), SAME_LINK_SECONDS),
            Kind::AlarmRaised | Kind::AlarmCleared => (Some((Kind::AlarmRaised, event.detail.as_str())), f64::MAX),
            Kind::MemberAdded | Kind::MemberPromoted | Kind::MemberRemoved => (Some((event.kind(), "")), f64::MAX),
            Kind::MemberUpdated | Kind::Revoked | Kind::Restored => {
                (Some((event.kind(), event.detail.as_str())), f64::MAX)
            }
            _ => (None, 0.0),
        };
        let subject = subject.map(|subject| (subject, peer(event)));

        let earlier = subject.and_then(|subject| joined.get_mut(*latest.get::<(_, u64)>(&subject)?));
        let is_same = |it: &&mut Shared<'_>| {
            it.event.kind == event.kind
                && event.time - it.event.time <= seconds_max
                && !it.members.contains(&event.member)
        };
        match earlier.filter(is_same) {
            Some(same) => same.members.push(event.member),
            None => {
                latest.extend(subject.map(|subject| (subject, joined.len())));
                joined.push(Shared { event, members: vec![event.member] });
            }
        }
    }
    joined
}

fn describe(records: &Records, Shared { event, members }: &Shared<'_>) -> Option<Event> {
    let me = records.names(members.iter().copied());
    let other = records.name(peer(event));
    let detail = &event.detail;
    let time = duration(event.seconds);

    let (kind, severity, summary): (&str, Severity, String) = match event.kind() {
        Kind::Started => ("started", Note, format!("{me} started, with version {detail}")),
        Kind::StartedAfterCrash => {
            ("started", Warning, format!("{me} started, with version {detail}; its last run has no recorded stop"))
        }
        Kind::Stopped => ("stopped", Note, format!("{me} began an orderly stop")),
        Kind::Halted => ("halted", Critical, format!("{me} halted because {detail}")),
        Kind::Paused => ("paused", Warning, format!("the process of {me} resumed after a pause of {time}")),
        Kind::HandoverBegun => {
            ("handover-failed", Warning, format!("{me} tried to hand over to {other}: {}", handover_reason(event).1))
        }
        Kind::PeerLost if detail.is_empty() => ("peer-lost", Warning, format!("{me} lost contact with {other}")),
        Kind::PeerLost => ("peer-lost", Warning, format!("{me} lost contact with {other}: {detail}")),
        Kind::PeerBack => ("peer-back", Note, format!("{me} reached {other} again")),
        Kind::SlowLog => {
            ("slow-disk", Warning, format!("{me} waited at least {time} for a sync of its write-ahead log"))
        }
        Kind::SlowStore => ("slow-disk", Warning, format!("{me} waited at least {time} for its store")),
        Kind::DiskFull => ("disk-full", Critical, format!("the disk of {me} is full")),
        Kind::DiskFreed => ("disk-freed", Note, format!("the disk of {me} has free space again")),
        Kind::MemberAdded => ("member-added", Note, format!("{other} was added at {detail}")),
        Kind::MemberUpdated => ("member-updated", Note, format!("{other} got the peer URLs {detail}")),
        Kind::MemberPromoted => ("member-promoted", Note, format!("{other} was promoted to a voter")),
        Kind::MemberRemoved => ("member-removed", Note, format!("{other} was removed")),
        Kind::AlarmRaised => ("alarm-raised", Critical, format!("the alarm {detail} was raised for {other}")),
        Kind::AlarmCleared => ("alarm-cleared", Note, format!("the alarm {detail} was cleared for {other}")),
        Kind::Repaired if detail == "possible-loss" => {
            ("repaired", Critical, format!("{me} may have lost acknowledged writes with the end of its log"))
        }
        Kind::Repaired => ("repaired", Warning, format!("{me} repaired its data ({detail})")),
        Kind::BackupFailed => (
            "backup-failed",
            Warning,
            format!("the backup began to fail, as {me} reports; the archiver's log has the cause"),
        ),
        Kind::StateChanged => {
            let (kind, predicate) = state_change(detail);
            (kind, Note, format!("{me} {predicate}"))
        }
        Kind::Revoked => {
            let holder = detail.split('/').take(2).collect::<Vec<_>>().join(" ");
            ("revoked", Note, format!("the certificates of the {holder} were revoked"))
        }
        Kind::Restored => ("restored", Warning, format!("{me} started from a backup, at revision {detail}")),
        Kind::Unknown
        | Kind::State
        | Kind::LeaderKnown
        | Kind::LeaderDown
        | Kind::LeaderSilent
        | Kind::LeaderSuperseded
        | Kind::QuorumLost
        | Kind::Deposed
        | Kind::HandoverReceived => return None,
    };

    let is_about_other = !event.peers.is_empty() && event.kind() != Kind::HandoverBegun;
    let member = if is_about_other { other } else { me };
    Some(Event {
        time: event.time,
        kind: kind.to_owned(),
        severity: severity.into(),
        member,
        summary,
        ..Event::default()
    })
}

/// The kind of the event, and what it says about the member.
fn state_change(detail: &str) -> (&'static str, String) {
    let (name, value) = detail.split_once('=').map_or((detail, None), |(name, value)| (name, Some(value)));
    match (name, value) {
        ("build", Some(build)) => ("upgraded", format!("runs another build, {build}")),
        ("authorities", Some(ids)) if ids.contains(',') => ("rotated", format!("trusts the authorities {ids}")),
        ("authorities", Some(id)) => ("rotated", format!("trusts only the authority {id}")),
        ("authorities", None) => ("rotated", "no longer issues its certificates".to_owned()),
        (_, None) => ("setting-changed", format!("runs with the default of {name}")),
        (_, Some(value)) if value.starts_with('#') => ("setting-changed", format!("runs with another {name}")),
        (_, Some(value)) => ("setting-changed", format!("runs with {name} set to {value}")),
    }
}
