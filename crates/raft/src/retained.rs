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
use crate::role::State;
use crate::tail::batch;
use crate::{Entry, Fetch, Index, MemberId, Raft, Term};

/// One fetch reads the entries for this many messages.
const FETCH_MESSAGES: usize = 8;

/// The terms of the retained positions. They end just before the first entry of the tail.
#[derive(Debug, Default)]
pub(crate) struct Retained {
    /// The first index and the term of each run of equal terms. The very first position has a term but no entry.
    runs: VecDeque<(Index, Term)>,
}

impl Retained {
    /// The position just before the first retained entry. `None` if nothing is retained.
    fn start(&self) -> Option<Index> {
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

    /// Forgets the entries up to and including `index`.
    fn release(&mut self, index: Index) {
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

impl Raft {
    /// Removes the entries up to and including `index` from memory. They must be applied. A leader retains those that
    /// its peers still need, see [`Raft::retained_after`]. Other members that need them get a snapshot.
    pub fn compact(&mut self, index: Index) {
        assert!(index <= self.applied, "entry {index} is not applied and cannot be compacted");
        let needed = self.needed_after().unwrap_or(index);
        if let State::Leader(leader) = &mut self.state
            && needed < index
        {
            let runs = &mut leader.retained.runs;
            for position in needed.max(self.tail.first() - 1)..=index {
                let term = self.tail.term(position).expect("applied entries are in the tail until they are compacted");
                if runs.back().is_none_or(|run| run.1 != term) {
                    runs.push_back((position, term));
                }
            }
        }
        self.tail.compact(index);
        self.release_retained(needed);
    }

    /// The entries after this index must stay readable for a [`Fetch`]. It never decreases.
    pub fn retained_after(&self) -> Index {
        let State::Leader(leader) = &self.state else { return self.tail.first() - 1 };
        leader.retained.start().unwrap_or(self.tail.first() - 1)
    }

    /// Delivers the result of a fetch: its first entries, or none if they cannot be read.
    pub fn fetched(&mut self, fetch: Fetch, entries: Vec<Entry>) {
        for (entry, index) in entries.iter().zip(fetch.first..) {
            assert_eq!((entry.index, entry.term), (index, fetch.term), "the Log returns the requested entries");
        }
        if entries.is_empty() {
            self.release_retained(fetch.first);
        }
        if let State::Leader(leader) = &mut self.state
            && let Some(peer) = leader.progress.get_mut(&fetch.to)
        {
            (peer.is_fetching, peer.fetched) = (false, entries.into());
            leader.broadcast = true;
        }
    }

    /// Advances the timeouts of the peers, and releases the entries that no peer holds any more.
    pub(crate) fn tick_retained(&mut self) {
        let State::Leader(leader) = &mut self.state else { return };
        let last = self.tail.last_index();
        leader.progress.values_mut().for_each(|peer| peer.tick(last));
        self.release_retained(self.needed_after().unwrap_or(Index::MAX));
    }

    /// The lowest position from which a peer that holds entries can continue.
    fn needed_after(&self) -> Option<Index> {
        let State::Leader(leader) = &self.state else { return None };
        let peers = leader.progress.iter().filter(|(id, _)| **id != self.config.id);
        let start = self.retained_after();
        peers.filter_map(|(_, peer)| peer.needs_after(&self.config)).filter(|index| *index >= start).min()
    }

    /// Forgets the retained entries up to and including `index`.
    fn release_retained(&mut self, index: Index) {
        let State::Leader(leader) = &mut self.state else { return };
        match index >= self.tail.first() - 1 {
            true => leader.retained.runs.clear(),
            false => leader.retained.release(index),
        }
        let readable = leader.retained.start().unwrap_or(Index::MAX)..self.tail.first();
        for peer in leader.progress.values_mut().filter(|peer| !readable.contains(&(peer.next - 1))) {
            peer.fetched = VecDeque::new();
        }
    }
}
