//! The versions of keys, read backwards through the chunks, snapshots and timelines of a cluster.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::TryStreamExt;
use proto::mvccpb::KeyValue;
use store::reply::key_value::KeyValueRef;

use super::archive::Archive;
use super::rows::{KeyRange, Rows, contains, fields, owned};
use super::select::{LATE, Point, is_same};
use crate::catalog::Span;
use crate::messages::Mark;
use crate::scratch::blocking;
use crate::{Error, Time};

/// A put or a deletion.
#[derive(Clone, Debug, PartialEq)]
pub struct Version {
    /// A deletion has the version 0.
    pub kv: KeyValue,
    /// When it reached the archiver. Versions from the history of a snapshot have no time.
    pub time: Option<Time>,
    /// Whether it may have been written long before that time.
    pub is_late: bool,
}

/// The newest versions of a key or a range.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Versions {
    /// Newest first.
    pub versions: Vec<Version>,
    /// Whether there are older ones beyond the limit.
    pub has_more: bool,
    /// Before this revision, the archive has only the versions that were still current.
    pub oldest_revision: i64,
}

/// Collects versions from sources of increasing age.
pub struct Collector {
    range: KeyRange,
    limit: usize,
    /// By revision, key, and whether it is a put.
    found: BTreeMap<(i64, Bytes, bool), Version>,
    /// All versions above this revision are known. Earlier timelines only add times to them.
    floor: i64,
}

impl Collector {
    pub fn new(range: KeyRange, revision: i64, limit: usize) -> Collector {
        Collector { range, limit, found: BTreeMap::new(), floor: revision }
    }

    fn add(&mut self, kv: &KeyValueRef<'_>, mark: Option<&Mark>) {
        if !contains(&self.range, kv.key) {
            return;
        }
        let time = mark.map(|mark| Time(mark.arrived));
        let is_late = mark.is_some_and(|mark| Time(mark.arrived).since(Time(mark.confirmed)) > LATE);
        let version = Version { kv: owned(kv), time, is_late };
        let id = (kv.mod_revision, version.kv.key.clone(), kv.version > 0);
        match self.found.get_mut(&id) {
            Some(known) if known.time.is_none() && known.kv == version.kv => *known = version,
            None if kv.mod_revision <= self.floor => drop(self.found.insert(id, version)),
            _ => {}
        }
        if self.found.len() > self.limit.saturating_add(1) {
            self.found.pop_first();
        }
    }

    /// Whether revisions up to this one cannot change the result.
    fn is_full_above(&self, revision: i64) -> bool {
        self.found.len() > self.limit && self.found.keys().next().is_some_and(|oldest| oldest.0 > revision)
    }

    pub fn add_snapshot(&mut self, rows: &Rows) -> Result<(), Error> {
        for row in rows.until(self.floor.min(rows.revision))? {
            self.add(&fields(&row?), None);
        }
        self.floor = self.floor.min(rows.metadata().compacted.max(1));
        Ok(())
    }

    pub fn finish(self) -> Versions {
        let has_more = self.found.len() > self.limit;
        Versions {
            versions: self.found.into_values().rev().take(self.limit).collect(),
            has_more,
            oldest_revision: self.floor,
        }
    }
}

impl Archive {
    /// The versions up to a point of `span`, in its range and in the earlier ranges that provably lead to it.
    pub(super) async fn versions(
        &self,
        span: Span<'_>,
        point: &mut Point,
        mut collector: Collector,
    ) -> Result<Versions, Error> {
        let is_earlier = |first: &Span<'_>| first.snapshot().time <= span.snapshot().time;
        let mut earlier: Vec<Span<'_>> =
            self.catalog.ranges().iter().map(|range| range[0]).filter(is_earlier).collect();
        // The point's own range comes first.
        earlier.sort_by_key(|first| (first.timeline.id == span.timeline.id, first.snapshot().time));
        let (mut later, mut unconnected) = (None::<Span<'_>>, None);
        // A restore has undone the later revisions of the cluster before it.
        let mut until = point.revision;
        for first in earlier.into_iter().rev() {
            let (snapshot, last) = (first.snapshot(), first.last_revision());
            let parent = later.and_then(|later| self.catalog.parent(later.timeline.id.cluster));
            if let Some(parent) = parent.filter(|it| it.cluster == first.timeline.id.cluster) {
                if !(snapshot.oldest..=last).contains(&parent.revision) {
                    unconnected = unconnected.or((last < parent.revision).then_some(first));
                    continue;
                }
                (until, collector.floor) = (parent.revision, collector.floor.min(parent.revision));
                let mut timelines = self.catalog.timelines.values();
                if timelines.any(|it| it.id.cluster == parent.cluster && it.last_revision() > until) {
                    point.warnings.push(format!(
                        "the cluster was restored to revision {until}. To see the changes that this has undone, add --timeline {:x}",
                        parent.cluster
                    ));
                }
            } else if let Some(later) = later.filter(|later| later.timeline.id != first.timeline.id) {
                let common = last.min(later.last_revision());
                let is_comparable = common >= later.snapshot().oldest.max(snapshot.revision);
                let is_comparable = is_comparable && !self.catalog.are_apart(first.timeline, later.timeline);
                if !is_comparable || !is_same(&self.fetcher, [first, later], common).await? {
                    unconnected = unconnected.or(Some(first));
                    continue;
                }
            }
            if last < collector.floor && !collector.is_full_above(collector.floor) {
                let (from, to) = (last + 1, collector.floor);
                point.warnings.push(format!("the archive lacks some changes of the revisions {from} to {to}"));
            }
            let chunks = first.chunks[..first.chunks_until(until)].iter().rev();
            let (mut chunks, mut next_mark) = (self.fetcher.chunks(first.timeline, chunks), None);
            while let Some(chunk) = chunks.try_next().await? {
                let marks = &chunk.header.marks;
                chunk.each_event(|_, kv| {
                    let mark = marks.get(marks.partition_point(|mark| mark.revision < kv.mod_revision));
                    collector.add(&kv, mark.or(next_mark.as_ref()));
                })?;
                next_mark = marks.first().copied().or(next_mark);
                if collector.is_full_above(chunk.header.after + 1) {
                    return Ok(collector.finish());
                }
            }
            if later.replace(first).is_none() || snapshot.oldest < collector.floor {
                let rows = self.fetcher.rows(first, 0, drop).await?;
                collector = blocking(move || collector.add_snapshot(&rows).map(|()| collector)).await?;
            }
        }
        if let Some(other) = unconnected
            && !collector.is_full_above(collector.floor)
        {
            point.warnings.push(format!(
                "an earlier timeline is not shown, because a gap, a restore or its cluster id separates it from this \
                 one. To read it, add --timeline {}",
                other.timeline.id.name
            ));
        }
        Ok(collector.finish())
    }
}
