//! What busy streams do to the watch of another stream. Delays are counted in calls of `catch_up`.

use super::*;

const BYSTANDER: StreamId = 2;

/// Creates the bystander's watch, and counts the calls until it is synced, up to 100. `busy` runs before each.
fn calls_until_synced(
    fixture: &mut Fixture,
    request: &pb::WatchCreateRequest,
    mut busy: impl FnMut(&mut Fixture),
) -> usize {
    fixture.hub.open(BYSTANDER);
    fixture.hub.create(BYSTANDER, request);
    let mut calls = 0;
    while calls < 100 && fixture.hub.behind.contains(&(BYSTANDER, 0)) {
        busy(fixture);
        fixture.hub.catch_up().unwrap();
        fixture.receive();
        calls += 1;
    }
    calls
}

#[test]
fn a_stream_with_many_watches_gets_one_turn() {
    let mut fixture = Fixture::after_puts(&["a", "b"]);
    (0..10_000).for_each(|_| fixture.watch(watch("a", "", 1)));
    assert_eq!(calls_until_synced(&mut fixture, &watch("b", "", 1), |_| {}), 2);
    fixture.catch_up();
    assert_eq!(fixture.events().len(), 10_000);
}

#[test]
fn a_stream_with_costly_watches_gets_one_turn() {
    let mut fixture = Fixture::after_puts(&["a", "b"]);
    fixture.hub.settings.catch_up_bytes = 1;
    (0..50).for_each(|number| fixture.watch(watch("a", &format!("a{number}"), 1)));
    assert_eq!(calls_until_synced(&mut fixture, &watch("b", "", 1), |_| {}), 2);
    fixture.catch_up();
    assert_eq!(fixture.events().len(), 50);
}

#[test]
fn the_watches_of_one_stream_take_turns() {
    let mut fixture = Fixture::after_puts(&["a", "a", "a", "b"]);
    fixture.hub.settings.catch_up_bytes = 1;
    fixture.watch(watch("a", "", 1));
    fixture.watch(watch("b", "", 1));
    fixture.received();
    fixture.catch_up();
    assert_eq!(fixture.responses.iter().map(|(_, response)| response.watch_id).collect::<Vec<_>>(), [0, 1, 0, 0]);
}

#[test]
fn new_streams_do_not_overtake_one_that_waits() {
    let mut fixture = Fixture::after_puts(&["a", "b", "b"]);
    fixture.hub.settings.catch_up_bytes = 1;
    let mut stream = BYSTANDER;
    let open = |fixture: &mut Fixture| {
        stream += 1;
        fixture.hub.open(stream);
        fixture.hub.create(stream, &watch("a", &format!("a{stream}"), 1));
    };
    assert_eq!(calls_until_synced(&mut fixture, &watch("b", "", 1), open), 3);
}

#[test]
fn a_watch_does_not_wait_for_older_ones_that_share_its_pass() {
    // The other watches have the same range, or another one that also needs all of history.
    for end in ["", "b"] {
        let mut fixture = Fixture::after_puts(&["a"; 200]);
        fixture.hub.settings.catch_up_revisions = 10;
        let busy = |fixture: &mut Fixture| fixture.watch(watch("a", end, 1));
        assert_eq!(calls_until_synced(&mut fixture, &watch("a", "", 172), busy), 3, "30 revisions are three slices");
    }
}

#[test]
fn a_progress_request_checks_only_watches_that_start_in_the_future() {
    let mut fixture = Fixture::new();
    (0..1_000).for_each(|_| fixture.watch(watch("a", "", 0)));
    fixture.watch(watch("a", "", 3));
    fixture.watch(watch("a", "", 9));
    assert_eq!(fixture.hub.ahead.len(), 2);
    fixture.put("b", "two");
    fixture.received();
    fixture.request_progress();
    assert_eq!((fixture.received().len(), fixture.hub.ahead.len()), (0, 1));
    fixture.cancel(1_001);
    fixture.request_progress();
    assert_eq!(fixture.received(), ["1: watch 1001 canceled at 2", "1: watch -1 at 2"]);
}
