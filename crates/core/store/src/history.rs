//! Past events, for watchers that are behind, and their sizes.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::batch::key_of;
use crate::event::{Event, EventKind, Events};
use crate::fault::Fault;
use crate::keys::KeyRange;
use crate::read_context::ReadContext;
use crate::revision::Revision;
use crate::revlog::item::Change;
use crate::revlog::log::{Log, Record};
use crate::revlog::lookup::Found;
use crate::revlog::walk::Walk;

/// The size of one read.
const READ_BYTES: usize = 128 << 10;
/// The size of one read of [`events_from`], whose callers often need only a few events.
const SHORT_READ_BYTES: usize = 16 << 10;

/// [`each_size`] follows this many changes of every key, so that one busy key does not hide the others.
const CHANGES_PER_KEY_MIN: usize = 4;

/// Events in revision order, from [`View::history`](crate::View::history) or
/// [`View::selected_history`](crate::View::selected_history). Later changes and compactions do not affect the iterator.
#[derive(Debug)]
pub struct History {
    walk: Walk,
    /// The changes to return. Without a selection, they are those of `walk`.
    selection: Option<VecDeque<Found>>,
    /// The records of the first of them, from [`History::read_together`].
    ahead: VecDeque<Record>,
    /// How many that function reads.
    planned: usize,
    /// The next change of `walk`.
    next: Option<Found>,
    upto: i64,
    read_bytes: usize,
    /// The events of the revision that is being read. The buffer is reused.
    events: Vec<Event>,
}

impl History {
    pub(crate) fn new(log: &Log, from: i64, upto: i64) -> History {
        let mut walk = log.walk_from(Revision { main: from, sub: 0 }, READ_BYTES);
        let next = walk.next();
        History { next, ..History::without_changes(walk, upto) }
    }

    /// The history that consists of these changes.
    pub(crate) fn of(log: &Log, changes: &[Revision], upto: i64) -> History {
        let mut found = VecDeque::with_capacity(changes.len());
        found.extend(changes.iter().filter_map(|revision| log.find(*revision)));
        History { selection: Some(found), ..History::without_changes(log.walk_in(0, 0), upto) }
    }

    fn without_changes(walk: Walk, upto: i64) -> History {
        let ahead = VecDeque::new();
        History { walk, selection: None, ahead, planned: 0, next: None, upto, read_bytes: 0, events: Vec::new() }
    }

    /// Chooses its first records, up to `bytes_max`, for [`History::read_together`]. Returns their number and bytes.
    pub fn plan_read(&mut self, bytes_max: usize) -> (usize, usize) {
        let mut bytes = 0;
        self.planned = 0;

        for size in self.selection.iter().flatten().map(|found| found.entry.size as usize) {
            if bytes + size > bytes_max {
                break;
            }
            bytes += size;
            self.planned += 1;
        }
        (self.planned, bytes)
    }

    /// Reads the planned records of selected histories of one View. The more there are, the more are neighbours in the
    /// log and share a read.
    ///
    /// # Errors
    /// If a record cannot be read.
    pub fn read_together(histories: &mut [History]) -> Result<(), Fault> {
        let Some(first) = histories.first() else { return Ok(()) };

        let planned = histories.iter().flat_map(|history| history.selection.iter().flatten().take(history.planned));
        let planned: Vec<_> = planned.map(|found| (found.location(), found.entry.revision)).collect();
        let mut records = first.walk.log().records(planned.into_iter())?.into_iter();

        for history in histories {
            history.ahead = records.by_ref().take(history.planned).collect();
        }
        Ok(())
    }

    /// The last main revision that this history covers.
    pub fn upto(&self) -> i64 {
        self.upto
    }

    /// Bytes of the records that were read so far.
    pub fn read_bytes(&self) -> usize {
        self.read_bytes
    }

    /// The next change, if its main revision is at most `upto`.
    fn next_change(&mut self, upto: i64) -> Option<Found> {
        let is_due = |found: &Found| found.entry.revision.main <= upto;
        match &mut self.selection {
            Some(selection) => selection.pop_front_if(|found| is_due(found)),
            None => self.next.filter(is_due).inspect(|_| self.next = self.walk.next()),
        }
    }

