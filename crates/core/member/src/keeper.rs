//! Keeper tracks lease deadlines and decides which leases to revoke or checkpoint.
//!
//! Deadlines are not replicated. Only the leader tracks them; on other members leases never expire. Keeper's proposals
//! are bound to a term, and Core drops them when that term is over.
//!
//! A new leader gives every lease its full TTL plus an election timeout, so a lease never expires early. If the lease
//! has a *checkpoint*, the remaining time in it replaces the TTL. With etcd's feature gate `LeaseCheckpoint`, the
//! leader proposes a checkpoint once per interval for each lease that is longer than the interval. With or without the
//! gate, every leader follows the rule that makes checkpoints safe:
//!
//! ```text
//!   renewal ──▶ is there a checkpoint, or one in flight? ──no──▶ answered at once
//!                     │ yes
//!                     ▼
//!              propose a checkpoint of 0 ──applied──▶ answered
//! ```
//!
//! A confirmed renewal is therefore reliable: no later leader can see a checkpoint with less time. A checkpoint in
//! flight counts too, because it may be applied after the renewal (etcd considers only applied ones). Checkpoints of
//! earlier leaders are applied before a renewal, because it waits for the committed changes of its lease.

pub mod clock;
pub mod driver;

use crate::ids::Term;
use crate::limits;
use std::collections::{BTreeMap, BTreeSet};
use store::LeaseId;

/// Time in milliseconds. Only differences are meaningful.
pub type Millis = u64;

/// The lease deadlines of a member.
#[derive(Debug, Default)]
pub struct Keeper {
    leads: Option<Leadership>,
    leases: BTreeMap<LeaseId, Lease>,
    /// The (deadline, lease) pairs of the leases that are counting down.
    deadlines: BTreeSet<(Millis, LeaseId)>,
    /// Leases whose revocation is proposed but not applied yet.
    revoking: BTreeSet<LeaseId>,
    /// The time between two checkpoints of a lease. `None` disables checkpoints.
    checkpoint_interval: Option<Millis>,
    /// (due, lease) of leases that will be checkpointed.
    checkpoints: BTreeSet<(Millis, LeaseId)>,
    stats: Stats,
}

/// The term in which this member is the leader.
#[derive(Clone, Copy, Debug)]
struct Leadership {
    term: Term,
    since: Millis,
    /// The extra time that all leases get at the start of the term.
    extend: Millis,
}

/// Counters for metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Leases found expired.
    pub expired: u64,
    /// Renewals answered.
    pub renewed: u64,
    /// Checkpoints proposed, counted per lease.
    pub checkpointed: u64,
    /// Proposals to clear a checkpoint.
    pub cleared: u64,
}

/// The replicated state of a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Granted {
    /// The lease id.
    pub id: LeaseId,
    /// The granted TTL.
    pub ttl_seconds: i64,
    /// The seconds left at the last checkpoint, or 0 if there is none.
    pub remaining_seconds: i64,
}

#[derive(Clone, Copy, Debug)]
struct Lease {
    ttl_seconds: i64,
    /// The seconds left at the last applied checkpoint, or 0 if there is none.
    remaining_seconds: i64,
    deadline: Option<Millis>,
    /// Checkpoints of this term that were proposed and are not applied yet.
    in_flight: u32,
    /// A checkpoint of 0 is in flight. Renewals wait for it.
    clearing: bool,
    checkpoint_due: Option<Millis>,
}

impl Lease {
    fn new(ttl_seconds: i64, remaining_seconds: i64) -> Lease {
        Lease { ttl_seconds, remaining_seconds, deadline: None, in_flight: 0, clearing: false, checkpoint_due: None }
    }

    /// The seconds that a new leader gives the lease.
    fn seconds(&self) -> i64 {
        if self.remaining_seconds > 0 { self.remaining_seconds } else { self.ttl_seconds }
    }
}

/// The remaining time of a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Remaining {
    /// The granted TTL.
    pub granted_seconds: i64,
    /// Whole seconds left.
    pub left_seconds: i64,
}

