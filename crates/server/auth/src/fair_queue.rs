//! A bounded queue that serves its flows in turn, so that one flow cannot crowd out the others.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};

/// Identifies the items that share a turn.
pub(super) type Flow = u64;

/// Identifies a queued item.
#[derive(Clone, Copy)]
pub(super) struct Ticket {
    flow: Flow,
    sequence: u64,
}

/// Each round serves one item of every flow. All operations take logarithmic time.
///
/// Rounds alternate between the oldest and the newest item. Under overload the oldest request is always about to time
/// out, so serving in order of arrival would complete none.
pub(super) struct FairQueue<T> {
    /// No flow is empty.
    flows: BTreeMap<Flow, BTreeMap<u64, T>>,
    by_length: BTreeSet<(usize, Flow)>,
    free: usize,
    sequence: u64,
    last_served: Flow,
    serves_oldest: bool,
}

impl<T> FairQueue<T> {
    pub fn new(capacity: usize) -> FairQueue<T> {
        FairQueue {
            flows: BTreeMap::new(),
            by_length: BTreeSet::new(),
            free: capacity,
            sequence: 0,
            last_served: Flow::MAX,
            serves_oldest: false,
        }
    }

    /// Adds an item. A full queue drops the newest item of the longest flow. Returns `None` if that is this item.
    pub fn push(&mut self, flow: Flow, item: T) -> Option<Ticket> {
        let length = self.flows.get(&flow).map_or(0, BTreeMap::len);
        if self.free == 0 {
            let &(_, longest) = self.by_length.last().filter(|(length_max, _)| *length_max > length + 1)?;
            let sequence = *self.flows[&longest].keys().next_back()?;
            self.remove(Ticket { flow: longest, sequence });
        }
        self.free -= 1;
        self.sequence += 1;
        self.flows.entry(flow).or_default().insert(self.sequence, item);
        self.by_length.remove(&(length, flow));
        self.by_length.insert((length + 1, flow));
        Some(Ticket { flow, sequence: self.sequence })
    }

    pub fn pop(&mut self) -> Option<T> {
        let in_this_round = self.flows.range((Excluded(self.last_served), Unbounded)).next();
        let (&flow, items) = in_this_round.or_else(|| self.flows.first_key_value())?;
        if in_this_round.is_none() {
            self.serves_oldest = !self.serves_oldest;
        }
        self.last_served = flow;
        let (&sequence, _) = if self.serves_oldest { items.first_key_value() } else { items.last_key_value() }?;
        self.remove(Ticket { flow, sequence })
    }

    /// Removes an item if it is still queued.
    pub fn remove(&mut self, Ticket { flow, sequence }: Ticket) -> Option<T> {
        let items = self.flows.get_mut(&flow)?;
        let item = items.remove(&sequence)?;
        self.free += 1;
        self.by_length.remove(&(items.len() + 1, flow));
        if items.is_empty() {
            self.flows.remove(&flow);
        } else {
            self.by_length.insert((items.len(), flow));
        }
        Some(item)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A full queue. The first digit of an item is its flow.
    fn full(items: &[u64]) -> FairQueue<u64> {
        let mut queue = FairQueue::new(items.len());
        assert!(items.iter().all(|item| queue.push(item / 10, *item).is_some()));
        queue
    }

    fn drain(mut queue: FairQueue<u64>) -> Vec<u64> {
        let items = std::iter::from_fn(|| queue.pop()).collect();
        assert!(queue.flows.is_empty());
        assert!(queue.by_length.is_empty());
        items
    }

    #[test]
    fn flows_take_turns_and_are_served_from_both_ends() {
        assert_eq!(drain(full(&[10, 11, 12, 13, 20, 21, 30])), [10, 20, 30, 13, 21, 11, 12]);
    }

    #[test]
    fn a_full_queue_drops_from_the_longest_flow() {
        let mut queue = full(&[10, 11, 12, 13]);
        let accepted = [14, 20, 21, 22].map(|item| queue.push(item / 10, item).is_some());
        assert_eq!(accepted, [false, true, true, false]);
        assert_eq!(drain(queue), [10, 20, 11, 21]);
    }

    #[test]
    fn a_removed_item_frees_its_place() {
        let mut queue = FairQueue::new(1);
        let ticket = queue.push(1, 10).unwrap();
        assert_eq!(queue.remove(ticket), Some(10));
        assert!(queue.push(1, 11).is_some());
        assert_eq!(queue.remove(ticket), None);
        assert_eq!(drain(queue), [11]);
    }
}
