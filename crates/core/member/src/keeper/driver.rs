//! The lease driver: a [`Keeper`], its proposals in flight, and the renewals that wait for them.
//!
//! The driver turns inputs into an ordered list of effects ([`LeaseDriver::next_effect`]). The threads of crate `node`
//! and the loop of crate `sim` execute them. All times are [lease time](super::clock).

use super::clock::Pace;
use super::{Granted, Keeper, Millis, NotLeading, Remaining, Renewal, Stats};
use crate::ids::{Index, RequestId, Term};
use crate::limits;
use proto::etcdserverpb::{InternalRaftRequest, LeaseCheckpoint, LeaseCheckpointRequest, LeaseRevokeRequest};
use std::collections::{BTreeMap, VecDeque};
use store::auth::Caller;
use store::{ChangedLeases, LeaseChange, LeaseId, View};

/// A renewal that waits longer than this reduces the pace of lease time.
const WAIT_MAX: Millis = 100;

/// What Core tells the driver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// The entry at this index is committed and not applied. It may change these leases.
    Committed(Index, ChangedLeases),
    /// The driver has received the changes of all entries up to this index.
    Applied(Index),
    /// The driver has received the changes of all terms before this one.
    CaughtUp(Term),
    /// Whether renewals arrive, and their rounds complete.
    Pace(Pace),
}

/// A renewal that waits for a committed change of its lease.
#[derive(Debug)]
struct Deferred<A> {
    lease: LeaseId,
    index: Index,
    since: Millis,
    waiter: A,
}

/// What a proposal is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Proposed {
    /// The revocation of an expired lease.
    Revocation(LeaseId),
    /// Checkpoints of the remaining time of these leases.
    Checkpoints(Vec<LeaseId>),
    /// A checkpoint of 0, for which renewals wait.
    Clearing(LeaseId),
}

/// The response to a renewal: the TTL in seconds, or `None` if the lease is unknown or has expired.
pub type Renewed = Result<Option<i64>, NotLeading>;

/// An action for the caller to execute. `A` identifies the waiter of a renewal.
#[derive(Debug)]
pub enum Effect<A> {
    /// Propose the request under a new id, in this term only. Pass the id to [`LeaseDriver::proposed`] first.
    Propose(Proposed, Box<InternalRaftRequest>, Term),
    /// Answer a renewal.
    Answer(A, Renewed),
}

/// Decides what to propose for leases, and when to respond to renewals.
#[derive(Debug)]
pub struct LeaseDriver<A> {
    keeper: Keeper,
    /// The time that leases get in addition to their TTL at the start of the term.
    extend: Millis,
    /// While grants of earlier terms may still arrive: this term, and the end of its extension.
    inherits: Option<(Term, Millis)>,
    /// The time after which a proposal without an outcome is retried.
    retry: Millis,
    proposed: BTreeMap<RequestId, (Proposed, Millis)>,
    /// The revocations in flight, by lease.
    revocations: BTreeMap<LeaseId, RequestId>,
    /// A revocation was applied while at least half the limit was in flight, so more leases may be waiting.
    may_revoke_more: bool,
    /// Renewals that wait for a checkpoint to be cleared.
    renewals: BTreeMap<LeaseId, Vec<A>>,
    /// For each lease with unapplied changes, the index of the last one.
    unapplied: BTreeMap<LeaseId, Index>,
    /// The same without grants. That of an existing lease is refused, so it must not keep the lease alive.
    altered: BTreeMap<LeaseId, Index>,
    /// Oldest first.
    deferred: VecDeque<Deferred<A>>,
    /// Whether the last poll has found a renewal that waits for long.
    has_late_renewals: bool,
    pace: Pace,
    effects: VecDeque<Effect<A>>,
}

impl<A> LeaseDriver<A> {
    /// Creates the driver of a follower without leases. [`LeaseDriver::reset`] loads them.
    pub fn new(checkpoint_interval: Option<Millis>, retry: Millis) -> LeaseDriver<A> {
        LeaseDriver {
            keeper: Keeper::new(checkpoint_interval),
            extend: 0,
            inherits: None,
            retry,
            proposed: BTreeMap::new(),
            revocations: BTreeMap::new(),
            may_revoke_more: false,
            renewals: BTreeMap::new(),
            unapplied: BTreeMap::new(),
            altered: BTreeMap::new(),
            deferred: VecDeque::new(),
            has_late_renewals: false,
            pace: Pace::Full,
            effects: VecDeque::new(),
        }
    }

