//! Runs the lease driver of a simulated member. Mutants alter its inputs and effects.

use crate::mutant::Mutant;
use crate::time::{ELECTION_TIMEOUT, Micros, REQUEST_TIMEOUT};
use member::ids::Term;
use member::keeper::clock::Clock;
use member::keeper::driver::{Effect, LeaseDriver, Notice, Proposed, leases_of};
use member::keeper::{Granted, Millis};
use proto::etcdserverpb::InternalRaftRequest;
use store::{LeaseChange, LeaseId, View};

/// A proposal, its purpose and the term that it is bound to.
pub type LeaseProposal = (Term, Proposed, InternalRaftRequest);

/// A client's request to renew a lease.
type Waiter = (u64, LeaseId);

/// A lease driver and its completed renewals.
pub struct Leases {
    driver: LeaseDriver<Waiter>,
    clock: Clock,
    /// Completed renewals: the request, the lease, and its TTL unless it has expired.
    pub renewed: Vec<(u64, LeaseId, Option<i64>)>,
    /// Renewals that must be retried at the leader.
    pub rejected: Vec<u64>,
    mutant: Option<Mutant>,
}

impl Leases {
    /// Creates the driver of a member that has just started.
    pub fn new(view: &View, now: Micros, checkpoint_ms: Option<Millis>, mutant: Option<Mutant>) -> Leases {
        let mut driver = LeaseDriver::new(checkpoint_ms, REQUEST_TIMEOUT / 1_000);
        driver.reset(leases_of(view), now / 1_000);
        Leases { driver, clock: Clock::new(now / 1_000), renewed: Vec::new(), rejected: Vec::new(), mutant }
    }

    /// Converts monotonic time to lease time.
    fn time(&mut self, now: Micros) -> Millis {
        let time = self.clock.read(now / 1_000, self.driver.pace());
        if self.mutant == Some(Mutant::LeaseTimeNeverStops) { now / 1_000 } else { time }
    }

    /// Handles a notice of Core.
    pub fn notify(&mut self, notice: Notice, now: Micros) {
        let now = self.time(now);
        if !matches!((self.mutant, &notice), (Some(Mutant::RenewalIgnoresCommitted), Notice::Committed(..))) {
            self.driver.notify(notice, now);
        }
    }

    /// Resets the driver after Store was replaced.
    pub fn reset(&mut self, view: &View, now: Micros) {
        let now = self.time(now);
        self.driver.reset(leases_of(view), now);
    }

    /// Sets the term in which this member is the leader, or `None` if it is not.
    pub fn leads(&mut self, term: Option<Term>, mut extend: Millis, view: &View, now: Micros) {
        let now = self.time(now);
        match self.mutant {
            Some(Mutant::DeposedLeaderRevokes) if term.is_none() => return,
            Some(Mutant::ShortensTtls) if term.is_some() => {
                let forgotten = leases_of(view).map(|lease| Granted { remaining_seconds: 1, ..lease });
                self.driver.reset(forgotten, now);
            }
            Some(Mutant::TrustsDeposedLeaders) => extend = ELECTION_TIMEOUT / 1_000,
            _ => {}
        }
        self.driver.set_leader_term(term, extend, now);
    }

    /// Handles a lease change that Store has applied.
    pub fn changed(&mut self, change: LeaseChange, now: Micros) {
        let now = self.time(now);
        self.driver.changed(change, now);
    }

    /// Handles a client's renewal request.
    pub fn keep_alive(&mut self, request: u64, lease: LeaseId, now: Micros) {
        let now_ms = self.time(now);
        if self.mutant == Some(Mutant::RenewalKeepsDeadline) {
            let remaining = self.driver.remaining(lease, now_ms).ok().flatten();
            self.renewed.push((request, lease, remaining.map(|left| left.granted_seconds)));
            return;
        }
        self.driver.keep_alive(lease, (request, lease), now_ms);
        if self.mutant == Some(Mutant::RenewalKeepsCheckpoint) {
            // Pretend that the clearing checkpoint is already applied.
            self.driver.changed(LeaseChange::Checkpointed { id: lease, remaining_seconds: 0 }, now_ms);
        }
    }

    /// Polls the driver for expired leases and due checkpoints.
    pub fn poll(&mut self, now: Micros) {
        let early = match self.mutant {
            Some(Mutant::ExpiresEarly) => 3_000,
            Some(Mutant::RoundsDeadlineDown) => 1,
            _ => 0,
        };
        let now = self.time(now);
        self.driver.poll(now + early);
    }

    /// The number of leases that the driver tracks.
    pub fn count(&self) -> usize {
        self.driver.leases().len()
    }

    /// Whether the driver needs another poll immediately.
    pub fn needs_poll(&self) -> bool {
        self.driver.needs_poll()
    }

    /// Returns the next proposal. Responses to renewals that precede it are added to [`Leases::renewed`] and
    /// [`Leases::rejected`].
    pub fn next_proposal(&mut self) -> Option<LeaseProposal> {
        while let Some(effect) = self.driver.next_effect() {
            match effect {
                Effect::Answer((request, lease), Ok(None)) if self.mutant == Some(Mutant::RenewsEndedLease) => {
                    self.renewed.push((request, lease, Some(5)));
                }
                Effect::Answer((request, lease), Ok(seconds)) => self.renewed.push((request, lease, seconds)),
                Effect::Answer((request, _), Err(_)) => self.rejected.push(request),
                Effect::Propose(what, request, term) => match self.mutate(&what, *request) {
                    Some(request) => return Some((term, what, request)),
                    None => continue,
                },
            }
        }
        None
    }

    /// Mutates or drops a proposal.
    fn mutate(&self, what: &Proposed, mut request: InternalRaftRequest) -> Option<InternalRaftRequest> {
        match (self.mutant, what) {
            (Some(Mutant::SkipsRevocations), Proposed::Revocation(lease)) if lease % 5 == 0 => return None,
            (Some(Mutant::ExpiresWithoutCaller), Proposed::Revocation(_)) => request.header = None,
            (Some(Mutant::RenewalKeepsCheckpoint), Proposed::Clearing(_)) => return None,
            (Some(Mutant::ShortensCheckpoints), Proposed::Checkpoints(_)) => {
                let checkpoints = request.lease_checkpoint.iter_mut().flat_map(|all| &mut all.checkpoints);
                checkpoints.for_each(|checkpoint| checkpoint.remaining_ttl = 1);
            }
            _ => {}
        }
        Some(request)
    }

    /// Records the id of a proposal that is about to be submitted.
    pub fn proposed(&mut self, request: u64, what: Proposed, now: Micros) {
        let is_end = matches!(what, Proposed::Revocation(_));
        let now = self.time(now);
        self.driver.proposed(request, what, now);
        if is_end && self.mutant == Some(Mutant::RevokesTwice) {
            // The driver immediately loses track of the proposal.
            self.driver.rejected(request);
        }
    }

    /// Handles a rejected proposal. Returns false if this driver did not make it.
    pub fn reject(&mut self, request: u64) -> bool {
        self.driver.rejected(request)
    }
}
