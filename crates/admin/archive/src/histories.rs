//! Connects timelines to histories, by their records.

use std::time::Duration;

use prost::Message;
use store::Lineage;

use crate::catalog::{Catalog, Timeline};
use crate::name::{Label, TimelineId};
use crate::record::{Link, Other, Record};
use crate::{Error, Identities, Location, Parent, Retain};

impl Record {
    /// What it says about another timeline, unless that has grown since.
    pub fn about(&self, timeline: &Timeline) -> Option<Other> {
        self.others.get(&timeline.id.name).copied().filter(|other| other.active >= timeline.active().0)
    }

    pub fn link(&self, timeline: &Timeline) -> Link {
        self.about(timeline).map_or(Link::Separate, Other::link)
    }
}

impl Timeline {
    pub fn retain(&self) -> Retain {
        self.record.as_ref().map_or(Retain::Unknown, Record::retain)
    }

    /// Caps a period by what `archive prune` has set for all of its states.
    pub fn limited(&self, retain: Retain) -> Retain {
        let whole = self.limits.iter().filter(|limit| limit.label.until >= self.active());
        whole.map(|limit| Retain::For(limit.label.period)).fold(retain, Retain::min)
    }

    /// Whether it has a record that was not read.
    pub fn is_unread(&self) -> bool {
        self.record.is_none() && !self.records.is_empty()
    }

    pub fn lineage(&self) -> Option<Lineage> {
        self.record.as_ref()?.lineage.parse().ok()
    }

    pub fn link(&self, earlier: &Timeline) -> Link {
        match &self.record {
            _ if self.id == earlier.id => Link::Included,
            Some(record) if self.id.cluster == earlier.id.cluster => record.link(earlier),
            _ => Link::Separate,
        }
    }

    /// Whether `other` is this timeline, or its last state is one that this timeline's cluster has had.
    pub fn passes(&self, other: &Timeline) -> bool {
        self.link(other) >= Link::Passed
    }

    /// Whether `other` is this timeline, or an earlier one of its history.
    pub fn continues(&self, other: &Timeline) -> bool {
        self.link(other) >= Link::Succeeded
    }

    /// The same, if `other` also has this timeline's retention.
    pub fn includes(&self, other: &Timeline) -> bool {
        self.link(other) >= Link::Included
    }

    /// Whether it continues `other`, or will once that is known to have ended. A twin can pass it without its writes.
    pub fn has_writes_of(&self, other: &Timeline) -> bool {
        self.continues(other) || (self.passes(other) && other.leads_to(self.lineage().as_ref()))
    }

    /// Whether a cluster with this lineage provably has all writes of this timeline.
    pub fn leads_to(&self, lineage: Option<&Lineage>) -> bool {
        self.lineage().zip(lineage).is_some_and(|(own, later)| later.continues(&own, self.last_revision()))
    }

    /// Whether its cluster provably comes from another bootstrap or restore than one with this lineage.
    pub fn has_other_origin(&self, lineage: Option<&Lineage>) -> bool {
        self.lineage().zip(lineage).is_some_and(|(own, other)| own.has_other_origin(other))
    }

    /// Whether an archiver may still add to it, if it has not for this long.
    pub fn may_grow(&self, silence: Duration) -> bool {
        self.record.as_ref().is_some_and(|record| silence < Duration::from_millis(record.heartbeat.saturating_mul(2)))
    }
}

impl Catalog {
    /// Reads the newest record of each timeline that no other one includes. Returns why some cannot be read. Their
    /// retention is then unknown.
    pub async fn read_records(&mut self, location: &Location) -> Result<Vec<String>, Error> {
        let mut read = Vec::<&Timeline>::new();
        let mut problems = Vec::new();
        for timeline in self.timelines.values_mut().rev() {
            let Some(last) = timeline.records.last().filter(|_| !read.iter().any(|it| it.includes(timeline))) else {
                continue;
            };
            let name = timeline.name(Label::Record(last.label), last.suffix);
            timeline.record =
                Some(match location.get(&name).await.and_then(|it| Identities::default().open(&name, &it)) {
                    Ok(content) => Record::decode(content).unwrap_or_default(),
                    Err(error @ (Error::Object { .. } | Error::Key(_))) => {
                        // Retention may have removed it since the listing.
                        if !location.lacks(&name).await {
                            problems.push(error.to_string());
                        }
                        Record::default()
                    }
                    Err(error) => return Err(error),
                });
            read.push(timeline);
        }
        Ok(problems)
    }

    /// The timelines that no other one includes. Each has a retention of its own.
    pub fn heads(&self) -> Vec<&Timeline> {
        let recorded: Vec<&Timeline> = self.timelines.values().filter(|it| it.record.is_some()).collect();
        self.timelines
            .values()
            .filter(|it| !recorded.iter().any(|other| other.id != it.id && other.includes(it)))
            .collect()
    }

    /// The other heads with the cluster id of a timeline.
    pub fn heads_beside(&self, id: &TimelineId) -> Vec<&Timeline> {
        self.heads().into_iter().filter(|head| head.id != *id && head.id.cluster == id.cluster).collect()
    }

    /// The heads that no other one passes. Each ends a history.
    pub fn tips(&self) -> Vec<&Timeline> {
        let heads = self.heads();
        let is_passed = |head: &Timeline| heads.iter().any(|other| other.id != head.id && other.passes(head));
        heads.iter().copied().filter(|head| !is_passed(head)).collect()
    }

    /// The lineage of a timeline, or else that of one which continues it.
    pub fn lineage_of(&self, timeline: &Timeline) -> Option<Lineage> {
        timeline
            .lineage()
            .or_else(|| self.timelines.values().rev().filter(|it| it.includes(timeline)).find_map(Timeline::lineage))
    }

    /// Whether two timelines provably have different histories.
    pub fn are_apart(&self, one: &Timeline, other: &Timeline) -> bool {
        let lineages =
            self.lineage_of(one).zip(self.lineage_of(other)).filter(|_| !one.continues(other) && !other.continues(one));
        one.id.cluster != other.id.cluster || lineages.is_some_and(|(one, other)| one.is_apart_from(&other))
    }

    /// The state from which a cluster was restored.
    pub fn parent(&self, cluster: u64) -> Option<Parent> {
        let own = self.timelines.values().filter(|it| it.id.cluster == cluster);
        own.filter_map(|it| it.record.as_ref()).find_map(|record| Parent::of(&record.restore_token))
    }

    /// The first cluster of a series of restores.
    pub fn founder(&self, cluster: u64) -> u64 {
        // A restore from a snapshot file knows only the cluster before it.
        let ancestors = std::iter::successors(Some(cluster), |cluster| Some(self.parent(*cluster)?.founder));
        ancestors.take(self.timelines.len() + 1).last().unwrap_or(cluster)
    }
}
