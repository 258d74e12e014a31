//! Queues proposals until the next round, or until there is a leader.

use super::Rejection;
use crate::ids::{RequestId, Term};
use bytes::Bytes;
use prost::Message;
use proto::etcdserverpb::InternalRaftRequest;
use std::collections::VecDeque;

/// A command for the log, already encoded.
#[derive(Clone, Debug)]
pub struct Proposal {
    /// Its waiter is registered under this id.
    pub id: RequestId,
    /// An encoded `InternalRaftRequest`.
    pub data: Bytes,
    /// If set, propose only as the leader of this term and never forward. Keeper's proposals must not take effect if
    /// this member was deposed without noticing (etcd #12528, #15247).
    pub only_in: Option<Term>,
}

impl Proposal {
    /// Encodes a request under this id. The caller in its header is kept.
    pub fn new(id: RequestId, mut request: InternalRaftRequest, only_in: Option<Term>) -> Proposal {
        request.header.get_or_insert_default().id = id;
        Proposal { id, data: request.encode_to_vec().into(), only_in }
    }
}

/// Proposals that have not been passed to raft yet.
#[derive(Debug, Default)]
pub(super) struct ProposalQueue {
    queue: VecDeque<(Proposal, u64)>,
    /// The total size of the queued proposals.
    bytes: usize,
    /// The ids passed to raft in the current attempt.
    attempt: Vec<RequestId>,
    pub rejected: Vec<(RequestId, Rejection)>,
}

impl ProposalQueue {
    pub fn wait(&mut self, proposal: Proposal, now_ticks: u64) {
        assert!(!self.queue.is_empty() || self.bytes == 0, "an empty queue of proposals has no bytes");
        self.bytes += proposal.data.len();
        self.queue.push_back((proposal, now_ticks));
    }

    pub fn reject(&mut self, id: RequestId, why: Rejection) {
        self.rejected.push((id, why));
    }

    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub fn waiting(&self) -> usize {
        self.queue.len()
    }

    pub fn waiting_bytes(&self) -> usize {
        self.bytes
    }

    pub fn reject_all(&mut self, why: Rejection) {
        self.bytes = 0;
        self.rejected.extend(self.queue.drain(..).map(|(proposal, _)| (proposal.id, why)));
    }

    /// Trims the queue while there is no leader. Client proposals wait, as in etcd. Keeper's proposals and those beyond
    /// the limits are rejected.
    pub fn hold(&mut self, count_max: usize, bytes_max: usize) {
        self.queue.retain(|(proposal, _)| {
            let keep = proposal.only_in.is_none();
            if !keep {
                self.bytes -= proposal.data.len();
                self.rejected.push((proposal.id, Rejection::NotLeader));
            }
            keep
        });

        while self.queue.len() > count_max || (self.bytes > bytes_max && self.queue.len() > 1) {
            let (newest, _) = self.queue.pop_back().expect("longer than the bound");
            self.bytes -= newest.data.len();
            self.rejected.push((newest.id, Rejection::TooMany));
        }
    }

    /// Rejects the proposals that have timed out.
    pub fn expire(&mut self, now_ticks: u64, hold_ticks: u32) {
        while let Some((late, _)) = self.queue.pop_front_if(|(_, since)| now_ticks - *since > u64::from(hold_ticks)) {
            self.bytes -= late.data.len();
            self.rejected.push((late.id, Rejection::NoLeader));
        }
    }

    /// Fills `batch` with proposals of at most `bytes_max` bytes in total, but at least one. `leads` is the term in
    /// which this member is the leader. Returns false if there is nothing to propose.
    pub fn take_batch(&mut self, leads: Option<Term>, bytes_max: usize, batch: &mut Vec<Bytes>) -> bool {
        let mut bytes = 0;
        while let Some((next, _)) = self.queue.front() {
            let size = next.data.len();
            // An empty batch accepts any size, or a proposal above the limit would block the queue.
            if !batch.is_empty() && bytes + size > bytes_max {
                break;
            }

            let (proposal, _) = self.queue.pop_front().expect("the queue is not empty");
            self.bytes -= size;
            if proposal.only_in.is_some() && proposal.only_in != leads {
                self.rejected.push((proposal.id, Rejection::NotLeader));
                continue;
            }

            bytes += size;
            self.attempt.push(proposal.id);
            batch.push(proposal.data);
        }

        !batch.is_empty()
    }

    /// Returns the ids of an attempt that raft accepted. Return the vector with [`ProposalQueue::reuse`].
    pub fn proposed(&mut self) -> Vec<RequestId> {
        std::mem::take(&mut self.attempt)
    }

    /// Takes an empty vector back for the next attempt.
    pub fn reuse(&mut self, ids: Vec<RequestId>) {
        self.attempt = ids;
    }

    /// Returns rejections for an attempt that raft dropped.
    pub fn dropped(&mut self) -> Vec<(RequestId, Rejection)> {
        self.attempt.drain(..).map(|id| (id, Rejection::TooMany)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_way_out_of_the_queue_frees_the_bytes_of_its_proposal() {
        let mut queue = ProposalQueue::default();
        // The sizes are powers of two, so their sum tells which proposals remain.
        for (id, only_in) in [(0, None), (1, None), (2, Some(Term(1))), (3, None), (4, None)] {
            queue.wait(Proposal { id, data: vec![0; 1 << id].into(), only_in }, id);
        }

        queue.hold(4, 27);
        assert_eq!(queue.waiting_bytes(), 1 + 2 + 8 + 16);
        queue.hold(4, 26);
        assert_eq!(queue.waiting_bytes(), 1 + 2 + 8);
        queue.expire(2, 1);
        assert_eq!(queue.waiting_bytes(), 2 + 8);
        assert!(queue.take_batch(None, 9, &mut Vec::new()));
        assert_eq!(queue.waiting_bytes(), 8);

        assert_eq!(queue.rejected, [(2, Rejection::NotLeader), (4, Rejection::TooMany), (0, Rejection::NoLeader)]);
    }
}
