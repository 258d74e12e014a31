//! Creating and cancelling watches.

use super::*;

#[test]
fn a_watch_from_now_receives_new_events() {
    let mut fixture = Fixture::after_puts(&["a", "b"]);
    fixture.watch(watch("a", "", 0));
    fixture.put("a", "new");
    fixture.put("b", "not watched");
    fixture.delete("a");
    assert_eq!(
        fixture.received(),
        ["1: watch 0 created at 3", "1: watch 0 at 4: PUT a=new@4", "1: watch 0 at 6: DELETE a@6"]
    );
}

#[test]
fn a_watch_from_the_past_receives_history_before_new_events() {
    let mut fixture = Fixture::after_puts(&["a", "b", "a"]);
    fixture.watch(watch("a", "", 2));
    assert_eq!(fixture.received(), ["1: watch 0 created at 4"], "the response comes before any event");
    fixture.put("a", "meanwhile");
    assert_eq!(fixture.received(), [""; 0], "a watch that is behind receives no live events");
    fixture.catch_up();
    fixture.put("a", "live");
    assert_eq!(
        fixture.received(),
        ["1: watch 0 at 5: PUT a=before@2, PUT a=before@4, PUT a=meanwhile@5", "1: watch 0 at 6: PUT a=live@6"]
    );
}

#[test]
fn a_watch_from_the_current_revision_receives_that_revision() {
    let mut fixture = Fixture::after_puts(&["a", "a"]);
    fixture.watch(watch("a", "", 3));
    fixture.catch_up();
    assert_eq!(fixture.received(), ["1: watch 0 created at 3", "1: watch 0 at 3: PUT a=before@3"]);
}

#[test]
fn a_watch_from_the_compacted_revision_is_served_and_one_below_it_is_not() {
    let mut fixture = Fixture::after_puts(&["a", "a", "a"]);
    fixture.compact(3);
    fixture.watch(watch("a", "", 3));
    fixture.watch(watch("a", "", 2));
    fixture.catch_up();
    assert_eq!(
        fixture.received(),
        [
            "1: watch 0 created at 4",
            "1: watch 1 created at 4",
            "1: watch 1 canceled at 0 compacted 3",
            "1: watch 0 at 4: PUT a=before@3, PUT a=before@4",
        ]
    );
    fixture.put("a", "live");
    assert_eq!(fixture.received(), ["1: watch 0 at 5: PUT a=live@5"], "the cancelled watch is gone");
}

#[test]
fn a_deletion_at_the_compacted_revision_is_delivered() {
    let mut fixture = Fixture::after_puts(&["a"]);
    fixture.delete("a");
    fixture.compact(3);
    fixture.store.sweep(1 << 20).unwrap();
    fixture.watch(watch("a", "", 3));
    fixture.catch_up();
    assert_eq!(fixture.received(), ["1: watch 0 created at 3", "1: watch 0 at 3: DELETE a@3"], "etcd #19179");
}

#[test]
fn a_watch_from_the_future_waits_for_its_revision() {
    let mut fixture = Fixture::after_puts(&["a"]);
    fixture.watch(watch("a", "", 5));
    fixture.catch_up();
    for value in ["three", "four", "five", "six"] {
        fixture.put("a", value);
    }
    assert_eq!(
        fixture.received(),
        ["1: watch 0 created at 2", "1: watch 0 at 5: PUT a=five@5", "1: watch 0 at 6: PUT a=six@6"]
    );
}

#[test]
fn invalid_watches_are_rejected_with_etcds_messages() {
    let mut fixture = Fixture::after_puts(&["a"]);
    fixture.watch(watch("a", "", -1));
    fixture.watch(watch("b", "a", -1));
    fixture.watch(watch("b", "a", 0));
    fixture.watch(watch("b", "b", 0));
    fixture.watch(pb::WatchCreateRequest { watch_id: 7, ..watch("a", "", 0) });
    fixture.watch(pb::WatchCreateRequest { watch_id: 7, ..watch("b", "", 0) });
    assert_eq!(
        fixture.received(),
        [
            "1: watch -1 created canceled at 2 because etcdserver: mvcc: required revision has been compacted",
            "1: watch -1 created canceled at 2 because etcdserver: mvcc: required revision has been compacted",
            "1: watch -1 created canceled at 2 because mvcc: watcher range is empty",
            "1: watch -1 created canceled at 2 because mvcc: watcher range is empty",
            "1: watch 7 created at 2",
            "1: watch -1 created canceled at 2 because mvcc: duplicate watch ID provided on the WatchStream",
        ]
    );
    fixture.put("b", "x");
    fixture.put("a", "x");
    assert_eq!(fixture.received(), ["1: watch 7 at 4: PUT a=x@4"], "the first watch with the id is unaffected");
}

