//! Tracks the proposals that raft has accepted until their outcome is certain.
//!
//! Each proposal is bound to a term: only the leader of that term appends it, and no other member relays it
//! ([`raft::Raft::binding_term`]). Terms never decrease along a log. Once this member has applied an entry of a later
//! term, the proposal is therefore either applied or never will be. In the second case it can be retried under the same
//! id.
//!
//! Store responds before it reports its applied index, so an applied proposal no longer has a waiter. This module keeps
//! only ids; reporting an id without a waiter is harmless.

use crate::ids::{Index, RequestId, Term};
use std::collections::VecDeque;

/// Proposals of the same term and tick.
#[derive(Debug)]
struct Batch {
    term: Term,
    tick: u64,
    /// The index of the last proposal. `Index::MAX` on a follower, where it is unknown.
    last: Index,
    ids: Vec<RequestId>,
}

/// The ids of the proposals in flight.
#[derive(Debug, Default)]
pub(super) struct Sent {
    /// Oldest first, so terms never decrease.
    batches: VecDeque<Batch>,
    /// The term of the last entry that was given to Store.
    dispatched_term: Term,
    /// The first entries of terms which Store has not reported yet.
    first_of_term: VecDeque<(Index, Term)>,
    /// The term of the last entry that Store has reported.
    applied_term: Term,
}

impl Sent {
    /// Records proposals that raft accepted. `last` is the index of the last one, if this member appended them.
    pub fn record(&mut self, term: Term, tick: u64, last: Option<Index>, ids: impl Iterator<Item = RequestId>) {
        let last = last.unwrap_or(Index::MAX);
        match self.batches.back_mut() {
            Some(batch) if (batch.term, batch.tick) == (term, tick) => {
                batch.last = batch.last.max(last);
                batch.ids.extend(ids);
            }
            _ => self.batches.push_back(Batch { term, tick, last, ids: ids.collect() }),
        }
    }

    /// Drops the proposals that have timed out.
    pub fn expire(&mut self, now_ticks: u64, hold_ticks: u32) {
        while self.batches.pop_front_if(|batch| now_ticks - batch.tick > u64::from(hold_ticks)).is_some() {}
    }

    /// Records that an entry was passed to Store.
    pub fn dispatched(&mut self, index: Index, term: Term) {
        if term > self.dispatched_term {
            self.dispatched_term = term;
            self.first_of_term.push_back((index, term));
        }
    }

    /// Records a snapshot that ends in `term`. It may contain proposals up to that term, so these are never retried.
    pub fn replaced(&mut self, term: Term) {
        self.dispatched_term = self.dispatched_term.max(term);
        self.applied_term = self.dispatched_term;
        self.first_of_term.clear();
        while self.batches.pop_front_if(|batch| batch.term <= term).is_some() {}
    }

    /// Whether some proposals can be retried as soon as Store reports its applied index.
    pub fn wait_for_applied(&self) -> bool {
        let oldest = self.batches.front().map(|batch| batch.term);
        self.first_of_term.back().is_some_and(|(_, term)| oldest.is_some_and(|oldest| oldest < *term))
    }

    /// Records Store's applied index. Collects the ids of proposals that can no longer be applied, which may include
    /// applied ones.
    pub fn applied(&mut self, applied: Index, superseded: &mut Vec<RequestId>) {
        while let Some((_, term)) = self.first_of_term.pop_front_if(|(index, _)| *index <= applied) {
            self.applied_term = term;
            while let Some(batch) = self.batches.pop_front_if(|batch| batch.term < term) {
                superseded.extend(batch.ids);
            }
        }
        // The term must match: another leader may have kept entries of an earlier term at these indexes.
        let term = self.applied_term;
        while self.batches.pop_front_if(|batch| batch.last <= applied && batch.term == term).is_some() {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn superseded(sent: &mut Sent, applied: u64) -> Vec<RequestId> {
        let mut ids = Vec::new();
        sent.applied(Index(applied), &mut ids);
        ids
    }

    #[test]
    fn only_an_applied_entry_of_a_later_term_supersedes() {
        let mut sent = Sent::default();
        sent.dispatched(Index(10), Term(3));
        sent.record(Term(3), 1, None, [1, 2].into_iter());
        sent.record(Term(3), 1, None, [3].into_iter());
        assert_eq!(superseded(&mut sent, 10), [0; 0], "an entry of the same term proves nothing");
        sent.record(Term(4), 2, None, [4].into_iter());
        assert!(!sent.wait_for_applied());
        sent.dispatched(Index(11), Term(4));
        sent.dispatched(Index(12), Term(4));
        assert!(sent.wait_for_applied());
        assert_eq!(superseded(&mut sent, 10), [0; 0], "the entry of the later term is not applied yet");
        assert_eq!(superseded(&mut sent, 11), [1, 2, 3]);
        assert!(!sent.wait_for_applied());
        sent.dispatched(Index(13), Term(6));
        assert_eq!(superseded(&mut sent, 13), [4]);
    }

    #[test]
    fn proposals_that_a_snapshot_may_contain_are_not_retried() {
        let mut sent = Sent::default();
        sent.record(Term(3), 1, None, [1].into_iter());
        sent.record(Term(5), 2, None, [2].into_iter());
        sent.replaced(Term(4));
        sent.dispatched(Index(21), Term(6));
        assert_eq!(superseded(&mut sent, 21), [2]);
    }

    #[test]
    fn entries_of_an_earlier_term_finish_nothing() {
        let mut sent = Sent::default();
        sent.dispatched(Index(10), Term(4));
        // Appended here, as the leader of term 5. The next leader has entries of term 4 there.
        sent.record(Term(5), 1, Some(Index(12)), [1].into_iter());
        assert_eq!(superseded(&mut sent, 13), [0; 0]);
        sent.dispatched(Index(14), Term(6));
        assert_eq!(superseded(&mut sent, 14), [1]);
    }

    #[test]
    fn finished_proposals_are_dropped() {
        let mut sent = Sent::default();
        // Appended here, as the leader: their indexes are known.
        sent.record(Term(3), 1, Some(Index(11)), [1].into_iter());
        sent.record(Term(3), 2, Some(Index(12)), [2].into_iter());
        sent.dispatched(Index(10), Term(3));
        assert_eq!(superseded(&mut sent, 11), [0; 0]);
        assert_eq!(sent.batches.len(), 1);
        // A forwarded proposal times out.
        sent.record(Term(3), 3, None, [3].into_iter());
        sent.expire(13, 10);
        assert_eq!(sent.batches.len(), 1);
        sent.expire(14, 10);
        assert!(sent.batches.is_empty());
    }
}
