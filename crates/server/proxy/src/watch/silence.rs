//! Decides when a session leaves a member that sends nothing.
//!
//! Only input on the session's stream counts, because a load balancer answers pings itself. Time is counted in ticks,
//! so a pause of the proxy is no silence.

use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{WatchCreateRequest, WatchRequest};

/// The silent ticks before a probe. A member usually answers a progress request earlier.
const PROBE_TICKS: u32 = 15;
/// The silent ticks before the member is left, provided that a member with a leader answers.
const LEAVE_TICKS: u32 = 40;
/// That limit doubles until a member has sent all history, which may take long to read.
const DOUBLINGS_MAX: u32 = 5;

/// A request that every member refuses at once.
pub(super) fn probe() -> WatchRequest {
    let create =
        WatchCreateRequest { key: "b".into(), range_end: "a".into(), start_revision: -1, ..Default::default() };
    WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Action {
    Probe,
    Leave,
}

#[derive(Default)]
pub(super) struct Silence {
    /// The ticks since the stream began, and since its latest input.
    age: u32,
    ticks: u32,
    doublings: u32,
}

impl Silence {
    /// Begins to count for a new stream.
    pub fn restart(&mut self) {
        (self.age, self.ticks) = (0, 0);
    }

    /// Records that the member has sent all history. An early report may precede the creation of some feeds.
    pub fn caught_up(&mut self) {
        if self.age >= PROBE_TICKS {
            self.doublings = 0;
        }
    }

    pub fn tick(&mut self, has_input: bool) -> Option<Action> {
        self.age = self.age.saturating_add(1);
        self.ticks = if has_input { 0 } else { self.ticks + 1 };
        if self.ticks < LEAVE_TICKS << self.doublings {
            return (self.ticks == PROBE_TICKS).then_some(Action::Probe);
        }
        self.doublings = (self.doublings + 1).min(DOUBLINGS_MAX);
        Some(Action::Leave)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ticks_until_left(silence: &mut Silence) -> Option<u32> {
        silence.restart();
        (1..10_000).find(|_| silence.tick(false) == Some(Action::Leave))
    }

    #[test]
    fn a_slow_member_gets_more_time_until_it_has_caught_up() {
        let mut silence = Silence::default();
        assert!((0..1000).all(|tick| silence.tick(tick % 10 == 0).is_none()));
        for expected in [40, 80, 160, 320, 640, 1280, 1280] {
            assert_eq!(ticks_until_left(&mut silence), Some(expected));
        }
        silence.caught_up();
        assert_eq!(ticks_until_left(&mut silence), Some(40));
    }
}
