//! The hash chain: two hashes that cover all replicated state, updated after every entry.
//!
//! ```text
//!   keys   the sum of a hash of every key change ever made; compaction does not affect it
//!   rest   a hash of the current leases, roster, alarms, users, roles, revision and compacted revision
//! ```
//!
//! Both depend only on the applied entries, not on batching, sweeps or the member. Two members can therefore compare
//! their state at the same entry. The hash of a change includes its main and sub revision, so the order of summation
//! does not matter. The sum is modulo 2^64. This lets a sweep record the sum of the records that it drops from a
//! segment, and lets replay recompute the total from the records. A value that was altered on disk changes the sum even
//! if its checksums are valid.
//!
//! A store installed from an etcd snapshot, which has no chain, has not seen every change. Its sum has a different
//! `base`, and only chains with equal bases are compared. [`Chain::adopt`] switches to a peer's lower base at an entry
//! where `rest` is equal.
//!
//! This module never decides which member is correct.

use std::fmt;

use bytes::{Buf, BufMut, BytesMut};
use twox_hash::XxHash3_64;

use crate::alarm::Alarms;
use crate::ids::{Index, LeaseId};
use crate::revision::Revision;
use crate::revlog::item::{key_only, stored};
use crate::revlog::roster_item::put_replicated;
use crate::roster::Roster;

/// The version of the hash functions. Chains of another version are neither compared nor read.
pub(crate) const VERSION: u8 = 1;

/// The base of a store that has seen every change.
pub const GENESIS: u64 = 0;

/// Row `n` samples the last two indexes that are multiples of 4^n. Members at different indexes thus have a sample in
/// common that is no older than four times their distance.
const ROWS: usize = 10;

/// All TTLs up to this value hash alike. Each member raises short TTLs to 1.5 times its own election timeout, which is
/// at most 50 s.
const HASHED_TTL_SECONDS_MIN: i64 = 75;

/// The two hashes of the replicated state after one entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Link {
    /// The hash of all key changes.
    pub keys: u64,
    /// The hash of all other state.
    pub rest: u64,
}

/// The chain of a store.
#[derive(Clone, Debug)]
pub(crate) struct Chain {
    /// Identifies the starting point of the sum.
    pub(crate) base: u64,
    /// The part of `keys` that is in no segment: changes missing from a snapshot, or the difference to an adopted base.
    pub(crate) offset: u64,
    pub(crate) keys: u64,
    roster: u64,
    alarms: u64,
    samples: [[(Index, Link); 2]; ROWS],
    /// Whether `base` and `offset` still have to be written to the log.
    pub(crate) unwritten: bool,
}

/// The samples of its chain that a member sends to its peers.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Report {
    /// Only reports with the same base are comparable.
    pub base: u64,
    /// Entries and the links after them, the newest first.
    pub links: Vec<(Index, Link)>,
}

/// The chain state sent with a snapshot between Quorate members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SnapshotChain {
    /// Identifies the starting point of the sum.
    pub(crate) base: u64,
    /// The sum of the changes that compaction has removed from the snapshot.
    pub(crate) dropped: u64,
    /// The link at the snapshot, which the receiver must reproduce.
    pub(crate) link: Link,
}

impl Default for Chain {
    fn default() -> Chain {
        Chain {
            base: GENESIS,
            offset: 0,
            keys: 0,
            roster: 0,
            alarms: 0,
            samples: [[(Index(0), Link::default()); 2]; ROWS],
            unwritten: false,
        }
    }
}

impl Chain {
    /// The chain of a state whose keys have this sum, offset included.
    pub(crate) fn of(roster: &Roster, alarms: &Alarms, base: u64, offset: u64, keys: u64) -> Chain {
        let mut chain = Chain { base, offset, keys, ..Chain::default() };
        chain.set_roster(roster);
        chain.set_alarms(alarms);
        chain
    }

    /// The base of a store whose earliest changes were never hashed. It is equal for all stores that start with the
    /// same keys at the same entry.
    pub(crate) fn foreign_base(index: Index, keys: u64) -> u64 {
        mix(mix(keys, index.0), u64::from(VERSION)).max(GENESIS + 1)
    }

    pub(crate) fn set_roster(&mut self, now: &Roster) {
        let mut encoded = BytesMut::new();
        put_replicated(&mut encoded, now);
        self.roster = XxHash3_64::oneshot(&encoded);
    }

