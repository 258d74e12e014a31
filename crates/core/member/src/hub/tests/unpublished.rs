//! Hub receives a View without its events. The synced watchers read them from history together.

use super::*;

/// Applies requests of one revision each, and passes only the resulting View to Hub.
fn unpublished(fixture: &mut Fixture, requests: Vec<pb::InternalRaftRequest>) {
    fixture.apply(requests);
    fixture.hub.refresh(fixture.store.view());
    fixture.receive();
}

fn expected(key: &str, revisions: std::ops::RangeInclusive<i64>) -> Vec<String> {
    revisions.map(|revision| format!("{key}@{revision}")).collect()
}

#[test]
fn synced_watches_receive_each_event_once_in_order() {
    let mut fixture = Fixture::after_puts(&["a"]);
    fixture.watch(watch("a", "", 0));
    fixture.watch(watch("", "\0", 0));
    fixture.watch(watch("b", "", 0));
    unpublished(&mut fixture, vec![put("a", "3"), put("b", "4")]);
    // Later events wait until the skipped ones are sent.
    fixture.put("a", "5");
    assert!(fixture.events().is_empty());
    fixture.catch_up();
    fixture.put("a", "6");
    let received = fixture.events();
    assert_eq!(received[&0], ["a@3", "a@5", "a@6"]);
    assert_eq!(received[&1], ["a@3", "b@4", "a@5", "a@6"]);
    assert_eq!(received[&2], ["b@4"]);
    assert_eq!(fixture.hub.stats().behind, 0);
}

#[test]
fn a_watch_from_now_starts_after_the_views_revision() {
    let mut fixture = Fixture::after_puts(&["a"]);
    fixture.watch(watch("a", "", 0));
    unpublished(&mut fixture, vec![put("a", "3"), put("a", "4")]);
    fixture.watch(watch("a", "", 0));
    fixture.watch(watch("a", "", 4));
    fixture.watch(watch("a", "", 2));
    fixture.put("a", "5");
    fixture.catch_up();
    let received = fixture.events();
    assert_eq!(received[&0], expected("a", 3..=5));
    assert_eq!(received[&1], expected("a", 5..=5), "revision 4 was visible before the watch");
    assert_eq!(received[&2], expected("a", 4..=5));
    assert_eq!(received[&3], expected("a", 2..=5));
}

#[test]
fn events_before_the_first_watch_are_not_sent() {
    let mut fixture = Fixture::after_puts(&["a"]);
    let late = (fixture.apply(vec![put("a", "3")]), fixture.store.view());
    fixture.hub.refresh(fixture.store.view());
    assert!(!fixture.hub.has_work());
    fixture.watch(watch("a", "", 0));
    fixture.hub.publish(late.1, &late.0.events).unwrap();
    fixture.request_progress();
    assert_eq!(fixture.received(), ["1: watch 0 created at 3", "1: watch -1 at 3"]);
}

#[test]
fn a_long_gap_is_read_in_slices_and_a_full_stream_blocks_no_other() {
    let mut fixture = Fixture::new();
    fixture.hub.open(2);
    fixture.hub.create(2, &watch("a", "", 0));
    fixture.watch(watch("b", "", 0));
    fixture.receive();
    fixture.received();
    fixture.reads = false;
    let revisions = 2 * limits::WATCH_CATCH_UP_REVISIONS;
    unpublished(&mut fixture, (0..revisions).map(|_| put("a", "x")).collect());
    unpublished(&mut fixture, vec![put("b", "last")]);
    let mut slices = 0;
    while fixture.hub.has_work() {
        fixture.hub.catch_up().unwrap();
        slices += 1;
    }
    assert_eq!(slices, 3);
    fixture.receive();
    let responses = std::mem::take(&mut fixture.responses);
    let (full, other): (Vec<_>, Vec<_>) = responses.into_iter().partition(|(stream, _)| *stream == 2);
    assert_eq!(full.len(), limits::WATCH_RESPONSES_MAX, "the stream is full");
    assert_eq!(other.len(), 1, "the last revision is sent");
    assert_eq!(fixture.hub.stats().behind, 1);
    // The stream returns credit and receives the rest.
    fixture.hub.credit(2, full.len(), full.iter().map(|(_, response)| response.size_bytes()).sum());
    fixture.responses = full;
    fixture.catch_up();
    assert_eq!(fixture.events()[&0], expected("a", 2..=revisions + 1));
}

#[test]
fn a_compaction_of_unsent_revisions_cancels_the_watch() {
    let mut fixture = Fixture::after_puts(&["a"]);
    fixture.watch(watch("a", "", 0));
    fixture.watch(watch("a", "", 9));
    fixture.received();
    unpublished(&mut fixture, vec![put("a", "3"), put("a", "4"), compact(4)]);
    fixture.catch_up();
    assert_eq!(fixture.received(), ["1: watch 0 canceled at 0 compacted 4"]);
    fixture.publish((5..=9).map(|_| put("a", "later")).collect());
    assert_eq!(fixture.events()[&1], expected("a", 9..=9), "a watch from a future revision is unaffected");
}

#[test]
fn a_deletion_at_the_compacted_revision_is_delivered() {
    let mut fixture = Fixture::after_puts(&["a"]);
    fixture.watch(watch("a", "", 0));
    unpublished(&mut fixture, vec![delete("a", ""), compact(3)]);
    fixture.catch_up();
    assert_eq!(fixture.events()[&0], ["a!3"]);
}

#[test]
fn an_intervening_snapshot_loses_no_events() {
    let mut fixture = Fixture::after_puts(&["a"]);
    fixture.watch(watch("a", "", 0));
    unpublished(&mut fixture, vec![put("a", "3")]);
    fixture.apply(vec![put("a", "4")]);
    fixture.hub.replaced(fixture.store.view());
    fixture.catch_up();
    fixture.put("a", "5");
    assert_eq!(fixture.events()[&0], expected("a", 3..=5));
}
