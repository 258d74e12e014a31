//! Decides which objects have expired. It needs only the snapshots, the records and the last chunk of each timeline.
//!
//! Three things can mislead it, and each has a rule:
//!
//! - **Another cluster can have the same id.** Each timeline therefore keeps its own retention, until an archiver proves
//!   that its cluster has all writes of that timeline. The archiver's timeline then *continues* it.
//! - **A flag can be forgotten.** Without it, an archiver takes the recorded retention.
//! - **A clock can be wrong.** Ages are therefore measured, and never computed from two dates. Each archiver notes when it
//!   has first seen a timeline, and the next one adds its own time to that. Time without an archiver does not count.

#[cfg(test)]
mod tests;

use std::cmp::{Ordering, Reverse};
use std::collections::BTreeMap;
use std::time::Duration;

use crate::catalog::{Catalog, Span, Timeline};
use crate::name::{BLOCK, Label, Manifest, Name, TimelineId};
use crate::record::{Other, Record};
use crate::{Retain, Time};

/// What an archiver knows at one moment.
pub struct Observer<'a> {
    pub id: &'a TimelineId,
    pub now: Time,
    /// `--retain`
    pub given: Option<Retain>,
    /// Whether its cluster provably has all writes of a timeline.
    pub has_writes: &'a dyn Fn(&Timeline) -> bool,
    /// Whether a record is from an archiver that ran in its place, and runs no more.
    pub is_restart: &'a dyn Fn(&Record) -> bool,
    /// Whether the location is full. No timeline can grow then, so waiting for one would show nothing.
    pub is_full: bool,
}

impl Observer<'_> {
    /// Brings the archiver's record up to date, puts it into the catalog of its cluster, and returns what has expired.
    pub fn review(&self, catalog: &mut Catalog, record: &mut Record) -> Expiry {
        catalog.assume(self.id, self.now, record);
        let (own, mut heads) = (&catalog.timelines[self.id], catalog.heads());
        heads.retain(|head| head.id != own.id && !head.has_other_origin(own.lineage().as_ref()));
        self.measure(catalog, record);
        if record.since == 0 {
            record.set_retain(self.given.unwrap_or_else(|| self.recorded(&heads)));
            record.since = self.now.0.max(1);
            // A timeline that has run beside a predecessor is a second archiver's, whose owner has shortened nothing.
            for (head, earlier) in predecessors(&heads, record.retain()) {
                record.since = record.since.min(earlier.since).max(1);
                record.others.entry(head.id.name.clone()).and_modify(|it| it.is_own = true);
            }
        }
        // The records of these timelines are read only in the next pass. Until then, their retention is unknown.
        let mut returned = Vec::new();
        for head in heads {
            // A copy of the cluster has all writes too, and a member that takes over may have an outdated flag. Only the
            // owner's own restart is an explicit change.
            let is_restart = head.record.as_ref().is_none_or(self.is_restart);
            // The clone of a machine has its place too, and nothing tells it from a machine that has rebooted.
            let is_owner = is_restart && head.record.as_ref().is_none_or(|it| it.boot == record.boot);
            let is_own = head.active().0 <= record.since || record.about(head).is_some_and(|it| it.is_own);
            let may_apply = match head.retain().cmp(&record.retain()) {
                Ordering::Equal => true,
                // A second archiver in this place must find its own timeline, or its next start would look like a change.
                Ordering::Less => is_own || !is_restart,
                Ordering::Greater => is_own && is_owner && self.given.is_some(),
            };
            let has_ended = (self.is_full && is_restart) || !head.may_grow(self.age(record, head, head.active()));
            if may_apply && has_ended && (self.has_writes)(head) {
                for timeline in catalog.timelines.values().filter(|it| head.includes(it)) {
                    let is_adopted = !is_owner
                        || head.record.as_ref().and_then(|it| it.about(timeline)).is_some_and(|it| it.is_adopted);
                    if is_adopted && head.retain() > record.retain() {
                        returned.push(timeline.id.clone());
                    } else {
                        record
                            .others
                            .entry(timeline.id.name.clone())
                            .and_modify(|it| *it = Other { is_continued: true, is_adopted, ..*it });
                    }
                }
            }
        }
        catalog.assume(self.id, self.now, record);
        let (own, age) = (&catalog.timelines[self.id], |timeline: &Timeline, time| self.age(record, timeline, time));
        let mut expiry = Expiry::new(catalog, &age);
        // Another history's owner may have asked for more, without being able to record it yet.
        let is_abandoned = |it: &Timeline| !catalog.are_apart(own, it) && !it.may_grow(age(it, it.active()));
        expiry.0.retain(|id, _| own.includes(&catalog.timelines[id]) || is_abandoned(&catalog.timelines[id]));
        expiry.0.retain(|id, _| !returned.contains(id));
        expiry
    }

    /// A history that may be this cluster's past, and has expired. The newest states of such ones stay, and add up.
    pub fn leftover<'a>(&self, catalog: &'a Catalog, record: &Record) -> Option<&'a Timeline> {
        let is_left = |head: &&Timeline| {
            let retain = head.record.as_ref().map_or(record.retain(), |it| it.retain().max(record.retain()));
            let silence = self.age(record, head, head.active());
            let has_expired = retain.period().is_some_and(|period| silence >= period) && !head.may_grow(silence);
            has_expired && !head.parts.is_empty() && !catalog.are_apart(&catalog.timelines[self.id], head)
        };
        catalog.heads().into_iter().find(is_left)
    }

    /// The retention without the flag. A head that may be of another cluster can only lengthen it.
    fn recorded(&self, heads: &[&Timeline]) -> Retain {
        let recorded = || heads.iter().filter(|head| head.record.is_some());
        match recorded().map(|head| head.retain()).max() {
            Some(longest) if recorded().any(|head| (self.has_writes)(head)) => longest,
            Some(longest) => longest.max(Retain::DEFAULT),
            None if heads.is_empty() => Retain::DEFAULT,
            None => Retain::Unknown,
        }
    }

    /// Notes the timelines that are new or have grown. All that is known of their last object is that it is not from the
    /// future, unless an earlier archiver has seen it too.
    fn measure(&self, catalog: &Catalog, record: &mut Record) {
        let others = || catalog.timelines.values().filter(|it| it.id != *self.id);
        let at_most = |timeline: &Timeline| self.now.0.saturating_sub(timeline.active().0);
        let witnesses: Vec<_> = others().filter_map(|it| Some((it.record.as_ref()?, at_most(it)))).collect();
        let first_seen = |timeline: &Timeline| {
            let told = witnesses
                .iter()
                .filter_map(|(witness, shift)| Some(witness.about(timeline)?.shift.saturating_add(*shift)));
            Other { active: timeline.active().0, shift: told.fold(at_most(timeline), i64::min), ..Other::default() }
        };
        record.others =
            others().map(|it| (it.id.name.clone(), record.about(it).unwrap_or_else(|| first_seen(it)))).collect();
    }

    /// The least time that has passed since a time of a timeline.
    fn age(&self, record: &Record, timeline: &Timeline, time: Time) -> Duration {
        self.now.since(Time(time.0.saturating_add(record.about(timeline).map_or(0, |it| it.shift))))
    }
}

