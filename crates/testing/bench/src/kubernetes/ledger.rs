//! The writes to one resource whose response or events are still missing, and the checks of both. It does no I/O.
//!
//! A write leaves the ledger when its response and an event for each API server agree on its revision. A second event
//! then finds no write, and a missing event leaves its write behind.

use anyhow::{Context, Result, bail, ensure};
use foldhash::HashMap;
use proto::mvccpb::{Event, event::EventType};
use tokio::time::Instant;

use super::model::{API_SERVERS, Objects, Overload, PATIENCE, Write};

/// The index of the response among the witnesses of a write. The watchers precede it.
const RESPONSE: usize = API_SERVERS;

struct Open {
    sent: Instant,
    is_delete: bool,
    /// As the first witness reported it.
    revision: Option<i64>,
    witnesses: [bool; API_SERVERS + 1],
}

/// Objects that were created and deleted.
#[derive(Clone, Copy, Default)]
pub struct Counts {
    pub created: i64,
    pub deleted: i64,
}

impl Counts {
    fn add(&mut self, write: Write, is_delete: bool) {
        self.created += i64::from(write.previous == 0);
        self.deleted += i64::from(is_delete);
    }
}

#[derive(Default)]
pub struct Ledger {
    open: HashMap<Write, Open>,
    /// The revision up to which each watcher has all events.
    progress: [i64; API_SERVERS],
    /// The highest revision in the response to a write.
    pub acknowledged: i64,
    pub sent: Counts,
    pub answered: Counts,
}

impl Ledger {
    /// The ledger of a resource that has this many objects.
    pub fn new(objects: usize) -> Self {
        let counts = Counts { created: objects as i64, deleted: 0 };
        Self { sent: counts, answered: counts, ..Self::default() }
    }

    pub fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    pub fn send(&mut self, write: Write, is_delete: bool, now: Instant) {
        self.sent.add(write, is_delete);
        self.open.insert(write, Open { sent: now, is_delete, revision: None, witnesses: Default::default() });
    }

    pub fn answer(&mut self, write: Write, is_delete: bool, revision: i64) -> Result<()> {
        self.answered.add(write, is_delete);
        self.acknowledged = self.acknowledged.max(revision);
        self.witness(RESPONSE, write, is_delete, revision).map(drop)
    }

    /// Checks the next event of a watcher. Returns when its write was sent.
    pub fn event(&mut self, objects: &Objects, watcher: usize, event: &Event) -> Result<Instant> {
        let kv = event.kv.as_ref().context("an event without a key")?;
        let (revision, progress) = (kv.mod_revision, self.progress[watcher]);
        ensure!(revision > progress, "an event of revision {revision} follows revision {progress}");
        self.progress[watcher] = revision;
        let previous = event.prev_kv.as_ref().map_or(0, |previous| previous.mod_revision);
        let write = Write { number: objects.number(&kv.key)?, previous };
        if let Some(previous) = &event.prev_kv {
            ensure!(objects.parse(previous)?.number == write.number, "{:?} has another key's prev_kv", kv.key);
        }
        let is_delete = event.r#type() == EventType::Delete;
        ensure!(is_delete || objects.parse(kv)? == write, "the value and prev_kv of {:?} do not match", kv.key);
        self.witness(watcher, write, is_delete, revision)
    }

    /// Records a progress notification. No event up to this revision may follow.
    pub fn notify(&mut self, watcher: usize, revision: i64) {
        self.progress[watcher] = self.progress[watcher].max(revision);
    }

    fn witness(&mut self, witness: usize, write: Write, is_delete: bool, revision: i64) -> Result<Instant> {
        let open = self.open.get_mut(&write).filter(|open| open.is_delete == is_delete && !open.witnesses[witness]);
        let open = open.with_context(|| format!("revision {revision} repeats {write:?}, or it was never sent"))?;
        let first = *open.revision.get_or_insert(revision);
        ensure!(first == revision, "{write:?} has the revisions {first} and {revision}");
        ensure!(revision > write.previous, "{write:?} has the revision {revision}");
        open.witnesses[witness] = true;
        let sent = open.sent;
        if open.witnesses.iter().all(|has_reported| *has_reported) {
            self.open.remove(&write);
        }
        Ok(sent)
    }