/// The result of a renewal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Renewal {
    /// The lease was renewed for this TTL, in seconds.
    Renewed(i64),
    /// The lease is unknown or has expired. Clients see TTL 0.
    Ended,
    /// A checkpoint must be cleared first. If a term is given, the driver proposes a checkpoint of 0 in it; otherwise
    /// one is already in flight. The driver calls [`Keeper::cleared`] once it is applied.
    Waits(Option<Term>),
}

/// Only the leader knows deadlines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NotLeading;

impl Keeper {
    /// Creates a Keeper that checkpoints at this interval (etcd: 5 minutes), or never.
    pub fn new(checkpoint_interval: Option<Millis>) -> Keeper {
        Keeper { checkpoint_interval, ..Keeper::default() }
    }

    /// Replaces all leases: at start, and after a snapshot was installed.
    pub fn reset(&mut self, leases: impl Iterator<Item = Granted>, now: Millis, extend: Millis) {
        let lease = |granted: Granted| (granted.id, Lease::new(granted.ttl_seconds, granted.remaining_seconds));
        self.leases = leases.map(lease).collect();
        self.clear_term_state();
        if let Some(leadership) = self.leads {
            self.lead(leadership.term, now, extend);
        }
    }

    /// Starts leading in `term`. Every lease gets its full TTL or its checkpointed time, plus `extend` (an election
    /// timeout).
    pub fn lead(&mut self, term: Term, now: Millis, extend: Millis) {
        self.leads = Some(Leadership { term, since: now, extend });
        self.clear_term_state();
        for (&id, lease) in &mut self.leases {
            let deadline = now.saturating_add(millis(lease.seconds())).saturating_add(extend);
            lease.deadline = Some(deadline);
            self.deadlines.insert((deadline, id));
        }
        if self.checkpoint_interval.is_some() {
            let all: Vec<LeaseId> = self.leases.keys().copied().collect();
            all.into_iter().for_each(|id| self.schedule(id, now));
        }
    }

    /// Stops tracking deadlines, because this member is no longer the leader.
    pub fn follow(&mut self) {
        self.leads = None;
        self.clear_term_state();
    }

    /// Clears the state that belongs to one term.
    fn clear_term_state(&mut self) {
        self.deadlines.clear();
        self.checkpoints.clear();
        self.revoking.clear();
        for lease in self.leases.values_mut() {
            *lease = Lease::new(lease.ttl_seconds, lease.remaining_seconds);
        }
    }

    /// Store has applied a grant.
    pub fn granted(&mut self, id: LeaseId, ttl_seconds: i64, now: Millis) {
        let deadline = self.leads.map(|_| now.saturating_add(millis(ttl_seconds)));
        if let Some(deadline) = deadline {
            self.deadlines.insert((deadline, id));
        }
        self.leases.insert(id, Lease { deadline, ..Lease::new(ttl_seconds, 0) });
        self.schedule(id, now);
    }

    /// Store has applied a revocation.
    pub fn revoked(&mut self, id: LeaseId) {
        self.revoking.remove(&id);
        let Some(lease) = self.leases.remove(&id) else { return };
        lease.deadline.map(|deadline| self.deadlines.remove(&(deadline, id)));
        lease.checkpoint_due.map(|due| self.checkpoints.remove(&(due, id)));
    }

    /// Store has applied a checkpoint. After a checkpoint of 0, [`Keeper::cleared`] completes the waiting renewals.
    pub fn checkpointed(&mut self, id: LeaseId, remaining_seconds: i64, now: Millis) {
        let Some(lease) = self.leases.get_mut(&id) else { return };
        lease.remaining_seconds = remaining_seconds;
        lease.in_flight = if remaining_seconds > 0 { lease.in_flight.saturating_sub(1) } else { 0 };
        if let Some(leadership) = self.leads {
            // The checkpoint may come from an earlier leader. The lease gets at least the deadline that it would have
            // had at the start of this term.
            let least = leadership.since.saturating_add(millis(lease.seconds())).saturating_add(leadership.extend);
            self.prolong(id, least);
            self.schedule(id, now);
        }
    }

