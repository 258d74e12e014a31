//! A digest of all keys at each recent revision, for clusters that show no lineage.
//!
//! A timeline keeps its last state until a later archiver shows that its cluster has had that state. The cluster's hash
//! often cannot show it: etcd 3.5 has none that can be compared, a killed archiver has recorded none, and each compaction
//! changes it. Each chunk therefore has a digest of its state, which the next archiver computes from its own snapshot.

use std::collections::VecDeque;

use foldhash::HashMap;
use store::reply::key_value::KeyValueRef;
use twox_hash::XxHash3_64;

use crate::messages::Fingerprint;

/// The most revisions whose digest is remembered. Each takes 16 bytes.
const REVISIONS_MAX: usize = 1 << 19;

/// A put or a deletion, reduced to hashes.
#[derive(Clone, Copy)]
pub struct Update {
    revision: i64,
    key: u64,
    /// `None` for a deletion.
    entry: Option<u64>,
}

impl Update {
    pub fn new(revision: i64, is_deletion: bool, kv: &KeyValueRef<'_>) -> Update {
        let mut entry = Fingerprint { changes: 0, hash: revision.cast_unsigned() };
        entry.add(is_deletion, kv);
        Update { revision, key: XxHash3_64::oneshot(kv.key), entry: (!is_deletion).then_some(entry.hash) }
    }
}

/// The digests of consecutive states. A digest is the sum of the hashes of all entries.
#[derive(Default)]
pub struct States {
    entries: HashMap<u64, u64>,
    sum: u64,
    /// The revisions with changes, and their digests.
    recent: VecDeque<(i64, u64)>,
    /// Before this revision, compaction has left only a part of each state.
    oldest: i64,
    newest: i64,
}

impl States {
    /// For the rows of a snapshot that has all states from `oldest` on.
    pub fn new(oldest: i64) -> States {
        States { oldest, newest: oldest, recent: VecDeque::from([(0, 0)]), ..States::default() }
    }

    /// Updates must come in the order of their revisions.
    pub fn apply(&mut self, Update { revision, key, entry }: Update) {
        let replaced = match entry {
            Some(entry) => self.entries.insert(key, entry),
            None => self.entries.remove(&key),
        };
        self.sum = self.sum.wrapping_sub(replaced.unwrap_or(0)).wrapping_add(entry.unwrap_or(0));
        self.newest = self.newest.max(revision);

        self.recent.pop_back_if(|(last, _)| *last == revision);
        if self.recent.len() == REVISIONS_MAX {
            self.recent.pop_front();
        }
        self.recent.push_back((revision, self.sum));
    }

    fn at(&self, revision: i64) -> Option<u64> {
        if !(self.oldest..=self.newest).contains(&revision) {
            return None;
        }

        let later = self.recent.partition_point(|(changed, _)| *changed <= revision);
        Some(self.recent[later.checked_sub(1)?].1)
    }
}

/// What a timeline knows about the states of its cluster.
#[derive(Default)]
pub enum Digests {
    /// The cluster shows a lineage, which proves more and needs no memory for each key.
    #[default]
    Unneeded,
    /// The changes that have arrived while the first snapshot is on its way.
    Waiting(Vec<Update>),
    Known(States),
}

impl Digests {
    pub fn is_waiting(&self) -> bool {
        matches!(self, Digests::Waiting(_))
    }

    pub fn add(&mut self, is_deletion: bool, kv: &KeyValueRef<'_>) {
        match self {
            Digests::Unneeded => {}
            Digests::Waiting(changes) => changes.push(Update::new(kv.mod_revision, is_deletion, kv)),
            Digests::Known(states) => states.apply(Update::new(kv.mod_revision, is_deletion, kv)),
        }
    }

    /// Forgets the waiting changes that a snapshot of at least this revision will have.
    pub fn expect_snapshot(&mut self, revision: i64) {
        if let Digests::Waiting(changes) = self {
            changes.retain(|change| change.revision > revision);
        }
    }

    /// Continues the `states` of the first snapshot, which has this revision.
    pub fn learn(&mut self, mut states: States, revision: i64) {
        let Digests::Waiting(changes) = self else { return };

        states.newest = revision;
        for change in changes.iter().filter(|change| change.revision > revision) {
            states.apply(*change);
        }
        *self = Digests::Known(states);
    }

    /// The digest of the state at a revision, if it is known.
    pub fn at(&self, revision: i64) -> Option<u64> {
        if let Digests::Known(states) = self { states.at(revision) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A revision, a key, and a value or a deletion.
    type Write = (i64, &'static str, Option<&'static str>);

    const WRITES: [Write; 6] = [
        (2, "a", Some("1")),
        (3, "b", Some("1")),
        (4, "a", Some("2")),
        (4, "b", None),
        (5, "c", Some("1")),
        (6, "a", None),
    ];

    fn fields(&(mod_revision, key, value): &Write) -> KeyValueRef<'static> {
        let value = value.unwrap_or_default().as_bytes();
        KeyValueRef { key: key.as_bytes(), value, mod_revision, ..KeyValueRef::default() }
    }

    /// An archiver whose watch has delivered `events` before a snapshot with these `rows`.
    fn digests(oldest: i64, rows: &[Write], events: &[Write]) -> Digests {
        let mut digests = Digests::Waiting(Vec::new());
        for event in events {
            digests.add(event.2.is_none(), &fields(event));
        }

        let mut states = States::new(oldest);
        for row in rows {
            states.apply(Update::new(row.0, row.2.is_none(), &fields(row)));
        }
        digests.learn(states, rows.last().map_or(oldest, |row| row.0));
        digests
    }

    #[test]
    fn a_state_has_the_same_digest_from_a_watch_and_from_a_compacted_snapshot() {
        let watched = digests(1, &WRITES[..2], &WRITES[1..]);
        let compacted = digests(4, &[WRITES[2], WRITES[4], WRITES[5]], &[]);

        for revision in 4..=6 {
            assert_eq!(watched.at(revision).unwrap(), compacted.at(revision).unwrap());
            assert_ne!(watched.at(revision), watched.at(revision - 1));
        }
        assert_eq!([compacted.at(3), compacted.at(7)], [None; 2]);
    }

    #[test]
    fn an_earlier_difference_counts_while_its_key_exists() {
        let mut other = WRITES;
        other[1].2 = Some("other");

        let [one, other] = [WRITES, other].map(|writes| digests(1, &writes, &[]));
        assert_eq!([2, 3, 4].map(|revision| one.at(revision) == other.at(revision)), [true, false, true]);
    }

    #[test]
    fn only_the_recent_revisions_are_remembered() {
        let mut digests = digests(1, &[], &[]);
        let last = REVISIONS_MAX as i64 + 2;
        for revision in 2..=last {
            digests.add(false, &fields(&(revision, "a", Some("1"))));
        }
        assert_eq!([2, 3, last].map(|revision| digests.at(revision).is_some()), [false, true, true]);
    }
}
