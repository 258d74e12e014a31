//! Submits the proposals of the lease drivers, and forwards and completes renewals.

use super::client_state::{Expiry, InFlight, Renewing};
use super::{Event, World};
use crate::check;
use crate::faults::TICK_MAX;
use crate::mutant::Mutant;
use crate::time::{ELECTION_TICKS, ELECTION_TIMEOUT, Micros};
use member::keeper::clock::reported_ttl;
use member::keeper::driver::Proposed;
use raft::Forwarder;

/// An election timeout on the slowest clock. A reported TTL must hold from this long before the response.
const READ_ROUND_AGE_MAX: Micros = ELECTION_TICKS as Micros * TICK_MAX;

impl World {
    /// Submits the proposals of a member's lease driver.
    pub(super) fn propose_for_leases(&mut self, slot: usize) {
        let (now, leader) = (self.now, self.slots[slot].id);
        let monotonic = self.slots[slot].monotonic(now);
        let Some(member) = self.slots[slot].alive.as_mut() else { return };
        if member.leases.needs_poll() {
            member.leases.poll(monotonic);
        }
        while let Some((term, what, request)) = member.leases.next_proposal() {
            let id = member.ids.next_id();
            if let Proposed::Revocation(lease) = what {
                check::revocations::proposed(&mut self.record.ends, now, (leader, term), lease, id);
            }
            let only_in = (!member.has_mutant(Mutant::DeposedLeaderRevokes)).then_some(term);
            member.leases.proposed(id, what, monotonic);
            member.propose(id, request, only_in);
        }
    }

    /// Sends a client's renewal from a follower to its leader. Returns false if it fails at once.
    ///
    /// The leader's clock stands in for the follower's, which times the renewal from here on.
    pub(super) fn forward_renewal(&mut self, follower: usize, client: usize, open: InFlight, lease: i64) -> bool {
        let status = self.slots[follower].alive.as_ref().expect("the member is running").core.status();
        let Some(leader) = self.slots.iter().position(|slot| slot.id == status.leader && !slot.imitates_etcd) else {
            return false;
        };
        let arrivals = self.net.arrivals(&mut self.rngs.load, &mut self.ledger, self.now, follower, leader);
        let Some(delay) = arrivals.into_iter().max() else { return false };

        let forwarder = if self.slots[follower].imitates_etcd { None } else { status.forwarder_to(status.leader) };
        self.at(self.now + delay, Event::Renewal(leader, client, open.number, forwarder));
        self.at(self.now + self.client_timeout, Event::Timeout(client, open.number));

        let asked = (self.now, self.slots[leader].monotonic(self.now));
        let renewal = Renewing { lease, had_ended: self.record.ended.contains(&lease), asked, expired: None };
        self.clients[client].open = Some(InFlight { renewal: Some(renewal), ..open });
        true
    }

    /// Handles a forwarded renewal, unless its client has given up.
    pub(super) fn receive_renewal(&mut self, slot: usize, client: usize, number: u64, forwarder: Option<Forwarder>) {
        let arrival = (self.now, self.slots[slot].monotonic(self.now));
        let Some(open) = self.clients[client].open.as_mut().filter(|open| open.number == number) else { return };
        let Some(member) = self.slots[slot].alive.as_mut() else { return self.time_out(client, number) };
        if member.has_mutant(Mutant::TimesRenewalFromArrival) {
            open.renewal.iter_mut().for_each(|renewal| renewal.asked = arrival);
        }

        open.id = member.ids.next_id();
        self.pending.insert((slot, open.id), client);
        member.confirm_leadership(open.id, forwarder);
        self.dispatch(slot);
    }

    /// Renews a lease on a member that has confirmed its leadership.
    pub(super) fn renew(&mut self, slot: usize, request: u64, lease: i64) {
        let monotonic = self.slots[slot].monotonic(self.now);
        let Some(member) = self.slots[slot].alive.as_mut() else { return };
        member.leases.keep_alive(request, lease, monotonic);
        // Any resulting outputs of Core are dispatched after its next input.
        self.complete_renewals(slot);
    }

    /// Responds to completed renewals.
    pub(super) fn complete_renewals(&mut self, slot: usize) {
        self.propose_for_leases(slot);
        let (now, monotonic) = (self.now, self.slots[slot].monotonic(self.now));
        let Some(member) = self.slots[slot].alive.as_mut() else { return };
        let (renewed, refused) =
            (std::mem::take(&mut member.leases.renewed), std::mem::take(&mut member.leases.rejected));
        let counts_old_proofs = member.has_mutant(Mutant::AcceptsOldReadRounds);
        let (term, reports_at_once) = (member.core.status().term, member.has_mutant(Mutant::ReportsExpiryAtOnce));
        for (request, lease, seconds) in renewed {
            let had_ended = self.record.ended.contains(&lease);
            let is_early = check::lease::is_alive(&self.record, now, lease);
            let Some(renewing) = self.renewing(slot, request) else { continue };
            // The process may have been suspended since the read round (`docs/decisions/007-renewals.md`).
            let elapsed = if counts_old_proofs { 0 } else { (monotonic - renewing.asked.1).div_ceil(1_000) };
            let reported = seconds.and_then(|ttl| reported_ttl(ttl, elapsed, ELECTION_TIMEOUT / 1_000));
            let is_old = seconds.is_some() && reported.is_none();
            // Another leader may have been elected since the round, and may have renewed the lease.
            let is_unconfirmed = seconds.is_none() && renewing.expired.is_none_or(|expiry| expiry.term != term);
            if is_old {
                (renewing.had_ended, renewing.asked, renewing.expired) = (had_ended, (now, monotonic), None);
            } else if is_unconfirmed {
                renewing.expired = Some(Expiry { term, is_early });
            }
            if is_old || (is_unconfirmed && !reports_at_once) {
                let member = self.slots[slot].alive.as_mut().expect("the member is running");
                member.confirm_leadership(request, None);
                continue;
            }
            let Some(open) = self.close(slot, request) else { continue };
            let renewing = open.renewal.expect("the request is a renewal");
            let by_clock =
                if self.slots[slot].was_frozen_since(renewing.asked.0) { 0 } else { now - READ_ROUND_AGE_MAX.min(now) };
            let since = renewing.asked.0.max(by_clock);
            match reported {
                Some(ttl) => check::lease::renewed(&mut self.record, since, lease, ttl, renewing.had_ended),
                None => check::lease::reported_expired(lease, renewing.expired.is_some_and(|expiry| expiry.is_early)),
            }
        }
        for request in refused {
            self.reject(slot, request);
        }
    }
}