#[test]
fn automatic_ids_skip_used_ids_and_are_per_stream() {
    let mut fixture = Fixture::new();
    fixture.hub.open(2);
    fixture.watch(pb::WatchCreateRequest { watch_id: 1, ..watch("a", "", 0) });
    for _ in 0..3 {
        fixture.watch(watch("a", "", 0));
    }
    fixture.hub.create(2, &watch("a", "", 0));
    fixture.receive();
    let ids: Vec<(StreamId, WatchId)> =
        fixture.responses.iter().map(|(stream, response)| (*stream, response.watch_id)).collect();
    assert_eq!(ids, [(1, 1), (1, 0), (1, 2), (1, 3), (2, 0)]);
}

#[test]
fn ranges_follow_etcds_conventions() {
    let mut fixture = Fixture::new();
    fixture.watch(watch("b", "d", 0));
    fixture.watch(watch("b", "\0", 0));
    fixture.watch(watch("", "\0", 0));
    fixture.watch(watch("", "", 0));
    fixture.watch(watch("\0", "b", 0));
    for key in ["a", "b", "c", "d"] {
        fixture.put(key, "x");
    }
    fixture.put("\0", "the first key of all");
    let all = ["a@2", "b@3", "c@4", "d@5", "\0@6"];
    let expected = BTreeMap::from([
        (0, vec!["b@3", "c@4"]),
        (1, vec!["b@3", "c@4", "d@5"]),
        (2, all.to_vec()),
        (3, vec!["\0@6"]),
        (4, vec!["a@2", "\0@6"]),
    ]);
    let received = fixture.events();
    let received: BTreeMap<WatchId, Vec<&str>> =
        received.iter().map(|(&id, events)| (id, events.iter().map(String::as_str).collect())).collect();
    assert_eq!(received, expected);
}

#[test]
fn the_same_ranges_hold_for_history() {
    let mut fixture = Fixture::after_puts(&["a", "b", "c", "d", "\0"]);
    for (key, end) in [("b", "d"), ("b", "\0"), ("", "\0"), ("", ""), ("\0", "b")] {
        fixture.watch(watch(key, end, 1));
    }
    fixture.catch_up();
    let counts: Vec<usize> = fixture.events().values().map(Vec::len).collect();
    assert_eq!(counts, [2, 3, 5, 1, 2]);
}

#[test]
fn cancelling_ends_a_watch_and_an_unknown_id_has_no_answer() {
    let mut fixture = Fixture::new();
    fixture.watch(watch("a", "", 0));
    fixture.watch(watch("a", "", 0));
    fixture.received();
    fixture.cancel(0);
    fixture.cancel(0);
    fixture.cancel(99);
    fixture.put("a", "x");
    assert_eq!(fixture.received(), ["1: watch 0 canceled at 1", "1: watch 1 at 2: PUT a=x@2"]);
    assert_eq!(fixture.hub.stats().watchers, 1);
}

#[test]
fn a_watch_that_is_behind_or_has_progress_notify_can_be_cancelled() {
    let mut fixture = Fixture::after_puts(&["a"]);
    fixture.watch(pb::WatchCreateRequest { progress_notify: true, ..watch("a", "", 1) });
    fixture.cancel(0);
    fixture.catch_up();
    fixture.time(10 * INTERVAL_MS);
    assert_eq!(fixture.received(), ["1: watch 0 created at 2", "1: watch 0 canceled at 2"]);
}

#[test]
fn a_closed_stream_receives_nothing_and_leaves_no_state() {
    let mut fixture = Fixture::after_puts(&["a"]);
    fixture.hub.open(2);
    for stream in [1, 2] {
        fixture.hub.create(stream, &watch("a", "", 1));
        fixture.hub.create(stream, &watch("", "\0", 0));
        fixture.hub.create(stream, &pb::WatchCreateRequest { progress_notify: true, ..watch("a", "", 9) });
    }
    // Closing the stream drops its queued responses.
    fixture.hub.close(1);
    fixture.put("a", "x");
    fixture.catch_up();
    fixture.time(5 * INTERVAL_MS);
    assert!(fixture.responses.iter().all(|(stream, _)| *stream == 2), "{:?}", fixture.received());
    assert!(!fixture.responses.is_empty(), "the other stream receives events");
    fixture.hub.close(2);
    let Stats { streams, watchers, behind, pending, .. } = fixture.hub.stats();
    assert_eq!((streams, watchers, behind, pending), (0, 0, 0, 0));
    // Requests on a closed stream are ignored.
    fixture.hub.create(2, &watch("a", "", 0));
    fixture.hub.cancel(2, 0);
    fixture.hub.progress(2);
    fixture.hub.credit(2, 1, 0);
    fixture.hub.close(2);
    fixture.received();
    fixture.put("a", "y");
    assert_eq!(fixture.received(), [""; 0]);
}
