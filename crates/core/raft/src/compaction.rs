//! Removes applied entries from memory, and decides which of them a leader retains for its peers (see `retained`).

use std::collections::VecDeque;

use crate::retained::{Fetch, Retained};
use crate::role::State;
use crate::{Entry, Index, Raft};

impl Raft {
    /// Removes the entries up to and including `index` from memory. They must be applied. A leader retains those that
    /// its peers still need, see [`Raft::retained_after`]. Other members that need them get a snapshot.
    pub fn compact(&mut self, index: Index) {
        assert!(index <= self.applied, "entry {index} is not applied and cannot be compacted");
        let needed = self.needed_after().unwrap_or(index);
        if let State::Leader(leader) = &mut self.state
            && needed < index
        {
            for position in needed.max(self.tail.first() - 1).through(index) {
                let term = self.tail.term(position).expect("applied entries are in the tail until they are compacted");
                leader.retained.push(position, term);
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

    /// Changes [`Config::retain_ticks`](crate::Config::retain_ticks).
    pub fn set_retain_ticks(&mut self, ticks: u32) {
        self.config.retain_ticks = ticks;
    }

    /// Turns [`Config::sends_whole_log`](crate::Config::sends_whole_log) off.
    pub fn stop_sending_whole_log(&mut self) {
        self.config.sends_whole_log = false;
    }

    /// Delivers the result of a fetch: its first entries, or none if they cannot be read.
    pub fn fetched(&mut self, fetch: Fetch, entries: Vec<Entry>) {
        for (entry, index) in entries.iter().zip(fetch.first.onward()) {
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
        peers
            .filter_map(|(_, peer)| peer.needs_after(self.config.election_ticks, self.config.retain_ticks))
            .filter(|index| *index >= start)
            .min()
    }

    /// Forgets the retained entries up to and including `index`.
    fn release_retained(&mut self, index: Index) {
        let State::Leader(leader) = &mut self.state else { return };
        match index >= self.tail.first() - 1 {
            true => leader.retained = Retained::default(),
            false => leader.retained.release(index),
        }
        let readable = leader.retained.start().unwrap_or(Index::MAX)..self.tail.first();
        for peer in leader.progress.values_mut().filter(|peer| !readable.contains(&(peer.next - 1))) {
            peer.fetched = VecDeque::new();
        }
    }
}
