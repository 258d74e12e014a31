//! Linearizable reads: confirms that this member was still the leader after a read was requested.
//!
//! Every read gets a position, counted from 1 within one leadership and never reused. A heartbeat carries the position
//! of the newest waiting read, and its response confirms all reads up to that position. Responses of other terms are
//! dropped earlier, and positions only grow within a term. A late response can therefore only confirm reads that were
//! requested before its heartbeat was sent. No clock is involved. The contexts of callers and other members are only
//! returned, never used as keys (etcd issue 20418).
//!
//! A leader that has committed nothing in its term does not know yet what is committed: its reads are held back until then.
//!
//! No heartbeat is needed if the leader and the member that asks are a quorum. That member discards an answer of an older
//! term, so an accepted one shows that neither had left the leader's term when the read began. A request has no term
//! and may be late, so it confirms no other read, and is no sign of life. `docs/decisions/043-one-round-trip.md` has
//! the argument.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;

use crate::voters::Voters;
use crate::{Index, MemberId, Term};

/// How many reads may wait at a leader; more are rejected.
pub const READS_WAITING_MAX: usize = 65_536;

/// How many contexts are remembered to catch a caller that uses one twice.
const CONTEXTS_REMEMBERED: usize = 256;

/// A read and the member that requested it.
#[derive(Clone, Hash, Debug)]
pub(crate) struct ReadRequest {
    pub(crate) from: MemberId,
    pub(crate) context: Bytes,
    /// That member's commit index, or zero if it runs etcd.
    pub(crate) commit: Index,
}

/// A follower that has forwarded a request to its leader outside of raft's messages.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Forwarder {
    /// The follower.
    pub id: MemberId,
    /// Its term at some moment after the request had reached it.
    pub term: Term,
}

/// The pending reads of a leader in one term.
#[derive(Clone, Hash, Debug, Default)]
pub(crate) struct Reads {
    /// Requested before the first commit of the term.
    held: Vec<ReadRequest>,
    /// Unconfirmed reads, each with the commit index at its start. The first has position `confirmed + 1`.
    waiting: VecDeque<(ReadRequest, Index)>,
    confirmed: u64,
    /// The highest position each member has confirmed.
    responses: BTreeMap<MemberId, u64>,
}

impl Reads {
    pub(crate) fn is_full(&self) -> bool {
        self.held.len() + self.waiting.len() >= READS_WAITING_MAX
    }

    pub(crate) fn hold(&mut self, request: ReadRequest) {
        self.held.push(request);
    }

    pub(crate) fn take_held(&mut self) -> Vec<ReadRequest> {
        std::mem::take(&mut self.held)
    }

    pub(crate) fn add(&mut self, request: ReadRequest, commit: Index) {
        self.waiting.push_back((request, commit));
    }

    fn newest(&self) -> u64 {
        self.confirmed + self.waiting.len() as u64
    }

    /// The context for heartbeats: eight bytes, little-endian as in etcd, or empty if no read is waiting.
    pub(crate) fn heartbeat_context(&self) -> Bytes {
        if self.waiting.is_empty() {
            return Bytes::new();
        }
        Bytes::copy_from_slice(&self.newest().to_le_bytes())
    }

    /// `from` has answered the heartbeat with this context, in this term.
    pub(crate) fn answered(&mut self, from: MemberId, context: &[u8]) {
        let Ok(bytes) = <[u8; 8]>::try_from(context) else {
            return;
        };
        let position = u64::from_le_bytes(bytes);
        if position > self.newest() {
            return; // No heartbeat carried this position.
        }
        let best = self.responses.entry(from).or_default();
        *best = position.max(*best);
    }

    /// The reads that a quorum has confirmed since the last call. The leader `id` counts as having confirmed all.
    pub(crate) fn confirm(&mut self, id: MemberId, voters: &Voters) -> Vec<(ReadRequest, Index)> {
        let newest = self.newest();
        let position = |member| match member == id {
            true => newest,
            false => self.responses.get(&member).copied().unwrap_or(0),
        };
        let Some(agreed) = voters.quorum_index(position) else {
            return Vec::new();
        };
        if agreed <= self.confirmed {
            return Vec::new();
        }
        let count = (agreed - self.confirmed) as usize;
        self.confirmed = agreed;
        self.waiting.drain(..count).collect()
    }
}

/// The most recent contexts, to detect reuse.
#[derive(Clone, Debug, Default)]
pub(crate) struct Contexts {
    order: VecDeque<Bytes>,
    known: BTreeSet<Bytes>,
}

impl Contexts {
    pub(crate) fn record(&mut self, context: &Bytes) {
        assert!(!context.is_empty(), "a read round needs a context");
        assert!(self.known.insert(context.clone()), "the context of a read round must never be used again");
        self.order.push_back(context.clone());
        if self.order.len() > CONTEXTS_REMEMBERED {
            let oldest = self.order.pop_front().expect("the queue is not empty");
            self.known.remove(&oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ConfState;

    fn voters() -> Voters {
        Voters::from_state(&ConfState { voters: [1, 2, 3].map(MemberId).to_vec(), ..ConfState::default() })
    }

    fn request(name: &'static str) -> ReadRequest {
        ReadRequest { from: MemberId(1), context: Bytes::from_static(name.as_bytes()), commit: Index(0) }
    }

    #[test]
    fn a_response_confirms_reads_requested_before_its_heartbeat() {
        let mut reads = Reads::default();
        assert!(reads.heartbeat_context().is_empty());
        reads.add(request("a"), Index(5));
        let early = reads.heartbeat_context();
        reads.add(request("b"), Index(6));
        let late = reads.heartbeat_context();
        reads.answered(MemberId(2), &early);
        let done = reads.confirm(MemberId(1), &voters());
        assert_eq!(done.len(), 1);
        assert_eq!((done[0].0.context.as_ref(), done[0].1), (b"a".as_slice(), Index(5)));
        reads.answered(MemberId(2), &early);
        assert!(reads.confirm(MemberId(1), &voters()).is_empty());
        reads.answered(MemberId(3), &late);
        assert_eq!(reads.confirm(MemberId(1), &voters()).len(), 1);
        assert!(reads.heartbeat_context().is_empty());
        // A duplicate response does not confirm a later read.
        reads.add(request("c"), Index(7));
        reads.answered(MemberId(2), &late);
        reads.answered(MemberId(3), &late);
        assert!(reads.confirm(MemberId(1), &voters()).is_empty());
    }

    #[test]
    fn unknown_contexts_are_ignored() {
        let mut reads = Reads::default();
        reads.add(request("a"), Index(5));
        reads.answered(MemberId(2), b"");
        reads.answered(MemberId(2), b"short");
        reads.answered(MemberId(2), &99u64.to_le_bytes());
        assert!(reads.confirm(MemberId(1), &voters()).is_empty());
    }

    #[test]
    #[should_panic(expected = "never be used again")]
    fn a_context_used_twice_is_noticed() {
        let mut contexts = Contexts::default();
        contexts.record(&Bytes::from_static(b"x"));
        contexts.record(&Bytes::from_static(b"x"));
    }

    #[test]
    fn the_number_of_remembered_contexts_is_bounded() {
        let mut contexts = Contexts::default();
        for number in 0..10 * CONTEXTS_REMEMBERED {
            contexts.record(&Bytes::from(number.to_le_bytes().to_vec()));
        }
        assert_eq!((contexts.order.len(), contexts.known.len()), (CONTEXTS_REMEMBERED, CONTEXTS_REMEMBERED));
    }
}
