//! Past events, for watchers that are behind.

use bytes::Bytes;
use disk::{Disk, DiskFile};

use crate::batch::key_of;
use crate::event::{Event, EventKind, Events};
use crate::fault::Fault;
use crate::revision::Revision;
use crate::revlog::log::{Log, Record};
use crate::revlog::walk::Walk;

/// The size of one read.
const READ_BYTES: usize = 128 << 10;
/// The size of one read of [`events_from`], whose callers often need only a few events.
const SHORT_READ_BYTES: usize = 16 << 10;

/// Events in revision order, from [`View::history`](crate::View::history). Later changes and compactions do not affect
/// the iterator.
#[derive(Debug)]
pub struct History<D: Disk> {
    walk: Walk<D::File>,
    from: i64,
    upto: i64,
    /// The first change of the next revision.
    next: Option<Event>,
    next_main: i64,
    done: bool,
}

impl<D: Disk> History<D> {
    pub(crate) fn new(log: &Log<D::File>, from: i64, upto: i64) -> History<D> {
        let walk = log.walk_from(Revision { main: from, sub: 0 }, READ_BYTES);
        History { walk, from, upto, next: None, next_main: 0, done: from > upto }
    }

    /// The next change of a key in bounds, with its main revision.
    fn next_event(&mut self) -> Result<Option<(i64, Event)>, Fault> {
        while let Some(found) = self.walk.next_change()? {
            let main = found.record.change().revision.main;
            if main > self.upto {
                return Ok(None);
            }
            if main >= self.from {
                return Ok(Some((main, event_of(&found.record))));
            }
        }
        Ok(None)
    }

    fn next_events(&mut self) -> Result<Option<Events>, Fault> {
        let mut events = Vec::new();
        events.extend(self.next.take());
        let mut revision = self.next_main;
        loop {
            match self.next_event()? {
                Some((main, event)) if events.is_empty() || main == revision => {
                    revision = main;
                    events.push(event);
                }
                Some((main, event)) => {
                    self.next = Some(event);
                    self.next_main = main;
                    break;
                }
                None => {
                    self.done = true;
                    break;
                }
            }
        }
        Ok((!events.is_empty()).then(|| Events { revision, events: events.into() }))
    }
}

impl<D: Disk> Iterator for History<D> {
    type Item = Result<Events, Fault>;

    fn next(&mut self) -> Option<Result<Events, Fault>> {
        if self.done {
            return None;
        }
        let next = self.next_events();
        self.done |= next.is_err();
        next.transpose()
    }
}

/// The events at and after `from`, one at a time, with their main revisions.
pub(crate) fn events_from<F: DiskFile>(
    log: &Log<F>,
    from: Revision,
) -> impl Iterator<Item = Result<(i64, Event), Fault>> + use<F> {
    let mut walk = log.walk_from(from, SHORT_READ_BYTES);
    std::iter::from_fn(move || {
        let found = walk.next_from(from).transpose()?;
        Some(found.map(|found| (found.record.change().revision.main, event_of(&found.record))))
    })
}

fn event_of(record: &Record) -> Event {
    let change = record.change();
    // Copy, so that a long-lived event does not keep the whole read buffer alive.
    let kv = Bytes::copy_from_slice(change.kv);
    Event {
        kind: if change.tombstone { EventKind::Delete } else { EventKind::Put },
        key: key_of(&kv, change.kv_fields.key.len()),
        kv,
        sub: change.revision.sub,
        created: change.kv_fields.version == 1,
        previous: change.previous.filter(|_| change.kv_fields.version != 1),
    }
}