    pub(crate) fn set_alarms(&mut self, now: &Alarms) {
        self.alarms = alarms(now);
    }

    /// The current link. `leases` is the sum of [`lease`] over all leases, and `auth` the hash of users and roles.
    pub(crate) fn link(&self, leases: u64, auth: u64, revision: i64, compacted: i64) -> Link {
        let small = leases ^ auth ^ self.roster.rotate_left(21) ^ self.alarms.rotate_left(42);
        Link { keys: self.keys, rest: mix(mix(small, revision as u64), compacted as u64) }
    }

    /// Adds the link after an entry to the samples.
    pub(crate) fn sample(&mut self, index: Index, link: Link) {
        if index == Index(0) {
            return; // Nothing was applied, and there is nothing to compare.
        }
        let row = (index.0.trailing_zeros() as usize / 2).min(ROWS - 1);
        for [newest, before] in &mut self.samples[..=row] {
            *before = *newest;
            *newest = (index, link);
        }
    }

    /// The samples, to be sent to peers.
    pub(crate) fn report(&self) -> Report {
        let mut links: Vec<(Index, Link)> =
            self.samples.iter().flatten().copied().filter(|(at, _)| *at > Index(0)).collect();
        links.sort_unstable_by_key(|(at, _)| std::cmp::Reverse(*at));
        links.dedup_by_key(|(at, _)| *at);
        Report { base: self.base, links }
    }

    /// Switches to a peer's base, given the peer's link after `index`. Returns false and changes nothing if there is no
    /// local sample for `index`, or if `rest` differs.
    pub(crate) fn adopt(&mut self, base: u64, index: Index, remote: Link) -> bool {
        let known = self.samples.iter().flatten().find(|(at, _)| *at == index && index > Index(0));
        let Some((_, local)) = known.copied().filter(|(_, local)| local.rest == remote.rest) else { return false };
        let difference = remote.keys.wrapping_sub(local.keys);
        for (_, link) in self.samples.iter_mut().flatten() {
            link.keys = link.keys.wrapping_add(difference);
        }
        self.keys = self.keys.wrapping_add(difference);
        self.offset = self.offset.wrapping_add(difference);
        self.base = base;
        self.unwritten = true;
        true
    }
}

/// The hash of a key change. `kv` is its encoded KeyValue; for a deletion, with or without the revision.
pub(crate) fn change(tombstone: bool, revision: Revision, kv: &[u8]) -> u64 {
    let kv = if tombstone { key_only(kv) } else { stored(kv) };
    let position = (revision.main as u64) ^ u64::from(revision.sub) << 40 ^ u64::from(tombstone) << 63;
    mix(XxHash3_64::oneshot(kv), position)
}

/// The hash of a lease.
pub(crate) fn lease(id: LeaseId, ttl_seconds: i64, remaining_seconds: i64) -> u64 {
    let ttl_seconds = ttl_seconds.max(HASHED_TTL_SECONDS_MIN);
    mix(mix(id as u64, ttl_seconds as u64), remaining_seconds as u64)
}

/// The hash of the active alarms.
pub(crate) fn alarms(active: &Alarms) -> u64 {
    active.iter().fold(0, |sum, alarm| sum.wrapping_add(mix(alarm.member.0, alarm.kind.0 as u64)))
}

/// Mixes two numbers into one hash, with xxHash's finalizer.
fn mix(one: u64, other: u64) -> u64 {
    let mut mixed = (one ^ 0x9e37_79b9_7f4a_7c15).wrapping_mul(0xc2b2_ae3d_27d4_eb4f) ^ other.rotate_left(31);
    mixed = (mixed ^ mixed >> 33).wrapping_mul(0xff51_afd7_ed55_8ccd);
    mixed = (mixed ^ mixed >> 29).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    mixed ^ mixed >> 32
}

