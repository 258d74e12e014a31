//! Submits the proposals of the lease drivers and completes renewals.

use super::World;
use crate::check;
use crate::faults::TICK_MOST;
use crate::mutant::Mutant;
use crate::time::{ELECTION_TICKS, ELECTION_TIMEOUT, Micros};
use member::keeper::driver::Proposed;

/// An election timeout on the slowest clock. A renewal with an older read round must not be confirmed.
const PROOF_AGE_MAX: Micros = ELECTION_TICKS as Micros * TICK_MOST;

impl World {
    /// Submits the proposals of a member's lease driver.
    pub(super) fn propose_for_leases(&mut self, slot: usize) {
        let (now, leader) = (self.now, self.slots[slot].id);
        let steady = self.slots[slot].steady(now);
        let Some(member) = self.slots[slot].alive.as_mut() else { return };
        if member.leases.wants_look() {
            member.leases.look(steady);
        }
        while let Some((term, what, request)) = member.leases.next_wanted() {
            let id = member.ids.next_id();
            if let Proposed::Revocation(lease) = what {
                check::ends::proposed(&mut self.record.ends, now, (leader, term), lease, id);
            }
            let only_in = (!member.breaks(Mutant::DeposedExpires)).then_some(term);
            member.leases.proposed(id, what, steady);
            member.propose(id, request, only_in);
        }
    }

    /// Renews a lease on a member that has confirmed its leadership.
    pub(super) fn renew(&mut self, slot: usize, request: u64, lease: i64) {
        let steady = self.slots[slot].steady(self.now);
        let Some(member) = self.slots[slot].alive.as_mut() else { return };
        member.leases.keep_alive(request, lease, steady);
        // Any resulting outputs of Core are dispatched after its next input.
        self.tell_renewals(slot);
    }

    /// Responds to completed renewals.
    pub(super) fn tell_renewals(&mut self, slot: usize) {
        self.propose_for_leases(slot);
        let (now, steady) = (self.now, self.slots[slot].steady(self.now));
        let Some(member) = self.slots[slot].alive.as_mut() else { return };
        let (renewed, refused) =
            (std::mem::take(&mut member.leases.renewed), std::mem::take(&mut member.leases.turned_back));
        let counts_old_proofs = member.breaks(Mutant::OldProofs);
        for (request, lease, seconds) in renewed {
            let had_ended = self.record.ended.contains(&lease);
            let Some(renewing) = self.renewing(slot, request) else { continue };
            if steady - renewing.asked.1 > ELECTION_TIMEOUT && !counts_old_proofs {
                // The process may have been suspended since the read round (`docs/decisions/007-renewals.md`).
                (renewing.had_ended, renewing.asked) = (had_ended, (now, steady));
                let member = self.slots[slot].alive.as_mut().expect("the member is running");
                member.prove_that_it_leads(request);
                continue;
            }
            let Some(open) = self.close(slot, request) else { continue };
            let renewing = open.renewal.expect("the request is a renewal");
            let by_clock =
                if self.slots[slot].stood_still_since(renewing.asked.0) { 0 } else { now - PROOF_AGE_MAX.min(now) };
            let since = renewing.asked.0.max(by_clock);
            match seconds {
                Some(ttl) => check::lease::renewed(&mut self.record, since, lease, ttl, renewing.had_ended),
                None => check::lease::said_to_have_ended(&self.record, now, lease),
            }
        }
        for request in refused {
            self.reject(slot, request);
        }
    }
}
