//! Delivery of events to synced watches.

use super::*;

#[test]
fn one_revision_is_one_response_with_its_events_in_order() {
    let mut fixture = Fixture::new();
    fixture.watch(watch("", "\0", 0));
    fixture.publish(vec![puts_at_once(&["c", "a", "b"], "x"), put("a", "y"), delete("a", "c")]);
    assert_eq!(
        fixture.received(),
        [
            "1: watch 0 created at 1",
            "1: watch 0 at 2: PUT c=x@2, PUT a=x@2, PUT b=x@2",
            "1: watch 0 at 3: PUT a=y@3",
            "1: watch 0 at 4: DELETE a@4, DELETE b@4",
        ]
    );
}

#[test]
fn a_batched_stream_gets_whole_revisions_in_few_responses() {
    let mut fixture = Fixture::new();
    fixture.hub.batch(STREAM);
    fixture.watch(pb::WatchCreateRequest { fragment: true, ..watch("", "\0", 0) });
    fixture.publish(vec![puts_at_once(&["a", "b"], "x"), delete("a", "")]);
    fixture.put("c", "x");
    assert_eq!(
        fixture.received(),
        ["1: watch 0 created at 1", "1: watch 0 at 3: PUT a=x@2, PUT b=x@2, DELETE a@3", "1: watch 0 at 4: PUT c=x@4"]
    );

    let large = puts_at_once(&["d", "e"], &"x".repeat(FRAGMENT_BYTES * 2 / 3));
    fixture.publish(vec![put("a", "x"), large, put("a", "y")]);
    let shapes = fixture.responses.drain(..).map(|(_, it)| (it.revisions().unwrap(), it.fragment));
    assert_eq!(shapes.collect::<Vec<_>>(), [(5..=5, false), (6..=6, true), (6..=7, false)]);

    // With one response for each, the watch would fall behind, and the compaction would cancel it.
    let puts = 2 * limits::WATCH_RESPONSES_MAX;
    fixture.publish((0..puts).map(|_| put("a", "x")).chain([compact(7 + puts as i64)]).collect());
    assert_eq!(fixture.hub.stats().behind, 0);
    assert_eq!(fixture.events()[&0].len(), puts);
}

#[test]
fn filters_apply_to_live_events_and_to_history() {
    let mut fixture = Fixture::after_puts(&["a"]);
    fixture.delete("a");
    fixture.watch(pb::WatchCreateRequest { filters: vec![0], ..watch("a", "", 0) });
    fixture.watch(pb::WatchCreateRequest { filters: vec![1], ..watch("a", "", 0) });
    fixture.watch(pb::WatchCreateRequest { filters: vec![0, 1], ..watch("a", "", 0) });
    fixture.watch(pb::WatchCreateRequest { filters: vec![0], ..watch("a", "", 2) });
    fixture.watch(pb::WatchCreateRequest { filters: vec![1], ..watch("a", "", 2) });
    fixture.catch_up();
    fixture.put("a", "again");
    fixture.delete("a");
    let received = fixture.events();
    assert_eq!(received.get(&0), Some(&vec!["a!5".to_owned()]), "no puts");
    assert_eq!(received.get(&1), Some(&vec!["a@4".to_owned()]), "no deletions");
    assert_eq!(received.get(&2), None, "no events");
    assert_eq!(received.get(&3), Some(&vec!["a!3".to_owned(), "a!5".to_owned()]), "no puts, from history");
    assert_eq!(received.get(&4), Some(&vec!["a@2".to_owned(), "a@4".to_owned()]), "no deletions, from history");
}

#[test]
fn previous_values_are_sent_if_requested_and_present() {
    let mut fixture = Fixture::new();
    fixture.watch(pb::WatchCreateRequest { prev_kv: true, ..watch("a", "", 0) });
    fixture.watch(watch("a", "", 0));
    fixture.put("a", "1");
    fixture.put("a", "2");
    fixture.delete("a");
    fixture.put("a", "3");
    fixture.delete("a");
    let received = fixture.received();
    let asked: Vec<&str> = received.iter().filter(|line| line.contains("watch 0 at")).map(String::as_str).collect();
    assert_eq!(
        asked,
        [
            "1: watch 0 at 2: PUT a=1@2",
            "1: watch 0 at 3: PUT a=2@3 was 1",
            "1: watch 0 at 4: DELETE a@4 was 2",
            "1: watch 0 at 5: PUT a=3@5",
            "1: watch 0 at 6: DELETE a@6 was 3",
        ]
    );
    let plain: Vec<&String> = received.iter().filter(|line| line.contains("watch 1 at")).collect();
    assert_eq!(plain.len(), asked.len(), "{received:?}");
    assert!(plain.iter().all(|line| !line.contains("was")), "{received:?}");
}