/// The heads that an archiver with this retention has probably written itself. After a change of its flag, it cannot tell
/// which of two archivers it was, and assumes the one that keeps less.
fn predecessors<'a>(heads: &[&'a Timeline], retain: Retain) -> Vec<(&'a Timeline, &'a Record)> {
    let all = || heads.iter().filter_map(|head| Some((*head, head.record.as_ref()?)));
    let is_changed = all().all(|(head, _)| head.retain() != retain);
    let keeps_less = |head: &Timeline| all().any(|(_, it)| it.retain() > head.retain() && it.since <= head.active().0);
    let least = all().filter(|(head, _)| keeps_less(head)).map(|(head, _)| head.retain()).min();
    all().filter(|(head, _)| Some(head.retain()) == if is_changed { least } else { Some(retain) }).collect()
}

/// The longest retention of the heads that include a timeline, or that may continue it without a proof.
pub fn retention(
    catalog: &Catalog,
    heads: &[&Timeline],
    timeline: &Timeline,
    age: &dyn Fn(&Timeline, Time) -> Duration,
) -> Retain {
    let (silence, lineage) = (age(timeline, timeline.active()), catalog.lineage_of(timeline));
    let may_continue = |head: &&&Timeline| {
        let is_related = head.id.cluster == timeline.id.cluster && !head.has_other_origin(lineage.as_ref());
        is_related && head.record.is_some() && age(head, head.active()) <= silence && !timeline.may_grow(silence)
    };
    let own = heads.iter().filter(|head| head.includes(timeline)).map(|head| head.retain()).max();
    heads.iter().filter(may_continue).map(|head| head.retain()).fold(own.unwrap_or(Retain::Unknown), Retain::max)
}

/// What is deleted of a timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expired {
    All,
    /// Everything that this snapshot and later states do not need.
    Before(Manifest),
}

/// The timelines that have expired objects.
#[derive(Debug)]
pub struct Expiry(pub BTreeMap<TimelineId, Expired>);

impl Expiry {
    /// Keeps the states within each history's retention, and the last snapshot before them. The newest state of a
    /// history therefore always stays.
    pub fn new(catalog: &Catalog, age: &dyn Fn(&Timeline, Time) -> Duration) -> Expiry {
        let heads = catalog.heads();
        let expired = |timeline: &Timeline| {
            let owners = || heads.iter().filter(|head| head.includes(timeline));
            let (silence, period) =
                (age(timeline, timeline.active()), retention(catalog, &heads, timeline, age).period()?);
            let is_old = |span: &Span<'_>| age(span.timeline, span.snapshot().time) >= period;
            let last = timeline.spans().next_back();
            let replaces = |span: Span<'_>| {
                let rank = |it: Span<'_>| (it.snapshot().revision, Reverse(age(it.timeline, it.snapshot().time)));
                is_old(&span)
                    && span.snapshot().revision >= timeline.last_revision()
                    && Some(rank(span)) > last.map(rank)
            };
            let is_replaced = |head: &&Timeline| {
                head.id != timeline.id && catalog.spans().filter(|it| head.includes(it.timeline)).any(replaces)
            };
            if silence >= period && owners().all(is_replaced) {
                return Some(Expired::All);
            }
            timeline.spans().rfind(is_old).map(|span| Expired::Before(span.snapshot()))
        };
        Expiry(catalog.timelines.values().filter_map(|it| Some((it.id.clone(), expired(it)?))).collect())
    }

    pub fn covers(&self, name: &Name) -> bool {
        let Some(expired) = self.0.get(&name.timeline) else { return false };
        let Expired::Before(first) = expired else { return true };
        match name.label {
            Label::Chunk(chunk) => chunk.sequence < first.sequence,
            Label::Manifest(manifest) => manifest.time < first.time,
            Label::Part(part) => part.time < first.time,
            Label::Index(block) => block <= first.sequence / BLOCK,
            Label::Record(_) => false,
        }
    }
}
