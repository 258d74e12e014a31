//! The requests that are waiting for a result, by id.
//!
//! A waiter is registered before its request is submitted, and removed when its result arrives. A proposal cannot be
//! withdrawn. If its client has gone, the waiter therefore stays: it keeps the proposal's grant and its entry for
//! the audit log, and tells Store that no response is needed.

use super::read_groups::ReadGroups;
use fair::Grant;
use foldhash::HashMap;
use member::core::Rejection;
use member::ids::RequestId;
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use store::Refusal;
use store::reply::Reply;
use telemetry::audit::{Applied, Entry};
use tokio::sync::oneshot;

/// The result of a proposal.
pub type ProposalAnswer = Result<Result<Reply, Refusal>, Rejection>;
const SHARDS: usize = 16;

#[derive(Debug)]
struct Waiter {
    /// `None` if the proposal is abandoned. The grant is sent along, so that Store does not spend time on releasing it.
    sender: Option<oneshot::Sender<(ProposalAnswer, Option<Grant>)>>,
    grant: Option<Grant>,
    since: Instant,
    audit: Option<Entry>,
}

/// The waiters for proposals.
#[derive(Debug, Default)]
pub struct Waiters {
    shards: [Mutex<HashMap<u64, Waiter>>; SHARDS],
    /// False only if the shard has no abandoned proposal. It saves Store a lock for each entry.
    has_abandoned: [AtomicBool; SHARDS],
}

impl Waiters {
    /// Registers a waiter. Dropping the ticket abandons its proposal.
    pub fn register(self: &Arc<Self>, id: u64, grant: Option<Grant>, since: Instant, audit: Option<Entry>) -> Ticket {
        let (sender, receiver) = oneshot::channel();
        self.shard(id).insert(id, Waiter { sender: Some(sender), grant, since, audit });
        Ticket { id, waiters: self.clone(), receiver }
    }

    /// Sends the result to a waiter. Returns false if nobody waits for this id.
    pub fn answer(&self, id: u64, answer: ProposalAnswer) -> bool {
        let waiter = self.shard(id).remove(&id);
        let Some(Waiter { sender, grant, audit, .. }) = waiter else { return false };

        if let Some(entry) = audit
            && let Ok(outcome) = &answer
        {
            entry.set_outcome(Some(outcome.as_ref().map(applied).map_err(|refusal| refusal.message())));
        }

        let Some(sender) = sender else { return false };
        // The client may have just disconnected.
        let _ = sender.send((answer, grant));
        true
    }

    /// Whether any caller waits for a result.
    pub fn has_callers(&self) -> bool {
        self.shards.iter().any(|shard| shard.lock().values().any(|waiter| waiter.sender.is_some()))
    }

    /// Whether the client of this proposal has gone.
    pub fn is_abandoned(&self, id: u64) -> bool {
        self.has_abandoned[id as usize % SHARDS].load(Ordering::Relaxed)
            && self.shard(id).get(&id).is_some_and(|waiter| waiter.sender.is_none())
    }

    /// Releases the grants of proposals that are older than `lost_after`, and removes abandoned ones that are older than
    /// `kept_for`. A proposal that was lost on its way to the leader never gets a result.
    pub fn expire(&self, now: Instant, lost_after: Duration, kept_for: Duration) {
        // They are released without a lock.
        let mut grants = Vec::new();
        let mut entries = Vec::new();

        for (number, has_abandoned) in (0..).zip(&self.has_abandoned) {
            let mut shard = self.shard(number);
            shard.retain(|_, waiter| {
                grants.extend(waiter.grant.take_if(|_| now - waiter.since > lost_after.min(kept_for)));
                let is_kept = waiter.sender.is_some() || now - waiter.since <= kept_for;
                entries.extend(waiter.audit.take_if(|_| !is_kept));
                is_kept
            });
            has_abandoned.store(shard.values().any(|waiter| waiter.sender.is_none()), Ordering::Relaxed);
        }
    }

    /// Drops all waiters at shutdown. Their tickets resolve to `None`.
    pub fn clear(&self) {
        for number in 0..SHARDS as u64 {
            let _waiters = std::mem::take(&mut *self.shard(number));
        }
    }

    fn shard(&self, id: u64) -> MutexGuard<'_, HashMap<u64, Waiter>> {
        self.shards[id as usize % SHARDS].lock()
    }
}

fn applied(reply: &Reply) -> Applied {
    let revision = match reply {
        Reply::Put(reply) => Some(reply.revision),
        Reply::DeleteRange(reply) => Some(reply.revision),
        Reply::Txn(reply) => return Applied { revision: Some(reply.revision), succeeded: Some(reply.succeeded) },
        Reply::Compact(reply) | Reply::LeaseRevoke(reply) => Some(reply.revision),
        Reply::LeaseGrant(reply) => Some(reply.revision),
        Reply::Auth(reply) => Some(reply.revision),
        Reply::Login(reply) => Some(reply.revision),
        Reply::Unread(partial, _) => return applied(partial),
        Reply::Range(_)
        | Reply::LeaseCheckpoint(_)
        | Reply::Alarm(_)
        | Reply::MemberAdd(_)
        | Reply::Members(_)
        | Reply::Done => None,
    };
    Applied { revision, succeeded: None }
}

/// The receiving side of a registered waiter.
#[derive(Debug)]
pub struct Ticket {
    id: u64,
    waiters: Arc<Waiters>,
    receiver: oneshot::Receiver<(ProposalAnswer, Option<Grant>)>,
}

impl Ticket {
    /// Waits for the result, and passes the grant back. Returns `None` if the member stops or stalls.
    pub async fn answer(mut self, grant: &mut Option<Grant>) -> Option<ProposalAnswer> {
        let (answer, returned_grant) = (&mut self.receiver).await.ok()?;
        *grant = returned_grant;
        Some(answer)
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.receiver.close();
        if !self.receiver.is_terminated()
            && let Some(waiter) = self.waiters.shard(self.id).get_mut(&self.id)
        {
            waiter.sender = None;
            self.waiters.has_abandoned[self.id as usize % SHARDS].store(true, Ordering::Relaxed);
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

#[cfg(test)]
mod tests {
    use super::*;
    use fair::{Flow, Limits, Scheduler};

    #[test]
    fn a_grant_lasts_until_its_proposal_is_applied_or_presumed_lost() {
        let (waiters, start, second) = (Arc::<Waiters>::default(), Instant::now(), Duration::from_secs(1));
        let scheduler = Scheduler::new("test", Limits { shared: 3, ..Limits::default() });
        let register = |id| waiters.register(id, scheduler.try_acquire(&Flow::default(), 1), start, None);
        let state = || (scheduler.used(), [1, 2, 3].map(|id| waiters.is_abandoned(id)));
        let _awaited = register(1);
        drop((register(2), register(3)));
        waiters.expire(start + second, second, 2 * second);
        assert_eq!(state(), (3, [false, true, true]));
        assert!(!waiters.answer(2, Ok(Ok(Reply::Done))));
        assert_eq!(state(), (2, [false, false, true]));
        waiters.expire(start + 2 * second, second, 2 * second);
        assert_eq!(state(), (0, [false, false, true]));
        waiters.expire(start + 3 * second, second, 2 * second);
        assert_eq!([1, 3].map(|id| waiters.shard(id).len()), [1, 0]);
    }
}
