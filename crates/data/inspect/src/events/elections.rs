//! Finds the changes of leader, and states each as an event.

use std::collections::BTreeMap;

use proto::quoratepb::finding::Severity;
use proto::quoratepb::recorded_event::Kind;
use proto::quoratepb::{Event, RecordedEvent};

use super::ending::{Ending, Term};
use super::records::{Records, is_start, peer};

pub(crate) const CHANGED: &str = "leader-changed";

/// A term with a leader, and how it has ended.
pub(super) struct Leadership {
    pub term: u64,
    pub leader: u64,
    /// When a member has first known the leader.
    pub time: f64,
    /// `None` unless a later leader is known.
    pub ending: Option<Ending>,
}

/// The known terms with a leader, in order.
pub(super) fn changes(records: &Records) -> Vec<Leadership> {
    let mut firsts = BTreeMap::<u64, &RecordedEvent>::new();
    for event in records.all().into_iter().filter(|it| it.kind() == Kind::LeaderKnown) {
        firsts.entry(event.term).or_insert(event);
    }

    let last = firsts.keys().next_back().copied();
    let leadership = |(&term, event): (&u64, &&RecordedEvent)| {
        let leader = peer(event);
        let successor = firsts.get(&term.saturating_add(1)).map(|next| peer(next));
        let ending = (Some(term) != last).then(|| Term::new(records, term, leader).ending(successor));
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
    let changes = terms.windows(2).filter_map(|pair| change(records, &pair[0], &pair[1]));
    let loss = terms.last().filter(|_| !records.has_leader).map(|last| loss(records, last));
    first.into_iter().chain(changes).chain(loss).collect()
}

fn change(records: &Records, old: &Leadership, new: &Leadership) -> Option<Event> {
    let ending = old.ending.as_ref()?;
    let member = records.name(old.leader);
    let leader = records.name(new.leader);
    let change = match ending.target {
        Some(target) if target == new.leader => format!("{member} handed over to {leader}"),
        Some(target) => format!("{member} handed over to {}, but {leader} was elected", records.name(target)),
        None if old.leader == new.leader => format!("{leader} was elected again after its term had ended"),
        None => format!("{leader} replaced {member} as the leader"),
    };

    let between = may_hide_leaders(records, old.term, new.term)
        .then(|| format!("the records may lack leaders between the terms {} and {}", old.term, new.term));

    Some(Event {
        time: new.time,
        kind: CHANGED.to_owned(),
        severity: if ending.cause.is_intended() { Severity::Note } else { Severity::Warning }.into(),
        member,
        summary: format!("{change}: {}", ending.text),
        cause: ending.cause.label().to_owned(),
        evidence: ending.evidence.iter().cloned().chain(between).collect::<Vec<_>>().join("; "),
        leader,
        term: new.term,
    })
}

/// Whether terms were skipped while no majority was recording. Usually their elections have just failed.
pub(super) fn may_hide_leaders(records: &Records, old: u64, new: u64) -> bool {
    let covering = records.by_member.keys().filter_map(|id| records.covering(*id, old));
    let running =
        covering.filter(|record| !record.events.iter().any(|it| is_start(it) && (old..=new).contains(&it.term)));
    new - old > 1 && !records.is_majority(running.count())
}

/// The last known leader, which none of the members that have answered has now.
fn loss(records: &Records, last: &Leadership) -> Event {
    let member = records.name(last.leader);
    let term = Term::new(records, last.term, last.leader);
    let too_few = "too few members answer to tell whether there is";
    let (state, ending) = if records.has_majority {
        (format!("{member} is no longer the leader, and there is no new one"), term.ending(None))
    } else if term.has_own_end() {
        (format!("{member} is no longer the leader, and {too_few} a new one"), term.ending(None))
    } else {
        (format!("contact with the leader {member} is lost, and {too_few} a leader"), term.doubtful_ending())
    };

    Event {
        time: ending.time.unwrap_or(records.now),
        kind: "leader-lost".to_owned(),
        severity: Severity::Critical.into(),
        member,
        summary: format!("{state}: {}", ending.text),
        cause: ending.cause.label().to_owned(),
        evidence: ending.evidence.join("; "),
        ..Event::default()
    }
}