    /// Returns the next effect.
    pub fn next_effect(&mut self) -> Option<Effect<A>> {
        self.effects.pop_front()
    }

    /// Sets the term in which this member is the leader, or `None` if it is not. Leases get `extend` in addition to
    /// their TTL.
    pub fn set_leader_term(&mut self, term: Option<Term>, extend: Millis, now: Millis) {
        (self.extend, self.inherits) = (extend, term.map(|term| (term, now + extend)));
        match term {
            Some(term) => self.keeper.lead(term, now, self.extend),
            None => self.keeper.follow(),
        }
        self.abort_pending();
    }

    /// Replaces all leases, at the start and after a snapshot was installed.
    pub fn reset(&mut self, leases: impl Iterator<Item = Granted>, now: Millis) {
        self.keeper.reset(leases, now, self.extend);
        self.abort_pending();
    }

    /// Drops the proposals and fails the renewals of a previous term or store.
    fn abort_pending(&mut self) {
        self.proposed.clear();
        self.revocations.clear();
        let waiting = std::mem::take(&mut self.renewals).into_values().flatten();
        let waiting = waiting.chain(self.deferred.drain(..).map(|renewal| renewal.waiter));
        self.effects.extend(waiting.map(|waiter| Effect::Answer(waiter, Err(NotLeading))));
    }

    /// Handles a lease change that Store has applied.
    pub fn changed(&mut self, change: LeaseChange, now: Millis) {
        match change {
            // An earlier leader may have applied the grant already, and may confirm renewals of the lease.
            LeaseChange::Granted { id, ttl_seconds } => {
                self.keeper.granted(id, ttl_seconds, self.inherits.map_or(now, |(_, end)| end.max(now)))
            }
            LeaseChange::Revoked { id } => {
                self.keeper.revoked(id);
                if let Some(request) = self.revocations.remove(&id) {
                    self.may_revoke_more |= self.revocations.len() + 1 >= limits::REVOKES_IN_FLIGHT_MAX / 2;
                    self.proposed.remove(&request);
                }
                self.answer(id, Ok(None));
            }
            LeaseChange::Checkpointed { id, remaining_seconds } => {
                self.keeper.checkpointed(id, remaining_seconds, now);
                if remaining_seconds == 0 && self.renewals.contains_key(&id) {
                    let renewed = self.keeper.cleared(id, now).map(seconds);
                    self.answer(id, renewed);
                }
            }
        }
    }

    /// Handles a notice of Core.
    pub fn notify(&mut self, notice: Notice, now: Millis) {
        match notice {
            Notice::Committed(index, ChangedLeases::Granted(id)) => _ = self.unapplied.insert(id, index),
            Notice::Committed(index, ChangedLeases::Altered(leases)) => {
                self.unapplied.extend(leases.iter().map(|id| (*id, index)));
                self.altered.extend(leases.iter().map(|id| (*id, index)));
            }
            Notice::CaughtUp(term) => _ = self.inherits.take_if(|(own, _)| *own == term),
            Notice::Applied(applied) => {
                self.unapplied.retain(|_, index| *index > applied);
                self.altered.retain(|_, index| *index > applied);
                for renewal in std::mem::take(&mut self.deferred) {
                    match renewal.index <= applied {
                        true => self.renew(renewal.lease, renewal.waiter, now),
                        false => self.deferred.push_back(renewal),
                    }
                }
            }
            Notice::Pace(pace) => self.pace = pace,
        }
    }

    /// How fast lease time passes until the next input.
    pub fn pace(&self) -> Pace {
        if self.has_late_renewals { self.pace.min(Pace::Reduced) } else { self.pace }
    }

    /// A client renews a lease. A round has confirmed this member as the leader since the request arrived.
    pub fn keep_alive(&mut self, lease: LeaseId, waiter: A, now: Millis) {
        match self.unapplied.get(&lease) {
            Some(&index) if self.keeper.leads() => {
                self.keeper.hold(lease, now);
                match self.deferred.len() < limits::DEFERRED_RENEWALS_MAX {
                    true => self.deferred.push_back(Deferred { lease, index, since: now, waiter }),
                    false => self.effects.push_back(Effect::Answer(waiter, Err(NotLeading))),
                }
            }
            _ => self.renew(lease, waiter, now),
        }
    }

    fn renew(&mut self, id: LeaseId, waiter: A, now: Millis) {
        match self.keeper.keep_alive(id, now) {
            Ok(Renewal::Waits(term)) => {
                self.renewals.entry(id).or_default().push(waiter);
                if let Some(term) = term {
                    self.effects.push_back(Effect::Propose(Proposed::Clearing(id), checkpoint(&[(id, 0)]), term));
                }
            }
            renewed => self.effects.push_back(Effect::Answer(waiter, renewed.map(seconds))),
        }
    }

