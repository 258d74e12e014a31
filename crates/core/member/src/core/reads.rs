//! Linearizable reads: many reads share one round (Raft's ReadIndex).
//!
//! A round's number is never reused: not by a retry, after a restart or by another member. A delayed response can
//! therefore only confirm reads that arrived before its round began (etcd #20418). It does confirm those, because on a
//! slow network every response is late. A read is ready when this member has applied the round's index.

use super::Rejection;
use crate::ids::{IdGenerator, Index, MemberId, ReadId};
use bytes::Bytes;
use raft::{Forwarder, Raft};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// This many concurrent rounds begin at once. Further reads gather, because a round costs more than a read.
const EAGER_ROUNDS_MAX: usize = 4;
/// Reads gather after the newest round for at most this long for each round in flight. Between distant members, waiting
/// for the end of a round would cost a second round trip.
const DELAY_PER_ROUND: Duration = Duration::from_micros(125);
/// The maximum number of concurrent rounds, without the overdue ones. They must not fill the queue of a peer.
const ROUNDS_MAX: usize = 32;

/// A pending read.
#[derive(Clone, Copy, Debug)]
struct Waiting {
    id: ReadId,
    /// The tick at which the read arrived.
    since: u64,
    /// The read only confirms that this member is the leader.
    as_leader: bool,
    /// The follower through which such a read has come.
    forwarder: Option<Forwarder>,
}

#[derive(Debug)]
pub(super) struct Reads {
    numbers: IdGenerator,
    retry_ticks: u32,
    waiting: Vec<Waiting>,
    /// Whether any pending read may need this member to be the leader.
    any_as_leader: bool,
    /// Oldest first.
    rounds: VecDeque<Round>,
    /// The time at which the newest round began.
    last_start: Duration,
    /// While reads gather, the time at which their round begins.
    pub deadline: Option<Duration>,
    /// Index that must be applied → reads.
    confirmed: BTreeMap<Index, Vec<Waiting>>,
    pub failed: Vec<(ReadId, Rejection)>,
    /// Rounds that a leader change aborted.
    pub lost: u64,
}

#[derive(Debug)]
struct Round {
    number: u64,
    /// The reads that arrived since the previous round.
    reads: Vec<Waiting>,
    started: u64,
}

impl Reads {
    pub fn new(numbers: IdGenerator, retry_ticks: u32) -> Reads {
        Reads {
            numbers,
            retry_ticks,
            waiting: Vec::new(),
            any_as_leader: false,
            rounds: VecDeque::new(),
            last_start: Duration::ZERO,
            deadline: None,
            confirmed: BTreeMap::new(),
            failed: Vec::new(),
            lost: 0,
        }
    }

    pub fn push(&mut self, id: ReadId, now_ticks: u64) {
        self.waiting.push(Waiting { id, since: now_ticks, as_leader: false, forwarder: None });
    }

    /// Queues a read that needs this member to be the leader.
    pub fn push_as_leader(&mut self, id: ReadId, forwarder: Option<Forwarder>, now_ticks: u64) {
        self.waiting.push(Waiting { id, since: now_ticks, as_leader: true, forwarder });
        self.any_as_leader = true;
    }

    /// Moves the queued reads that need no round to `ready`.
    pub fn confirm_forwarded(&mut self, raft: &Raft, ready: &mut Vec<ReadId>) {
        let is_confirmed = |read: &mut Waiting| read.forwarder.is_some_and(|it| raft.is_confirmed_by(it));
        ready.extend(self.waiting.extract_if(.., is_confirmed).map(|read| read.id));
    }

    /// Rejects the reads that need this member to be the leader, so that their clients retry at the new one.
    pub fn follow(&mut self) {
        if !std::mem::take(&mut self.any_as_leader) {
            return;
        }
        let failed = &mut self.failed;
        let mut reject = |reads: &mut Vec<Waiting>| {
            failed.extend(reads.extract_if(.., |read| read.as_leader).map(|read| (read.id, Rejection::NotLeader)));
        };
        reject(&mut self.waiting);
        self.rounds.iter_mut().for_each(|round| reject(&mut round.reads));
    }

    /// Rejects the reads that have timed out.
    pub fn tick(&mut self, now_ticks: u64, hold_ticks: u32) {
        let failed = &mut self.failed;
        let mut expire = |reads: &mut Vec<Waiting>, why| {
            let late = reads.extract_if(.., |read| now_ticks - read.since > u64::from(hold_ticks));
            failed.extend(late.map(|read| (read.id, why)));
        };
        self.rounds.iter_mut().for_each(|round| expire(&mut round.reads, Rejection::NoLeader));
        expire(&mut self.waiting, Rejection::NoLeader);
        while self.rounds.pop_front_if(|round| round.reads.is_empty()).is_some() {}
        // Store may stall, for example on a full disk.
        self.confirmed.retain(|_, reads| {
            expire(reads, Rejection::NotApplied);
            !reads.is_empty()
        });
    }

    /// Starts a round for all queued reads, or because the newest round is overdue. Without a leader they stay queued.
    pub fn start(&mut self, raft: &mut Raft, now_ticks: u64, now: Duration) {
        self.deadline = None;
        let is_old = |round: &Round| now_ticks - round.started >= u64::from(self.retry_ticks);
        let recent = self.rounds.len() - self.rounds.partition_point(is_old);
        let is_overdue = recent == 0 && !self.rounds.is_empty();
        if (self.waiting.is_empty() && !is_overdue) || recent >= ROUNDS_MAX || raft.leader_id() == MemberId::NONE {
            return;
        }

        let due = self.last_start + DELAY_PER_ROUND * recent as u32;
        if recent >= EAGER_ROUNDS_MAX && now < due {
            self.deadline = Some(due);
            return;
        }

        let number = self.numbers.next_id();
        if raft.read(Bytes::copy_from_slice(&number.to_be_bytes())).is_err() {
            return;
        }
        self.rounds.push_back(Round { number, reads: std::mem::take(&mut self.waiting), started: now_ticks });
        self.last_start = now;
    }

    /// Completes a round and all earlier ones. Reads that only confirm the leader move to `ready`; others wait for `index`.
    pub fn confirmed(&mut self, context: &[u8], index: Index, ready: &mut Vec<ReadId>) {
        let Ok(bytes) = <[u8; 8]>::try_from(context) else { return };
        let Some(at) = self.rounds.iter().position(|round| round.number == u64::from_be_bytes(bytes)) else { return };
        for mut round in self.rounds.drain(..=at) {
            ready.extend(round.reads.extract_if(.., |read| read.as_leader).map(|read| read.id));
            if !round.reads.is_empty() {
                self.confirmed.entry(index).or_default().extend(round.reads);
            }
        }
    }

    /// Whether some reads wait only for Store.
    pub fn wait_for_applied(&self) -> bool {
        !self.confirmed.is_empty()
    }

    /// Moves the reads whose index is at most `applied` to `ready`.
    pub fn release(&mut self, applied: Index, ready: &mut Vec<ReadId>) {
        while let Some(first) = self.confirmed.first_entry() {
            if *first.key() > applied {
                break;
            }
            ready.extend(first.remove().into_iter().map(|read| read.id));
        }
    }

    /// The old leader may never confirm its rounds, so their reads join a new round.
    pub fn leader_changed(&mut self) {
        for round in self.rounds.drain(..).filter(|round| !round.reads.is_empty()) {
            self.lost += 1;
            self.waiting.extend(round.reads);
        }
    }
}
