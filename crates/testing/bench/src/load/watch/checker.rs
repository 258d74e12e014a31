//! Checks the events that the watchers of one key receive against the puts that were sent.
//!
//! ```text
//!   put      0   1   2        numbered in send order; the value holds the number
//!   version  7   9   8        the order in which the store applied them
//!   a        7   8   9        every watcher receives the same sequence,
//!   b        7   8            or a prefix of it
//! ```
//!
//! The checker does no I/O. The key must have no other writer, so that each put increments its version by one. A
//! missing, duplicate or reordered event then has an unexpected version.

use std::collections::BTreeMap;

use proto::etcdserverpb::WatchResponse;
use proto::mvccpb::Event;
use proto::mvccpb::event::EventType;
use tokio::time::Instant;

use crate::keyspace::Keyspace;

/// The number of the key that is watched.
pub const KEY: usize = 0;

/// A put that was sent. Indexed by its number.
struct Put {
    sent: Instant,
    /// The highest revision known when it was sent.
    floor: i64,
    answered: Option<i64>,
}

/// A put whose event was received. Indexed in version order.
struct Observed {
    number: usize,
    revision: i64,
    /// The number of watchers that have not received it yet.
    left: usize,
}

/// All puts to the key since the watchers were created.
pub struct Checker {
    watchers: usize,
    /// The key's version before the first put.
    version: i64,
    /// The highest revision in any reply or event.
    highest: i64,
    puts: Vec<Put>,
    observed: Vec<Observed>,
    completed: usize,
}

impl Checker {
    /// Creates a checker for `watchers` watchers of a key that has `version` at `revision`.
    pub fn new(watchers: usize, version: i64, revision: i64) -> Self {
        Self { watchers, version, highest: revision, puts: Vec::new(), observed: Vec::new(), completed: 0 }
    }

    /// The number of puts that were sent.
    pub fn sent(&self) -> usize {
        self.puts.len()
    }

    /// The number of puts that all watchers have received.
    pub fn completed(&self) -> usize {
        self.completed
    }

    /// Records that the next put is sent. Puts are numbered from 0.
    pub fn send(&mut self, now: Instant) {
        self.puts.push(Put { sent: now, floor: self.highest, answered: None });
    }

    /// The revision that this put must exceed.
    pub fn floor(&self, number: usize) -> i64 {
        self.puts[number].floor
    }

    /// Records the revision in a put's reply.
    pub fn record_reply(&mut self, number: usize, revision: i64) {
        self.puts[number].answered = Some(revision);
        self.highest = self.highest.max(revision);
    }

    /// Checks a response for one watcher. Calls `each` for every correct event, with the send time of its put.
    ///
    /// # Errors
    /// A description of the violation.
    pub fn check_response(
        &mut self,
        keyspace: &Keyspace,
        watchers: &mut BTreeMap<i64, usize>,
        response: &WatchResponse,
        mut each: impl FnMut(Instant),
    ) -> Result<(), String> {
        if response.created || response.canceled {
            return Err(format!("a watcher was created or cancelled during the load: {}", response.cancel_reason));
        }
        let store_revision = response.header.as_ref().ok_or("a response without a header")?.revision;
        let count = watchers.get_mut(&response.watch_id).ok_or("an event for an unknown watcher")?;
        for event in &response.events {
            each(self.check_event(keyspace, *count, store_revision, event)?);
            *count += 1;
        }
        Ok(())
    }

