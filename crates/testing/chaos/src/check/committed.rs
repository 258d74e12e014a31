//! The committed changes as the witnesses received them, and the time at which each revision was first observed.

use crate::history::{History, Nanos, reached};
use proto::mvccpb::Event;
use std::collections::BTreeMap;

/// The committed changes.
#[derive(Debug, Default)]
pub struct Committed {
    /// The events of each revision, without previous values.
    pub events: BTreeMap<i64, Vec<Event>>,
    /// (revision, time of its first observation), ascending in both.
    known: Vec<(i64, Nanos)>,
}

impl Committed {
    /// Merges the events of all witnesses. They must agree, and no revision may be missing. The final replays take
    /// precedence, because they show what the members have stored.
    pub fn of(history: &History, violations: &mut Vec<String>) -> Committed {
        let mut events: BTreeMap<i64, Vec<Event>> = BTreeMap::new();
        let (replays, live) =
            history.watches.iter().filter(|watch| watch.is_witness()).partition::<Vec<_>, _>(|watch| watch.is_replay);
        let kept = replays.iter().map(|watch| watch.upto()).max();
        for watch in replays.into_iter().chain(live) {
            let mut by_revision: BTreeMap<i64, Vec<Event>> = BTreeMap::new();
            for event in watch.responses.iter().flat_map(|(_, response)| &response.events) {
                let revision = event.kv.as_ref().map_or(0, |kv| kv.mod_revision);
                by_revision.entry(revision).or_default().push(Event { prev_kv: None, ..event.clone() });
            }
            for (revision, received) in by_revision {
                let first = events.entry(revision).or_insert_with(|| received.clone());
                if *first != received {
                    violations.push(format!(
                        "revision {revision} is {received:?} for the witness on m{}, but {first:?} for an earlier one",
                        watch.client + 1
                    ));
                }
            }
        }
        let last = events.keys().next_back().copied().unwrap_or(1);
        if let Some(kept) = kept.filter(|kept| *kept < last) {
            violations.push(format!("witnesses received revision {last}, and no member has one above {kept}"));
            events.retain(|revision, _| *revision <= kept);
        }
        let last = last.min(kept.unwrap_or(last));
        let missing: Vec<i64> = (2..=last).filter(|revision| !events.contains_key(revision)).collect();
        if let (Some(first), count) = (missing.first(), missing.len()) {
            violations.push(format!("no witness received {count} revisions, the first of them {first}"));
        }
        Committed { events, known: known(history) }
    }

    /// The last revision.
    pub fn last(&self) -> i64 {
        self.events.keys().next_back().copied().unwrap_or(1)
    }

    /// When a client first observed this revision or a later one.
    pub fn known(&self, revision: i64) -> Option<Nanos> {
        let index = self.known.partition_point(|(other, _)| *other < revision);
        self.known.get(index).map(|(_, when)| *when)
    }

    /// The highest revision that any client observed before `when`.
    pub fn floor(&self, when: Nanos) -> i64 {
        let index = self.known.partition_point(|(_, known)| *known < when);
        index.checked_sub(1).map_or(1, |index| self.known[index].0)
    }
}

/// Any response proves that its revision is committed, including serializable reads and watch responses.
fn known(history: &History) -> Vec<(i64, Nanos)> {
    let responses = history.ops.iter().filter_map(|op| Some((op.end, op.revision()?)));
    let watch = history.watches.iter().filter(|watch| !watch.is_replay).flat_map(|watch| &watch.responses);
    let watch = watch.filter_map(|(when, response)| Some((*when, reached(response)?)));
    let mut all: Vec<(Nanos, i64)> = responses.chain(watch).collect();
    all.sort_unstable();
    let mut known: Vec<(i64, Nanos)> = Vec::new();
    for (when, revision) in all {
        if known.last().is_none_or(|(highest, _)| revision > *highest) {
            known.push((revision, when));
        }
    }
    known
}
