//! Entries that have left the leader's memory, but stay in its Log for peers that catch up.
//!
//! ```text
//!   released │ retained: on disk, terms in memory │ tail: in memory
//! ```
//!
//! Without them, a peer whose snapshot takes longer than the tail lasts would get one snapshot after another. Retained
//! entries are applied, so they never change. The driver reads them on request ([`Fetch`]). It may also drop them at any
//! time to limit its disk use. The fetch then fails, and the peer gets a snapshot.

use std::collections::VecDeque;

use crate::progress::{Progress, Stream};
use crate::tail::batch;
use crate::{Entry, Index, MemberId, Term};

/// One fetch reads the entries for this many messages.
const FETCH_MESSAGES: usize = 8;

/// A request for compacted entries that a peer needs. Each must be answered with
/// [`Raft::fetched`](crate::Raft::fetched).
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Fetch {
    /// The peer.
    pub to: MemberId,
    /// The first entry.
    pub first: Index,
    /// The last entry that may be returned.
    pub last: Index,
    /// The term of all these entries.
    pub term: Term,
    /// No further entry is wanted once this size is reached.
    pub bytes_max: usize,
}

/// The terms of the retained positions. They end just before the first entry of the tail.
#[derive(Clone, Hash, Debug, Default)]
pub(crate) struct Retained {
    /// The first index and the term of each run of equal terms. The very first position has a term but no entry.
    runs: VecDeque<(Index, Term)>,
}

impl Retained {
    /// The position just before the first retained entry. `None` if nothing is retained.
    pub(crate) fn start(&self) -> Option<Index> {
        self.runs.front().map(|run| run.0)
    }

    /// The number of runs that begin at or before `index`.
    fn runs_up_to(&self, index: Index) -> usize {
        self.runs.partition_point(|run| run.0 <= index)
    }

    /// The term of a position before the tail, if it is retained.
    pub(crate) fn term(&self, index: Index) -> Option<Term> {
        Some(self.runs[self.runs_up_to(index).checked_sub(1)?].1)
    }

    /// The highest position at or below `index` whose term may be at most `term`.
    pub(crate) fn conflict_hint(&self, index: Index, term: Term) -> Index {
        let higher = self.runs.iter().find(|run| run.1 > term);
        higher.map_or(index, |run| index.min(run.0.saturating_sub(1)))
    }

    /// Adds a position at the end.
    pub(crate) fn push(&mut self, index: Index, term: Term) {
        if self.runs.back().is_none_or(|run| run.1 != term) {
            self.runs.push_back((index, term));
        }
    }

    /// Forgets the entries up to and including `index`.
    pub(crate) fn release(&mut self, index: Index) {
        self.runs.drain(..self.runs_up_to(index).saturating_sub(1));
        if let Some(first) = self.runs.front_mut() {
            first.0 = first.0.max(index);
        }
    }

    /// Returns the next message's entries for a peer whose next entry is retained. If they are not in memory, returns
    /// none and requests them. `end` is the last retained entry.
    pub(crate) fn batch(
        &self,
        (to, peer): (MemberId, &mut Progress),
        end: Index,
        message_bytes: usize,
        fetches: &mut Vec<Fetch>,
    ) -> Vec<Entry> {
        let first = peer.next;
        if peer.stream == Stream::Probe && first > peer.matched + 1 {
            return Vec::new(); // An empty probe finds the position at which the logs match without reading the disk.
        }
        while peer.fetched.pop_front_if(|entry| entry.index < first).is_some() {}
        if peer.fetched.front().is_some_and(|entry| entry.index == first) {
            return batch(peer.fetched.iter(), message_bytes);
        }
        peer.fetched.clear();
        if !std::mem::replace(&mut peer.is_fetching, true) {
            let runs = self.runs_up_to(first);
            let last = self.runs.get(runs).map_or(end, |next| next.0 - 1);
            let bytes_max = message_bytes.saturating_mul(FETCH_MESSAGES);
            fetches.push(Fetch { to, first, last, term: self.runs[runs - 1].1, bytes_max });
        }
        Vec::new()
    }
}
