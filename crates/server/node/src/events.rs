//! The record of what a member has done and seen, for `etcdctl events` (`docs/decisions/040-events.md`).
//!
//! The [`Recorder`] has the events in memory, and a thread of its own copies them to the file `member/events`.
//!
//! No caller waits for the disk, and no decision depends on the record. It must never get a key, a value or a secret.

mod file;
pub(crate) mod leadership;
mod writer;

pub use proto::quoratepb::recorded_event::Kind;
pub(crate) use writer::Writer;

use member::ids::{MemberId, Term};
use parking_lot::{Condvar, Mutex};
use proto::quoratepb::RecordedEvent;
use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, SystemTime};

/// The limit applies to each kind, so that a link which fails all night cannot displace the elections.
const EVENTS_PER_KIND_MAX: usize = 500;
const DETAIL_BYTES_MAX: usize = 250;

/// An event before it gets its time. [`Kind`] documents the fields.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Event {
    /// What has happened.
    pub kind: Kind,
    /// `None` stands for the member's current term.
    pub term: Option<Term>,
    /// The members that it is about.
    pub peers: Vec<MemberId>,
    /// How long it has lasted.
    pub duration: Duration,
    /// A long one is cut.
    pub detail: String,
}

impl Event {
    /// An event of the member itself.
    pub fn new(kind: Kind) -> Event {
        Event { kind, ..Event::default() }
    }

    /// An event that is about one member.
    pub fn about(kind: Kind, peer: MemberId) -> Event {
        Event { peers: vec![peer], ..Event::new(kind) }
    }

    /// Sets the detail.
    pub fn with_detail(self, detail: impl Into<String>) -> Event {
        Event { detail: detail.into(), ..self }
    }
}

/// The events of one member, from this run and from earlier ones.
#[derive(Debug)]
pub struct Recorder {
    member: MemberId,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// Oldest first.
    events: VecDeque<RecordedEvent>,
    term: Term,
    /// The number of the latest events that the writer has not taken yet.
    unsaved: usize,
    /// Whether `events` has those of earlier runs.
    is_loaded: bool,
    /// The member has stopped or halted, and records nothing more.
    is_closed: bool,
    /// The writer has saved what it could.
    is_finished: bool,
}

impl State {
    fn push(&mut self, event: RecordedEvent) {
        let kind = event.kind;
        self.events.push_back(event);

        let mut same = self.events.iter().enumerate().filter(|(_, it)| it.kind == kind).map(|(at, _)| at);
        let oldest = same.next().expect("the event was just added");
        if same.count() >= EVENTS_PER_KIND_MAX {
            self.events.remove(oldest);
        }
    }
}

impl Recorder {
    /// Begins with the start of a member in this term. A [`Writer`] adds the earlier runs.
    pub(crate) fn new(member: MemberId, term: Term) -> Recorder {
        let state = Mutex::new(State { term, ..State::default() });
        let recorder = Recorder { member, state, changed: Condvar::new() };
        recorder.add(Event::new(Kind::Started).with_detail(syntax::version::QUORATE));
        recorder
    }

    /// Records that something has happened now.
    pub fn add(&self, event: Event) {
        let detail = &event.detail[..event.detail.floor_char_boundary(DETAIL_BYTES_MAX)];
        let mut state = self.state.lock();
        if state.is_closed {
            return;
        }

        let recorded = RecordedEvent {
            time: whole_milliseconds(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()),
            kind: event.kind.into(),
            member: self.member.0,
            term: event.term.unwrap_or(state.term).0,
            peers: event.peers.iter().map(|id| id.0).collect(),
            seconds: whole_milliseconds(event.duration),
            detail: detail.replace(char::is_control, " "),
        };
        state.push(recorded);
        state.unsaved += 1;
        self.changed.notify_all();
    }

    /// Records how these values differ from the last recorded ones. Does nothing, and returns false, until the earlier
    /// runs are loaded.
    pub(crate) fn add_state(&self, values: &BTreeMap<&str, String>) -> bool {
        let Some(before) = self.recorded_state() else { return false };
        let kind = if before.is_empty() { Kind::State } else { Kind::StateChanged };

        for (name, value) in values.iter().filter(|(name, value)| before.get(**name) != Some(value)) {
            self.add(Event::new(kind).with_detail(format!("{name}={value}")));
        }
        for name in before.keys().filter(|name| !values.contains_key(name.as_str())) {
            self.add(Event::new(kind).with_detail(name));
        }
        true
    }

    fn recorded_state(&self) -> Option<BTreeMap<String, String>> {
        let state = self.state.lock();
        let mut values = BTreeMap::new();
        for event in state.events.iter().filter(|it| matches!(it.kind(), Kind::State | Kind::StateChanged)) {
            match event.detail.split_once('=') {
                Some((name, value)) => values.insert(name.to_owned(), value.to_owned()),
                None => values.remove(&event.detail),
            };
        }
        state.is_loaded.then_some(values)
    }

    pub(crate) fn set_term(&self, term: Term) {
        self.state.lock().term = term;
    }

    /// The events from `time` on, in seconds since 1970. They begin with the leader of that time, because the cause of
    /// the next change lies in its term.
    pub fn since(&self, time: f64) -> Vec<RecordedEvent> {
        let state = self.state.lock();
        let recent = state.events.iter().position(|it| it.time >= time).unwrap_or(state.events.len());
        let leader = state.events.range(..recent).rposition(|it| it.kind() == Kind::LeaderKnown);
        state.events.range(leader.unwrap_or(recent)..).cloned().collect()
    }
}

/// In seconds. The file has no more digits.
fn whole_milliseconds(duration: Duration) -> f64 {
    duration.as_millis() as f64 / 1000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frequent_kind_displaces_no_other() {
        let recorder = Recorder::new(MemberId(1), Term(2));
        recorder.add(Event::about(Kind::LeaderKnown, MemberId(2)));
        for number in 0..2 * EVENTS_PER_KIND_MAX {
            recorder.add(Event::new(Kind::PeerLost).with_detail(format!("{number}\n{}", "ä".repeat(1000))));
        }

        let events = recorder.since(0.0);
        assert_eq!(events.len(), 2 + EVENTS_PER_KIND_MAX);
        assert_eq!(events[1].kind(), Kind::LeaderKnown);
        assert!(events[2].detail.starts_with("500 ä"));
        assert!(events[2].detail.len() <= DETAIL_BYTES_MAX);
        assert_eq!(recorder.since(f64::MAX).len(), 1 + EVENTS_PER_KIND_MAX, "from the last leader on");
    }

    #[test]
    fn only_a_difference_from_the_first_state_is_a_change() {
        let recorder = Recorder::new(MemberId(1), Term(2));
        let add = |values: &[(&str, &str)]| {
            recorder.add_state(&values.iter().map(|(name, value)| (*name, (*value).to_owned())).collect())
        };
        assert!(!add(&[("a", "0")]), "the earlier runs are unknown");

        recorder.state.lock().is_loaded = true;
        for values in [&[("a", "1"), ("b", "1")], &[("a", "2"), ("c", "1")], &[("a", "2"), ("c", "1")]] {
            assert!(add(values));
        }
        let changes = recorder.since(0.0).into_iter().filter(|it| it.kind() == Kind::StateChanged);
        assert_eq!(changes.map(|it| it.detail).collect::<Vec<_>>(), ["a=2", "c=1", "b"]);
    }
}
