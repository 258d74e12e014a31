//! Notifications that follow a progress request.

use super::*;
use limits::{WATCH_EAGER_MS, WATCH_PACE_MS, WATCH_PACED_MS, WATCH_POLL_MS};

const NOTHING: [&str; 0] = [];

impl Fixture {
    /// A watch of `a`, whose stream has requested progress this often at the time 0.
    fn eager(requests: usize) -> Fixture {
        let mut fixture = Fixture::new();
        fixture.watch(watch("a", "", 0));
        (0..requests).for_each(|_| fixture.hub.eager_progress(STREAM));
        fixture.receive();
        fixture.received();
        fixture
    }

    fn after_read(&mut self) -> Vec<String> {
        self.hub.notify_if_eager(STREAM);
        self.receive();
        self.received()
    }

    fn paced_at(&mut self, now: Millis) -> Vec<String> {
        self.hub.set_time(now);
        self.hub.pace_progress();
        self.receive();
        self.received()
    }
}

#[test]
fn a_stream_that_has_not_asked_is_told_nothing() {
    let mut fixture = Fixture::eager(0);
    fixture.put("other", "x");
    assert_eq!(fixture.after_read(), NOTHING);
    assert_eq!(fixture.paced_at(1), NOTHING);
}

#[test]
fn after_one_request_a_read_announces_each_revision_once_for_a_short_time() {
    let mut fixture = Fixture::eager(1);
    fixture.put("other", "x");
    assert_eq!(fixture.paced_at(1), NOTHING);
    assert_eq!(fixture.after_read(), ["1: watch -1 at 2"]);
    assert_eq!(fixture.after_read(), NOTHING);

    fixture.put("other", "y");
    fixture.hub.set_time(WATCH_EAGER_MS);
    assert_eq!(fixture.after_read(), NOTHING);
}

#[test]
fn a_stream_that_keeps_asking_is_notified_at_a_fixed_pace_until_it_stops() {
    let mut fixture = Fixture::eager(2);
    fixture.put("other", "x");
    assert_eq!(fixture.paced_at(1), ["1: watch -1 at 2"]);
    assert_eq!(fixture.hub.paced_progress_due(), None, "nothing has changed");

    fixture.put("other", "y");
    fixture.put("other", "z");
    assert_eq!(fixture.hub.paced_progress_due(), Some(1 + WATCH_PACE_MS));
    assert_eq!(fixture.paced_at(WATCH_PACE_MS), NOTHING);
    assert_eq!(fixture.paced_at(1 + WATCH_PACE_MS), ["1: watch -1 at 4"]);

    fixture.put("other", "late");
    assert_eq!(fixture.paced_at(WATCH_PACED_MS), NOTHING);
    fixture.put("other", "later");
    assert_eq!(fixture.hub.paced_progress_due(), None);
}

#[test]
fn a_stream_that_asks_less_often_than_it_could_is_not_paced() {
    let mut fixture = Fixture::eager(1);
    fixture.hub.set_time(WATCH_POLL_MS + 1);
    fixture.hub.eager_progress(STREAM);

    fixture.put("other", "x");
    assert_eq!(fixture.paced_at(WATCH_POLL_MS + 2), ["1: watch -1 at 1"], "only the answer");
}

#[test]
fn no_revision_is_announced_that_a_resumed_watch_must_not_receive() {
    let mut fixture = Fixture::eager(1);
    fixture.watch(watch("b", "", 0));
    fixture.put("a", "x");
    fixture.received();
    assert_eq!(fixture.after_read(), NOTHING, "the first watch would get its event twice");

    fixture.put("c", "x");
    fixture.watch(watch("c", "", 4));
    fixture.received();
    assert_eq!(fixture.after_read(), NOTHING, "the new watch would get an event from before its start");

    fixture.put("other", "x");
    assert_eq!(fixture.after_read(), ["1: watch -1 at 4"]);
}

#[test]
fn a_watch_that_is_behind_prevents_the_notification() {
    let mut fixture = Fixture::eager(1);
    fixture.put("b", "x");
    fixture.put("other", "x");
    fixture.watch(watch("b", "", 1));
    fixture.received();
    assert_eq!(fixture.after_read(), NOTHING);
}

#[test]
fn notifications_do_not_accumulate_for_a_stream_that_is_not_read() {
    let mut fixture = Fixture::eager(1);
    fixture.reads = false;
    for _ in 0..2 * limits::WATCH_RESPONSES_MAX {
        fixture.put("other", "x");
        fixture.after_read();
    }
    assert_eq!(fixture.hub.stats().pending, limits::WATCH_RESPONSES_MAX);
}
