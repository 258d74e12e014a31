//! The lease driver of a member, as `etcd/src/run/keeper_loop.rs` has it on a thread, and what the mutants do to what it is
//! told and to what it wants.

use crate::mutant::Mutant;
use crate::time::{ELECTION_TIMEOUT, Micros, REQUEST_TIMEOUT};
use disk::SimDisk;
use member::ids::Term;
use member::keeper::driver::{Effect, LeaseDriver, Proposed, leases_of};
use member::keeper::{Granted, Millis};
use proto::etcdserverpb::InternalRaftRequest;
use store::{LeaseChange, LeaseId, View};

/// To be proposed in a term.
pub type Wanted = (Term, Proposed, InternalRaftRequest);

/// A client's request to renew a lease.
type Asker = (u64, LeaseId);

/// See the module.
pub struct Leases {
    driver: LeaseDriver<Asker>,
    /// Renewals that have an answer: the request, the lease, its seconds if it lives.
    pub renewed: Vec<(u64, LeaseId, Option<i64>)>,
    /// Renewals that another member must be asked for.
    pub turned_back: Vec<u64>,
    mutant: Option<Mutant>,
}

impl Leases {
    /// Of a member that has just started.
    pub fn new(view: &View<SimDisk>, now: Micros, checkpoint_ms: Option<Millis>, mutant: Option<Mutant>) -> Leases {
        let mut driver = LeaseDriver::new(checkpoint_ms, ELECTION_TIMEOUT / 1_000, REQUEST_TIMEOUT / 1_000);
        driver.reset(leases_of(view), now / 1_000);
        Leases { driver, renewed: Vec::new(), turned_back: Vec::new(), mutant }
    }

    /// Store was replaced.
    pub fn reset(&mut self, view: &View<SimDisk>, now: Micros) {
        self.driver.reset(leases_of(view), now / 1_000);
    }

    /// This member leads in a term, or does not any more.
    pub fn leads(&mut self, term: Option<Term>, view: &View<SimDisk>, now: Micros) {
        match self.mutant {
            Some(Mutant::DeposedExpires) if term.is_none() => return,
            Some(Mutant::ForgetsTtls) if term.is_some() => {
                let forgotten = leases_of(view).map(|lease| Granted { remaining_seconds: 1, ..lease });
                self.driver.reset(forgotten, now / 1_000);
            }
            _ => {}
        }
        self.driver.leads(term, now / 1_000);
    }

    /// Store has applied a change of a lease.
    pub fn changed(&mut self, change: LeaseChange, now: Micros) {
        self.driver.changed(change, now / 1_000);
    }

    /// A client renews a lease.
    pub fn keep_alive(&mut self, request: u64, lease: LeaseId, now: Micros) {
        let now_ms = now / 1_000;
        if self.mutant == Some(Mutant::RenewalsUnheard) {
            let remaining = self.driver.remaining(lease, now_ms).ok().flatten();
            self.renewed.push((request, lease, remaining.map(|left| left.granted_seconds)));
            return;
        }
        self.driver.keep_alive(lease, (request, lease), now_ms);
        if self.mutant == Some(Mutant::RenewsOverCheckpoints) {
            // As if the checkpoint that takes the others back were applied already.
            self.driver.changed(LeaseChange::Checkpointed { id: lease, remaining_seconds: 0 }, now_ms);
        }
    }

    /// Looks at the time.
    pub fn look(&mut self, now: Micros) {
        let early = match self.mutant {
            Some(Mutant::ExpiresEarly) => 3_000,
            Some(Mutant::EndsWithinItsLast) => 1,
            _ => 0,
        };
        self.driver.look(now / 1_000 + early);
    }

    /// The number of leases that the driver tracks.
    pub fn count(&self) -> usize {
        self.driver.leases().len()
    }

    /// Whether it is to look again at once.
    pub fn wants_look(&self) -> bool {
        self.driver.wants_look()
    }

    /// The next proposal that is wanted. Answers to renewals that come before it are kept for
    /// [`Leases::renewed`] and [`Leases::turned_back`].
    pub fn next_wanted(&mut self) -> Option<Wanted> {
        while let Some(effect) = self.driver.next_effect() {
            match effect {
                Effect::Answer((request, lease), Ok(None)) if self.mutant == Some(Mutant::RenewsTheDead) => {
                    self.renewed.push((request, lease, Some(5)));
                }
                Effect::Answer((request, lease), Ok(seconds)) => self.renewed.push((request, lease, seconds)),
                Effect::Answer((request, _), Err(_)) => self.turned_back.push(request),
                Effect::Propose(what, request, term) => match self.broken(&what, *request) {
                    Some(request) => return Some((term, what, request)),
                    None => continue,
                },
            }
        }
        None
    }

    /// What the mutants make of a proposal.
    fn broken(&self, what: &Proposed, mut request: InternalRaftRequest) -> Option<InternalRaftRequest> {
        match (self.mutant, what) {
            (Some(Mutant::ForgetsEnds), Proposed::Revocation(lease)) if lease % 5 == 0 => return None,
            (Some(Mutant::RenewsOverCheckpoints), Proposed::Clearing(_)) => return None,
            (Some(Mutant::CheckpointsTooLittle), Proposed::Checkpoints(_)) => {
                let checkpoints = request.lease_checkpoint.iter_mut().flat_map(|all| &mut all.checkpoints);
                checkpoints.for_each(|checkpoint| checkpoint.remaining_ttl = 1);
            }
            _ => {}
        }
        Some(request)
    }

    /// A proposal is about to be made under this id.
    pub fn proposed(&mut self, request: u64, what: Proposed, now: Micros) {
        let is_end = matches!(what, Proposed::Revocation(_));
        self.driver.proposed(request, what, now / 1_000);
        if is_end && self.mutant == Some(Mutant::EndsTwice) {
            // Forgets at once what it has proposed.
            self.driver.turned_back(request);
        }
    }

    /// A proposal was not proposed; false if it was not one of these.
    pub fn turned_back(&mut self, request: u64) -> bool {
        self.driver.turned_back(request)
    }
}
