//! What a timeline says about itself: its retention, its history, and the timelines that it continues.
//!
//! Clusters with equal flags have equal ids, so the directory of a timeline does not say whose it is. A record does. It
//! is not encrypted, because the next archiver has no secret key. It must therefore never hold keys or values.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use prost::Message;
use store::Lineage;

use crate::catalog::{Catalog, Timeline};
use crate::name::Label;
use crate::{Error, Identities, Location};

/// How far back all states stay restorable. Of two values, the greater one keeps more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Retain {
    /// For this long.
    For(Duration),
    /// Nobody has said, so nothing is deleted.
    Unknown,
    /// Nothing is deleted.
    Forever,
}

impl Retain {
    /// That of a new history.
    pub const DEFAULT: Retain = Retain::For(Duration::from_secs(7 * 24 * 60 * 60));

    /// The period, if anything expires.
    pub fn period(self) -> Option<Duration> {
        if let Retain::For(period) = self { Some(period) } else { None }
    }
}

/// As `--retain` takes it.
impl fmt::Display for Retain {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(all) = self.period().map(|period| period.as_millis()) else {
            return out.write_str(if *self == Retain::Forever { "forever" } else { "unknown" });
        };
        let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1000, "s")];
        let (size, unit) = units.into_iter().find(|(size, _)| all.is_multiple_of(*size)).unwrap_or((1, "ms"));
        write!(out, "{}{unit}", all / size)
    }
}

/// The content of a record. Times and periods are in milliseconds, by the clock of its timeline.
#[derive(Clone, PartialEq, Message)]
pub struct Record {
    /// 0 if it is unknown, and the highest value for ever.
    #[prost(uint64, tag = "1")]
    pub period: u64,
    /// When the history was first archived with this retention.
    #[prost(int64, tag = "2")]
    pub since: i64,
    /// The longest time between the objects of a working archiver, or 0 once it has ended the timeline.
    #[prost(uint64, tag = "3")]
    pub heartbeat: u64,
    /// That of a member after the last election. Empty for etcd.
    #[prost(string, tag = "4")]
    pub lineage: String,
    /// See [`Parent`].
    #[prost(string, tag = "5")]
    pub restore_token: String,
    /// The other timelines with this cluster id, by their names.
    #[prost(btree_map = "string, message", tag = "6")]
    pub others: BTreeMap<String, Other>,
    /// A hash of the archiver's host name and endpoints.
    #[prost(fixed64, tag = "7")]
    pub place: u64,
    /// The id of its process.
    #[prost(uint32, tag = "8")]
    pub pid: u32,
}

/// What an archiver has found out about another timeline.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Other {
    /// Its [last activity](Timeline::active). The other fields hold only while it has no later one.
    #[prost(int64, tag = "1")]
    pub active: i64,
    /// Added to one of its times, this gives the latest time that this timeline's clock can have had then.
    #[prost(sint64, tag = "2")]
    pub shift: i64,
    /// The cluster has all of its writes, and it has this timeline's retention from now on.
    #[prost(bool, tag = "3")]
    pub is_continued: bool,
}

impl Record {
    pub fn retain(&self) -> Retain {
        match self.period {
            0 => Retain::Unknown,
            u64::MAX => Retain::Forever,
            period => Retain::For(Duration::from_millis(period)),
        }
    }

    pub fn set_retain(&mut self, retain: Retain) {
        self.period = match retain {
            Retain::For(period) => period.as_millis().try_into().unwrap_or(u64::MAX).max(1),
            Retain::Unknown => 0,
            Retain::Forever => u64::MAX,
        };
    }

    /// What it says about a timeline with the same cluster id, unless that has grown since.
    pub fn about(&self, timeline: &Timeline) -> Option<Other> {
        self.others.get(&timeline.id.name).copied().filter(|other| other.active >= timeline.active().0)
    }
}

/// The state with which a restored cluster has begun.
///
/// The cluster token carries it to the new archiver. A restore thus needs no permission to write to the archive, and a
/// rehearsal leaves no trace there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Parent {
    /// The id of the cluster.
    pub cluster: u64,
    /// The revision.
    pub revision: i64,
}

impl Parent {
    /// A cluster token that no other restore has.
    pub fn new_token(self) -> String {
        format!("restored-from-{:x}-{}-{:016x}", self.cluster, self.revision, crate::name::random())
    }

    fn of(token: &str) -> Option<Parent> {
        let mut parts = token.strip_prefix("restored-from-")?.split('-');
        let cluster = u64::from_str_radix(parts.next()?, 16).ok()?;
        Some(Parent { cluster, revision: parts.next()?.parse().ok()? })
    }
}

impl Timeline {
    pub fn retain(&self) -> Retain {
        self.record.as_ref().map_or(Retain::Unknown, Record::retain)
    }

    pub fn lineage(&self) -> Option<Lineage> {
        self.record.as_ref()?.lineage.parse().ok()
    }

    /// Whether `other` is this timeline, or one that it continues.
    pub fn includes(&self, other: &Timeline) -> bool {
        let record = self.record.as_ref().filter(|_| self.id.cluster == other.id.cluster);
        self.id == other.id || record.and_then(|record| record.about(other)).is_some_and(|it| it.is_continued)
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
    /// Reads the newest record of each timeline that no other one continues. Returns why some cannot be read. Their
    /// retention is then unknown.
    pub async fn read_records(&mut self, location: &Location) -> Result<Vec<String>, Error> {
        let (mut read, mut problems) = (Vec::<&Timeline>::new(), Vec::new());
        for timeline in self.timelines.values_mut().rev() {
            let Some(last) = timeline.records.last().filter(|_| !read.iter().any(|it| it.includes(timeline))) else {
                continue;
            };
            let name = timeline.name(Label::Record(last.label), last.suffix);
            timeline.record =
                Some(match location.get(&name).await.and_then(|it| Identities::default().open(&name, &it)) {
                    Ok(content) => Record::decode(content).unwrap_or_default(),
                    Err(error @ (Error::Object { .. } | Error::Key(_))) => {
                        problems.push(error.to_string());
                        Record::default()
                    }
                    Err(error) => return Err(error),
                });
            read.push(timeline);
        }
        Ok(problems)
    }

    /// The timelines that no other one continues. Each stands for a history.
    pub fn heads(&self) -> Vec<&Timeline> {
        let recorded: Vec<&Timeline> = self.timelines.values().filter(|it| it.record.is_some()).collect();
        self.timelines
            .values()
            .filter(|it| !recorded.iter().any(|other| other.id != it.id && other.includes(it)))
            .collect()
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
            self.lineage_of(one).zip(self.lineage_of(other)).filter(|_| !one.includes(other) && !other.includes(one));
        one.id.cluster != other.id.cluster || lineages.is_some_and(|(one, other)| one.is_apart_from(&other))
    }

    /// The state from which a cluster was restored.
    pub fn parent(&self, cluster: u64) -> Option<Parent> {
        let own = self.timelines.values().filter(|it| it.id.cluster == cluster);
        own.filter_map(|it| it.record.as_ref()).find_map(|record| Parent::of(&record.restore_token))
    }

    /// The first cluster of a series of restores.
    pub fn founder(&self, cluster: u64) -> u64 {
        let ancestors = std::iter::successors(Some(cluster), |cluster| Some(self.parent(*cluster)?.cluster));
        ancestors.take(self.timelines.len() + 1).last().unwrap_or(cluster)
    }
}