    /// # Errors
    /// When a watcher has skipped an event. [`Overload`] when a write has been open for too long.
    pub fn check(&self, now: Instant) -> Result<()> {
        for (write, Open { revision, witnesses, .. }) in &self.open {
            let has_skipped = |it: &usize| !witnesses[*it] && revision.is_some_and(|own| own <= self.progress[*it]);
            if let Some(watcher) = (0..API_SERVERS).find(has_skipped) {
                bail!("watcher {watcher} has skipped the event of {write:?}");
            }
        }
        let Some(late) = self.open.values().find(|open| now - open.sent >= PATIENCE) else { return Ok(()) };
        let missing = match late.witnesses.iter().rposition(|has_reported| !has_reported) {
            Some(watcher @ ..RESPONSE) => format!("the event for watcher {watcher}"),
            _ => "the response to a write".to_owned(),
        };
        bail!(Overload(format!("{missing} is missing after {PATIENCE:?}")))
    }
}

#[cfg(test)]
mod tests {
    use proto::etcdserverpb::request_op::Request;
    use proto::mvccpb::KeyValue;

    use super::super::model::{Resource, Size};
    use super::*;

    const CREATE: Write = Write { number: 1, previous: 0 };
    const UPDATE: Write = Write { number: 2, previous: 4 };

    fn pods() -> Objects {
        Objects::new(Resource::Pods, &Size::new(3, 64))
    }

    fn kv(write: Write, mod_revision: i64) -> KeyValue {
        let Request::RequestPut(put) = pods().put(write, 0) else { unreachable!() };
        KeyValue { key: put.key, value: put.value, mod_revision, ..Default::default() }
    }

    fn event(write: Write, revision: i64) -> Event {
        let prev_kv = (write.previous > 0).then(|| kv(Write { previous: 0, ..write }, write.previous));
        Event { kv: Some(kv(write, revision)), prev_kv, ..Default::default() }
    }

    /// `CREATE` was answered with revision 5, and `UPDATE` with 6. Each watcher receives the events.
    fn watch(events: &[Event]) -> Result<Ledger> {
        let (mut ledger, now) = (Ledger::new(1), Instant::now());
        for (write, revision) in [(CREATE, 5), (UPDATE, 6)] {
            ledger.send(write, false, now);
            ledger.answer(write, false, revision)?;
        }
        for watcher in 0..API_SERVERS {
            events.iter().try_for_each(|event| ledger.event(&pods(), watcher, event).map(drop))?;
        }
        ledger.check(now).map(|()| ledger)
    }

    #[test]
    fn every_event_must_arrive_once_and_in_order() {
        let (created, updated) = (event(CREATE, 5), event(UPDATE, 6));
        assert!(watch(&[created.clone(), updated.clone()]).unwrap().is_empty());
        for (wrong, reason) in [
            (vec![updated.clone()], "skipped"),
            (vec![updated.clone(), created.clone()], "follows"),
            (vec![created.clone(), event(CREATE, 6)], "repeats"),
            (vec![event(CREATE, 4)], "revisions 5 and 4"),
            (vec![created.clone(), Event { prev_kv: None, ..updated.clone() }], "do not match"),
            (vec![created.clone(), Event { prev_kv: Some(kv(CREATE, 4)), ..updated.clone() }], "another key"),
            (vec![created, Event { r#type: EventType::Delete.into(), ..updated }], "never sent"),
        ] {
            let error = watch(&wrong).err().expect(reason);
            assert!(error.to_string().contains(reason) && !error.is::<Overload>(), "{error}");
        }
    }

    #[test]
    fn a_late_event_is_overload_until_progress_passes_it() {
        let mut ledger = watch(&[event(CREATE, 5)]).unwrap();
        assert!(ledger.check(Instant::now() + PATIENCE).unwrap_err().is::<Overload>());
        ledger.notify(2, 6);
        assert!(ledger.check(Instant::now()).unwrap_err().to_string().contains("watcher 2 has skipped"));
    }
}