    /// The next revision that changes a key for which `wants` is true, with only those events. If they take more memory
    /// than `bytes_max` before the last one, the revision [is large](Events::is_large).
    ///
    /// # Errors
    /// If a record cannot be read. The history then ends.
    pub fn next_of(&mut self, wants: impl Fn(&[u8]) -> bool, bytes_max: usize) -> Result<Option<Events>, Fault> {
        let mut revision = self.upto;
        let mut bytes = 0;
        self.events.clear();

        while let Some(found) = self.next_change(revision) {
            let record = self.ahead.pop_front().map_or_else(|| self.walk.read(&found), Ok);
            let record = record.inspect_err(|_| (self.selection, self.next) = (None, None))?;
            self.read_bytes += found.entry.size as usize;

            let change = record.change();
            if !wants(change.kv_fields.key) {
                continue;
            }
            if bytes > bytes_max {
                self.skip_through(revision);
                return Ok(Some(Events::large(revision)));
            }

            let event = event_of(&change);
            revision = found.entry.revision.main;
            bytes += event.memory_bytes();
            self.events.push(event);
        }
        Ok((!self.events.is_empty()).then(|| Events { revision, events: self.events.drain(..).collect() }))
    }

    /// Skips the rest of a large revision. It counts as read, because the caller reads it in another way.
    fn skip_through(&mut self, revision: i64) {
        self.events = Vec::new();
        while let Some(found) = self.next_change(revision) {
            self.ahead.pop_front();
            self.read_bytes += found.entry.size as usize;
        }
    }
}

impl Iterator for History {
    type Item = Result<Events, Fault>;

    fn next(&mut self) -> Option<Result<Events, Fault>> {
        self.next_of(|_| true, usize::MAX).transpose()
    }
}

/// See [`View::compaction_that_frees`](crate::View::compaction_that_frees).
pub(crate) fn compaction_that_frees(context: &ReadContext<'_>, bytes: u64) -> Option<(i64, u64)> {
    let ReadContext { log, compacted, .. } = *context;
    let mut best = None;
    let mut freed = 0;
    // A compaction keeps the tombstones of its own revision, so they count from the next one on.
    let mut revision = compacted;
    let mut tombstone_bytes = 0;

    for Found { entry, .. } in log.walk_from(Revision { main: compacted + 1, sub: 0 }, 0) {
        let is_next = std::mem::replace(&mut revision, entry.revision.main) != entry.revision.main;
        let replaced = entry.previous.and_then(|previous| log.find(previous)).filter(|found| !found.entry.tombstone);
        let gain = replaced.map_or(0, |found| u64::from(found.entry.size))
            + if is_next { std::mem::take(&mut tombstone_bytes) } else { 0 };
        if entry.tombstone {
            tombstone_bytes += u64::from(entry.size);
        }

        if gain > 0 {
            freed += gain;
            best = Some((revision, freed));
        }
        if freed >= bytes {
            break;
        }
    }
    best
}

/// See [`View::each_history_size`](crate::View::each_history_size).
pub(crate) fn each_size(
    context: &ReadContext<'_>,
    keys: KeyRange<'_>,
    mut changes_left: usize,
    mut visit: impl FnMut(&[u8], u64, i64),
) -> bool {
    let ReadContext { log, compacted, .. } = *context;
    let earlier = |later: &Found| log.find(later.entry.previous.filter(|_| later.entry.revision.main > compacted)?);
    let (mut scan, mut is_complete) = (context.keys.scan(keys).changed_after(compacted), true);
    while let Some((key, head)) = scan.next() {
        let mut changes = std::iter::successors(log.find(head.modified), earlier).skip(1);
        let (mut bytes, mut versions) = (0, 0);
        for Found { entry, .. } in changes.by_ref().take(changes_left.max(CHANGES_PER_KEY_MIN)) {
            changes_left = changes_left.saturating_sub(1);
            if !entry.tombstone {
                bytes += entry.kv_bytes() as u64;
                versions += 1;
            }
        }
        is_complete &= changes.next().is_none();
        // Changes without a key only raise the revision.
        if versions > 0 && !key.is_empty() {
            visit(key, bytes, versions);
        }
    }
    is_complete
}

/// The events at and after `from`, one at a time, with their main revisions.
pub(crate) fn events_from(log: &Log, from: Revision) -> impl Iterator<Item = Result<(i64, Event), Fault>> + use<> {
    let mut walk = log.walk_from(from, SHORT_READ_BYTES);
    std::iter::from_fn(move || {
        let found = walk.next()?;
        Some(walk.read(&found).map(|record| (found.entry.revision.main, event_of(&record.change()))))
    })
}

fn event_of(change: &Change<'_>) -> Event {
    // Copy, so that a long-lived event does not keep the whole read buffer alive.
    let kv = Bytes::copy_from_slice(change.kv);
    Event {
        kind: if change.tombstone { EventKind::Delete } else { EventKind::Put },
        key: key_of(&kv, change.kv_fields.key.len()),
        kv,
        sub: change.revision.sub,
        created: change.kv_fields.version == 1,
        previous: if change.kv_fields.version != 1 { change.previous } else { None },
    }
}