    /// Proposes the revocations and checkpoints that are due. Returns the number of proposals that timed out.
    pub fn poll(&mut self, now: Millis) -> usize {
        self.may_revoke_more = false;
        let late = |since: Millis| now.saturating_sub(since) > self.retry;
        let late: Vec<RequestId> =
            self.proposed.iter().filter(|(_, (_, since))| late(*since)).map(|(&id, _)| id).collect();
        for id in &late {
            match self.proposed.remove(id) {
                // The checkpoint may still be applied, so it continues to count as in flight.
                Some((Proposed::Checkpoints(_), _)) | None => {}
                Some((what, _)) => self.failed(what),
            }
        }
        self.poll_renewals(now);
        if let Some((term, ended)) = self.keeper.expired(now, |id| self.altered.contains_key(&id)) {
            let revoke = |id| Effect::Propose(Proposed::Revocation(id), revoke(id), term);
            self.effects.extend(ended.into_iter().map(revoke));
        }
        for _ in 0..limits::CHECKPOINT_PROPOSALS_PER_POLL {
            let Some((term, due)) = self.keeper.due_checkpoints(now) else { break };
            let leases = due.iter().map(|&(id, _)| id).collect();
            self.effects.push_back(Effect::Propose(Proposed::Checkpoints(leases), checkpoint(&due), term));
        }
        late.len()
    }

    /// Fails the deferred renewals that have timed out, and keeps the leases of all waiting renewals alive.
    fn poll_renewals(&mut self, now: Millis) {
        let age = |since: Millis| now.saturating_sub(since);
        while let Some(late) = self.deferred.pop_front_if(|renewal| age(renewal.since) > self.retry) {
            self.effects.push_back(Effect::Answer(late.waiter, Err(NotLeading)));
        }
        let leases = self.deferred.iter().map(|renewal| renewal.lease).chain(self.renewals.keys().copied());
        leases.for_each(|lease| self.keeper.hold(lease, now));
        let is_awaited = |what: &Proposed| matches!(what, Proposed::Clearing(id) if self.renewals.contains_key(id));
        self.has_late_renewals = self.deferred.front().is_some_and(|renewal| age(renewal.since) > WAIT_MAX)
            || self.proposed.values().any(|(what, since)| is_awaited(what) && age(*since) > WAIT_MAX);
    }

    /// Whether more leases can be revoked now, before the next periodic poll.
    pub fn needs_poll(&self) -> bool {
        self.may_revoke_more
    }

    /// Records the id of a proposal before it is submitted.
    pub fn proposed(&mut self, request: RequestId, what: Proposed, now: Millis) {
        if let Proposed::Revocation(lease) = what {
            self.revocations.insert(lease, request);
        }
        self.proposed.insert(request, (what, now));
    }

    /// Handles a rejected proposal. Returns false if this driver did not make it.
    pub fn rejected(&mut self, request: RequestId) -> bool {
        let Some((what, _)) = self.proposed.remove(&request) else { return false };
        self.failed(what);
        true
    }

    /// Handles a proposal that was rejected or timed out.
    fn failed(&mut self, what: Proposed) {
        match what {
            Proposed::Revocation(id) => {
                self.revocations.remove(&id);
                self.keeper.retry(id);
            }
            Proposed::Checkpoints(ids) => ids.into_iter().for_each(|id| self.keeper.not_checkpointed(id)),
            Proposed::Clearing(id) => {
                self.keeper.not_cleared(id);
                // The member that received the request retries it.
                self.answer(id, Err(NotLeading));
            }
        }
    }

    fn answer(&mut self, id: LeaseId, answer: Renewed) {
        let waiters = self.renewals.remove(&id).into_iter().flatten();
        self.effects.extend(waiters.map(|waiter| Effect::Answer(waiter, answer)));
    }

    /// As [`Keeper::remaining`].
    ///
    /// # Errors
    /// If this member is not the leader.
    pub fn remaining(&self, id: LeaseId, now: Millis) -> Result<Option<Remaining>, NotLeading> {
        self.keeper.remaining(id, now)
    }

    /// As [`Keeper::leases`].
    pub fn leases(&self) -> Vec<LeaseId> {
        self.keeper.leases()
    }

    /// Counters since start.
    pub fn stats(&self) -> Stats {
        self.keeper.stats()
    }
}