    /// Renews a lease for its full TTL.
    ///
    /// # Errors
    /// If this member is not the leader.
    pub fn keep_alive(&mut self, id: LeaseId, now: Millis) -> Result<Renewal, NotLeading> {
        let Some(leadership) = self.leads else { return Err(NotLeading) };
        if self.revoking.contains(&id) {
            return Ok(Renewal::Ended);
        }
        let Some(lease) = self.leases.get_mut(&id) else { return Ok(Renewal::Ended) };
        if lease.clearing {
            return Ok(Renewal::Waits(None));
        }
        if is_over(lease.deadline.expect("every lease has a deadline on the leader"), now) {
            // The lease has expired, even if no poll has found it yet.
            return Ok(Renewal::Ended);
        }
        if lease.remaining_seconds > 0 || lease.in_flight > 0 {
            lease.clearing = true;
            self.stats.cleared += 1;
            return Ok(Renewal::Waits(Some(leadership.term)));
        }
        Ok(Renewal::Renewed(self.renew(id, now)))
    }

    /// Keeps a lease from expiring while its renewal waits. Has no effect if it has expired already.
    pub fn hold(&mut self, id: LeaseId, now: Millis) {
        if let Ok(Some(Remaining { granted_seconds, .. })) = self.remaining(id, now) {
            self.prolong(id, now.saturating_add(millis(granted_seconds)));
        }
    }

    /// Whether this member is the leader.
    pub fn leads(&self) -> bool {
        self.leads.is_some()
    }

    /// Completes a renewal whose checkpoint of 0 was applied. A lease does not expire while such a renewal waits.
    ///
    /// # Errors
    /// If this member is no longer the leader.
    pub fn cleared(&mut self, id: LeaseId, now: Millis) -> Result<Renewal, NotLeading> {
        if self.leads.is_none() {
            return Err(NotLeading);
        }
        let Some(lease) = self.leases.get_mut(&id) else { return Ok(Renewal::Ended) };
        lease.clearing = false;
        Ok(Renewal::Renewed(self.renew(id, now)))
    }

    /// Handles a failed proposal of the checkpoint of 0 that renewals are waiting for.
    pub fn not_cleared(&mut self, id: LeaseId) {
        if let Some(lease) = self.leases.get_mut(&id) {
            lease.clearing = false;
        }
    }

    fn renew(&mut self, id: LeaseId, now: Millis) -> i64 {
        let Lease { ttl_seconds, checkpoint_due, .. } = *self.leases.get(&id).expect("the lease exists");
        // Never shorten the lease: a new leader's extension may already have set a later deadline.
        self.prolong(id, now.saturating_add(millis(ttl_seconds)));
        // A lease in its last interval has no checkpoint scheduled.
        if checkpoint_due.is_none() {
            self.schedule(id, now);
        }
        self.stats.renewed += 1;
        ttl_seconds
    }

    /// Moves a deadline, but never to an earlier time.
    fn prolong(&mut self, id: LeaseId, to: Millis) {
        let lease = self.leases.get_mut(&id).expect("the lease exists");
        let old = lease.deadline.expect("every lease has a deadline on the leader");
        if to > old {
            self.deadlines.remove(&(old, id));
            self.deadlines.insert((to, id));
            lease.deadline = Some(to);
        }
    }

    /// Returns the remaining time of a lease, or `Ok(None)` if it is unknown or has expired.
    ///
    /// # Errors
    /// If this member is not the leader.
    pub fn remaining(&self, id: LeaseId, now: Millis) -> Result<Option<Remaining>, NotLeading> {
        if self.leads.is_none() {
            return Err(NotLeading);
        }
        let Some(lease) = self.leases.get(&id) else { return Ok(None) };
        let deadline = lease.deadline.expect("every lease has a deadline on the leader");
        if is_over(deadline, now) {
            return Ok(None);
        }
        let left_seconds = ((deadline - now) / 1_000) as i64;
        Ok(Some(Remaining { granted_seconds: lease.ttl_seconds, left_seconds }))
    }