    /// Checks the next event of a watcher that has received `count` events.
    fn check_event(
        &mut self,
        keyspace: &Keyspace,
        count: usize,
        store_revision: i64,
        event: &Event,
    ) -> Result<Instant, String> {
        let kv = event.kv.as_ref().ok_or("an event without a key")?;
        if event.r#type != EventType::Put as i32 || kv.key != keyspace.key(KEY) {
            return Err("an event that is not a put of the key".to_owned());
        }
        let (version, revision) = (kv.version, kv.mod_revision);
        let next = self.version + 1 + count as i64;
        if version != next {
            return Err(format!("received version {version}, expected {next}"));
        }
        if revision > store_revision {
            return Err(format!("received revision {revision} when the store had {store_revision}"));
        }
        let number = keyspace.number_of(&kv.value).filter(|number| *number < self.puts.len());
        let number = number.ok_or_else(|| format!("version {version} has a value that was never put"))?;
        if count == self.observed.len() {
            if self.observed.last().is_some_and(|before| revision <= before.revision)
                || revision <= self.puts[number].floor
            {
                return Err(format!("version {version} has revision {revision}, which was seen before it"));
            }
            self.observed.push(Observed { number, revision, left: self.watchers });
            self.highest = self.highest.max(revision);
        }
        let observed = &mut self.observed[count];
        if (observed.number, observed.revision) != (number, revision) {
            return Err(format!("two watchers received different events for version {version}"));
        }
        observed.left -= 1;
        if observed.left == 0 {
            // Events arrive in order, so all earlier puts have reached every watcher too.
            self.completed = count + 1;
        }
        Ok(self.puts[number].sent)
    }

    /// The final checks, after all replies and events have arrived.
    ///
    /// # Errors
    /// A description of the violation.
    pub fn check_end(&self) -> Result<(), String> {
        if self.completed != self.puts.len() {
            return Err(format!("{} puts were sent, but {} reached all watchers", self.puts.len(), self.completed));
        }
        // The events have distinct revisions, so this also detects a put that was applied twice.
        for observed in &self.observed {
            let answered = self.puts[observed.number].answered;
            if answered != Some(observed.revision) {
                return Err(format!(
                    "a put was answered with {answered:?} but its event has revision {}",
                    observed.revision
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proto::etcdserverpb::ResponseHeader;
    use proto::mvccpb::KeyValue;

    use super::*;

    /// Puts 0, 1 and 2 were sent at revision 20, when the key had version 7. The watchers have the ids 10 and 11.
    struct Fixture {
        keyspace: Keyspace,
        checker: Checker,
        watchers: BTreeMap<i64, usize>,
    }

    impl Fixture {
        fn new() -> Self {
            let mut checker = Checker::new(2, 7, 20);
            (0..3).for_each(|_| checker.send(Instant::now()));
            Self { keyspace: Keyspace::new(2, 256), checker, watchers: [(10, 0), (11, 0)].into() }
        }

        fn event(&self, number: usize, version: i64, revision: i64) -> Event {
            let (key, value) = (self.keyspace.key(0), self.keyspace.value(number));
            let kv = KeyValue { key, value, version, mod_revision: revision, ..Default::default() };
            Event { kv: Some(kv), ..Default::default() }
        }

        /// Passes one event to a watcher. Returns the number of accepted events.
        fn check_event(&mut self, watch_id: i64, event: Event) -> Result<usize, String> {
            let header = Some(ResponseHeader { revision: 30, ..Default::default() });
            self.check_response(WatchResponse { header, watch_id, events: vec![event], ..Default::default() })
        }

        fn check_response(&mut self, response: WatchResponse) -> Result<usize, String> {
            let mut accepted = 0;
            self.checker.check_response(&self.keyspace, &mut self.watchers, &response, |_| accepted += 1)?;
            Ok(accepted)
        }

        fn put(&mut self, watch_id: i64, number: usize, version: i64, revision: i64) -> Result<usize, String> {
            let event = self.event(number, version, revision);
            self.check_event(watch_id, event)
        }
    }

    #[test]
    fn all_watchers_receive_the_same_events_in_store_order() {
        let mut fixture = Fixture::new();
        for (number, version, revision) in [(0, 8, 21), (2, 9, 22)] {
            assert_eq!(fixture.put(10, number, version, revision), Ok(1));
        }
        assert_eq!(fixture.checker.completed(), 0, "the other watcher has received nothing yet");
        assert_eq!(fixture.put(11, 0, 8, 21), Ok(1));
        assert_eq!(fixture.checker.completed(), 1);
        let header = Some(ResponseHeader { revision: 23, ..Default::default() });
        let events = vec![fixture.event(2, 9, 22), fixture.event(1, 10, 23)];
        assert_eq!(fixture.check_response(WatchResponse { header, watch_id: 11, events, ..Default::default() }), Ok(2));
        assert!(fixture.checker.check_end().unwrap_err().contains("3 puts were sent, but 2"));
        assert_eq!(fixture.put(10, 1, 10, 23), Ok(1));
        for (number, revision) in [(0, 21), (1, 23)] {
            fixture.checker.record_reply(number, revision);
        }
        assert!(fixture.checker.check_end().unwrap_err().contains("answered with None"));
        fixture.checker.record_reply(2, 24);
        assert!(fixture.checker.check_end().unwrap_err().contains("answered with Some(24)"));
        fixture.checker.record_reply(2, 22);
        assert_eq!(fixture.checker.check_end(), Ok(()));
        fixture.checker.send(Instant::now());
        assert_eq!(
            (fixture.checker.sent(), fixture.checker.floor(3)),
            (4, 24),
            "the floor is the highest revision seen"
        );
    }

    #[test]
    fn missing_duplicate_and_reordered_events_are_detected() {
        let mut fixture = Fixture::new();
        assert_eq!(fixture.put(10, 1, 9, 22).unwrap_err(), "received version 9, expected 8");
        assert_eq!(fixture.put(10, 0, 8, 21), Ok(1));
        assert_eq!(fixture.put(10, 0, 8, 21).unwrap_err(), "received version 8, expected 9");
        assert_eq!(fixture.put(10, 1, 9, 21).unwrap_err(), "version 9 has revision 21, which was seen before it");
        assert_eq!(fixture.put(11, 1, 8, 21).unwrap_err(), "two watchers received different events for version 8");
        assert_eq!(fixture.put(11, 0, 8, 22).unwrap_err(), "two watchers received different events for version 8");
        assert_eq!(fixture.put(12, 0, 8, 21).unwrap_err(), "an event for an unknown watcher");
    }

    #[test]
    fn an_event_must_match_the_key_and_a_sent_put() {
        let mut fixture = Fixture::new();
        assert!(fixture.put(10, 3, 8, 21).unwrap_err().contains("never put"));
        assert!(fixture.put(10, 0, 8, 20).unwrap_err().contains("seen before it"));
        assert!(fixture.put(10, 0, 8, 31).unwrap_err().contains("when the store had 30"));
        let event = fixture.event(0, 8, 21);
        let other_key = KeyValue { key: fixture.keyspace.key(1), ..event.kv.clone().unwrap() };
        assert!(fixture.check_event(10, Event { kv: Some(other_key), ..event.clone() }).is_err());
        assert!(fixture.check_event(10, Event { r#type: EventType::Delete as i32, ..event.clone() }).is_err());
        assert!(fixture.check_event(10, Event { kv: None, ..event.clone() }).is_err());
        let header = Some(ResponseHeader { revision: 30, ..Default::default() });
        let right = WatchResponse { header, watch_id: 10, events: vec![event], ..Default::default() };
        assert!(fixture.check_response(WatchResponse { header: None, ..right.clone() }).is_err());
        assert!(fixture.check_response(WatchResponse { canceled: true, ..right.clone() }).is_err());
        assert_eq!(fixture.check_response(right), Ok(1));
    }
}
