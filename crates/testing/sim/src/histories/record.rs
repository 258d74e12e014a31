//! The rules, and what their checkers remember.

use super::machine::Writes;
use super::trail::{Trail, hash_of};
use crate::check::guarantee;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Arguments;
use store::{AlarmKind, View};

/// What must hold. The message of a violation begins with the name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// Applying an entry gives the same result on every member, regardless of its flags.
    OneResult,
    /// Members with different histories exchange no entries or snapshots.
    NoExchange,
    /// Every acknowledged write that no event has destroyed is on some disk, and no restore is undone.
    Kept,
    /// A write that a serving side lacks is reported once the sides meet.
    Reported,
    /// No second bootstrap happens under a strict start or after a warning, and an unconfirmed one stops.
    NoSecondCluster,
    /// Established clusters serve, members of one history are never apart, and empty members begin anew.
    NoOutage,
}

#[track_caller]
pub fn require(rule: Rule, holds: bool, violation: Arguments<'_>) {
    guarantee(holds, format_args!("{rule:?}: {violation}"));
}

/// What the checkers remember.
#[derive(Clone, Debug, Default)]
pub struct Record {
    pub counts: Counts,
    pub last_write: u16,
    pub acknowledged: Writes,
    /// The machines whose directory an event has replaced or copied. Nothing else makes a member lack what it has
    /// acknowledged.
    pub replaced: BTreeSet<usize>,
    /// The acknowledged writes that were on a disk after the last event, and all later ones.
    pub owed: Writes,
    /// A hash of the state after the entries that a trail identifies.
    results: BTreeMap<u64, u64>,
}

impl Record {
    pub fn next_write(&mut self) -> u16 {
        self.last_write += 1;
        self.last_write
    }

    pub fn has_writes(&self) -> bool {
        !self.acknowledged.is_empty()
    }

    pub fn acknowledge(&mut self, write: u16) {
        self.counts.writes += 1;
        self.acknowledged.insert(write);
        self.owed.insert(write);
    }

    pub fn check_result(&mut self, trail: &Trail, view: &View) {
        let members = view.roster().members().map(|it| hash_of((it.id, it.is_learner, it.has_run())));
        let leases = view.leases().map(|(id, lease)| hash_of((id, lease.ttl_seconds())));
        let sum = members.chain(leases).fold(0, u64::wrapping_add);
        let result = hash_of((view.revision(), view.alarms().any(AlarmKind::CORRUPT), sum));
        let first = *self.results.entry(trail.at(view.applied())).or_insert(result);
        require(Rule::OneResult, first == result, format_args!("entry {} has a second result", view.applied()));
    }
}

/// What has happened, to show that the checkers had something to check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Cases that were checked to their end.
    pub cases: u64,
    /// Acknowledged writes.
    pub writes: u64,
    /// Installed snapshots.
    pub snapshots: u64,
    /// Completed repairs.
    pub repairs: u64,
    /// Members that have joined under another id.
    pub rejoins: u64,
    /// Connections that were refused for their summaries.
    pub refusals: u64,
    /// Unconfirmed histories that were stopped.
    pub stops: u64,
    /// Members that a resize has removed.
    pub removals: u64,
    /// Starts that have waited, and then opened their data.
    pub completed_waits: u64,
    /// Starts that have exited at the end of their grace.
    pub abandoned_waits: u64,
}

impl Counts {
    /// Adds the counts of other cases.
    pub fn add(&mut self, other: Counts) {
        self.cases += other.cases;
        self.writes += other.writes;
        self.snapshots += other.snapshots;
        self.repairs += other.repairs;
        self.rejoins += other.rejoins;
        self.refusals += other.refusals;
        self.stops += other.stops;
        self.removals += other.removals;
        self.completed_waits += other.completed_waits;
        self.abandoned_waits += other.abandoned_waits;
    }
}
