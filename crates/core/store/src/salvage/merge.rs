//! Advances through all logs together, compares them, and records the intervals that none of them has.

use std::ops::RangeInclusive;

use bytes::Bytes;

use super::catalog::Copies;
use super::cursor::{Between, Content, Cursor, Point, Step};
use super::deletions::{Deletions, Logs};
use crate::fault::Fault;
use crate::ids::{Index, Term};
use crate::records::Record;
use crate::revision::{FIRST_REVISION, NEVER_COMPACTED};
use crate::revlog::item::{ITEM_HEADER_BYTES, Item, ItemKind, Prelude, kv_start_of};
use crate::state::State;
use crate::storage::replay_item;

/// Why logs cannot be merged.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file cannot be read or written.
    #[error(transparent)]
    Fault(#[from] Fault),
    /// Two logs contradict each other.
    #[error(
        "{one} and {other} differ in {what}: they belong to different clusters, or their histories have diverged. Give \
         only the directories of one history"
    )]
    Diverged {
        /// The name of one log.
        one: String,
        /// The name of the other.
        other: String,
        /// The first difference.
        what: String,
    },
    /// There are too many logs.
    #[error("cannot merge more than {} revision logs: give fewer directories", Logs::BITS)]
    TooMany,
}

pub(super) struct Merge<'a> {
    cursors: Vec<Cursor<'a>>,
    /// The next step of each cursor.
    steps: Vec<Option<Step>>,
    /// The revision of the wanted state. A segment with a higher ceiling may lack keys of that state.
    revision: i64,
    pub(super) point: Point,
    /// The last end of a batch, and the log that has it.
    pub(super) prelude: Prelude,
    prelude_log: usize,
    /// Intervals in which key changes may be missing.
    holes: Vec<(Point, Point)>,
    /// The other intervals lack only records that a compaction to this revision drops.
    ceiling: i64,
    pub(super) deletions: Deletions,
    /// The state other than keys at the last point at which it is proven, and the log that has proven it.
    proven: State,
    proven_at: Point,
    proven_log: usize,
    /// That state with the intact items after it, if there are any.
    unproven: Option<State>,
}

impl<'a> Merge<'a> {
    pub(super) fn new(copies: &'a Copies, revision: i64) -> Result<Self, Error> {
        if copies.logs.len() > Logs::BITS as usize {
            return Err(Error::TooMany);
        }
        let mut cursors: Vec<_> = copies.logs.iter().map(|log| Cursor::new(copies, log)).collect();
        Ok(Merge {
            steps: cursors.iter_mut().map(Cursor::step).collect::<Result<_, _>>()?,
            cursors,
            revision,
            point: Point::START,
            prelude: Prelude { applied: Index(0), term: Term(0), revision: FIRST_REVISION, compacted: NEVER_COMPACTED },
            prelude_log: 0,
            holes: Vec::new(),
            ceiling: NEVER_COMPACTED,
            deletions: Deletions::default(),
            proven: State::new(),
            proven_at: Point::START,
            proven_log: 0,
            unproven: None,
        })
    }

    pub(super) fn next_point(&self) -> Option<Point> {
        self.steps.iter().flatten().map(|step| step.to).min()
    }

    /// Moves to the next point. Returns its key change, unless that is known to be compacted.
    pub(super) fn advance(&mut self) -> Result<Option<Record>, Error> {
        let Some(to) = self.next_point() else { return Ok(None) };
        self.cover(to);
        self.point = to;
        let steps = self.steps.iter_mut().enumerate();
        let mut arrived: Vec<_> =
            steps.filter_map(|(log, step)| Some((log, step.take_if(|step| step.to == to)?))).collect();
        let row = self.change(&arrived)?;
        // Intact steps come last, so that their items replace older ones.
        arrived.sort_by_key(|(_, step)| step.between.lost_bytes.is_none());
        for (log, mut step) in arrived {
            // The records of other logs fill the damage so well that no further item fits.
            if step.between.lost_bytes.take_if(|bytes| *bytes < ITEM_HEADER_BYTES as u64).is_some() {
                self.close_holes(log, &step);
            }
            if let Content::End(prelude) = step.content {
                self.end_batch(log, prelude)?;
            }
            self.edit(log, &step)?;
            self.steps[log] = self.cursors[log].step()?;
        }
        Ok(row)
    }

