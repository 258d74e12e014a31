//! Linearizable reads: many reads share one round of heartbeats.
//!
//! A round's number is never reused: not by a retry, after a restart or by another member. A delayed response can
//! therefore only confirm its own round (etcd #20418). A read is ready when this member has applied the round's index.

use super::Rejection;
use crate::ids::{IdGenerator, Index, ReadId};
use bytes::Bytes;
use raft::Raft;
use std::collections::BTreeMap;

/// The maximum number of concurrent rounds.
const ROUNDS_MAX: usize = 4;

/// A pending read.
#[derive(Clone, Copy, Debug)]
struct Waiting {
    id: ReadId,
    /// The tick at which the read arrived.
    since: u64,
    /// The read only confirms that this member is the leader.
    as_leader: bool,
}

#[derive(Debug)]
pub(super) struct Reads {
    numbers: IdGenerator,
    retry_ticks: u32,
    waiting: Vec<Waiting>,
    /// Whether any pending read may need this member to be the leader.
    any_as_leader: bool,
    rounds: BTreeMap<u64, Round>,
    /// Index that must be applied → reads.
    confirmed: BTreeMap<Index, Vec<Waiting>>,
    pub failed: Vec<(ReadId, Rejection)>,
    /// Rounds that a leader change aborted.
    pub lost: u64,
}

#[derive(Debug)]
struct Round {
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
            rounds: BTreeMap::new(),
            confirmed: BTreeMap::new(),
            failed: Vec::new(),
            lost: 0,
        }
    }

    pub fn push(&mut self, id: ReadId, now_ticks: u64) {
        self.waiting.push(Waiting { id, since: now_ticks, as_leader: false });
    }

    /// Queues a read that needs this member to be the leader.
    pub fn push_as_leader(&mut self, id: ReadId, now_ticks: u64) {
        self.waiting.push(Waiting { id, since: now_ticks, as_leader: true });
        self.any_as_leader = true;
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
        self.rounds.values_mut().for_each(|round| reject(&mut round.reads));
    }

    /// Aborts overdue rounds, so that their reads join a round with a new number. Rejects the reads that have timed
    /// out.
    pub fn tick(&mut self, now_ticks: u64, hold_ticks: u32) {
        let retry = u64::from(self.retry_ticks);
        let late: Vec<u64> = self
            .rounds
            .iter()
            .filter(|(_, round)| now_ticks - round.started >= retry)
            .map(|(&number, _)| number)
            .collect();
        for number in late {
            let round = self.rounds.remove(&number).expect("it was found above");
            self.waiting.extend(round.reads);
        }
        let failed = &mut self.failed;
        self.waiting.retain(|&Waiting { id, since, .. }| {
            let keep = now_ticks - since <= u64::from(hold_ticks);
            if !keep {
                failed.push((id, Rejection::NoLeader));
            }
            keep
        });
        // Store may stall, for example on a full disk.
        self.confirmed.retain(|_, reads| {
            reads.retain(|&Waiting { id, since, .. }| {
                let keep = now_ticks - since <= u64::from(hold_ticks);
                if !keep {
                    failed.push((id, Rejection::NotApplied));
                }
                keep
            });
            !reads.is_empty()
        });
    }

    /// Starts a round for all queued reads. Without a leader they stay queued.
    pub fn start(&mut self, raft: &mut Raft, now_ticks: u64) {
        if self.waiting.is_empty() || self.rounds.len() >= ROUNDS_MAX || raft.leader_id() == 0 {
            return;
        }
        let number = self.numbers.next_id();
        if raft.read(Bytes::copy_from_slice(&number.to_be_bytes())).is_err() {
            return;
        }
        self.rounds.insert(number, Round { reads: std::mem::take(&mut self.waiting), started: now_ticks });
    }

    /// Completes a round. The reads that only confirm the leader move to `ready`; the others wait for `index`.
    pub fn confirmed(&mut self, context: &[u8], index: Index, ready: &mut Vec<ReadId>) {
        let Ok(bytes) = <[u8; 8]>::try_from(context) else { return };
        let Some(mut round) = self.rounds.remove(&u64::from_be_bytes(bytes)) else { return };
        ready.extend(round.reads.extract_if(.., |read| read.as_leader).map(|read| read.id));
        if !round.reads.is_empty() {
            self.confirmed.entry(index).or_default().extend(round.reads);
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
        for round in std::mem::take(&mut self.rounds).into_values() {
            self.lost += 1;
            self.waiting.extend(round.reads);
        }
    }
}