#[test]
fn a_compacted_previous_value_is_omitted_from_the_event() {
    let mut fixture = Fixture::new();
    fixture.put("a", "1");
    fixture.put("a", "2");
    fixture.put("a", "3");
    fixture.compact(3);
    fixture.watch(pb::WatchCreateRequest { prev_kv: true, ..watch("a", "", 3) });
    fixture.catch_up();
    assert_eq!(fixture.received()[1..], ["1: watch 0 at 4: PUT a=2@3, PUT a=3@4 was 2"]);
    // A compaction in the same batch removes the previous value before the event is sent.
    fixture.publish(vec![put("a", "4"), compact(5)]);
    assert_eq!(fixture.received(), ["1: watch 0 at 5: PUT a=4@5"]);
}

#[test]
fn many_watches_of_one_key_each_receive_the_event_once() {
    let mut fixture = Fixture::new();
    for stream in 2..=40 {
        fixture.hub.open(stream);
    }
    for stream in 1..=40 {
        for _ in 0..25 {
            fixture.hub.create(stream, &watch("a", "", 0));
        }
    }
    fixture.receive();
    fixture.received();
    fixture.put("a", "x");
    assert_eq!(fixture.responses.len(), 1_000);
    let recipients: BTreeSet<WatcherId> =
        fixture.responses.iter().map(|(stream, response)| (*stream, response.watch_id)).collect();
    assert_eq!(recipients.len(), 1_000);
    assert!(fixture.responses.iter().all(|(_, response)| response.events.len() == 1 && response.revision == 2));
}

#[test]
fn overlapping_ranges_each_receive_their_events() {
    let mut fixture = Fixture::new();
    for (key, end) in [("a", ""), ("a", "c"), ("a", "\0"), ("b", "\0"), ("", "\0")] {
        fixture.watch(watch(key, end, 0));
    }
    fixture.publish(vec![puts_at_once(&["a", "b", "c"], "x")]);
    let counts: Vec<usize> = fixture.events().values().map(Vec::len).collect();
    assert_eq!(counts, [1, 2, 3, 2, 3]);
}

#[test]
fn a_large_revision_is_split_into_fragments() {
    let mut fixture = Fixture::new();
    fixture.watch(pb::WatchCreateRequest { fragment: true, ..watch("", "\0", 0) });
    fixture.watch(watch("", "\0", 0));
    fixture.received();
    let keys: Vec<String> = (0..40).map(|number| format!("key/{number:02}")).collect();
    let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
    fixture.publish(vec![puts_at_once(&keys, "some value that takes space")]);
    let (parts, whole): (Vec<Response>, Vec<Response>) = std::mem::take(&mut fixture.responses)
        .into_iter()
        .map(|(_, response)| response)
        .partition(|response| response.watch_id == 0);
    assert_eq!(whole.len(), 1, "fragments are sent only on request");
    assert!(!whole[0].fragment);
    assert!(parts.len() > 3, "{} parts", parts.len());
    let (last, before) = parts.split_last().unwrap();
    assert!(!last.fragment && before.iter().all(|part| part.fragment));
    assert!(parts.iter().all(|part| !part.events.is_empty() && part.size_bytes() < FRAGMENT_BYTES));
    assert!(parts.iter().all(|part| part.revision == whole[0].revision));
    let joined: Vec<Delivered> = parts.iter().flat_map(|part| part.events.clone()).collect();
    assert_eq!(joined, whole[0].events, "the fragments add up to the whole response");
}

#[test]
fn a_single_event_is_never_split() {
    let mut fixture = Fixture::new();
    fixture.watch(pb::WatchCreateRequest { fragment: true, ..watch("a", "", 0) });
    fixture.put("a", &"x".repeat(5 * FRAGMENT_BYTES));
    let (_, response) = fixture.responses.last().unwrap();
    assert_eq!((response.fragment, response.events.len()), (false, 1));
}
