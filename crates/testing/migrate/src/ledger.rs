//! The events that the watch has delivered. Acknowledged writes and the keys of members are compared with them.

use anyhow::{Result, ensure};
use bytes::Bytes;
use proto::mvccpb::event::EventType;
use proto::mvccpb::{Event, KeyValue};
use std::collections::BTreeMap;

/// The revision of an empty store.
pub const EMPTY: i64 = 1;

/// An acknowledged put or deletion.
#[derive(Clone, Debug)]
pub struct Write {
    pub revision: i64,
    pub key: Bytes,
    /// `None` for a deletion.
    pub value: Option<Bytes>,
}

/// The events of all keys, for every revision after [`EMPTY`].
#[derive(Default)]
pub struct Ledger {
    revisions: Vec<Vec<Event>>,
}

impl Ledger {
    /// The last revision that the watch has delivered.
    pub fn revision(&self) -> i64 {
        EMPTY + self.revisions.len() as i64
    }

    /// Adds the events of one response. Fails unless they continue with the next revision, without a gap.
    pub fn record(&mut self, events: &[Event]) -> Result<()> {
        for events in events.chunk_by(|a, b| kv(a).mod_revision == kv(b).mod_revision) {
            let (revision, last) = (kv(&events[0]).mod_revision, self.revision());
            ensure!(revision == last + 1, "the watch delivered revision {revision} after {last}");
            self.revisions.push(events.to_vec());
        }
        Ok(())
    }

    /// Fails unless the write is among the events of its revision.
    pub fn expect(&self, write: &Write) -> Result<()> {
        let events = usize::try_from(write.revision - EMPTY - 1).ok().and_then(|index| self.revisions.get(index));
        let is_write = |event: &Event| {
            kv(event).key == write.key && is_put(event).then_some(&kv(event).value) == write.value.as_ref()
        };
        let Write { key, revision, .. } = write;
        let is_found = events.is_some_and(|events| events.iter().any(is_write));
        ensure!(is_found, "the write of {key:?} that was acknowledged at revision {revision} is lost");
        Ok(())
    }

    /// The keys that exist at a delivered revision, in order.
    pub fn contents(&self, revision: i64) -> Vec<KeyValue> {
        let mut keys = BTreeMap::new();
        for event in self.revisions[..(revision - EMPTY) as usize].iter().flatten() {
            keys.insert(&kv(event).key, event);
        }
        keys.into_values().filter(|event| is_put(event)).map(kv).cloned().collect()
    }
}

fn kv(event: &Event) -> &KeyValue {
    event.kv.as_ref().expect("an event has a key")
}

fn is_put(event: &Event) -> bool {
    event.r#type() == EventType::Put
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(revision: i64, key: &'static str, value: Option<&'static str>) -> Event {
        let kind = if value.is_some() { EventType::Put } else { EventType::Delete };
        let value = value.unwrap_or_default().into();
        let kv = KeyValue { key: key.into(), value, mod_revision: revision, ..KeyValue::default() };
        Event { r#type: kind.into(), kv: Some(kv), prev_kv: None }
    }

    fn ledger() -> Ledger {
        let mut ledger = Ledger::default();
        ledger.record(&[event(2, "a", Some("1")), event(2, "b", Some("2")), event(3, "a", None)]).unwrap();
        ledger
    }

    #[test]
    fn a_missing_or_repeated_revision_is_detected() {
        let record = |revision| ledger().record(&[event(revision, "c", Some("3"))]).map_err(|error| error.to_string());
        assert_eq!(record(4), Ok(()));
        assert_eq!(record(5).unwrap_err(), "the watch delivered revision 5 after 3");
        assert_eq!(record(3).unwrap_err(), "the watch delivered revision 3 after 3");
    }

    #[test]
    fn a_lost_write_is_detected() {
        let is_found = |revision, key: &'static str, value: Option<&'static str>| {
            ledger().expect(&Write { revision, key: key.into(), value: value.map(Bytes::from) }).is_ok()
        };
        assert!(is_found(2, "b", Some("2")));
        assert!(is_found(3, "a", None));
        assert!(!is_found(2, "b", Some("other")));
        assert!(!is_found(2, "c", Some("2")));
        assert!(!is_found(2, "a", None));
        assert!(!is_found(3, "b", Some("2")));
        assert!(!is_found(4, "b", Some("2")));
    }

    #[test]
    fn the_contents_follow_the_events() {
        let keys = |revision| ledger().contents(revision).into_iter().map(|kv| kv.key).collect::<Vec<_>>();
        assert!(keys(EMPTY).is_empty());
        assert_eq!(keys(2), ["a", "b"]);
        assert_eq!(keys(3), ["b"]);
    }
}
