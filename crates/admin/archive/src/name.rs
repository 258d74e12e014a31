//! The names of objects. A name says what its object covers, and ends with a hash of itself and the content.

use std::fmt;
use std::time::Duration;

use aws_lc_rs::digest::{Context, SHA256};

use crate::Time;

/// The directory below a location that holds all objects.
pub const ROOT: &str = "etcd-archive";
/// The object that records that a restored cluster has begun.
pub const RESTORED: &str = "etcd-archive/restored";
/// The directory of this version of the format.
pub const VERSION: &str = "v1";
/// The sequence numbers that an index covers. They differ only in their last three digits.
pub const BLOCK: i64 = 1000;
/// No revision, time or sequence number in a name is larger, so arithmetic on them cannot overflow.
const NUMBER_MAX: i64 = i64::MAX - (1 << 32);

pub fn random() -> u64 {
    let mut random = [0; 8];
    aws_lc_rs::rand::fill(&mut random).expect("the system has random numbers");
    u64::from_le_bytes(random)
}

/// The directory of a timeline.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TimelineId {
    pub cluster: u64,
    /// The time of its beginning, and a random number.
    pub name: String,
}

impl TimelineId {
    pub fn new(cluster: u64, now: Time) -> TimelineId {
        let name = format!("{}-{:08x}", now.timestamp().strftime("%Y%m%dT%H%M%SZ"), random() as u32);
        TimelineId { cluster, name }
    }

    /// The whole second in which it began. Every state of the timeline is later.
    pub fn began(&self) -> Time {
        let civil = jiff::civil::DateTime::strptime("%Y%m%dT%H%M%S", self.name.get(..15).unwrap_or_default());
        let time = civil.and_then(|civil| jiff::tz::Offset::UTC.to_timestamp(civil));
        Time(time.map_or(0, |time| time.as_millisecond()))
    }

    /// The path of the directory that has the timelines of a cluster.
    pub fn parent(cluster: u64) -> String {
        format!("{ROOT}/{VERSION}/{cluster:x}")
    }
}

impl fmt::Display for TimelineId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}/{}", TimelineId::parent(self.cluster), self.name)
    }
}

/// A chunk of changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Chunk {
    /// Counts the chunks of the timeline, from 0.
    pub sequence: i64,
    /// The last revision that is complete with this chunk.
    pub revision: i64,
    /// When that revision arrived.
    pub arrived: Time,
    /// All writes acknowledged before this time are in this chunk or earlier ones.
    pub confirmed: Time,
}

/// The manifest of a snapshot. It is written after the parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Manifest {
    /// The first chunk that can have later revisions.
    pub sequence: i64,
    /// The snapshot has no later write. This also identifies it within the timeline.
    pub time: Time,
    /// The compacted revision, or 1.
    pub oldest: i64,
    pub revision: i64,
    pub parts: i64,
}

/// A part of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Part {
    /// The sequence number and the time are those of the manifest.
    pub sequence: i64,
    pub time: Time,
    pub index: i64,
}

/// The period to which `archive prune` has shortened the states of a timeline. Its object is empty, so that a full disk
/// accepts it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit {
    /// The timeline's last activity at that moment. Later states keep the period of their archiver.
    pub until: Time,
    pub period: Duration,
}

/// What an object covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Label {
    Chunk(Chunk),
    Manifest(Manifest),
    Part(Part),
    /// The names in the [`BLOCK`] with this number.
    Index(i64),
    /// A [record](crate::record) from this time. Only the newest counts.
    Record(Time),
    Limit(Limit),
}

impl Label {
    pub fn sequence(&self) -> Option<i64> {
        match *self {
            Label::Chunk(Chunk { sequence, .. })
            | Label::Manifest(Manifest { sequence, .. })
            | Label::Part(Part { sequence, .. }) => Some(sequence),
            Label::Index(_) | Label::Record(_) | Label::Limit(_) => None,
        }
    }
}

impl fmt::Display for Label {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Label::Chunk(Chunk { sequence, revision, arrived, confirmed }) => {
                write!(out, "{sequence:010}-changes-{revision}-{}-{}", arrived.0, confirmed.0)
            }
            Label::Manifest(Manifest { sequence, time, oldest, revision, parts }) => {
                write!(out, "{sequence:010}-snapshot-{}-{oldest}-{revision}-{parts}", time.0)
            }
            Label::Part(Part { sequence, time, index }) => write!(out, "{sequence:010}-part-{}-{index}", time.0),
            Label::Index(block) => write!(out, "index-{block}"),
            Label::Record(time) => write!(out, "record-{}", time.0),
            Label::Limit(Limit { until, period }) => write!(out, "limit-{}-{}", until.0, period.as_millis()),
        }
    }
}

