//! The phase in which the faults have ended and the load continues. Every member must catch up in bounded time and with
//! a bounded number of snapshots.
//!
//! Clients wait for their responses, so a member that is behind would reduce their load until it catches up. Most
//! writes of this phase therefore go to the leader at a fixed rate, and do not wait.

use super::World;
use super::slot::Slot;
use crate::check;
use crate::link::{MESSAGE_BYTES, time_of};
use crate::load::Mix;
use crate::time::{Micros, SECOND};
use member::ids::Index;
use member::limits::RETAINED_BYTES_MAX;
use proto::etcdserverpb::{InternalRaftRequest, PutRequest};
use raft::Stream;

/// The time between two steady writes.
const WRITE_INTERVAL: Micros = SECOND / 20;
/// The value of a steady write.
const VALUE: [u8; 400] = [b'x'; 400];
/// The longest pause of a client between two requests.
const THINK_TIME: Micros = 2 * SECOND;
/// An upper bound on the bytes per second that a leader sends to a member that has caught up: 12,000 for the steady
/// writes and their commit indexes, 4,000 for seven clients, and 2,000 for heartbeats.
const LOAD: u64 = 18_000;

/// A member has caught up if it has applied what was committed this long ago.
const LAG_MAX: Micros = SECOND / 4;
/// The time for late messages, elections and the replacement of a member.
const RECOVERY_TIME: Micros = 15 * SECOND;
/// The snapshots that a member may need from one leader. The first can fail because of a message from before the faults
/// ended.
const SNAPSHOTS_MAX: u64 = 2;

impl World {
    /// Runs for `time`, with steady writes in addition to the load of the clients.
    pub fn write_for(&mut self, time: Micros) {
        for _ in 0..time / WRITE_INTERVAL {
            if let Some(leader) = self.leader().filter(|&leader| !self.slots[leader].paused.is_active(self.now)) {
                let put = PutRequest { key: "steady".into(), value: VALUE[..].into(), ..PutRequest::default() };
                self.propose_as_root(leader, InternalRaftRequest { put: Some(put), ..InternalRaftRequest::default() });
            }
            self.run_for(WRITE_INTERVAL);
        }
    }

    /// Whether a leader may retain less than is written while a slow member receives and installs a snapshot. Such a
    /// member cannot catch up under load.
    pub(super) fn retains_too_little(&self) -> bool {
        let is_lowered = self.tuning.retain_ticks.is_some() || self.tuning.core.retained_bytes < RETAINED_BYTES_MAX;
        is_lowered && self.slots.iter().any(|slot| slot.speed.is_some())
    }

    /// Reduces the load of the clients to what every link can carry.
    pub(super) fn lighten_load(&mut self) {
        // New leases would only prolong the end of the run.
        self.set_load(Mix { grants: 0, filler: Mix::default().filler, ..self.mix }, THINK_TIME, None);
    }

    /// Ends the faults and continues the load until every member has caught up.
    ///
    /// # Panics
    /// If that takes too long or too many snapshots.
    pub fn catch_up(&mut self) {
        self.end_faults();
        self.lighten_load();
        self.run_for(self.downtimes_end() - self.now);
        self.snapshots_sent.clear();
        let (start, backlog) = (self.now, self.slots.iter().map(|slot| self.backlog_bytes(slot)).max().unwrap_or(0));
        loop {
            let committed = self.committed();
            self.write_for(LAG_MAX);
            for (&(slot, term), &count) in &self.snapshots_sent {
                check::guarantee(
                    count <= SNAPSHOTS_MAX,
                    format_args!("m{slot} is sent {count} snapshots in term {term} although the faults have ended"),
                );
            }
            if self.committed() > committed && self.all_follow(committed) {
                self.record.counts.catch_up_snapshots += self.snapshots_sent.values().sum::<u64>();
                return;
            }
            let allowed = self.catch_up_time(backlog);
            if self.now - start > allowed {
                let states: Vec<String> = self.slots.iter().map(Slot::describe).collect();
                check::violated(format_args!("a member has not caught up within {allowed} µs under load: {states:#?}"));
            }
        }
    }

    /// Returns the bytes that may have to reach a member: the entries that it lacks, each in a message of its own, and
    /// the longest queue of a link.
    fn backlog_bytes(&self, slot: &Slot) -> u64 {
        let applied = slot.alive.as_ref().map_or(Index(0), |member| member.applied());
        let entries = self.record.committed.range(applied + 1..).map(|(_, entry)| entry.data.len() as u64);
        let queued = self.links.values().map(|link| link.queued_bytes()).max().unwrap_or(0);
        entries.map(|bytes| MESSAGE_BYTES + bytes).sum::<u64>() + queued
    }

    /// Returns the time in which all members must catch up.
    ///
    /// A member is busy for a time `t` with recovery, its backlog and its snapshots. The writes of that time, and those
    /// that follow, use the share `LOAD / bandwidth` of the link. The total is `t * bandwidth / (bandwidth - LOAD)`.
    fn catch_up_time(&self, backlog: u64) -> Micros {
        let speeds = || self.slots.iter().filter_map(|slot| slot.speed);
        let slowest = speeds().map(|speed| speed.link).min().zip(speeds().map(|speed| speed.install).min());
        let Some((bandwidth, install)) = slowest else { return RECOVERY_TIME };
        assert!(bandwidth >= 2 * LOAD, "a link of {bandwidth} bytes per second is too slow for the load");
        let snapshots = SNAPSHOTS_MAX * self.snapshot_bytes_max;
        let busy = RECOVERY_TIME + time_of(backlog + snapshots, bandwidth) + time_of(snapshots, install);
        busy * bandwidth / (bandwidth - LOAD)
    }

    /// Whether the membership is complete, and every member has applied `index` and is being sent entries.
    fn all_follow(&self, index: Index) -> bool {
        let Some(leader) = self.leader().filter(|&leader| self.next_change(leader).is_none()) else { return false };
        let status = self.slots[leader].alive.as_ref().expect("the leader is running").core.raft_status();
        self.slots.iter().all(|slot| {
            let is_replicated = status.peers.get(&slot.id).is_some_and(|peer| peer.stream == Stream::Replicate);
            (is_replicated || slot.id == status.id)
                && slot.alive.as_ref().is_some_and(|member| member.applied() >= index)
        })
    }
}
