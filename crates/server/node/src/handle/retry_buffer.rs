//! Copies of in-flight proposals, for a retry after the leader fails.
//!
//! Their size is bounded, because clients could otherwise exhaust memory while the leader is unresponsive. A proposal
//! without a copy is not retried.

use fair::memory::ENTRIES;
use member::core::Proposal;
use member::limits;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The total cost of the retained proposals, in bytes.
#[derive(Debug, Default)]
pub struct RetryBuffer(AtomicUsize);

/// A proposal that counts against the limit until it is dropped.
#[derive(Debug)]
pub(super) struct Retained<'a> {
    pub proposal: Proposal,
    buffer: &'a RetryBuffer,
}

impl RetryBuffer {
    /// Retains a copy of a proposal, unless that exceeds the limit.
    pub(super) fn retain(&self, proposal: &Proposal) -> Option<Retained<'_>> {
        let cost = cost(proposal);
        if self.0.fetch_add(cost, Ordering::Relaxed) + cost > ENTRIES.scale(limits::KEPT_PROPOSAL_BYTES_MAX) {
            self.0.fetch_sub(cost, Ordering::Relaxed);
            return None;
        }
        Some(Retained { proposal: proposal.clone(), buffer: self })
    }
}

impl Drop for Retained<'_> {
    fn drop(&mut self) {
        self.buffer.0.fetch_sub(cost(&self.proposal), Ordering::Relaxed);
    }
}

/// The fixed overhead also bounds the number of copies. All of them are retried at once, and must fit into Core's
/// queue.
fn cost(proposal: &Proposal) -> usize {
    proposal.data.len() + ENTRIES.scale(limits::KEPT_PROPOSAL_BYTES_MAX) / limits::HELD_PROPOSALS_MAX
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    fn proposal(bytes: usize) -> Proposal {
        Proposal { id: 1, data: Bytes::from(vec![0; bytes]), only_in: None }
    }

    #[test]
    fn copies_are_bounded_by_bytes_and_by_number() {
        let buffer = RetryBuffer::default();
        let large = proposal(1 << 20);
        let mut copies: Vec<_> = std::iter::from_fn(|| buffer.retain(&large)).collect();
        assert_eq!(copies.len(), (limits::KEPT_PROPOSAL_BYTES_MAX >> 20) - 1);
        copies.pop();
        assert!(buffer.retain(&large).is_some(), "dropping a copy frees its space");
        drop(copies);
        let empty = proposal(0);
        assert_eq!(std::iter::from_fn(|| buffer.retain(&empty)).collect::<Vec<_>>().len(), limits::HELD_PROPOSALS_MAX);
        assert_eq!(buffer.0.load(Ordering::Relaxed), 0);
    }
}