/// Returns the leases of a store, as input for [`LeaseDriver::reset`].
pub fn leases_of(view: &View) -> impl Iterator<Item = Granted> {
    view.leases().map(|(id, lease)| Granted {
        id,
        ttl_seconds: lease.ttl_seconds(),
        remaining_seconds: lease.remaining_seconds(),
    })
}

fn seconds(renewal: Renewal) -> Option<i64> {
    match renewal {
        Renewal::Renewed(seconds) => Some(seconds),
        Renewal::Ended => None,
        Renewal::Waits(_) => unreachable!("a renewal that waits is not answered"),
    }
}

/// Always names root, because authentication may be enabled before the entry is applied.
fn revoke(id: LeaseId) -> Box<InternalRaftRequest> {
    let revoke = Some(LeaseRevokeRequest { id });
    Box::new(InternalRaftRequest {
        header: Some(Caller::root().header()),
        lease_revoke: revoke,
        ..InternalRaftRequest::default()
    })
}

fn checkpoint(leases: &[(LeaseId, i64)]) -> Box<InternalRaftRequest> {
    let checkpoints = leases.iter().map(|&(id, remaining_ttl)| LeaseCheckpoint { id, remaining_ttl }).collect();
    let checkpoint = Some(LeaseCheckpointRequest { checkpoints });
    Box::new(InternalRaftRequest { lease_checkpoint: checkpoint, ..InternalRaftRequest::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXTEND: Millis = 1_000;
    const RETRY: Millis = 7_000;

    /// A leader with one lease of 10 seconds and a checkpoint interval of 2 seconds.
    fn driver() -> LeaseDriver<u32> {
        let mut driver = LeaseDriver::new(Some(2_000), RETRY);
        driver.set_leader_term(Some(Term(3)), EXTEND, 0);
        driver.notify(Notice::CaughtUp(Term(3)), 0);
        driver.changed(LeaseChange::Granted { id: 7, ttl_seconds: 10 }, 0);
        driver
    }

    fn effects(driver: &mut LeaseDriver<u32>) -> Vec<String> {
        let shown = |effect| match effect {
            Effect::Propose(what, _, term) => format!("propose {what:?} in {term}"),
            Effect::Answer(waiter, answer) => format!("answer {waiter} {answer:?}"),
        };
        std::iter::from_fn(|| driver.next_effect()).map(shown).collect()
    }

    #[test]
    fn a_renewal_waits_for_a_checkpoint_to_be_cleared() {
        let mut driver = driver();
        driver.keep_alive(7, 1, 100);
        assert_eq!(effects(&mut driver), ["answer 1 Ok(Some(10))"]);
        driver.poll(2_200);
        assert_eq!(effects(&mut driver), ["propose Checkpoints([7]) in 3"]);
        driver.keep_alive(7, 2, 2_300);
        driver.keep_alive(7, 3, 2_300);
        assert_eq!(effects(&mut driver), ["propose Clearing(7) in 3"]);
        driver.changed(LeaseChange::Checkpointed { id: 7, remaining_seconds: 0 }, 2_400);
        assert_eq!(effects(&mut driver), ["answer 2 Ok(Some(10))", "answer 3 Ok(Some(10))"]);
    }

    #[test]
    fn a_renewal_waits_only_for_committed_changes_of_its_own_lease() {
        let mut driver = driver();
        driver.notify(Notice::Committed(Index(20), ChangedLeases::Granted(8)), 0);
        driver.keep_alive(8, 1, 0);
        driver.keep_alive(7, 2, 0);
        assert_eq!(effects(&mut driver), ["answer 2 Ok(Some(10))"]);
        driver.notify(Notice::Committed(Index(21), ChangedLeases::Altered(vec![7])), 0);
        driver.keep_alive(7, 3, 0);
        driver.poll(200);
        assert_eq!(driver.pace(), Pace::Reduced);

        driver.changed(LeaseChange::Granted { id: 8, ttl_seconds: 5 }, 200);
        driver.notify(Notice::Applied(Index(20)), 200);
        assert_eq!(effects(&mut driver), ["answer 1 Ok(Some(5))"]);
        driver.changed(LeaseChange::Revoked { id: 7 }, 200);
        driver.notify(Notice::Applied(Index(21)), 200);
        assert_eq!(effects(&mut driver), ["answer 3 Ok(None)"]);
        driver.poll(400);
        assert_eq!(driver.pace(), Pace::Full);
    }

    #[test]
    fn a_lease_with_an_unapplied_change_is_not_revoked() {
        let mut driver = driver();
        driver.notify(Notice::Committed(Index(20), ChangedLeases::Altered(vec![7])), 0);
        driver.poll(10_001);
        assert!(effects(&mut driver).is_empty(), "the id may belong to a new lease");
        // This grant will be refused, because the revocation before it is.
        driver.notify(Notice::Committed(Index(21), ChangedLeases::Granted(7)), 10_001);
        driver.notify(Notice::Applied(Index(20)), 10_001);
        driver.poll(10_002);
        assert_eq!(effects(&mut driver), ["propose Revocation(7) in 3"]);
    }

    #[test]
    fn a_grant_of_an_earlier_term_gets_the_extension() {
        let mut driver = driver();
        driver.set_leader_term(Some(Term(5)), 2_000, 0);
        driver.notify(Notice::CaughtUp(Term(3)), 0);
        driver.changed(LeaseChange::Granted { id: 8, ttl_seconds: 3 }, 0);
        driver.notify(Notice::CaughtUp(Term(5)), 0);
        driver.changed(LeaseChange::Granted { id: 9, ttl_seconds: 3 }, 0);
        assert_eq!([8, 9].map(|id| driver.remaining(id, 0).unwrap().unwrap().left_seconds), [5, 3]);
    }

    #[test]
    fn a_revocation_without_an_outcome_is_proposed_again() {
        let mut driver = driver();
        driver.poll(10_001);
        assert_eq!(effects(&mut driver)[0], "propose Revocation(7) in 3");
        driver.proposed(40, Proposed::Revocation(7), 10_001);
        assert_eq!(driver.poll(10_001 + RETRY), 0);
        assert!(effects(&mut driver).is_empty(), "the revocation is in flight");
        assert_eq!(driver.poll(10_002 + RETRY), 1);
        assert_eq!(effects(&mut driver), ["propose Revocation(7) in 3"]);
        driver.proposed(41, Proposed::Revocation(7), 20_000);
        assert!(driver.rejected(41) && !driver.rejected(41));
        driver.poll(20_001);
        assert_eq!(effects(&mut driver), ["propose Revocation(7) in 3"]);
    }

    #[test]
    fn an_expired_lease_is_revoked_as_root() {
        let mut driver = driver();
        driver.poll(10_001);
        let Some(Effect::Propose(_, request, term)) = driver.next_effect() else { panic!("a proposal") };
        let data = crate::core::Proposal::new(5, *request, Some(term)).data;
        let header = <InternalRaftRequest as prost::Message>::decode(data).unwrap().header.unwrap();
        assert_eq!((header.id, &header.username[..], header.auth_revision), (5, "root", u64::MAX));
    }

    #[test]
    fn waiting_renewals_fail_when_leadership_is_lost() {
        let mut driver = driver();
        driver.poll(2_200);
        driver.keep_alive(7, 1, 2_300);
        effects(&mut driver);
        driver.set_leader_term(None, EXTEND, 2_400);
        assert_eq!(effects(&mut driver), ["answer 1 Err(NotLeading)"]);
    }

    #[test]
    fn a_renewal_fails_if_its_clearing_is_rejected_or_its_lease_stays_unapplied() {
        let mut driver = driver();
        driver.poll(2_200);
        driver.keep_alive(7, 1, 2_300);
        assert_eq!(effects(&mut driver).len(), 2);
        driver.proposed(5, Proposed::Clearing(7), 2_300);
        assert!(driver.rejected(5) && !driver.rejected(5));
        assert_eq!(effects(&mut driver), ["answer 1 Err(NotLeading)"]);

        driver.notify(Notice::Committed(Index(20), ChangedLeases::Granted(8)), 2_300);
        driver.keep_alive(8, 2, 2_300);
        for (now, has_failed) in [(2_300 + RETRY, false), (2_301 + RETRY, true)] {
            driver.poll(now);
            assert_eq!(effects(&mut driver).contains(&"answer 2 Err(NotLeading)".to_owned()), has_failed);
        }
        assert!(driver.stats().checkpointed > 0);
    }

    #[test]
    fn a_lease_is_held_until_exactly_its_last_change_is_applied() {
        for (applied, is_revoked) in [(19, false), (20, true), (21, true)] {
            let mut driver = driver();
            driver.notify(Notice::Committed(Index(20), ChangedLeases::Altered(vec![7])), 0);
            driver.notify(Notice::Applied(Index(applied)), 0);

            driver.poll(10_001);
            assert_eq!(effects(&mut driver) == ["propose Revocation(7) in 3"], is_revoked, "{applied}");
        }
    }
}
