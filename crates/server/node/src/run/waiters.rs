//! The requests that are waiting for a result, by id.
//!
//! A waiter is registered before its request is submitted. It is removed when its result arrives, or when its ticket is
//! dropped because the client has disconnected.

use super::read_groups::ReadGroups;
use foldhash::HashMap;
use member::core::Rejection;
use member::ids::RequestId;
use std::sync::{Arc, Mutex, MutexGuard};
use store::Refusal;
use store::reply::Reply;
use tokio::sync::oneshot;

/// The result of a proposal.
pub type ProposalAnswer = Result<Result<Reply, Refusal>, Rejection>;
const SHARDS: usize = 16;

/// The waiters for proposals.
#[derive(Debug, Default)]
pub struct Waiters {
    shards: [Mutex<HashMap<u64, oneshot::Sender<ProposalAnswer>>>; SHARDS],
}

impl Waiters {
    /// Registers a waiter. Dropping the ticket unregisters it.
    pub fn register(self: &Arc<Self>, id: u64) -> Ticket {
        let (sender, receiver) = oneshot::channel();
        self.shard(id).insert(id, sender);
        Ticket { id, waiters: self.clone(), receiver }
    }

    /// Sends the result to a waiter. Returns false if no waiter has this id.
    pub fn answer(&self, id: u64, answer: ProposalAnswer) -> bool {
        let waiter = self.shard(id).remove(&id);
        match waiter {
            // The client may have just disconnected.
            Some(sender) => {
                let _ = sender.send(answer);
                true
            }
            None => false,
        }
    }

    /// Drops all waiters at shutdown or in a stall. Their tickets resolve to `None`.
    pub fn clear(&self) {
        for shard in &self.shards {
            shard.lock().expect("the shard lock is not poisoned").clear();
        }
    }

    fn shard(&self, id: u64) -> MutexGuard<'_, HashMap<u64, oneshot::Sender<ProposalAnswer>>> {
        self.shards[id as usize % SHARDS].lock().expect("the shard lock is not poisoned")
    }
}

/// The receiving side of a registered waiter.
#[derive(Debug)]
pub struct Ticket {
    id: u64,
    waiters: Arc<Waiters>,
    receiver: oneshot::Receiver<ProposalAnswer>,
}

impl Ticket {
    /// Waits for the result. Returns `None` if the member stops or stalls.
    pub async fn answer(mut self) -> Option<ProposalAnswer> {
        (&mut self.receiver).await.ok()
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        // The waiter was removed before its result was sent.
        if !self.receiver.is_terminated() {
            self.waiters.shard(self.id).remove(&self.id);
        }
    }
}

/// The waiters for proposals and for reads.
#[derive(Debug, Default)]
pub struct AllWaiters {
    /// By [`RequestId`].
    pub proposals: Arc<Waiters>,
    /// Linearizable reads.
    pub reads: ReadGroups,
}

impl AllWaiters {
    /// Completes a proposal with Store's outcome.
    pub fn outcome(&self, id: RequestId, outcome: Result<Reply, Refusal>) -> bool {
        self.proposals.answer(id, Ok(outcome))
    }
}
