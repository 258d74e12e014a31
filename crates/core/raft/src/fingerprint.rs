//! Hashes the state of a member, so that a model checker recognises one that it has visited.
//!
//! The hash omits what decides only *when* something happens: random draws, and timers other than the leader's lease. A
//! checker tries every moment anyway. It also omits the settings, and what only assertions read.

use std::hash::{Hash, Hasher};

use crate::Raft;

impl Hash for Raft {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        // A new field must be named here.
        let Raft {
            config,
            rng: _,
            term,
            vote,
            state,
            voters,
            tail,
            writes,
            commit,
            emitted,
            applied,
            snapshot,
            restoring,
            unapplied_changes,
            configured_at,
            suspected_loss,
            inquiry,
            acknowledged_in,
            binding_announced_in,
            last_led,
            dropped,
            election_elapsed,
            election_limit: _,
            campaign_delay: _,
            allows_late_commits,
            fast_election,
            reported_down_ticks: _,
            contexts: _,
            messages,
            reads,
            fetches,
            reported_soft,
        } = self;

        (term, vote, state, voters, tail, writes, commit, emitted, applied, snapshot, restoring).hash(hasher);
        (unapplied_changes, configured_at, suspected_loss, inquiry, acknowledged_in, binding_announced_in).hash(hasher);
        (last_led, dropped, allows_late_commits, messages, reads, fetches, reported_soft).hash(hasher);
        (*election_elapsed < config.election_ticks, fast_election.is_some()).hash(hasher);
    }
}
