//! Applies the recorded periods to a catalog.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use super::rules::{self, Deletion, Need, Relation};
use crate::catalog::{Catalog, Span, Timeline};
use crate::name::{BLOCK, Label, Manifest, Name, TimelineId};
use crate::{Retain, Time};

/// The time that has passed since a time of a timeline.
type Age<'a> = &'a dyn Fn(&Timeline, Time) -> Duration;

/// The period that applies to each timeline.
type Periods<'a> = BTreeMap<&'a TimelineId, Duration>;

/// The longest retention of the heads that include a timeline, or that may continue it without a proof.
pub fn retention(catalog: &Catalog, heads: &[&Timeline], timeline: &Timeline, age: Age<'_>) -> Retain {
    let silence = age(timeline, timeline.active());
    let lineage = catalog.lineage_of(timeline);
    let may_continue = |head: &&&Timeline| {
        let is_related = head.id.cluster == timeline.id.cluster && !head.has_other_origin(lineage.as_ref());
        is_related && head.record.is_some() && age(head, head.active()) <= silence && !timeline.may_grow(silence)
    };

    let own = heads.iter().filter(|head| head.includes(timeline)).map(|head| head.retain()).max();
    heads.iter().filter(may_continue).map(|head| head.retain()).fold(own.unwrap_or(Retain::Unknown), Retain::max)
}

fn need(catalog: &Catalog, tips: &[&Timeline], periods: &Periods<'_>, timeline: &Timeline, age: Age<'_>) -> Need {
    if age(timeline, timeline.active()) <= periods[&timeline.id] {
        return Need::Recent;
    }

    let age_of = |span: Span<'_>| age(span.timeline, span.snapshot().time);
    let rank = |span: Span<'_>| (span.snapshot().revision, Reverse(age_of(span)));
    let newest = timeline.spans().map(rank).max();
    let replaces = |span: Span<'_>| {
        // If the later timeline has a shorter period, its old snapshots expire before they reach the longer one.
        let period = periods[&timeline.id].min(periods[&span.timeline.id]);
        age_of(span) >= period && span.snapshot().revision >= timeline.last_revision() && Some(rank(span)) > newest
    };

    let mut need = Need::Last;
    for tip in tips.iter().filter(|tip| tip.passes(timeline)) {
        if tip.id == timeline.id || !catalog.spans().filter(|it| tip.passes(it.timeline)).any(replaces) {
            return Need::Last;
        }
        need = Need::Replaced;
    }
    need
}

/// The objects of a timeline that have expired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expired {
    All,
    /// Everything that this snapshot and later states do not need.
    Before(Manifest),
}

/// The timelines that have expired objects.
#[derive(Debug, Default)]
pub struct Expiry(pub BTreeMap<TimelineId, Expired>);

impl Expiry {
    /// Keeps the states within each timeline's retention or within `least`, and the last snapshot before them. Its limits
    /// override both.
    pub fn new(
        catalog: &Catalog,
        least: Option<Retain>,
        age: Age<'_>,
        relation: &dyn Fn(&Timeline) -> Relation,
    ) -> Expiry {
        let heads = catalog.heads();
        let tips = catalog.tips();
        let mut periods = Periods::new();
        for timeline in catalog.timelines.values() {
            let recorded = retention(catalog, &heads, timeline, age);
            let retain = timeline.limited(recorded.max(least.unwrap_or(recorded)));
            periods.insert(&timeline.id, retain.period().unwrap_or(Duration::MAX));
        }

        let mut expiry = Expiry(BTreeMap::new());
        for (id, timeline) in &catalog.timelines {
            let need = need(catalog, &tips, &periods, timeline, age);
            let expired = match rules::deletion(relation(timeline), need) {
                Deletion::Nothing => None,
                Deletion::OldSnapshots => {
                    let period = |time: Time| {
                        let limits = timeline.limits.iter().filter(|limit| time <= limit.label.until);
                        limits.map(|limit| limit.label.period).fold(periods[id], Duration::min)
                    };
                    let snapshots = timeline.spans().map(|span| span.snapshot());
                    snapshots.rev().find(|it| age(timeline, it.time) >= period(it.time)).map(Expired::Before)
                }
                Deletion::Everything => Some(Expired::All),
            };
            expiry.0.extend(expired.map(|expired| (id.clone(), expired)));
        }

        for tip in tips {
            assert!(expiry.keeps_newest_state(catalog, tip), "the newest state of {} never expires", tip.id);
        }
        expiry
    }

    fn keeps_newest_state(&self, catalog: &Catalog, tip: &Timeline) -> bool {
        let history = catalog.timelines.values().filter(|it| tip.passes(it));
        let last: Vec<Span<'_>> = history.filter_map(|timeline| timeline.spans().next_back()).collect();
        let is_kept = |it: &&Span<'_>| !self.covers(&it.name());

        let revision = |span: &Span<'_>| span.timeline.last_revision();
        last.iter().filter(is_kept).map(revision).max() == last.iter().map(revision).max()
    }

    pub fn covers(&self, name: &Name) -> bool {
        let Some(expired) = self.0.get(&name.timeline) else { return false };
        let Expired::Before(first) = expired else { return true };
        match name.label {
            Label::Chunk(chunk) => chunk.sequence < first.sequence,
            Label::Manifest(manifest) => manifest.time < first.time,
            Label::Part(part) => part.time < first.time,
            Label::Index(block) => block <= first.sequence / BLOCK,
            Label::Record(_) | Label::Limit(_) => false,
        }
    }
}