    /// Records which logs have the interval before `to`.
    fn cover(&mut self, to: Point) {
        if self.point.next_change() >= to.change {
            return;
        }
        let (mut logs, mut ceiling, mut droppable): (Logs, _, _) = (0, i64::MAX, i64::MAX);
        for (log, step) in self.steps.iter().enumerate() {
            if let Some(Step { between, .. }) = step
                && between.lost_bytes.is_none()
                && between.ceiling <= self.revision
            {
                logs |= 1 << log;
                (ceiling, droppable) = (ceiling.min(between.ceiling), droppable.min(between.droppable));
            }
        }
        if logs != 0 {
            self.ceiling = self.ceiling.max(ceiling);
            self.deletions.interval(self.point, to, logs, droppable);
        } else {
            self.holes.push((self.point, to));
        }
    }

    fn close_holes(&mut self, log: usize, Step { from, to, between, .. }: &Step) {
        let kept = self.holes.partition_point(|(start, _)| start < from);
        if !between.is_rewritten || (kept < self.holes.len() && between.ceiling <= self.revision) {
            self.holes.truncate(kept);
            self.ceiling = self.ceiling.max(between.ceiling);
            self.deletions.forget(*from);
            self.deletions.interval(*from, *to, 1 << log, between.droppable);
        }
    }

    /// Compares the key change at the current point, if there is one, with all logs.
    fn change(&mut self, arrived: &[(usize, Step)]) -> Result<Option<Record>, Error> {
        let Some((first, Step { content: Content::Change { row, bytes }, .. })) = arrived.first() else {
            return Ok(None);
        };
        let main = row.revision.main;
        let (mut logs, mut floor, mut is_compacted): (Logs, _, _) = (0, NEVER_COMPACTED, false);
        for (log, step) in arrived {
            if !matches!(&step.content, Content::Change { row: other, .. } if other == row) {
                return Err(self.diverged(*first, *log, format!("revision {main}")));
            }
            (logs, floor) = (logs | 1 << log, floor.max(step.floor));
        }
        for log in 0..self.steps.len() {
            let Some(Step { between, .. }) = &mut self.steps[log] else { continue };
            let had_it = main > between.ceiling || (!row.tombstone && floor >= between.ceiling);
            match &mut between.lost_bytes {
                // A record from a snapshot may lack its previous revision.
                Some(lost) if had_it && between.is_rewritten => *lost = lost.saturating_sub(least_bytes(row)),
                Some(lost) if had_it => *lost = lost.saturating_sub(*bytes),
                Some(_) => {}
                None if between.is_rewritten => is_compacted |= (main..=self.revision).contains(&between.ceiling),
                None => return Err(self.diverged(*first, log, format!("revision {main}"))),
            }
        }
        // A deletion is always kept, because a put before it may have been.
        if !row.tombstone {
            if is_compacted {
                return Ok(None);
            }
            self.deletions.put(row.revision, logs, floor);
        }
        Ok(Some(row.clone()))
    }

    fn end_batch(&mut self, log: usize, prelude: Prelude) -> Result<(), Error> {
        let last = self.prelude;
        let follows =
            prelude.applied > last.applied && prelude.term >= last.term && prelude.compacted >= last.compacted;
        if !follows && prelude != last && last.applied > Index(0) {
            return Err(self.diverged(self.prelude_log, log, format!("the state after entry {}", prelude.applied)));
        }
        (self.prelude, self.prelude_log) = (prelude, log);
        Ok(())
    }

