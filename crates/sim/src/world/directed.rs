//! The methods with which scenarios control a simulation.

use super::{Outcome, Settings, World};
use crate::chance::Chances;
use crate::check;
use crate::faults::Plan;
use crate::load::Mix;
use crate::member::Habits;
use crate::net::Weather;
use crate::record::Counts;
use crate::scenario::Story;
use crate::time::Micros;
use proto::etcdserverpb::{InternalRaftRequest, LeaseGrantRequest};

impl World {
    /// Creates a cluster of `count` members on a reliable network. Faults come only from [`World::befall`].
    pub fn directed(story: Story, count: usize) -> World {
        let settings = Settings { mutant: story.mutant, ..Settings::of(story.seed) };
        World::with(settings, Chances::new(story.seed), count, Weather::fair(), Plan::none())
    }

    /// Runs the simulation for `time`.
    pub fn go_on(&mut self, time: Micros) {
        self.storm_ends = self.now + time;
        self.storm();
    }

    /// Returns the slot of the leader with the highest term.
    pub fn leader(&self) -> Option<usize> {
        let leads = |place: &usize| {
            let status = self.slots[*place].alive.as_ref()?.core.status();
            (status.role == raft::Role::Leader).then_some(status.term)
        };
        (0..self.slots.len()).filter(|place| leads(place).is_some()).max_by_key(leads)
    }

    /// Returns the statistics so far.
    pub fn counts(&self) -> Counts {
        self.record.counts
    }

    /// Sets the request mix, the longest pause between requests, and the target slot (`None` for a random one).
    pub fn clients_ask(&mut self, mix: Mix, rest: Micros, at: Option<usize>) {
        (self.mix, self.client_rest, self.clients_at) = (mix, rest, at);
    }

    /// Sets the request timeout of clients.
    pub fn clients_wait(&mut self, patience: Micros) {
        self.patience = patience;
    }

    /// Sets the slot that watches connect to.
    pub fn watches_connect(&mut self, at: Option<usize>) {
        self.watches_at = at;
    }

    /// Requests a lease with this id from a member.
    pub fn grant(&mut self, slot: usize, lease: i64, ttl: i64) {
        let grant = LeaseGrantRequest { id: lease, ttl };
        self.propose(slot, InternalRaftRequest { lease_grant: Some(grant), ..InternalRaftRequest::default() });
    }

    /// Sets the leases that clients use.
    pub fn clients_know(&mut self, leases: impl Iterator<Item = i64>) {
        self.leases = leases.collect();
    }

    /// Whether any member has applied the revocation of a lease.
    pub fn has_ended(&self, lease: i64) -> bool {
        self.record.ended.contains(&lease)
    }

    /// Sets the longest time that watchers take to read a response.
    pub fn watches_are_slow(&mut self, slow: Micros) {
        self.watchers.iter_mut().for_each(|watcher| watcher.slow = slow);
    }

    /// Destroys a member's disk, even if the cluster cannot tolerate the loss.
    pub fn lose_disk(&mut self, slot: usize) {
        let by = self.ledger.begin(crate::faults::DISK_LOST);
        self.slots[slot].rotten = Some(by);
        if self.slots[slot].alive.is_some() {
            self.crash(slot, true);
        } else {
            self.replace(slot);
        }
    }

    /// Returns the highest committed index.
    pub fn committed(&self) -> u64 {
        self.record.committed.last_key_value().map_or(0, |(&index, _)| index)
    }

    /// Ends the run without quiescing and checks the responses. Use it for a cluster that cannot recover.
    ///
    /// # Panics
    /// If a response was wrong.
    pub fn end(self) -> Outcome {
        check::said(&self.record);
        self.outcome()
    }

    /// Sets the network profile.
    pub fn weather_is(&mut self, weather: Weather) {
        self.net.weather = weather;
    }

    /// Makes members restart after 50 ms.
    pub fn restarts_are_quick(&mut self) {
        self.quick_restarts = true;
    }

    /// Returns the tuning of the members.
    pub fn habits(&self) -> Habits {
        self.habits
    }

    /// Sets the tuning that members use from their next start.
    pub fn keep_house(&mut self, habits: Habits) {
        // The mutant stays active.
        self.habits = Habits { mutant: self.habits.mutant, ..habits };
    }
}