/// The end of a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Suffix {
    pub hash: [u8; 16],
    pub is_encrypted: bool,
}

/// The name of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Name {
    pub timeline: TimelineId,
    pub label: Label,
    pub suffix: Suffix,
}

impl Name {
    /// The name for this content. The hash covers the path, so a renamed or misplaced object counts as damaged.
    pub fn of(timeline: &TimelineId, label: Label, is_encrypted: bool, content: &[u8]) -> Name {
        let mut hash = Context::new(&SHA256);
        hash.update(format!("{timeline}/{label}\n").as_bytes());
        hash.update(content);
        let hash = *hash.finish().as_ref().first_chunk().expect("SHA-256 has 32 bytes");
        Name { timeline: timeline.clone(), label, suffix: Suffix { hash, is_encrypted } }
    }

    /// Parses a path below a location. Any path that this version would not write is `None`.
    pub fn parse(path: &str) -> Option<Name> {
        let [ROOT, VERSION, cluster, timeline, file] = path.split('/').collect::<Vec<_>>()[..] else { return None };
        let (stem, extension) = file.split_once('.')?;
        let [first, second, ref fields @ .., hash] = stem.split('-').collect::<Vec<_>>()[..] else { return None };
        let number = |text: &str| text.parse::<i64>().ok().filter(|number| (0..=NUMBER_MAX).contains(number));
        let (sequence, kind) = number(first).map(|it| (it, second)).or_else(|| Some((number(second)?, first)))?;
        let label = match (kind, &fields.iter().map(|field| number(field)).collect::<Option<Vec<_>>>()?[..]) {
            ("changes", &[revision, arrived, confirmed]) => {
                Label::Chunk(Chunk { sequence, revision, arrived: Time(arrived), confirmed: Time(confirmed) })
            }
            ("snapshot", &[time, oldest, revision, parts]) => {
                Label::Manifest(Manifest { sequence, time: Time(time), oldest, revision, parts })
            }
            ("part", &[time, index]) => Label::Part(Part { sequence, time: Time(time), index }),
            ("index", []) => Label::Index(sequence),
            ("record", []) => Label::Record(Time(sequence)),
            ("limit", &[period]) => {
                Label::Limit(Limit { until: Time(sequence), period: Duration::from_millis(period.unsigned_abs()) })
            }
            _ => return None,
        };
        let is_timeline = timeline.len() == "20261229T140328Z-1a2b3c4d".len() && timeline.get(15..17) == Some("Z-");
        let name = Name {
            timeline: TimelineId { cluster: u64::from_str_radix(cluster, 16).ok()?, name: timeline.to_owned() },
            label,
            suffix: Suffix {
                hash: u128::from_str_radix(hash, 16).ok()?.to_be_bytes(),
                is_encrypted: extension == "zst.age",
            },
        };
        (is_timeline && name.to_string() == path).then_some(name)
    }
}

/// The path below the location.
impl fmt::Display for Name {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let age = if self.suffix.is_encrypted { ".age" } else { "" };
        write!(out, "{}/{}-{:032x}.zst{age}", self.timeline, self.label, u128::from_be_bytes(self.suffix.hash))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_that_the_archiver_writes_are_recognised() {
        let timeline = TimelineId::new(0xabc, Time(1_798_552_800_000));
        assert_eq!(timeline.began(), Time(1_798_552_800_000));
        for label in [
            Label::Chunk(Chunk { sequence: 7, revision: 9, arrived: Time(1), confirmed: Time(2) }),
            Label::Manifest(Manifest { sequence: 7, time: Time(3), oldest: 1, revision: 9, parts: 2 }),
            Label::Part(Part { sequence: 7, time: Time(3), index: 0 }),
        ] {
            for is_encrypted in [false, true] {
                let name = Name::of(&timeline, label, is_encrypted, b"content");
                let path = name.to_string();
                assert!(path.starts_with("etcd-archive/v1/abc/20261229T140000Z-"), "{path}");
                assert_eq!(Name::parse(&path), Some(name));
                for other in [
                    format!("{path}.bak"),
                    format!("{path}#1"),
                    format!("copy/{path}"),
                    path.replace("/v1/", "/v2/"),
                    path.replace("/abc/", "/0abc/"),
                    path.replace("/0000000007", "/7"),
                    path.replace("/0000000007", ".copy/0000000007"),
                ] {
                    assert_eq!(Name::parse(&other), None, "{other}");
                }
            }
        }
    }
}
