//! Finds the times in which the cluster has not served.
//!
//! Members that run record that they have no leader. Members that are down or paused record nothing, and may find the
//! same term when they return, so their absences are counted too.

use std::collections::BTreeMap;

use proto::quoratepb::finding::Severity;
use proto::quoratepb::recorded_event::Kind;
use proto::quoratepb::{Event, RecordedEvent};

use super::elections::{Leadership, may_hide_leaders};
use super::records::{Records, is_start};
use crate::words::duration;

/// A shorter time without a leader is an ordinary election.
const SECONDS_MIN: f64 = 3.0;

/// A time without a leader.
pub(crate) struct Outage {
    pub start: f64,
    pub end: f64,
    /// Whether an operator has caused it with orderly stops.
    pub is_intended: bool,
    /// The leader that was lost, or the members that were absent.
    member: String,
    /// Such as `m1 and m2 were down`.
    absences: Option<String>,
}

/// A time in which a voter has not run.
struct Absence {
    member: u64,
    start: f64,
    end: f64,
    kind: Kind,
}

impl Outage {
    pub fn event(&self) -> Event {
        Event {
            time: self.start,
            kind: "outage".to_owned(),
            severity: Severity::Critical.into(),
            member: self.member.clone(),
            summary: self.summary(),
            ..Event::default()
        }
    }

    pub fn seconds(&self) -> f64 {
        self.end - self.start
    }

    pub fn summary(&self) -> String {
        let length = duration(self.seconds());
        match &self.absences {
            Some(absences) => format!("the cluster was unavailable for {length}: {absences}"),
            None => format!("the cluster lost its leader {}, and had none for {length}", self.member),
        }
    }

    /// Adds another account of this outage, which begins no earlier.
    fn merge(&mut self, other: Outage) {
        self.end = self.end.max(other.end);
        self.is_intended &= other.is_intended;
        if self.absences.is_none() && other.absences.is_some() {
            self.member = other.member;
            self.absences = other.absences;
        }
    }
}

/// Oldest first.
pub(super) fn all(records: &Records, terms: &[Leadership]) -> Vec<Outage> {
    let between_leaders = terms.windows(2).filter_map(|pair| between(records, &pair[0], &pair[1]));
    let mut found: Vec<Outage> = between_leaders.chain(without_majority(records)).collect();
    found.retain(|outage| outage.seconds() >= SECONDS_MIN);
    found.sort_by(|one, other| one.start.total_cmp(&other.start));

    let mut distinct: Vec<Outage> = Vec::new();
    for outage in found {
        match distinct.last_mut().filter(|last| outage.start < last.end) {
            Some(last) => last.merge(outage),
            None => distinct.push(outage),
        }
    }
    distinct
}

/// The change at its end has the cause.
fn between(records: &Records, old: &Leadership, new: &Leadership) -> Option<Outage> {
    let ending = old.ending.as_ref()?;
    let start = ending.time?;
    if may_hide_leaders(records, old.term, new.term) {
        return None;
    }

    let member = records.name(old.leader);
    Some(Outage { start, end: new.time, is_intended: ending.cause.is_intended(), member, absences: None })
}

/// The times in which too many voters were absent for a quorum.
fn without_majority(records: &Records) -> Vec<Outage> {
    let absences: Vec<Absence> = records.voters.iter().flat_map(|id| absences(records, *id)).collect();
    let mut edges = Vec::from_iter(absences.iter().flat_map(|it| [(it.start, true, it), (it.end, false, it)]));
    edges.sort_by(|one, other| one.0.total_cmp(&other.0));
    let removals = Vec::from_iter(records.all().into_iter().filter(|it| it.kind() == Kind::MemberRemoved));

    let mut outages = Vec::new();
    let mut absent = BTreeMap::new();
    let mut current: Option<(f64, BTreeMap<u64, Kind>)> = None;
    for (time, begins, absence) in edges {
        if begins {
            absent.insert(absence.member, absence.kind);
        } else {
            absent.remove(&absence.member);
        }

        let voters = records.voters.len() + removed_since(records, &removals, time);
        if 2 * (voters - absent.len()) <= voters {
            current.get_or_insert((time, BTreeMap::new())).1.extend(&absent);
        } else if let Some((start, members)) = current.take() {
            outages.push(describe(records, start, time, &members));
        }
    }
    outages
}

/// The members that may have voted at `time`, and have no successor of their name. Their records are gone.
fn removed_since(records: &Records, removals: &[&RecordedEvent], time: f64) -> usize {
    let mut names: Vec<&String> = removals.iter().filter(|it| it.time > time).map(|it| &it.detail).collect();
    names.retain(|name| !name.is_empty() && records.voters.iter().all(|id| records.name(*id) != **name));
    names.sort();
    names.dedup();
    names.len()
}

fn absences(records: &Records, member: u64) -> Vec<Absence> {
    let mut found = Vec::new();
    let mut exit: Option<&RecordedEvent> = None;
    for event in records.by_member.get(&member).iter().flat_map(|record| &record.events) {
        let (start, kind) = match (event.kind(), exit) {
            (Kind::Stopped | Kind::Halted, _) => {
                exit = Some(event);
                continue;
            }
            (kind @ (Kind::Paused | Kind::StartedAfterCrash), _) => (event.time - event.seconds, kind),
            // With a later term, the member may have run another program meanwhile.
            (Kind::Started, Some(exit)) if exit.term == event.term => (exit.time, exit.kind()),
            _ => (event.time, Kind::Unknown),
        };

        if is_start(event) {
            exit = None;
        }
        if start < event.time {
            found.push(Absence { member, start, end: event.time, kind });
        }
    }
    found
}

fn describe(records: &Records, start: f64, end: f64, members: &BTreeMap<u64, Kind>) -> Outage {
    let states = [
        (Kind::StartedAfterCrash, "down"),
        (Kind::Halted, "halted"),
        (Kind::Paused, "paused"),
        (Kind::Stopped, "stopped"),
    ];
    let clauses = states.into_iter().filter_map(|(kind, state)| {
        let ids = Vec::from_iter(members.iter().filter(|(_, it)| **it == kind).map(|(id, _)| *id));
        let verb = if ids.len() == 1 { "was" } else { "were" };
        (!ids.is_empty()).then(|| format!("{} {verb} {state}", records.names(ids)))
    });

    Outage {
        start,
        end,
        is_intended: members.values().all(|kind| *kind == Kind::Stopped),
        absences: Some(clauses.collect::<Vec<_>>().join(", ")),
        member: records.names(members.keys().copied()),
    }
}
