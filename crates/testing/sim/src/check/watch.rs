//! Checks that a watch receives every matching event from its start up to its reported progress: once, in order, in
//! whole revisions and with the right values.

use crate::check::record::{Record, Run, WatchEvent, WatchHistory};
use crate::model::{Change, Model, covers};
use prost::Message;
use proto::mvccpb::KeyValue;

/// Checks the responses of all watches.
pub fn check(record: &Record, model: &Model) {
    for compaction in &record.cancelled_for {
        assert!(
            model.compactions.contains(compaction),
            "a watch was cancelled for {compaction}, where nothing was compacted"
        );
    }
    assert!(
        record.max_watch_revision <= model.revision,
        "a watch received revision {}, but the last one is {}",
        record.max_watch_revision,
        model.revision
    );
    for watched in &record.watches {
        for run in &watched.runs {
            check_run(watched, run, model);
        }
    }
}

/// Checks one run of the watch that `watched` describes.
///
/// # Panics
/// If an event is missing, duplicated, out of order or has the wrong value.
pub fn check_run(watched: &WatchHistory, run: &Run, model: &Model) {
    let first = model.changes.partition_point(|change| change.revision < run.from);
    let expected: Vec<&Change> = model.changes[first..]
        .iter()
        .take_while(|change| change.revision <= run.upto)
        .filter(|change| covers(&watched.key, &watched.range_end, &change.key))
        .filter(|change| if change.after.is_some() { !watched.no_put } else { !watched.no_delete })
        .collect();
    let revisions: Vec<i64> = run.events.iter().map(|(revision, _)| *revision).collect();
    let promised: Vec<i64> = expected.iter().map(|change| change.revision).collect();
    assert_eq!(revisions, promised, "a watch from {} to {} of {:?}", run.from, run.upto, watched.key);
    for ((_, event), change) in run.events.iter().zip(expected) {
        check_event(watched, event, change, model);
    }
}

fn check_event(watched: &WatchHistory, event: &WatchEvent, change: &Change, model: &Model) {
    let got = KeyValue::decode(event.kv.clone()).expect("events carry key-values");
    assert_eq!(event.delete, change.after.is_none(), "the kind of event {change:?}");
    let expected = change.after.clone().unwrap_or_else(|| KeyValue {
        key: change.key.clone().into(),
        mod_revision: change.revision,
        ..KeyValue::default()
    });
    assert_eq!(got, expected, "the value of an event");
    // The previous value is the one before the whole revision, unless it is compacted.
    let before = model.kv_at(&change.key, change.revision - 1);
    let created = change.after.as_ref().is_some_and(|kv| kv.create_revision == change.revision);
    match &event.previous {
        None => {
            let required = watched.previous && !created && change.revision > model.compacted;
            assert!(!required || before.is_none(), "the previous value of {change:?} is missing");
        }
        Some(previous) => {
            assert!(watched.previous, "previous values are sent only on request");
            let previous = KeyValue::decode(previous.clone()).expect("a previous value is a key-value");
            assert_eq!(Some(&previous), before, "the previous value of {change:?}");
        }
    }
}