    /// Returns all leases, ordered by deadline on the leader and by id on other members.
    pub fn leases(&self) -> Vec<LeaseId> {
        if self.leads.is_some() {
            self.deadlines.iter().map(|&(_, id)| id).collect()
        } else {
            self.leases.keys().copied().collect()
        }
    }

    /// Returns the current term and the expired leases to revoke in it. Each lease is returned only once until
    /// [`Keeper::retry`], and not while it `is_changing`.
    pub fn expired(&mut self, now: Millis, is_changing: impl Fn(LeaseId) -> bool) -> Option<(Term, Vec<LeaseId>)> {
        let term = self.leads?.term;
        let capacity = limits::REVOKES_IN_FLIGHT_MAX.saturating_sub(self.revoking.len());
        let ended: Vec<LeaseId> = self
            .deadlines
            .iter()
            .take_while(|&&(deadline, _)| is_over(deadline, now))
            .map(|&(_, id)| id)
            .filter(|id| !self.revoking.contains(id) && !self.leases[id].clearing && !is_changing(*id))
            .take(capacity.min(limits::EXPIRED_LEASES_PER_POLL))
            .collect();
        self.revoking.extend(&ended);
        self.stats.expired += ended.len() as u64;
        (!ended.is_empty()).then_some((term, ended))
    }

    /// Handles a revocation that was not appended to the log. It is proposed again later.
    pub fn retry(&mut self, id: LeaseId) {
        self.revoking.remove(&id);
    }

    /// Returns the current term and the leases that are due for a checkpoint, with their remaining seconds. The result
    /// fits one proposal.
    pub fn due_checkpoints(&mut self, now: Millis) -> Option<(Term, Vec<(LeaseId, i64)>)> {
        let term = self.leads?.term;
        let mut due = Vec::new();
        while due.len() < limits::CHECKPOINTS_PER_PROPOSAL
            && let Some(&(at, id)) = self.checkpoints.first()
            && at <= now
        {
            self.checkpoints.pop_first();
            let lease = self.leases.get_mut(&id).expect("a scheduled lease exists");
            lease.checkpoint_due = None;
            let left = lease.deadline.expect("every lease has a deadline on the leader").saturating_sub(now);
            // Round up, because a lease may expire late but never early.
            let left_seconds = i64::try_from(left.div_ceil(1_000)).unwrap_or(i64::MAX);
            if left > 0 && left_seconds < lease.ttl_seconds && !lease.clearing && !self.revoking.contains(&id) {
                lease.in_flight += 1;
                due.push((id, left_seconds));
            }
            self.schedule(id, now);
        }
        self.stats.checkpointed += due.len() as u64;
        (!due.is_empty()).then_some((term, due))
    }

    /// Handles a checkpoint that was not appended to the log.
    pub fn not_checkpointed(&mut self, id: LeaseId) {
        if let Some(lease) = self.leases.get_mut(&id) {
            lease.in_flight = lease.in_flight.saturating_sub(1);
        }
    }

    /// Schedules the next checkpoint of a lease, if it has more than one interval left.
    fn schedule(&mut self, id: LeaseId, now: Millis) {
        let (Some(interval), Some(lease)) = (self.checkpoint_interval, self.leases.get_mut(&id)) else { return };
        let Some(deadline) = lease.deadline else { return };
        if let Some(due) = lease.checkpoint_due.take() {
            self.checkpoints.remove(&(due, id));
        }
        let due = now.saturating_add(interval);
        if due < deadline && millis(lease.ttl_seconds) > interval {
            self.checkpoints.insert((due, id));
            lease.checkpoint_due = Some(due);
        }
    }

    /// Counters since start.
    pub fn stats(&self) -> Stats {
        self.stats
    }
}

/// Whether a deadline has passed. The comparison is strict because times are rounded down to milliseconds: during the
/// deadline's millisecond, part of the TTL can remain.
fn is_over(deadline: Millis, now: Millis) -> bool {
    deadline < now
}

fn millis(seconds: i64) -> Millis {
    u64::try_from(seconds).unwrap_or(0).saturating_mul(1_000)
}

#[cfg(test)]
mod tests;
