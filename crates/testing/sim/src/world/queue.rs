//! The event queue, ordered by time and then by insertion.

use super::Event;
use crate::time::Micros;
use std::cmp::Ordering;
use std::collections::BinaryHeap;

/// The scheduled events.
#[derive(Default)]
pub(super) struct Queue {
    waiting: BinaryHeap<Next>,
    number: u64,
}

struct Next {
    at: Micros,
    number: u64,
    event: Event,
}

impl Queue {
    pub fn push(&mut self, at: Micros, event: Event) {
        self.number += 1;
        self.waiting.push(Next { at, number: self.number, event });
    }

    /// Removes the next event if it is due before `end`.
    pub fn pop_before(&mut self, end: Micros) -> Option<(Micros, Event)> {
        let next = self.waiting.peek()?;
        if next.at >= end {
            return None;
        }
        self.waiting.pop().map(|next| (next.at, next.event))
    }

    /// Cancels the events for which `keep` returns false.
    pub fn retain(&mut self, mut keep: impl FnMut(&mut Event) -> bool) {
        let mut waiting = std::mem::take(&mut self.waiting).into_vec();
        waiting.retain_mut(|next| keep(&mut next.event));
        self.waiting = waiting.into();
    }
}

/// The earliest event compares greatest, because the heap is a max-heap.
impl Ord for Next {
    fn cmp(&self, other: &Next) -> Ordering {
        (other.at, other.number).cmp(&(self.at, self.number))
    }
}

impl PartialOrd for Next {
    fn partial_cmp(&self, other: &Next) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Next {
    fn eq(&self, other: &Next) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Next {}
