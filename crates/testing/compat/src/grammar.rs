//! Generates a sequence of steps from a seed, independently of any response.
//!
//! The key space is small, so that requests often touch the same keys. Every field occasionally has an extreme value.

mod kv;
mod lease;
mod sweep;
mod txn;
mod watch;

use crate::lane::Lane;
use crate::request::{self, Request, Step};
use bytes::Bytes;
use fastrand::Rng;
use proto::etcdserverpb::{CompactionRequest, HashKvRequest};
use testkit::Release;

/// At most six keys: Go's sort in 3.5.1 is stable only up to that size (excluded: sort-ties).
const KEYS: [&[u8]; 6] = [b"a", b"aa", b"b\0", b"c/1", b"c/2", b"\xff"];
/// Range ends that are not keys.
const ENDS: [&[u8]; 6] = [b"", b"\0", b"b0", b"c0", b"d\0", b"\xff\xff"];
/// Limit on consecutive reads.
const READS_MAX: usize = 30;
/// A mixed cluster is checked and disrupted after this many steps.
const DISRUPT_INTERVAL: usize = 250;

/// The request generator of one seed.
pub struct Grammar {
    lane: Lane,
    rng: Rng,
    swept: usize,
}

/// The sequence of a lane.
pub fn sequence(lane: Lane) -> Vec<Step> {
    Grammar::new(lane).generate()
}

impl Grammar {
    fn new(lane: Lane) -> Grammar {
        Grammar { lane, rng: Rng::with_seed(lane.seed), swept: sweep::first(lane.seed) }
    }

    fn generate(&mut self) -> Vec<Step> {
        let (lane, grammar) = (self.lane, self);
        let mut steps = Vec::with_capacity(lane.steps + READS_MAX);
        let mut disruptions = 0;
        while steps.len() < lane.steps {
            if lane.is_mixed() && steps.len() >= (disruptions + 1) * DISRUPT_INTERVAL {
                grammar.disrupt(disruptions, &mut steps);
                disruptions += 1;
            }
            if grammar.one_in(4) {
                for _ in 0..grammar.rng.usize(1..READS_MAX) {
                    let read = grammar.read();
                    grammar.send(read, &mut steps);
                }
            } else {
                let change = grammar.change();
                grammar.send(change, &mut steps);
            }
            if lane.limits.tight && grammar.one_in(200) {
                grammar.fragments(&mut steps);
            }
        }
        steps.push(Step::Restart);
        steps.push(Step::Send(0, Request::ReadWatches));
        steps.push(Step::CompareHashes);
        steps
    }

    fn send(&mut self, request: Request, steps: &mut Vec<Step>) {
        let member = self.rng.usize(0..3);
        steps.push(Step::Send(member, request));
    }

    /// Each member leads in turn. Every second time the leader is killed.
    fn disrupt(&mut self, number: usize, steps: &mut Vec<Step>) {
        steps.push(Step::Restart);
        steps.push(Step::CompareHashes);
        steps.push(Step::Lead(number % 3));
        if number % 2 == 1 {
            steps.push(Step::KillLeader);
        }
    }

    fn read(&mut self) -> Request {
        match self.rng.u32(0..100) {
            0..50 => Request::Range(self.sweep()),
            50..60 if self.lane.release == Release::V3_7 => Request::RangeStream(self.streamed_range()),
            50..70 => Request::Range(self.range_with_any_sort()),
            70..80 => Request::Txn(self.read_only_txn()),
            80..90 => Request::TimeToLive(self.time_to_live()),
            90..92 => Request::Leases,
            _ => Request::HashKv(self.hash_kv()),
        }
    }

    fn change(&mut self) -> Request {
        match self.rng.u32(0..1000) {
            0..350 => Request::Put(self.put()),
            350..450 => Request::Delete(self.delete()),
            450..750 => Request::Txn(self.txn()),
            750..800 => Request::Grant(self.grant()),
            800..805 => Request::GrantAndRevoke(self.short_grant()),
            805..860 => Request::Revoke(self.revoke()),
            860..890 => Request::KeepAlive(self.keep_alives()),
            890..910 => Request::Compact(self.compact()),
            910..970 => self.watch(),
            970..975 => Request::ReadWatches,
            975..980 => Request::Replay(self.replay()),
            _ => Request::Range(self.range()),
        }
    }

    fn compact(&mut self) -> CompactionRequest {
        let revision = match self.rng.u32(0..10) {
            0..4 => request::current(-self.rng.i64(0..40)),
            4..7 => request::compacted(self.rng.i64(-2..15)),
            _ => self.revision(),
        };
        CompactionRequest { revision, physical: self.rng.bool() }
    }

    fn hash_kv(&mut self) -> HashKvRequest {
        HashKvRequest { revision: self.revision() }
    }

    fn one_in(&mut self, times: u32) -> bool {
        self.rng.u32(0..times) == 0
    }

    /// A key, occasionally empty.
    fn key(&mut self) -> Bytes {
        if self.one_in(60) {
            return Bytes::new();
        }
        Bytes::from_static(KEYS[self.rng.usize(0..KEYS.len())])
    }

    /// A range end: empty for a single key, or a key, or one of [`ENDS`].
    fn end(&mut self) -> Bytes {
        match self.rng.u32(0..10) {
            0..3 => Bytes::new(),
            3..6 => Bytes::from_static(KEYS[self.rng.usize(0..KEYS.len())]),
            _ => Bytes::from_static(ENDS[self.rng.usize(0..ENDS.len())]),
        }
    }

    fn value(&mut self) -> Bytes {
        const VALUES: [&[u8]; 6] = [b"", b"1", b"2", b"10", b"x", b"\0\xff"];
        if self.one_in(40) {
            return Bytes::from(vec![b'v'; self.rng.usize(100..3000)]);
        }
        if self.lane.limits.tight && self.one_in(60) {
            // Just below the request limit, just above it, and above the gRPC message limit.
            let limit = self.lane.limits.request_bytes;
            let sizes = [limit - 200, limit + 1, limit + (512 << 10) + 1_000];
            return Bytes::from(vec![b'V'; sizes[self.rng.usize(0..sizes.len())]]);
        }
        Bytes::from_static(VALUES[self.rng.usize(0..VALUES.len())])
    }

    /// A revision to read at: current, past, near the compacted one, future, or extreme.
    fn revision(&mut self) -> i64 {
        match self.rng.u32(0..20) {
            0..8 => 0,
            8..13 => request::current(-self.rng.i64(0..30)),
            13..16 => request::compacted(self.rng.i64(-2..4)),
            16 => request::current(self.rng.i64(1..4)),
            17 => self.rng.i64(1..10),
            _ => self.extreme(),
        }
    }

    fn extreme(&mut self) -> i64 {
        const EXTREME: [i64; 6] = [-1, -7, i64::MIN, i64::MAX, i64::MAX - 1, i64::MIN + 1];
        EXTREME[self.rng.usize(0..EXTREME.len())]
    }

    /// A value of an enum with `known` variants, occasionally out of range.
    fn number(&mut self, known: i32) -> i32 {
        if self.one_in(50) {
            return [known, known + 1, -1, i32::MAX, i32::MIN][self.rng.usize(0..5)];
        }
        self.rng.i32(0..known)
    }
}

/// The simplest read.
fn simple_range() -> proto::etcdserverpb::RangeRequest {
    proto::etcdserverpb::RangeRequest { key: Bytes::from_static(KEYS[0]), ..Default::default() }
}
