//! The methods with which scenarios control a simulation.

use super::injection::Crash;
use super::slot::Slot;
use super::{Event, Outcome, Settings, Variant, World};
use crate::check;
use crate::check::record::{Counts, Held};
use crate::faults::Plan;
use crate::load::Mix;
use crate::member::Tuning;
use crate::net::NetProfile;
use crate::random::Rngs;
use crate::time::Micros;
use member::ids::Index;
use proto::etcdserverpb::{InternalRaftRequest, LeaseGrantRequest};

impl World {
    /// Creates a cluster of `count` members on a reliable network. Faults come only from [`World::inject`].
    pub fn scripted(variant: Variant, count: usize) -> World {
        let settings = Settings { mutant: variant.mutant, auth: false, ..Settings::of(variant.seed) };
        World::with(settings, Rngs::new(variant.seed), count, NetProfile::reliable(), Plan::none())
    }

    /// Starts a replica on a further machine, and returns its slot. The operator adds it.
    pub fn add_replica(&mut self) -> usize {
        let mut slot = Slot::new(&mut self.rngs.members);
        slot.make_replica();
        self.record.fastest_tick = self.record.fastest_tick.min(slot.tick);
        self.slots.push(slot);

        self.at(self.now, Event::Restart(self.slots.len() - 1));
        self.slots.len() - 1
    }

    /// Runs the simulation for `time`.
    pub fn run_for(&mut self, time: Micros) {
        self.load_ends = self.now + time;
        self.run_load();
    }

    /// Returns the slot of the leader with the highest term.
    pub fn leader(&self) -> Option<usize> {
        let leads = |target: &usize| {
            let status = self.slots[*target].alive.as_ref()?.core.status();
            (status.role == raft::Role::Leader).then_some(status.term)
        };
        (0..self.slots.len()).filter(|target| leads(target).is_some()).max_by_key(leads)
    }

    /// Returns the leader's view of a member, if there is a leader that knows it.
    pub fn progress_of(&self, slot: usize) -> Option<raft::PeerStatus> {
        self.slots[self.leader()?].alive.as_ref()?.core.raft_status().peers.remove(&self.slots[slot].id)
    }

    /// Returns the statistics so far.
    pub fn counts(&self) -> Counts {
        self.record.counts
    }

    /// Sets the request mix, the longest pause between requests, and the target slot (`None` for a random one).
    pub fn set_load(&mut self, mix: Mix, think_time: Micros, at: Option<usize>) {
        (self.mix, self.think_time, self.clients_at) = (mix, think_time, at);
    }

    /// Sets the request timeout of clients.
    pub fn set_client_timeout(&mut self, client_timeout: Micros) {
        self.client_timeout = client_timeout;
    }

    /// Sets the slot that watches connect to.
    pub fn set_watch_slot(&mut self, at: Option<usize>) {
        self.watches_at = at;
    }

    /// Requests a lease with this id from a member.
    pub fn grant(&mut self, slot: usize, lease: i64, ttl: i64) {
        let grant = LeaseGrantRequest { id: lease, ttl };
        self.propose(slot, InternalRaftRequest { lease_grant: Some(grant), ..InternalRaftRequest::default() });
    }

    /// Sets the leases that clients use.
    pub fn set_client_leases(&mut self, leases: impl Iterator<Item = i64>) {
        self.leases = leases.collect();
    }

    /// Returns the leases and alarms of a running member.
    pub fn held_by(&self, slot: usize) -> Held {
        Held::of(&self.slots[slot].alive.as_ref().expect("the member is running").view())
    }

    /// Whether any member has applied the revocation of a lease.
    pub fn has_ended(&self, lease: i64) -> bool {
        self.record.ended.contains(&lease)
    }

    /// Sets the longest time that watchers take to read a response.
    pub fn set_watch_delay(&mut self, slow: Micros) {
        self.watchers.iter_mut().for_each(|watcher| watcher.slow = slow);
    }

    /// Destroys a member's disk, even if the cluster cannot tolerate the loss.
    pub fn lose_disk(&mut self, slot: usize) {
        let by = self.ledger.begin(crate::faults::DISK_LOST);
        self.ledger.record_effect(by, self.now);
        self.slots[slot].corrupted_by = Some(by);
        if self.slots[slot].alive.is_some() {
            self.crash(slot, Crash::PowerLoss);
        } else {
            self.replace(slot);
        }
    }

    /// Returns the highest committed index.
    pub fn committed(&self) -> Index {
        self.record.committed.last_key_value().map_or(Index(0), |(&index, _)| index)
    }

    /// Ends the run without quiescing and checks the responses. Use it for a cluster that cannot recover.
    ///
    /// # Panics
    /// If a response was wrong.
    pub fn end(mut self) -> Outcome {
        (_, self.record.counts.decisions) = check::responses(&self.record);
        self.outcome()
    }

    /// Sets the network profile.
    pub fn set_net_profile(&mut self, profile: NetProfile) {
        self.net.profile = profile;
    }

    /// Makes members restart after 50 ms.
    pub fn enable_quick_restarts(&mut self) {
        self.quick_restarts = true;
    }

    /// Returns the tuning of the members.
    pub fn tuning(&self) -> Tuning {
        self.tuning
    }

    /// Sets the tuning that members use from their next start.
    pub fn set_tuning(&mut self, tuning: Tuning) {
        // The mutant stays active.
        self.tuning = Tuning { mutant: self.tuning.mutant, ..tuning };
    }
}