    /// Applies the other items of a step. Each sets or removes a whole value, so they may overlap the proven state.
    fn edit(&mut self, log: usize, step: &Step) -> Result<(), Error> {
        let Between { edits, has_checkpoint, lost_bytes, is_rewritten, .. } = &step.between;
        let name = &self.cursors[log].log.name;
        if *has_checkpoint || (lost_bytes.is_none() && !is_rewritten && step.from <= self.proven_at) {
            let hash = |state: &State| (state.leases.sum(), state.auth.chain_hash());
            let expected = (self.proven_at == step.to && !edits.is_empty()).then(|| hash(&self.proven));
            replay(&mut self.proven, edits, *has_checkpoint, name)?;
            if expected.is_some_and(|expected| expected != hash(&self.proven)) {
                let what = format!("the leases, users or roles at revision {}", step.to.revision());
                return Err(self.diverged(self.proven_log, log, what));
            }
            (self.proven_at, self.proven_log, self.unproven) = (step.to, log, None);
        } else if self.proven_at < step.to && !edits.is_empty() {
            replay(self.unproven.get_or_insert_with(|| self.proven.clone()), edits, *has_checkpoint, name)?;
        }
        Ok(())
    }

    /// Whether the state at the current point is proven, apart from [`Deletions`].
    pub(super) fn is_complete(&self) -> bool {
        self.holes.is_empty() && self.ceiling <= self.point.revision() && self.metadata_hole().is_none()
    }

    /// The main revisions that may lack changes.
    pub(super) fn holes(&self) -> Vec<RangeInclusive<i64>> {
        let mut ranges: Vec<RangeInclusive<i64>> = Vec::new();
        for (from, to) in &self.holes {
            let (first, last) = (from.next_change().main, to.revision() - i64::from(to.change.sub == 0));
            let adjacent = ranges.pop_if(|range| *range.end() >= first - 1);
            ranges.push(adjacent.map_or(first, |range| *range.start())..=last);
        }
        ranges
    }

    /// The main revision after which other items may be missing.
    pub(super) fn metadata_hole(&self) -> Option<i64> {
        (self.proven_at < self.point).then(|| self.proven_at.revision())
    }

    /// The state at the current point, without keys.
    pub(super) fn state(&self) -> State {
        let Prelude { applied, term, compacted, .. } = self.prelude;
        let state = self.unproven.as_ref().unwrap_or(&self.proven).clone();
        State { applied, term, compacted, revision: self.point.revision(), ..state }
    }

    /// A revision log has no cluster id, but two logs of one cluster name a common member.
    pub(super) fn check_members(&self) -> Result<(), Error> {
        let mut named = self.cursors.iter().enumerate().filter(|(_, cursor)| !cursor.members.is_empty());
        let Some((first, one)) = named.next() else { return Ok(()) };
        match named.find(|(_, other)| one.members.is_disjoint(&other.members)) {
            Some((log, _)) => Err(self.diverged(first, log, "all their members".to_owned())),
            None => Ok(()),
        }
    }

    fn diverged(&self, one: usize, other: usize, what: String) -> Error {
        let [one, other] = [one, other].map(|log| self.cursors[log].log.name.clone());
        Error::Diverged { one, other, what }
    }
}

/// A lower bound of the size of a record.
fn least_bytes(row: &Record) -> u64 {
    (kv_start_of(row.revision, None) + row.kv.len()) as u64
}

/// Applies items that `state` may already have.
fn replay(state: &mut State, edits: &[Bytes], has_checkpoint: bool, name: &str) -> Result<(), Fault> {
    for item in edits.iter().filter_map(|bytes| Item::decode_unchecked(bytes)) {
        if item.kind == ItemKind::Base && has_checkpoint {
            *state = State::new();
        }
        if let (ItemKind::Lease | ItemKind::LeaseRevoked, Some(id)) = (item.kind, item.body.first_chunk()) {
            // The lease may be revoked already, or granted again with another TTL.
            let _ = state.leases.revoke(i64::from_le_bytes(*id));
        }
        if item.kind != ItemKind::LeaseRevoked {
            replay_item(state, &item).map_err(|what| Fault::corrupt(name, 0, what))?;
        }
    }
    Ok(())
}
