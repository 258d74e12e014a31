//! Requested and periodic progress notifications.

use super::*;

#[test]
fn progress_is_sent_when_all_watches_of_the_stream_are_synced() {
    let mut story = Story::after_puts(&["a"]);
    story.watch(watch("a", "", 0));
    story.watch(watch("b", "", 0));
    story.heard();
    story.put("a", "x");
    story.ask_progress();
    assert_eq!(story.heard(), ["1: watch 0 at 3: PUT a=x@3", "1: watch -1 at 3"], "after the events it covers");
}

#[test]
fn progress_without_a_watch_is_not_answered() {
    let mut story = Story::after_puts(&["a"]);
    story.ask_progress();
    assert_eq!(story.heard(), [""; 0]);
}

#[test]
fn progress_requests_are_dropped_while_a_watch_is_behind() {
    let mut story = Story::after_puts(&["a"]);
    story.watch(watch("a", "", 0));
    story.watch(watch("a", "", 1));
    story.heard();
    story.ask_progress();
    assert_eq!(story.heard(), [""; 0], "dropped");
    story.catch_up();
    assert_eq!(story.heard(), ["1: watch 1 at 2: PUT a=before@2"], "and not kept for later");
    story.ask_progress();
    assert_eq!(story.heard(), ["1: watch -1 at 2"]);
}

#[test]
fn progress_is_dropped_while_a_watch_waits_for_the_future() {
    let mut story = Story::after_puts(&["a"]);
    story.watch(watch("a", "", 4));
    story.heard();
    story.ask_progress();
    assert_eq!(story.heard(), [""; 0], "revision 3 does not exist yet");
    story.put("a", "three");
    story.ask_progress();
    assert_eq!(story.heard(), ["1: watch -1 at 3"], "the watch needs no revision below 4");
}

#[test]
fn another_streams_lag_does_not_matter() {
    let mut story = Story::after_puts(&["a"]);
    story.hub.open(2);
    story.hub.create(2, &watch("a", "", 1));
    story.watch(watch("a", "", 0));
    story.heard();
    story.ask_progress();
    assert_eq!(story.heard(), ["1: watch -1 at 2"]);
}

#[test]
fn an_idle_watch_gets_one_notification_per_interval() {
    let mut story = Story::begins();
    story.time(50);
    story.watch(pb::WatchCreateRequest { progress_notify: true, ..watch("a", "", 0) });
    story.watch(watch("a", "", 0));
    story.heard();
    story.time(50 + INTERVAL_MS - 1);
    assert_eq!(story.heard(), [""; 0], "not before the interval ends");
    story.put("b", "another key");
    story.time(50 + INTERVAL_MS + INTERVAL_MS / 10);
    assert_eq!(story.heard(), ["1: watch 0 at 2"], "only with progress_notify, at the current revision");
    story.time(50 + INTERVAL_MS + INTERVAL_MS / 10);
    assert_eq!(story.heard(), [""; 0], "once");
    story.time(50 + 3 * INTERVAL_MS);
    assert_eq!(story.heard(), ["1: watch 0 at 2"]);
}

#[test]
fn an_interval_with_events_has_no_notification() {
    let mut story = Story::begins();
    story.watch(pb::WatchCreateRequest { progress_notify: true, ..watch("a", "", 0) });
    story.put("a", "x");
    story.heard();
    story.time(INTERVAL_MS + INTERVAL_MS / 10);
    assert_eq!(story.heard(), [""; 0]);
    story.time(3 * INTERVAL_MS);
    assert_eq!(story.heard(), ["1: watch 0 at 2"], "the next interval has no events");
}

#[test]
fn no_notification_while_behind_or_waiting_for_the_future() {
    let mut story = Story::after_puts(&["a"]);
    story.watch(pb::WatchCreateRequest { progress_notify: true, ..watch("a", "", 1) });
    story.watch(pb::WatchCreateRequest { progress_notify: true, ..watch("a", "", 9) });
    story.heard();
    story.time(2 * INTERVAL_MS);
    assert_eq!(story.heard(), [""; 0]);
    story.catch_up();
    story.heard();
    story.time(4 * INTERVAL_MS);
    story.time(6 * INTERVAL_MS);
    assert_eq!(story.heard(), ["1: watch 0 at 2"], "after the events of one interval, in the next");
}

#[test]
fn progress_reports_the_sent_revision_when_the_view_is_ahead() {
    let mut story = Story::after_puts(&["a"]);
    story.watch(pb::WatchCreateRequest { progress_notify: true, ..watch("a", "", 0) });
    story.heard();
    let three = (story.apply(vec![put("a", "three")]), story.store.view());
    let four = (story.apply(vec![put("a", "four")]), story.store.view());
    // Another stream opens and refreshes the View while the events are still queued.
    story.hub.refresh(story.store.view());
    story.ask_progress();
    story.time(2 * INTERVAL_MS);
    assert_eq!(story.heard(), ["1: watch -1 at 2", "1: watch 0 at 2"]);
    for (applied, view) in [three, four] {
        story.hub.publish(view, &applied.events).unwrap();
        story.listen();
    }
    story.catch_up();
    story.ask_progress();
    assert_eq!(story.heard(), ["1: watch 0 at 3: PUT a=three@3", "1: watch 0 at 4: PUT a=four@4", "1: watch -1 at 4"]);
}
