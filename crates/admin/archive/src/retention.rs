//! Decides which objects have expired. It needs only the snapshots, the records and the last chunk of each timeline.
//!
//! 1. An object expires when no time within its recorded period needs it, or within a longer one that was recorded
//!    later. Any archiver of its cluster, or of a restore of that cluster, then removes it.
//! 2. The newest state of a history never expires. A timeline is a history of its own until an archiver proves that its
//!    cluster has had the last state of that timeline.
//! 3. Only `prune` shortens a recorded period. It stores a [limit](crate::name::Limit), which overrides the first rule.
//!
//! [`rules`] has them as tables.
//!
//! A clock can be wrong, so ages are measured, and never computed from two dates. Each archiver notes when it has first
//! seen a timeline, and the next one adds its own time to that. Time without an archiver does not count.

mod expiry;
mod rules;
#[cfg(test)]
mod tests;

use std::time::Duration;

pub use self::expiry::{Expired, Expiry, retention};
pub use self::rules::{Proof, Relation};
use crate::catalog::{Catalog, Timeline};
use crate::name::TimelineId;
use crate::record::{Other, Record};
use crate::{Retain, Time};

/// What an archiver knows at one moment.
pub struct Observer<'a> {
    pub id: &'a TimelineId,
    pub now: Time,
    /// `--retain`
    pub given: Option<Retain>,
    /// Whether that flag can be read in two ways. Nothing is removed then.
    pub is_ambiguous: bool,
    /// What shows that its cluster continues a timeline.
    pub proof: &'a dyn Fn(&Timeline) -> Proof,
}

impl Observer<'_> {
    /// Brings the archiver's record up to date, puts it into the catalog, and returns what has expired. The catalog has
    /// the archiver's cluster, and the others of its series of restores.
    pub fn review(&self, catalog: &mut Catalog, record: &mut Record) -> Expiry {
        catalog.assume(self.id, self.now, record);
        let heads = self.related(catalog);
        self.measure(catalog, record);

        if record.since == 0 {
            record.set_retain(self.given.unwrap_or_else(|| self.recorded(&heads)));
            let latest = heads.iter().max_by_key(|head| head.active()).and_then(|head| head.record.as_ref());
            let unchanged = latest.filter(|it| it.period == record.period);
            record.since = unchanged.map_or(self.now.0, |it| it.since.min(self.now.0)).max(1);
        }
        for head in heads {
            self.succeed(catalog, head, record);
        }
        catalog.assume(self.id, self.now, record);

        if self.is_ambiguous {
            return Expiry::default();
        }
        let age = |timeline: &Timeline, time| self.age(record, timeline, time);
        Expiry::new(catalog, Some(record.retain()), &age, &|timeline| self.relation(catalog, record, timeline))
    }

    /// Records the link to a head, and to the timelines before it. A chain has the weaker of its links.
    fn succeed(&self, catalog: &Catalog, head: &Timeline, record: &mut Record) {
        let proof = if head.is_unread() { Proof::Missing } else { (self.proof)(head) };
        let link = rules::link(proof, self.has_ended(record, head), record.retain(), head.retain());

        for timeline in catalog.timelines.values() {
            if let Some(other) = record.others.get_mut(&timeline.id.name) {
                other.raise(link.min(head.link(timeline)));
            }
        }
    }

    /// The other heads that may be of this cluster.
    fn related<'a>(&self, catalog: &'a Catalog) -> Vec<&'a Timeline> {
        let lineage = catalog.timelines[self.id].lineage();
        let mut heads = catalog.heads_beside(self.id);
        heads.retain(|head| !head.has_other_origin(lineage.as_ref()));
        heads
    }

    fn relation(&self, catalog: &Catalog, record: &Record, timeline: &Timeline) -> Relation {
        let own = &catalog.timelines[self.id];
        let is_restored = own.lineage().is_some_and(|it| it.is_restored()) || !record.restore_token.is_empty();

        if own.continues(timeline) {
            Relation::Linked
        } else if !is_restored && own.has_other_origin(catalog.lineage_of(timeline).as_ref()) {
            Relation::Twin
        } else if self.has_ended(record, timeline) {
            Relation::Ended
        } else {
            Relation::Growing
        }
    }

    fn has_ended(&self, record: &Record, timeline: &Timeline) -> bool {
        !timeline.may_grow(self.age(record, timeline, timeline.active()))
    }

    /// The last of the earlier parts of this history that keep a longer period than the archiver.
    pub fn longer<'a>(&self, catalog: &'a Catalog, record: &Record) -> Option<&'a Timeline> {
        let own = &catalog.timelines[self.id];
        let is_longer =
            |head: &&Timeline| head.retain() != Retain::Unknown && head.limited(head.retain()) > record.retain();

        let mut earlier =
            catalog.heads_beside(self.id).into_iter().filter(|it| own.passes(it) && self.has_ended(record, it));
        if self.is_ambiguous { None } else { earlier.rfind(is_longer) }
    }

    /// An old history of this cluster that never expires, because it has no recorded period.
    pub fn leftover<'a>(&self, catalog: &'a Catalog, record: &Record) -> Option<&'a Timeline> {
        let period = record.retain().period()?;
        let is_old = |head: &Timeline| self.age(record, head, head.active()) >= period && self.has_ended(record, head);

        let mut unknown = self.related(catalog).into_iter().filter(|it| it.limited(it.retain()) == Retain::Unknown);
        unknown.find(|head| !head.parts.is_empty() && !head.is_unread() && is_old(head))
    }

    /// The retention without the flag. A head that may be of another cluster can only lengthen it.
    fn recorded(&self, heads: &[&Timeline]) -> Retain {
        let recorded = || heads.iter().filter(|head| head.record.is_some());
        match recorded().map(|head| head.retain()).max() {
            Some(longest) if recorded().any(|head| (self.proof)(head) != Proof::Missing) => longest,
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
