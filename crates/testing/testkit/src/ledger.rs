//! What a list and the watch after it have delivered. Acknowledged writes and later lists are compared with that.

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use proto::mvccpb::event::EventType;
use proto::mvccpb::{Event, KeyValue};

/// The revision of an empty store.
pub const EMPTY: i64 = 1;

/// An acknowledged put or deletion.
#[derive(Clone, Debug)]
pub struct Write {
    /// As the response has named it.
    pub revision: i64,
    /// The one key that was changed.
    pub key: Bytes,
    /// `None` for a deletion.
    pub value: Option<Bytes>,
}

/// The history of some keys.
pub struct Ledger {
    /// The versions of each key in order, from the list on. A deletion is an event too.
    keys: BTreeMap<Bytes, Vec<Event>>,
    revision: i64,
    /// The watch covers all keys, so it must deliver every revision.
    has_all_keys: bool,
}

/// All keys of a new cluster.
impl Default for Ledger {
    fn default() -> Ledger {
        Ledger { keys: BTreeMap::new(), revision: EMPTY, has_all_keys: true }
    }
}

impl Ledger {
    /// The keys of a range at one revision.
    pub fn of_list(kvs: Vec<KeyValue>, revision: i64) -> Ledger {
        let versions = |kv: KeyValue| (kv.key.clone(), vec![Event { kv: Some(kv), ..Event::default() }]);
        Ledger { keys: kvs.into_iter().map(versions).collect(), revision, has_all_keys: false }
    }

    /// The revision up to which all events are known.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// Records a progress notification. No event up to this revision may follow.
    pub fn notify(&mut self, revision: i64) {
        self.revision = self.revision.max(revision);
    }

    /// Adds the events of one response.
    ///
    /// # Errors
    /// If an event is repeated, or an earlier one is missing.
    pub fn record(&mut self, events: &[Event]) -> Result<()> {
        for events in events.chunk_by(|a, b| kv(a).mod_revision == kv(b).mod_revision) {
            let revision = kv(&events[0]).mod_revision;
            let is_next = if self.has_all_keys { revision == self.revision + 1 } else { revision > self.revision };
            ensure!(is_next, "the watch delivered revision {revision} after {}", self.revision);

            self.revision = revision;
            events.iter().try_for_each(|event| self.append(event))?;
        }
        Ok(())
    }

    fn append(&mut self, event: &Event) -> Result<()> {
        let KeyValue { key, mod_revision, version, .. } = kv(event);
        let versions = self.keys.entry(key.clone()).or_default();
        let known = versions.last().and_then(put_of).map(|kv| kv.mod_revision);

        let is_next = match &event.prev_kv {
            Some(previous) => known == Some(previous.mod_revision),
            // The key is new, or its previous value is compacted or was not requested.
            None => known.is_none() == (*version == 1),
        };
        ensure!(is_next, "an event of {key:?} is missing between the revisions {known:?} and {mod_revision}");

        versions.push(Event { prev_kv: None, ..event.clone() });
        Ok(())
    }

    /// # Errors
    /// Unless the write is the version of its key with its revision.
    pub fn expect(&self, write: &Write) -> Result<()> {
        let Write { key, revision, value } = write;
        let event = self.keys.get(key).into_iter().flatten().find(|event| kv(event).mod_revision == *revision);
        let event = event
            .with_context(|| format!("the write of {key:?} that was acknowledged at revision {revision} is lost"))?;

        ensure!(
            put_of(event).map(|kv| &kv.value) == value.as_ref(),
            "{key:?} has another value at revision {revision}"
        );
        Ok(())
    }

    /// The keys that exist at a known revision, in order.
    pub fn contents(&self, revision: i64) -> Vec<KeyValue> {
        assert!(revision <= self.revision, "the watch has not reached revision {revision}");
        let newest = self.keys.values().filter_map(|all| all.iter().rfind(|event| kv(event).mod_revision <= revision));
        newest.filter_map(put_of).cloned().collect()
    }
}

/// Compares the keys of one revision.
///
/// # Errors
/// At the first difference.
pub fn compare(found: &[KeyValue], expected: &[KeyValue], revision: i64) -> Result<()> {
    if let Some(index) = (0..found.len().max(expected.len())).find(|&index| found.get(index) != expected.get(index)) {
        let [found, expected] = [found, expected].map(|kvs| describe(kvs.get(index)));
        bail!("the keys at revision {revision} differ\n  found:    {found}\n  expected: {expected}");
    }
    Ok(())
}

/// Shortens the value.
fn describe(kv: Option<&KeyValue>) -> String {
    let Some(kv) = kv else { return "no further key".to_owned() };
    format!("{:?}", KeyValue { value: kv.value.slice(..kv.value.len().min(32)), ..kv.clone() })
}

fn kv(event: &Event) -> &KeyValue {
    event.kv.as_ref().expect("an event has a key")
}

fn put_of(event: &Event) -> Option<&KeyValue> {
    (event.r#type() == EventType::Put).then(|| kv(event))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(revision: i64, key: &'static str, value: Option<&'static str>) -> Event {
        let kind = if value.is_some() { EventType::Put } else { EventType::Delete };
        let version = value.is_some().into();
        let value = value.unwrap_or_default().into();
        let kv = KeyValue { key: key.into(), value, version, mod_revision: revision, ..KeyValue::default() };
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
    fn a_missing_or_repeated_event_of_a_range_is_detected() {
        let kv = |mod_revision| KeyValue { key: "a".into(), mod_revision, version: 2, ..KeyValue::default() };
        let follows = |previous, revision| {
            let event = Event { kv: Some(kv(revision)), prev_kv: Some(kv(previous)), ..Event::default() };
            Ledger::of_list(vec![kv(3)], 5).record(&[event]).is_ok()
        };
        assert_eq!([follows(3, 7), follows(6, 7), follows(3, 5)], [true, false, false]);

        assert!(compare(&[kv(3)], &[kv(3)], 5).is_ok());
        assert!(compare(&[], &[kv(3)], 5).is_err());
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
