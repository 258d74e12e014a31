//! Decides when a leader hands over, and to which member (`docs/decisions/019-hand-over.md`).
//!
//! Each tick at which a voter would be a better leader is evidence for that voter. A fault must last for about an
//! election timeout. That time doubles with each recent sign that a transfer to this voter does not help.

use super::gauge::{Gauge, PEAK_TIMEOUTS, Scale, Ticks, is_better, of_quorum};
use super::peer::Peer;
use crate::core::status::TransferReason as Reason;
use crate::ids::MemberId;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The election timeouts for which a member with a higher priority must have been healthy.
const PRIORITY_TIMEOUTS: Ticks = 5;
/// The election timeouts after which a disk without progress counts as hung.
const HUNG_TIMEOUTS: Ticks = 2;
/// A strike expires after this many election timeouts, doubled for each strike. This exceeds the delays that strikes
/// cause, so these keep growing while a fault recurs.
const STRIKE_TIMEOUTS: Ticks = 30;
const DOUBLINGS_MAX: u64 = 20;
/// The slowest link to a member without reports that is not mistaken for a broken one.
const BYTES_PER_TICK_MIN: u64 = 16 << 10;

/// A leader's measurements at one tick.
pub(super) struct Leader<'a> {
    pub scale: Scale,
    pub log: Gauge,
    pub store: Gauge,
    pub peers: &'a BTreeMap<MemberId, Peer>,
    pub priority: u32,
    /// So much data is being committed that heartbeats may queue behind it.
    pub has_heavy_traffic: bool,
}

impl Leader<'_> {
    fn voters(&self) -> impl Iterator<Item = (MemberId, &Peer)> {
        self.peers.iter().filter(|(_, peer)| peer.is_voter).map(|(id, peer)| (*id, peer))
    }

    /// The delay of a quorum, in which the leader takes part with the delay `own`.
    pub fn quorum(&self, own: Ticks, delay: impl Fn(&Peer) -> Ticks) -> Ticks {
        of_quorum(self.voters().count() + 1, self.voters().map(|(_, peer)| delay(peer)).chain([own]))
    }

    pub fn disk_delay(&self) -> Ticks {
        self.log.delay().max(self.store.delay())
    }

    /// Whether followers should measure their own round trips.
    pub fn wants_pings(&self) -> bool {
        self.link_peak() >= self.scale.noticeable || self.misses_renewals()
    }

    /// The recent delay of the links to a quorum. A minority cannot raise it.
    fn link_peak(&self) -> Ticks {
        self.quorum(0, |peer| peer.link_peak.delay)
    }

    /// Whether the links of `target` have recently been much better than the leader's.
    fn has_worse_links(&self, target: &Peer) -> bool {
        let own = self.link_peak();
        own >= self.scale.noticeable
            && !self.has_heavy_traffic
            && target.report.is_some_and(|it| is_better(it.round_trip, own))
    }

    /// Whether a responsive voter cannot forward lease requests.
    pub fn misses_renewals(&self) -> bool {
        self.voters().any(|(_, peer)| self.cannot_forward(peer))
    }

    fn cannot_forward(&self, peer: &Peer) -> bool {
        peer.silence < self.scale.slow && peer.report.is_some_and(|it| it.cannot_forward)
    }

    /// The delay of `target` as a leader, or of the votes that it needs, whichever is longer.
    fn delay_with(&self, target: &Peer) -> Ticks {
        target.delay().max(self.quorum(self.log.delay(), Peer::log_delay))
    }

    /// Whether `target` can win an election with the votes of followers that are `fit`.
    fn can_win_alone(&self, target: &Peer, is_fit: impl Fn(&Peer) -> bool) -> bool {
        let votes = |peer: &Peer| is_fit(peer) && peer.disk_delay() < self.scale.slow && !peer.gets_snapshot;
        votes(target) && self.quorum(1, |peer| Ticks::from(!votes(peer))) == 0
    }

    /// Why `target` would be a healthier leader, if it would.
    fn fault_against(&self, target: &Peer) -> Option<Reason> {
        let slow = self.scale.slow;
        for (gauge, reason) in [(self.log, Reason::SlowLog), (self.store, Reason::SlowStore)] {
            if gauge.is_overdue(self.scale) && is_better(self.delay_with(target), gauge.delay()) {
                return Some(reason);
            }
        }
        let is_idle = |peer: &Peer| peer.round_trip < slow && !peer.report.is_some_and(|it| it.is_receiving);
        if self.quorum(0, |peer| peer.acknowledgements.stalled) >= slow
            && self.can_win_alone(target, |peer| is_idle(peer) && peer.matched <= target.matched)
        {
            return Some(Reason::NoCommits);
        }
        let (own, other) = (self.quorum(0, |peer| peer.round_trip), target.report?.round_trip);
        // A member that is down does not count.
        let delayed = self.scale.noticeable..PEAK_TIMEOUTS * self.scale.election;
        let is_slow = self.has_worse_links(target) && self.voters().any(|(_, peer)| delayed.contains(&peer.link_delay));
        // A slow disk or round trip of this leader also delays responses, and is judged above.
        let is_unreachable = self.cannot_forward(target) && own.max(other) == 0 && self.disk_delay() < slow;
        let is_live = |peer: &Peer| peer.silence < delayed.end;
        ((is_slow || is_unreachable) && target.silence < slow && self.can_win_alone(target, is_live))
            .then_some(Reason::SlowNetwork)
    }

    /// Orders the targets of a transfer: health comes first, then the priority, then the length of the log.
    pub fn rank(&self, peer: &Peer) -> impl Ord + use<> {
        (Reverse(peer.delay() / self.scale.slow), peer.priority(), Reverse(peer.silence), peer.matched)
    }
}

