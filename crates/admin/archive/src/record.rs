//! What a timeline says about itself: its retention, its history, and the timelines that it continues.
//!
//! Clusters with equal flags have equal ids, so the directory of a timeline does not say whose it is. A record does. It
//! is not encrypted, because the next archiver has no secret key. It must therefore never hold keys or values.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use prost::Message;

/// How far back all states stay restorable. Of two values, the greater one keeps more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Retain {
    /// For this long.
    For(Duration),
    /// No retention is recorded or given, so nothing is deleted.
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
        let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "min"), (1000, "s")];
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
    /// The other timelines of this cluster id and of its series of restores, by their names.
    #[prost(btree_map = "string, message", tag = "6")]
    pub others: BTreeMap<String, Other>,
    /// The last hash of all keys, [concealed](crate::Recipients::conceal), or 0. Only an encrypted timeline without a
    /// lineage has one.
    #[prost(fixed64, tag = "11")]
    pub digest: u64,
}

/// What an archiver has found out about another timeline.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Other {
    /// Its [last activity](crate::catalog::Timeline::active). The other fields hold only while it has no later one.
    #[prost(int64, tag = "1")]
    pub active: i64,
    /// Added to one of its times, this gives the latest time that this timeline's clock can have had then.
    #[prost(sint64, tag = "2")]
    pub shift: i64,
    /// Whether the link is [`Link::Included`].
    #[prost(bool, tag = "3")]
    pub is_included: bool,
    /// Whether it is [`Link::Succeeded`].
    #[prost(bool, tag = "6")]
    pub is_succeeded: bool,
    /// Whether it is [`Link::Passed`].
    #[prost(bool, tag = "7")]
    pub is_passed: bool,
}

/// How a timeline is related to an earlier one. Each link implies those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Link {
    /// They may be two histories.
    Separate,
    /// The cluster of the later one has had the last state of the earlier one. Their earlier states may differ, so only
    /// retention relies on this.
    Passed,
    /// That cluster has all writes of the earlier one.
    Succeeded,
    /// The earlier one has the period of the later one.
    Included,
}

impl Other {
    pub fn link(self) -> Link {
        match self {
            Other { is_included: true, .. } => Link::Included,
            Other { is_succeeded: true, .. } => Link::Succeeded,
            Other { is_passed: true, .. } => Link::Passed,
            _ => Link::Separate,
        }
    }

    /// Sets the link, unless it has a stronger one.
    pub fn raise(&mut self, link: Link) {
        let link = link.max(self.link());
        self.is_included = link == Link::Included;
        self.is_succeeded = link == Link::Succeeded;
        self.is_passed = link == Link::Passed;
    }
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
    /// The first cluster of a series of restores. Those in between may be pruned.
    pub founder: u64,
}

impl Parent {
    /// A cluster token that no other restore has.
    pub fn new_token(self) -> String {
        let founder = if self.founder == self.cluster { String::new() } else { format!("-{:x}", self.founder) };
        format!("restored-from-{:x}-{}-{:016x}{founder}", self.cluster, self.revision, crate::name::random())
    }

    pub(crate) fn of(token: &str) -> Option<Parent> {
        let parts: Vec<&str> = token.strip_prefix("restored-from-")?.split('-').collect();
        let id = |at: usize| u64::from_str_radix(parts.get(at)?, 16).ok();
        Some(Parent { cluster: id(0)?, revision: parts.get(1)?.parse().ok()?, founder: id(3).or(id(0))? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_new_and_names_its_origin() {
        for parent in [0xab, 0xcd].map(|founder| Parent { cluster: 0xab, revision: 17, founder }) {
            assert_eq!(Parent::of(&parent.new_token()), Some(parent));
            assert_eq!(Parent::of(&syntax::token::replacing(&parent.new_token(), &[0xef])), Some(parent));
            assert_ne!(parent.new_token(), parent.new_token());
        }
    }
}