impl Report {
    /// The wire format: version, base, then index, keys and rest of each link. Little endian.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(9 + self.links.len() * LINK_BYTES);
        out.put_u8(VERSION);
        out.put_u64_le(self.base);
        for (index, link) in &self.links {
            out.put_u64_le(index.0);
            out.put_u64_le(link.keys);
            out.put_u64_le(link.rest);
        }
        out
    }

    /// The inverse of [`Report::encode`]. `None` for another version or malformed input.
    pub fn decode(mut bytes: &[u8]) -> Option<Report> {
        if bytes.len() < 9 || bytes.get_u8() != VERSION || !(bytes.len() - 8).is_multiple_of(LINK_BYTES) {
            return None;
        }
        let base = bytes.get_u64_le();
        let mut links = Vec::with_capacity((bytes.len() / LINK_BYTES).min(2 * ROWS));
        while bytes.has_remaining() && links.len() < 2 * ROWS {
            links.push((Index(bytes.get_u64_le()), Link { keys: bytes.get_u64_le(), rest: bytes.get_u64_le() }));
        }
        Some(Report { base, links })
    }

    /// The link after an entry, if it was sampled.
    pub fn at(&self, index: Index) -> Option<Link> {
        self.links.iter().find(|(at, _)| *at == index).map(|(_, link)| *link)
    }
}

/// The encoded size of a link with its index.
const LINK_BYTES: usize = 24;

impl fmt::Debug for Report {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "chain of base {:x}", self.base)?;
        match self.links.first() {
            Some((index, link)) => write!(formatter, ", at {index} keys {:016x} rest {:016x}", link.keys, link.rest),
            None => write!(formatter, ", nothing yet"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_at_different_indexes_share_a_sample() {
        for (behind, ahead) in [(1, 1), (70, 90), (5_000, 5_900), (90_000, 150_000), (1_000_003, 1_100_000)] {
            let upto = |last: u64| {
                let mut chain = Chain::default();
                (1..=last).for_each(|index| chain.sample(Index(index), Link { keys: index, rest: 0 }));
                chain.report()
            };
            let (one, other) = (upto(behind), upto(ahead));
            let common = one.links.iter().find(|(at, _)| other.at(*at).is_some());
            let (at, link) = common.unwrap_or_else(|| panic!("{behind} and {ahead} have nothing in common"));
            assert_eq!(other.at(*at), Some(*link));
            assert!(Index(behind) - *at <= 4 * (ahead - behind), "{behind} and {ahead}: {at}");
        }
    }

    #[test]
    fn a_report_round_trips_and_invalid_ones_are_rejected() {
        let mut chain = Chain { base: 7, ..Chain::default() };
        (1..500).for_each(|index| chain.sample(Index(index), Link { keys: !index, rest: index }));
        let report = chain.report();
        assert_eq!(Report::decode(&report.encode()), Some(report.clone()));
        assert_eq!(Report::decode(&[]), None);
        assert_eq!(Report::decode(&report.encode()[..20]), None);
        let mut newer = report.encode();
        newer[0] += 1;
        assert_eq!(Report::decode(&newer), None);
    }

    #[test]
    fn another_base_is_adopted_if_rest_is_equal() {
        let mut chain = Chain { base: 9, keys: 50, ..Chain::default() };
        chain.sample(Index(4), Link { keys: 40, rest: 1 });
        chain.sample(Index(5), Link { keys: 50, rest: 2 });
        assert!(!chain.adopt(GENESIS, Index(5), Link { keys: 1_050, rest: 3 }), "rest differs");
        assert!(!chain.adopt(GENESIS, Index(3), Link { keys: 1_050, rest: 2 }), "not sampled");
        assert!(chain.adopt(GENESIS, Index(4), Link { keys: 1_040, rest: 1 }));
        assert_eq!((chain.base, chain.keys, chain.offset), (GENESIS, 1_050, 1_000));
        assert!(chain.adopt(GENESIS, Index(5), Link { keys: 1_050, rest: 2 }), "adopting twice changes nothing");
        assert_eq!((chain.keys, chain.offset), (1_050, 1_000));
    }

    #[test]
    fn similar_changes_have_different_hashes() {
        let at = |main, sub| Revision { main, sub };
        let all = [
            change(false, at(2, 0), b"\x0a\x01k"),
            change(false, at(3, 0), b"\x0a\x01k"),
            change(false, at(2, 1), b"\x0a\x01k"),
            change(true, at(2, 0), b"\x0a\x01k"),
            change(false, at(2, 0), b"\x0a\x01l"),
        ];
        for (one, hash) in all.iter().enumerate() {
            assert!(all.iter().skip(one + 1).all(|other| other != hash), "{one}");
        }
        // The log stores a deletion with its revision, an image without. Both hash alike.
        assert_eq!(change(true, at(2, 0), b"\x0a\x01k\x18\x02"), change(true, at(2, 0), b"\x0a\x01k"));
    }
}