/// A count that decreases over time.
#[derive(Clone, Copy, Debug, Default)]
struct Strikes {
    count: u64,
    age: Ticks,
}

impl Strikes {
    fn add(&mut self) {
        *self = Strikes { count: self.count + 1, age: 0 };
    }

    /// Returns whether any strike is left.
    fn tick(&mut self, scale: Scale) -> bool {
        self.age += 1;
        if self.age >= doubled(STRIKE_TIMEOUTS * scale.election, self.count) {
            *self = Strikes { count: self.count.saturating_sub(1), age: 0 };
        }
        self.count > 0
    }
}

fn doubled(time: Ticks, times: u64) -> Ticks {
    time << times.min(DOUBLINGS_MAX)
}

/// The case for one voter, within one term.
#[derive(Clone, Copy, Debug, Default)]
struct Evidence {
    /// The time for which it has been healthier than the leader.
    healthier: Ticks,
    /// The time for which it has been healthy, with a higher priority.
    preferred: Ticks,
    /// The transfers to it that have not ended the term.
    failures: u64,
}

/// The state of the decision.
#[derive(Debug, Default)]
pub(super) struct Handover {
    evidence: BTreeMap<MemberId, Evidence>,
    /// The transfers because of this member's health.
    own: Strikes,
    /// The transfers to each member. They cover members that forget their own strikes in a restart.
    targets: BTreeMap<MemberId, Strikes>,
}

impl Handover {
    pub fn strikes(&self) -> u64 {
        self.own.count
    }

    pub fn begin_term(&mut self) {
        self.evidence.clear();
    }

    /// Ages the strikes, in any role.
    pub fn tick(&mut self, scale: Scale) {
        self.own.tick(scale);
        self.targets.retain(|_, strikes| strikes.tick(scale));
    }

    /// Adds the evidence of one tick. Returns the transfer that the caller must start.
    pub fn decide(&mut self, leader: &Leader<'_>) -> Option<(MemberId, Reason)> {
        self.evidence.retain(|id, _| leader.peers.contains_key(id));
        let due = leader.voters().filter_map(|(id, peer)| Some((id, self.weigh(leader, id, peer)?, peer)));
        let (to, reason, _) = due.max_by_key(|(_, _, peer)| leader.rank(peer))?;
        for (id, evidence) in &mut self.evidence {
            *evidence = Evidence { failures: evidence.failures + u64::from(*id == to), ..Evidence::default() };
        }
        self.targets.entry(to).or_default().add();
        if reason != Reason::Priority {
            self.own.add();
        }
        Some((to, reason))
    }

    /// Updates the evidence for one voter. Returns the reason if it suffices.
    fn weigh(&mut self, leader: &Leader<'_>, id: MemberId, peer: &Peer) -> Option<Reason> {
        let Scale { election, slow, noticeable } = leader.scale;
        let evidence = self.evidence.entry(id).or_default();
        let (fault, delay) = (leader.fault_against(peer), leader.delay_with(peer));
        // On a slow disk, each write is on time at first. A lossy link is on time between two losses.
        let is_between_writes = leader.disk_delay() >= slow && is_better(delay, leader.disk_delay());
        evidence.healthier = match fault {
            Some(_) => evidence.healthier + 1,
            None if is_between_writes || leader.has_worse_links(peer) => evidence.healthier,
            None => evidence.healthier.saturating_sub(2),
        };
        let is_healthy = delay < slow && peer.link_peak.delay < noticeable;
        evidence.preferred = if peer.priority() > leader.priority && is_healthy { evidence.preferred + 1 } else { 0 };

        let strikes = peer.report.map_or(0, |it| it.strikes);
        let transfers = self.targets.get(&id).map_or(0, |it| it.count);
        let Some(fault) = fault else {
            let needed = doubled(PRIORITY_TIMEOUTS * election, strikes.max(transfers));
            return (evidence.preferred >= needed).then_some(Reason::Priority);
        };
        // Any member that works now is better than one whose disk hangs.
        let is_hung = leader.log.stalled.max(leader.store.stalled) >= HUNG_TIMEOUTS * election;
        let doubts = if is_hung { 0 } else { strikes.max(transfers.saturating_sub(1)) };
        // Without a report, a slow disk or link of the follower looks like lost entries.
        let allowance = match (fault, peer.report) {
            (Reason::NoCommits, None) => election + peer.stuck_bytes / BYTES_PER_TICK_MIN,
            _ => 0,
        };
        // A fault has lasted for `slow` at its first evidence.
        let needed = election.saturating_sub(slow) + 1;
        (evidence.healthier >= doubled(needed, doubts.max(evidence.failures)) + allowance).then_some(fault)
    }
}
