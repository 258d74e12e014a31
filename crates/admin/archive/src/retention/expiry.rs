//! Applies the recorded periods to a catalog. It does not depend on who asks.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use crate::catalog::{Catalog, Span, Timeline};
use crate::name::{BLOCK, Label, Manifest, Name, TimelineId};
use crate::{Retain, Time};

/// The time that has passed since a time of a timeline.
type Age<'a> = &'a dyn Fn(&Timeline, Time) -> Duration;

/// The longest retention of the heads that include a timeline, or that may continue it without a proof.
pub fn retention(catalog: &Catalog, heads: &[&Timeline], timeline: &Timeline, age: Age<'_>) -> Retain {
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
    /// Keeps the states within each timeline's retention or within `least`, and the last snapshot before them.
    pub fn new(catalog: &Catalog, least: Option<Retain>, age: Age<'_>) -> Expiry {
        let (heads, tips) = (catalog.heads(), catalog.tips());
        let mut periods = BTreeMap::new();
        for timeline in catalog.timelines.values() {
            let recorded = retention(catalog, &heads, timeline, age);
            periods.insert(&timeline.id, recorded.max(least.unwrap_or(recorded)).period().unwrap_or(Duration::MAX));
        }

        let age_of = |span: &Span<'_>| age(span.timeline, span.snapshot().time);
        let rank = |span: Span<'_>| (span.snapshot().revision, Reverse(age_of(&span)));
        let is_replaced = |timeline: &Timeline| {
            let newest = timeline.spans().map(rank).max();
            // A successor with a shorter period has no snapshot that is as old as the longer one.
            let replaces = |span: Span<'_>| {
                age_of(&span) >= periods[&timeline.id].min(periods[&span.timeline.id])
                    && span.snapshot().revision >= timeline.last_revision()
                    && Some(rank(span)) > newest
            };
            let has_replacement = |tip: &&Timeline| {
                tip.id != timeline.id && catalog.spans().filter(|it| tip.continues(it.timeline)).any(replaces)
            };

            let mut histories = tips.iter().filter(|tip| tip.continues(timeline)).peekable();
            histories.peek().is_some() && histories.all(has_replacement)
        };

        let mut expiry = Expiry(BTreeMap::new());
        for (id, timeline) in &catalog.timelines {
            if age(timeline, timeline.active()) > periods[id] && is_replaced(timeline) {
                expiry.0.insert(id.clone(), Expired::All);
            } else if let Some(first) = timeline.spans().rfind(|span| age_of(span) >= periods[id]) {
                expiry.0.insert(id.clone(), Expired::Before(first.snapshot()));
            }
        }

        for tip in tips {
            assert!(expiry.keeps_newest_state(catalog, tip), "the newest state of {} never expires", tip.id);
        }
        expiry
    }

    fn keeps_newest_state(&self, catalog: &Catalog, tip: &Timeline) -> bool {
        let history = catalog.timelines.values().filter(|it| tip.continues(it));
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
            Label::Record(_) => false,
        }
    }
}
