//! Watches: every event once, in order, whole revisions, to the end.

use super::fixture::{Fixture, valid};
use crate::history::WatchRecord;
use proto::etcdserverpb::WatchResponse;

#[test]
fn a_gap_in_a_watch() {
    let mut fixture = valid();
    fixture.history.watches[2].responses.remove(2);
    fixture.assert_violation("the watch of client 2 on \"r/\" from revision 1");
    // A gap that all witnesses share.
    let mut fixture = valid();
    fixture.history.watches.iter_mut().for_each(|watch| drop(watch.responses.remove(2)));
    fixture.assert_violation("no witness received 1 revisions, the first of them 4");
}

#[test]
fn a_duplicate_event() {
    let mut fixture = valid();
    let (when, response) = fixture.history.watches[2].responses[3].clone();
    fixture.history.watches[2].responses.insert(4, (when, response));
    fixture.assert_violation("comes after 5 was complete");
}

#[test]
fn an_event_after_the_progress_notification_for_it() {
    let mut fixture = valid();
    let responses = &mut fixture.history.watches[2].responses;
    let progress = responses.pop().unwrap();
    responses.insert(responses.len() - 1, progress);
    fixture.assert_violation("revision 9 comes after 9 was complete");
}

#[test]
fn a_progress_notification_that_skips_an_event() {
    let mut fixture = valid();
    let responses = &mut fixture.history.watches[2].responses;
    responses.remove(responses.len() - 2);
    fixture.assert_violation("the watch of client 2");
}

/// Removes the previous values from all events.
fn without_previous(fixture: &mut Fixture) {
    for event in
        fixture.history.watches.iter_mut().flat_map(|watch| &mut watch.responses).flat_map(|(_, one)| &mut one.events)
    {
        event.prev_kv = None;
    }
}

#[test]
fn previous_values_that_are_missing() {
    let mut fixture = valid();
    without_previous(&mut fixture);
    fixture.assert_violation("the previous value of");
    // An earlier compaction may have removed them.
    let last = fixture.model.revision;
    fixture.history.compactions = vec![(0, last)];
    fixture.assert_valid();
    // A later compaction cannot have.
    fixture.history.compactions = vec![(fixture.now, last)];
    fixture.assert_violation("no compaction was requested above 0");
    // Nor can a compaction at a lower revision.
    fixture.history.compactions = vec![(0, 3)];
    fixture.assert_violation("no compaction was requested above 3");
}

#[test]
fn a_wrong_previous_value_in_an_event() {
    let mut fixture = valid();
    let events = fixture.history.watches[0].responses.iter_mut().flat_map(|(_, response)| &mut response.events);
    events.filter_map(|event| event.prev_kv.as_mut()).for_each(|kv| kv.value = "never".into());
    fixture.assert_violation("the previous value of");
}

#[test]
fn a_final_replay_that_reports_an_unrequested_compaction() {
    let mut fixture = valid();
    let from = fixture.model.revision + 1;
    fixture.history.watches.push(WatchRecord {
        is_replay: true,
        from,
        responses: Vec::new(),
        ..fixture.history.watches[0].clone()
    });
    fixture.assert_violation("(final replay): compacted up to 9, and up to 0 was ever requested");
    fixture.history.compactions.push((fixture.now, 8));
    fixture.assert_violation("(final replay): compacted up to 9, and up to 8 was ever requested");
    fixture.history.compactions.push((fixture.now, 9));
    fixture.assert_valid();
}

#[test]
fn a_watch_cancelled_by_an_unrequested_compaction() {
    let mut fixture = valid();
    let cancel = WatchResponse { canceled: true, compact_revision: 20, ..WatchResponse::default() };
    fixture.history.watches[2].responses.push((fixture.now, cancel));
    fixture.assert_violation("compacted up to 20, and up to 0 was asked for");
}

/// Only the check for the last revision detects this.
#[test]
fn a_watch_that_receives_nothing() {
    let mut fixture = valid();
    fixture.history.watches[2].is_open = true;
    fixture.assert_valid();
    fixture.history.watches[2].responses.clear();
    fixture.assert_violation(
        "the watch of client 2 on \"r/\" from revision 1 reached 0 by the end, and the last revision is 9",
    );
    // Receiving only some of the events is a violation too.
    fixture.history.watches[2] = WatchRecord { is_open: true, ..valid().history.watches[2].clone() };
    fixture.history.watches[2].responses.truncate(3);
    fixture.assert_violation("reached 4 by the end");
    // A watch without matching events needs a progress notification.
    let quiet = WatchRecord { key: b"l/".to_vec(), range_end: b"l0".to_vec(), ..fixture.history.watches[2].clone() };
    let mut fixture = valid();
    let progress = fixture.history.watches[2].responses.pop();
    fixture.history.watches[2] = WatchRecord { responses: progress.into_iter().collect(), ..quiet.clone() };
    fixture.assert_valid();
    fixture.history.watches[2] = WatchRecord { responses: Vec::new(), ..quiet.clone() };
    fixture.assert_violation("the watch of client 2 on \"l/\" from revision 1 reached 0");
    // A closed watch, or one that starts at a future revision, needs no response.
    fixture.history.watches[2] = WatchRecord { responses: Vec::new(), is_open: false, ..quiet.clone() };
    fixture.assert_valid();
    fixture.history.watches[2] = WatchRecord { responses: Vec::new(), from: 10, ..quiet };
    fixture.assert_valid();
}

#[test]
fn a_duplicate_event_in_one_response() {
    let mut fixture = valid();
    let events = &mut fixture.history.watches[2].responses[3].1.events;
    events.push(events[0].clone());
    fixture.assert_violation("the watch of client 2 on \"r/\" from revision 1");
}

#[test]
fn events_out_of_order() {
    let mut fixture = valid();
    fixture.history.watches[2].responses.swap(2, 3);
    fixture.assert_violation("revision 4 comes after 5 was complete");
    // The misordered events are in one response, between two that are in order.
    let mut fixture = valid();
    let responses = &mut fixture.history.watches[2].responses;
    let (_, second) = responses.remove(2);
    let (_, first) = responses.remove(1);
    responses[1].1.events.splice(0..0, second.events.into_iter().chain(first.events));
    fixture.assert_violation("the watch of client 2 on \"r/\" from revision 1");
}

#[test]
fn a_progress_notification_that_goes_back() {
    let mut fixture = valid();
    let (when, mut progress) = fixture.history.watches[2].responses[12 - 4].clone();
    assert!(progress.events.is_empty(), "a progress notification");
    progress.header.iter_mut().for_each(|header| header.revision = 5);
    fixture.history.watches[2].responses.push((when, progress));
    fixture.assert_violation("progress notification for 5 after 9");
}
