//! Requested and periodic progress notifications.

use super::*;

#[test]
fn progress_is_sent_when_all_watches_of_the_stream_are_synced() {
    let mut fixture = Fixture::after_puts(&["a"]);
    fixture.watch(watch("a", "", 0));
    fixture.watch(watch("b", "", 0));
    fixture.received();
    fixture.put("a", "x");
    fixture.request_progress();
    assert_eq!(fixture.received(), ["1: watch 0 at 3: PUT a=x@3", "1: watch -1 at 3"], "after the events it covers");
}

#[test]
fn progress_without_a_watch_is_not_answered() {
    let mut fixture = Fixture::after_puts(&["a"]);
    fixture.request_progress();
    assert_eq!(fixture.received(), [""; 0]);
}

#[test]
fn progress_requests_are_dropped_while_a_watch_is_behind() {
    let mut fixture = Fixture::after_puts(&["a"]);
    fixture.watch(watch("a", "", 0));
    fixture.watch(watch("a", "", 1));
    fixture.received();
    fixture.request_progress();
    assert_eq!(fixture.received(), [""; 0], "dropped");
    fixture.catch_up();
    assert_eq!(fixture.received(), ["1: watch 1 at 2: PUT a=before@2"], "the request is not queued");
    fixture.request_progress();
    assert_eq!(fixture.received(), ["1: watch -1 at 2"]);
}

#[test]
fn progress_is_dropped_while_a_watch_waits_for_a_future_revision() {
    let mut fixture = Fixture::after_puts(&["a"]);
    fixture.watch(watch("a", "", 4));
    fixture.received();
    fixture.request_progress();
    assert_eq!(fixture.received(), [""; 0], "revision 3 does not exist yet");
    fixture.put("a", "three");
    fixture.request_progress();
    assert_eq!(fixture.received(), ["1: watch -1 at 3"], "the watch needs no revision below 4");
}

#[test]
fn another_streams_lag_does_not_matter() {
    let mut fixture = Fixture::after_puts(&["a"]);
    fixture.hub.open(2);
    fixture.hub.create(2, &watch("a", "", 1));
    fixture.watch(watch("a", "", 0));
    fixture.received();
    fixture.request_progress();
    assert_eq!(fixture.received(), ["1: watch -1 at 2"]);
}

#[test]
fn an_idle_watch_gets_one_notification_per_interval() {
    let mut fixture = Fixture::new();
    fixture.time(50);
    fixture.watch(pb::WatchCreateRequest { progress_notify: true, ..watch("a", "", 0) });
    fixture.watch(watch("a", "", 0));
    fixture.received();
    fixture.time(50 + INTERVAL_MS - 1);
    assert_eq!(fixture.received(), [""; 0], "not before the interval ends");
    fixture.put("b", "another key");
    fixture.time(50 + INTERVAL_MS + INTERVAL_MS / 10);
    assert_eq!(fixture.received(), ["1: watch 0 at 2"], "only with progress_notify, at the current revision");
    fixture.time(50 + INTERVAL_MS + INTERVAL_MS / 10);
    assert_eq!(fixture.received(), [""; 0], "once");
    fixture.time(50 + 3 * INTERVAL_MS);
    assert_eq!(fixture.received(), ["1: watch 0 at 2"]);
}

#[test]
fn an_interval_with_events_has_no_notification() {
    let mut fixture = Fixture::new();
    fixture.watch(pb::WatchCreateRequest { progress_notify: true, ..watch("a", "", 0) });
    fixture.put("a", "x");
    fixture.received();
    fixture.time(INTERVAL_MS + INTERVAL_MS / 10);
    assert_eq!(fixture.received(), [""; 0]);
    fixture.time(3 * INTERVAL_MS);
    assert_eq!(fixture.received(), ["1: watch 0 at 2"], "the next interval has no events");
}

#[test]
fn no_notification_while_behind_or_waiting_for_a_future_revision() {
    let mut fixture = Fixture::after_puts(&["a"]);
    fixture.watch(pb::WatchCreateRequest { progress_notify: true, ..watch("a", "", 1) });
    fixture.watch(pb::WatchCreateRequest { progress_notify: true, ..watch("a", "", 9) });
    fixture.received();
    fixture.time(2 * INTERVAL_MS);
    assert_eq!(fixture.received(), [""; 0]);
    fixture.catch_up();
    fixture.received();
    fixture.time(4 * INTERVAL_MS);
    fixture.time(6 * INTERVAL_MS);
    assert_eq!(fixture.received(), ["1: watch 0 at 2"], "sent in the interval after the one with events");
}

#[test]
fn progress_reports_the_sent_revision_when_the_view_is_ahead() {
    let mut fixture = Fixture::after_puts(&["a"]);
    fixture.watch(pb::WatchCreateRequest { progress_notify: true, ..watch("a", "", 0) });
    fixture.received();
    let three = (fixture.apply(vec![put("a", "three")]), fixture.store.view());
    let four = (fixture.apply(vec![put("a", "four")]), fixture.store.view());
    // Another stream opens and refreshes the View while the events are still queued.
    fixture.hub.refresh(fixture.store.view());
    fixture.request_progress();
    fixture.time(2 * INTERVAL_MS);
    assert_eq!(fixture.received(), ["1: watch -1 at 2", "1: watch 0 at 2"]);
    for (applied, view) in [three, four] {
        fixture.hub.publish(view, &applied.events).unwrap();
        fixture.receive();
    }
    fixture.catch_up();
    fixture.request_progress();
    assert_eq!(
        fixture.received(),
        ["1: watch 0 at 3: PUT a=three@3", "1: watch 0 at 4: PUT a=four@4", "1: watch -1 at 4"]
    );
}

#[test]
fn a_compaction_that_passes_an_idle_watch_is_followed_by_one_notification() {
    let mut fixture = Fixture::new();
    for key in ["idle", "busy"] {
        fixture.watch(pb::WatchCreateRequest { progress_notify: true, ..watch(key, "", 0) });
    }
    fixture.put("busy", "x");
    fixture.put("busy", "y");
    fixture.received();
    fixture.compact(3);
    assert_eq!(fixture.received(), ["1: watch 0 at 3"]);
    fixture.time(1);
    assert_eq!(fixture.received(), [""; 0]);
    assert!(fixture.hub.is_resumable(STREAM, true));
}

#[test]
fn without_notifications_such_a_watch_cannot_resume_until_it_learns_a_newer_revision() {
    let mut fixture = Fixture::after_puts(&["idle", "other", "other"]);
    fixture.watch(watch("idle", "", 1));
    fixture.catch_up();
    fixture.compact(3);
    assert!(fixture.hub.is_resumable(STREAM, true), "its last event has revision 2");
    fixture.compact(4);
    assert!(!fixture.hub.is_resumable(STREAM, true));
    fixture.request_progress();
    assert!(fixture.hub.is_resumable(STREAM, true));
}

#[test]
fn a_client_that_overlaps_cannot_resume_at_the_revision_of_an_earlier_event() {
    let mut fixture = Fixture::after_puts(&["a"]);
    fixture.watch(watch("b", "", 0));
    assert!(fixture.hub.is_resumable(STREAM, true));
    fixture.watch(watch("a", "", 0));
    assert_eq!([true, false].map(|overlaps| fixture.hub.is_resumable(STREAM, overlaps)), [false, true]);
    fixture.put("a", "x");
    assert!(fixture.hub.is_resumable(STREAM, true));
}
