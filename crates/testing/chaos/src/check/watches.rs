//! Watch checks, based on the simulator's: every event arrives once and in order, revisions are not split, there are no
//! gaps, and open watches reach the last revision.

use crate::history::{History, Nanos, WatchRecord};
use prost::Message;
use proto::mvccpb::event::EventType;
use sim::check::record::{Run, WatchEvent as Event, WatchHistory};
use sim::check::watch::check_run;
use sim::model::Model;
use std::panic::AssertUnwindSafe;

/// Checks all watches; `last` is the last revision. Previous values may be missing up to the highest revision that may
/// have been compacted when they arrived.
pub fn check(history: &History, model: &Model, last: i64, violations: &mut Vec<String>) {
    let mut rules = model.clone();
    // Whether a previous value is required depends on the time of arrival. `previous_values` checks that.
    rules.compacted = i64::MAX;
    // The simulator's checks panic. Their messages are reported with the other violations.
    for watch in &history.watches {
        response_boundaries(watch, violations);
        reaches_last_revision(watch, last, violations);
        compactions(watch, history, violations);
        previous_values(watch, history, model, violations);
        let (watched, run) = as_run(watch);
        if let Err(failure) = sim::failure::catch(AssertUnwindSafe(|| check_run(&watched, &run, &rules))) {
            let message: String = failure.message.chars().take(2_000).collect();
            violations.push(format!("{}: {message}", name(watch)));
        }
    }
}

fn name(watch: &WatchRecord) -> String {
    let key = String::from_utf8_lossy(&watch.key).escape_default().to_string();
    format!("the watch of client {} on {key:?} from revision {}", watch.client, watch.from)
}

/// No revision spans two responses, or follows a progress notification that covers it.
fn response_boundaries(watch: &WatchRecord, violations: &mut Vec<String>) {
    let mut reached = watch.from - 1;
    for (_, response) in watch.responses.iter().filter(|(_, response)| !response.created) {
        let revision =
            |event: Option<&proto::mvccpb::Event>| event.and_then(|event| event.kv.as_ref()).map(|kv| kv.mod_revision);
        let header = response.header.as_ref().map_or(0, |header| header.revision);
        match (revision(response.events.first()), revision(response.events.last())) {
            (Some(first), Some(last)) => {
                if first <= reached {
                    violations.push(format!("{}: revision {first} comes after {reached} was complete", name(watch)));
                }
                if header < last {
                    violations.push(format!("{}: revision {last} arrived with header revision {header}", name(watch)));
                }
                reached = reached.max(last);
            }
            _ if response.canceled => {
                if response.compact_revision <= reached {
                    violations.push(format!("{}: cancelled after {reached} for {response:?}", name(watch)));
                }
            }
            _ if header < reached => {
                violations.push(format!("{}: progress notification for {header} after {reached}", name(watch)));
            }
            _ => reached = header,
        }
    }
}

/// An open watch must reach the last revision, by events or by a progress notification. A watch that receives nothing
/// passes all other checks.
fn reaches_last_revision(watch: &WatchRecord, last: i64, violations: &mut Vec<String>) {
    let upto = watch.upto();
    if watch.is_open && upto < last {
        violations.push(format!("{} reached {upto} by the end, and the last revision is {last}", name(watch)));
    }
}

/// A reported compaction must have been requested.
fn compactions(watch: &WatchRecord, history: &History, violations: &mut Vec<String>) {
    for (when, response) in watch.responses.iter().filter(|(_, response)| response.canceled) {
        let (reported, requested) = (response.compact_revision, history.compacted(*when));
        if reported > requested {
            violations
                .push(format!("{}: compacted up to {reported}, and up to {requested} was asked for", name(watch)));
        }
    }
    // A final replay starts after the compacted revision that its member reports.
    let (begins, requested) = (watch.from - 1, history.compacted(Nanos::MAX));
    if watch.is_replay && begins > requested {
        violations.push(format!(
            "{} (final replay): compacted up to {begins}, and up to {requested} was ever requested",
            name(watch)
        ));
    }
}

/// A requested previous value may be missing only if it may have been compacted.
fn previous_values(watch: &WatchRecord, history: &History, model: &Model, violations: &mut Vec<String>) {
    for (when, response) in watch.responses.iter().filter(|_| watch.previous) {
        let compacted = history.compacted(*when);
        let missing = response.events.iter().filter(|event| event.prev_kv.is_none()).filter_map(|event| {
            let kv = event.kv.as_ref()?;
            let created = event.r#type() == EventType::Put && kv.create_revision == kv.mod_revision;
            let required = kv.mod_revision > compacted && !created;
            (required && model.kv_at(&kv.key, kv.mod_revision - 1).is_some()).then_some(event)
        });
        for event in missing {
            violations.push(format!(
                "{}: the previous value of {event:?} is missing, and no compaction was requested above {compacted}",
                name(watch)
            ));
        }
    }
}

fn as_run(watch: &WatchRecord) -> (WatchHistory, Run) {
    let events = watch.responses.iter().flat_map(|(_, response)| &response.events).map(|event| {
        let kv = event.kv.clone().unwrap_or_default();
        let previous = event.prev_kv.as_ref().map(|kv| kv.encode_to_vec().into());
        let delete = event.r#type() == EventType::Delete;
        (kv.mod_revision, Event { delete, kv: kv.encode_to_vec().into(), previous })
    });
    let run = Run { from: watch.from, upto: watch.upto(), events: events.collect() };
    let watched = WatchHistory {
        key: watch.key.clone().into(),
        range_end: watch.range_end.clone().into(),
        previous: watch.previous,
        ..WatchHistory::default()
    };
    (watched, run)
}
