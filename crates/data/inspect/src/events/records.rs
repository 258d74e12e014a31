//! The records of a survey, on the observer's clock.

use std::collections::BTreeMap;

use proto::quoratepb::recorded_event::Kind;
use proto::quoratepb::{MemberSurvey, RecordedEvent};

use crate::histories::{are_apart, judged};
use crate::metrics::clock_correction;
use crate::words::list;

/// The events that one member id has recorded.
#[derive(Default)]
pub(super) struct Record {
    /// In the order in which they were recorded.
    pub events: Vec<RecordedEvent>,
    /// The member's election timeout in seconds.
    pub timeout: f64,
}

impl Record {
    /// The events of a term that have one of these kinds.
    pub fn in_term<'a>(&'a self, term: u64, kinds: &'a [Kind]) -> impl DoubleEndedIterator<Item = &'a RecordedEvent> {
        self.events.iter().filter(move |it| it.term == term && kinds.contains(&it.kind()))
    }
}

#[derive(Default)]
pub(super) struct Records {
    /// A member that has rejoined has events under its old id too.
    pub by_member: BTreeMap<u64, Record>,
    /// The names of the members without a record.
    pub missing: Vec<String>,
    /// The time of the survey.
    pub now: f64,
    /// Whether a member has a leader now.
    pub has_leader: bool,
    /// Whether a majority of the voters has answered.
    pub has_majority: bool,
    /// The ids of today's voters.
    pub voters: Vec<u64>,
    names: BTreeMap<u64, String>,
}

impl Records {
    pub fn of(members: &[MemberSurvey]) -> Records {
        let judged = judged(members.iter().filter_map(|member| member.observation.as_ref()));
        let voters = || members.iter().filter(|member| !member.is_learner);
        let mut records = Records { voters: voters().map(|member| member.id).collect(), ..Records::default() };
        records.has_majority = records.is_majority(voters().filter(|member| member.observation.is_some()).count());
        for member in members {
            records.names.insert(member.id, member.name.clone());

            // The terms of another history are not those of this one.
            let observation = member.observation.as_ref().filter(|it| judged.is_none_or(|other| !are_apart(it, other)));
            records.has_leader |= observation.is_some_and(|it| it.has_leader);
            let Some((observation, record)) = observation.and_then(|it| Some((it, it.record.as_ref()?))) else {
                records.missing.push(member.name.clone());
                continue;
            };

            let correction = clock_correction(observation);
            records.now = records.now.max(observation.counters.as_ref().map_or(0.0, |it| it.time) + correction);
            for event in &record.events {
                records.add(member, RecordedEvent { time: event.time + correction, ..event.clone() });
                records.by_member.entry(event.member).or_default().timeout = record.election_timeout;
            }
        }
        records
    }

    fn add(&mut self, owner: &MemberSurvey, event: RecordedEvent) {
        self.names.entry(event.member).or_insert_with(|| owner.name.clone());
        if event.kind() == Kind::MemberRemoved && !event.detail.is_empty() {
            self.names.entry(peer(&event)).or_insert_with(|| event.detail.clone());
        }
        self.by_member.entry(event.member).or_default().events.push(event);
    }

    /// The record of a member, if it has known the leader of this term. It may have run another program then.
    pub fn covering(&self, id: u64, term: u64) -> Option<&Record> {
        self.by_member.get(&id).filter(|record| record.in_term(term, &[Kind::LeaderKnown]).next().is_some())
    }

    /// Whether so many members are a majority of today's voters.
    pub fn is_majority(&self, count: usize) -> bool {
        2 * count > self.voters.len()
    }

    /// The events of all members, by time.
    pub fn all(&self) -> Vec<&RecordedEvent> {
        let mut all: Vec<_> = self.by_member.values().flat_map(|record| &record.events).collect();
        all.sort_by(|one, other| one.time.total_cmp(&other.time));
        all
    }

    pub fn name(&self, id: u64) -> String {
        self.names.get(&id).cloned().unwrap_or_else(|| syntax::hex(id))
    }

    /// Such as `m1 and m2`.
    pub fn names(&self, ids: impl IntoIterator<Item = u64>) -> String {
        let mut names: Vec<String> = ids.into_iter().map(|id| self.name(id)).collect();
        names.sort();
        list(&names)
    }
}

pub(super) fn is_start(event: &RecordedEvent) -> bool {
    matches!(event.kind(), Kind::Started | Kind::StartedAfterCrash)
}

/// The member that an event is about, or 0.
pub(super) fn peer(event: &RecordedEvent) -> u64 {
    event.peers.first().copied().unwrap_or(0)
}
