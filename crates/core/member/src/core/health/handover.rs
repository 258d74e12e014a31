//! Decides when a leader hands over, and to which member (`docs/decisions/019-hand-over.md`).
//!
//! Each tick at which a voter would be a better leader is evidence for that voter. A fault must last for about an
//! election timeout. That time doubles with each recent sign that a transfer to this voter does not help.

use super::gauge::{Gauge, PEAK_TIMEOUTS, Scale, Ticks, is_better, of_quorum};
use super::peer::Peer;
use crate::core::status::TransferReason as Reason;
use crate::ids::{Index, MemberId};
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
    /// So much data is being replicated that heartbeats may queue behind it.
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
        self.link_peak() >= self.scale.noticeable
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

    /// Whether `target` has all entries that it needs to win without the leader's vote.
    pub fn has_enough_entries(&self, target: &Peer) -> bool {
        self.quorum(Index::MAX, |peer| peer.matched) <= target.matched
    }

    /// Why `target` would be a healthier leader, if it would.
    fn fault_against(&self, target: &Peer) -> Option<Reason> {
        let Scale { election, slow, noticeable } = self.scale;
        // A member without reports may be just as busy as the leader, or have a slow disk or link.
        let allowance = election * 3 / 2;
        let beats = |gauge: Gauge| gauge.is_overdue(self.scale) && is_better(self.delay_with(target), gauge.delay());
        if beats(self.log) {
            return Some(Reason::SlowLog);
        }
        if beats(self.store) && (target.report.is_some() || self.store.stalled >= allowance) {
            return Some(Reason::SlowStore);
        }

        let is_idle = |peer: &Peer| match peer.report {
            Some(report) => !report.is_receiving,
            None => peer.acknowledgements.stalled >= allowance + peer.stuck_bytes / BYTES_PER_TICK_MIN,
        };
        let votes = |peer: &Peer| peer.round_trip < slow && is_idle(peer) && peer.matched <= target.matched;
        if self.quorum(0, |peer| peer.acknowledgements.stalled) >= slow && self.can_win_alone(target, votes) {
            return Some(Reason::NoCommits);
        }

        // A member that is down does not count.
        let delayed = noticeable..PEAK_TIMEOUTS * election;
        if self.has_worse_links(target)
            && self.voters().any(|(_, peer)| delayed.contains(&peer.link_delay))
            && target.silence < slow
            && self.can_win_alone(target, |peer| peer.silence < delayed.end)
        {
            return Some(Reason::SlowNetwork);
        }

        // A slow disk or link also delays renewals. If only a minority cannot forward them, it may be at fault itself.
        let is_fast = self.disk_delay().max(self.delay_with(target)) < slow && self.link_peak() < noticeable;
        let is_cut_off = |peer: &Peer| self.cannot_forward(peer) && peer.round_trip < noticeable;
        let is_trusted = !self.cannot_forward(target) || self.can_win_alone(target, is_cut_off);
        (is_fast && is_trusted && self.voters().any(|(_, peer)| is_cut_off(peer))).then_some(Reason::NoRenewals)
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
    /// The transfers for lost renewals. A follower may be at fault, so they must not delay other transfers.
    for_renewals: Strikes,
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
        self.for_renewals.tick(scale);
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
        match reason {
            Reason::NoRenewals => self.for_renewals.add(),
            _ => self.targets.entry(to).or_default().add(),
        }
        if !matches!(reason, Reason::Priority | Reason::NoRenewals) {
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
        let doubts = match fault {
            Reason::NoRenewals => strikes.max(self.for_renewals.count),
            _ if is_hung => 0,
            _ => strikes.max(transfers.saturating_sub(1)),
        };
        // A fault has lasted for `slow` at its first evidence.
        let needed = election.saturating_sub(slow) + 1;
        (evidence.healthier >= doubled(needed, doubts.max(evidence.failures))).then_some(fault)
    }
}
