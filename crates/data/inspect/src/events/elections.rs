//! Finds the changes of leader, and states each as an event.

use std::collections::BTreeMap;

use proto::quoratepb::Event;
use proto::quoratepb::finding::Severity;
use proto::quoratepb::recorded_event::Kind;

use super::causes::{Ending, Term};
use super::records::{Records, peer};
use crate::words::duration;

pub(crate) const CHANGED: &str = "leader-changed";
/// A longer time without a leader is mentioned.
const OUTAGE_SECONDS_MIN: f64 = 3.0;

/// A term with a leader, and how it has ended.
pub(super) struct Leadership {
    pub term: u64,
    leader: u64,
    /// When a member has first known the leader.
    time: f64,
    /// `None` while the leader is in office.
    pub ending: Option<Ending>,
}

/// The known terms with a leader, in order.
pub(super) fn changes(records: &Records) -> Vec<Leadership> {
    let mut firsts = BTreeMap::new();
    for event in records.all().into_iter().filter(|it| it.kind() == Kind::LeaderKnown) {
        firsts.entry(event.term).or_insert(event);
    }

    let last = firsts.keys().next_back().copied();
    let leadership = |(&term, &event)| {
        let leader = peer(event);
        let has_ended = Some(term) != last || !records.has_leader;
        let successor = firsts.get(&term.saturating_add(1)).map(|next| peer(next));
        let ending = has_ended.then(|| Term::new(records, term, leader).ending(successor));
        Leadership { term, leader, time: event.time, ending }
    };
    firsts.iter().map(leadership).collect()
}

pub(super) fn events(records: &Records, terms: &[Leadership]) -> Vec<Event> {
    let first = terms.first().map(|it| {
        let leader = records.name(it.leader);
        let summary = format!("{leader} is the leader in term {}", it.term);
        let kind = "leader-elected".to_owned();
        Event { time: it.time, kind, member: leader.clone(), summary, leader, term: it.term, ..Event::default() }
    });
    let ends = terms.iter().enumerate().filter_map(|(at, old)| end(records, old, terms.get(at + 1)));
    first.into_iter().chain(ends).collect()
}

fn end(records: &Records, old: &Leadership, new: Option<&Leadership>) -> Option<Event> {
    let ending = old.ending.as_ref()?;
    let member = records.name(old.leader);
    let mut evidence = ending.evidence.clone();
    let mut event = Event { member: member.clone(), cause: ending.cause.label().to_owned(), ..Event::default() };

    let Some(new) = new else {
        event.set_severity(Severity::Critical);
        return Some(Event {
            time: ending.time.unwrap_or(records.now),
            kind: "leader-lost".to_owned(),
            summary: format!("{member} is no longer the leader, and there is no new one: {}", ending.text),
            evidence: evidence.join("; "),
            ..event
        });
    };

    let leader = records.name(new.leader);
    let change = match ending.target {
        Some(target) if target == new.leader => format!("{member} handed over to {leader}"),
        Some(target) => format!("{member} handed over to {}, but {leader} was elected", records.name(target)),
        None if old.leader == new.leader => format!("{leader} was elected again"),
        None => format!("{leader} replaced {member} as the leader"),
    };
    let outage = ending.time.map(|lost| new.time - lost).filter(|seconds| *seconds >= OUTAGE_SECONDS_MIN);
    evidence.extend(outage.map(|seconds| format!("there was no leader for {}", duration(seconds))));

    event.set_severity(if ending.cause.is_intended() { Severity::Note } else { Severity::Warning });
    Some(Event {
        time: new.time,
        kind: CHANGED.to_owned(),
        summary: format!("{change}: {}", ending.text),
        evidence: evidence.join("; "),
        leader,
        term: new.term,
        ..event
    })
}
