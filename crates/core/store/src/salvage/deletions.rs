//! Finds keys that a merge may have brought back.
//!
//! A sweep drops a compacted deletion together with the puts before it. If a put comes from one log, and a later interval
//! only from swept logs that are damaged at the place of that put, its deletion can be missing without a hole.

use bytes::Bytes;

use super::cursor::Point;
use crate::keys::{KeyRange, Keys};
use crate::revision::Revision;
use crate::revlog::log::Log;

/// A set of logs, with one bit for each.
pub(super) type Logs = u128;

/// Consecutive puts that the same logs have.
struct Puts {
    first: Revision,
    logs: Logs,
    /// None of them was deleted up to this revision.
    floor: i64,
}

/// An interval from which all logs that have it may have dropped deletions.
struct Swept {
    from: Point,
    to: Point,
    logs: Logs,
    /// The highest revision of such a deletion.
    droppable: i64,
}

#[derive(Default)]
pub(super) struct Deletions {
    puts: Vec<Puts>,
    swept: Vec<Swept>,
}

impl Deletions {
    pub(super) fn put(&mut self, revision: Revision, logs: Logs, floor: i64) {
        if self.puts.last().is_none_or(|last| (last.logs, last.floor) != (logs, floor)) {
            self.puts.push(Puts { first: revision, logs, floor });
        }
    }

    /// Records that `logs` have an interval, except for deletions up to `droppable`.
    pub(super) fn interval(&mut self, from: Point, to: Point, logs: Logs, droppable: i64) {
        if droppable < from.next_change().main {
            return;
        }
        let droppable = droppable.min(to.revision());
        match self.swept.last_mut().filter(|last| last.logs == logs) {
            Some(last) => (last.to, last.droppable) = (last.to.max(to), last.droppable.max(droppable)),
            None => self.swept.push(Swept { from, to, logs, droppable }),
        }
    }

    /// Forgets the intervals that begin at `from` or later.
    pub(super) fn forget(&mut self, from: Point) {
        while self.swept.pop_if(|swept| swept.from >= from).is_some() {}
    }

    /// The keys of the merged store that may lack a deletion, and a point before all such deletions.
    pub(super) fn doubtful(&self, keys: &Keys, log: &Log) -> (Vec<Bytes>, Option<Point>) {
        let (mut doubtful, mut first) = (Vec::new(), None::<Point>);
        let Some(droppable) = self.swept.iter().map(|swept| swept.droppable).max() else { return (doubtful, first) };
        let mut scan = keys.scan(KeyRange::ALL);
        while let Some((key, head)) = scan.next() {
            let Some(put) = log.newest_at(head.modified, droppable).filter(|found| !found.entry.tombstone) else {
                continue;
            };
            let revision = put.entry.revision;
            let has_survived = head.modified > revision && !head.is_tombstone() && head.created <= revision.main;
            let puts = &self.puts[self.puts.partition_point(|puts| puts.first <= revision) - 1];
            let may_hide = |swept: &&Swept| {
                swept.to.change > revision && swept.logs & puts.logs == 0 && swept.droppable > puts.floor
            };
            if let Some(swept) = self.swept.iter().find(may_hide)
                && !has_survived
                && !key.is_empty()
            {
                doubtful.push(Bytes::copy_from_slice(key));
                first = Some(first.map_or(swept.from, |first| first.min(swept.from)));
            }
        }
        (doubtful, first)
    }
}
