//! Decides when a leader hands over, and to which member (`docs/decisions/019-hand-over.md`).
//!
//! Raft replaces only a leader that is silent. One with a hung disk or a broken link still sends heartbeats, and leads
//! a cluster that commits nothing. A fixed limit on its delay is not enough: if all disks are slow, the leadership
//! moves in a circle, and every new leader restarts the TTL of all leases.
//!
//! The leader therefore compares itself with each voter. Each tick at which a voter would be a better leader is
//! evidence for that voter, and a fault must last for about an election timeout. Some faults show only while a member
//! leads, so that time doubles with each strike: a recent sign that a transfer to this voter does not help.
//!
//! Invariants:
//!
//! - The target is a voter, and the evidence was collected for that voter in this term.
//! - A transfer without a fault goes only to a member with a higher priority.
//! - Every transfer uses up the evidence for all voters.
//! - No vote or commit depends on the decision, so a wrong report costs only availability.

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
/// Keeps the shift from overflowing. A peer can report any number of strikes.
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
        // Under heavy traffic, heartbeats queue behind data, while the pings between followers do not. Every leader
        // would then look worse than its followers.
        own >= self.scale.noticeable
            && !self.has_heavy_traffic
            && target.report.is_some_and(|it| is_better(it.round_trip, own))
    }

    /// Whether a responsive voter cannot forward lease requests.
    pub fn misses_renewals(&self) -> bool {
        self.voters().any(|(_, peer)| self.cannot_forward(peer))
    }

    fn cannot_forward(&self, peer: &Peer) -> bool {
        // The last report of a member that has gone silent would otherwise count for the rest of the term.
        peer.silence < self.scale.slow && peer.report.is_some_and(|it| it.cannot_forward)
    }

    /// The delay of `target` as a leader, or of the votes that it needs, whichever is longer.
    ///
    /// A fast target alone gains nothing: its election and its commits still wait for the logs of a quorum.
    fn delay_with(&self, target: &Peer) -> Ticks {
        target.delay().max(self.quorum(self.log.delay(), Peer::log_delay))
    }

    /// Whether `target` can win an election with the votes of followers that are `fit`.
    ///
    /// The leader may have entries that do not reach the target, and then refuses its vote.
    fn can_win_alone(&self, target: &Peer, is_fit: impl Fn(&Peer) -> bool) -> bool {
        // A vote is synced before it is sent, so a slow disk delays it.
        let votes = |peer: &Peer| is_fit(peer) && peer.disk_delay() < self.scale.slow && !peer.gets_snapshot;
        votes(target) && self.followers_form_quorum(votes)
    }

    /// Whether the followers that `agree` are a majority of all voters. The leader is a voter, and does not agree.
    fn followers_form_quorum(&self, agree: impl Fn(&Peer) -> bool) -> bool {
        let voters = self.voters().count() + 1;
        self.voters().filter(|&(_, peer)| agree(peer)).count() > voters / 2
    }

    /// Whether `target` has all entries that it needs to win without the leader's vote.
    pub fn has_enough_entries(&self, target: &Peer) -> bool {
        // A voter refuses a candidate with a shorter log than its own, so a quorum must have no more than the target.
        let mut matched: Vec<Index> = self.voters().map(|(_, peer)| peer.matched).chain([Index::MAX]).collect();
        matched.sort_unstable();
        matched[matched.len() / 2] <= target.matched
    }

    /// Why `target` would be a healthier leader, if it would.
    fn fault_against(&self, target: &Peer) -> Option<Reason> {
        let Scale { election, slow, noticeable } = self.scale;
        // A member without reports may be just as busy as the leader, or have a slow disk or link.
        let allowance = election * 3 / 2;
        // Without the comparison, a slow leader would hand over to a member that is just as slow.
        let beats = |gauge: Gauge| gauge.is_overdue(self.scale) && is_better(self.delay_with(target), gauge.delay());
        if beats(self.log) {
            return Some(Reason::SlowLog);
        }
        // Acknowledgements show the log of a member without reports, but not its Store.
        if beats(self.store) && (target.report.is_some() || self.store.stalled >= allowance) {
            return Some(Reason::SlowStore);
        }

        // A follower that is still receiving a long append acknowledges nothing either, although the link works. One
        // without reports cannot say so, and gets the time that its bytes in flight need on a slow link.
        let is_idle = |peer: &Peer| match peer.report {
            Some(report) => !report.is_receiving,
            None => peer.acknowledgements.stalled >= allowance + peer.stuck_bytes / BYTES_PER_TICK_MIN,
        };
        // If followers answer heartbeats promptly and have nothing to do, the entries are lost on their way from this
        // leader. One with a longer log than the target would refuse its vote.
        let votes = |peer: &Peer| peer.round_trip < slow && is_idle(peer) && peer.matched <= target.matched;
        if self.quorum(0, |peer| peer.acknowledgements.stalled) >= slow && self.can_win_alone(target, votes) {
            return Some(Reason::NoCommits);
        }

        // The peak of a link outlasts its fault, so some link must be delayed now. The delay of a member that is down
        // grows without limit, and would satisfy that forever without the upper bound.
        let delayed = noticeable..PEAK_TIMEOUTS * election;
        // A transfer to a target that lacks entries and receives none would only use up the evidence for the others.
        let can_catch_up = target.acknowledgements.stalled < slow || self.has_enough_entries(target);
        if self.has_worse_links(target)
            && can_catch_up
            && self.voters().any(|(_, peer)| delayed.contains(&peer.link_delay))
            && target.silence < slow
            && self.can_win_alone(target, |peer| peer.silence < delayed.end)
        {
            return Some(Reason::SlowNetwork);
        }

        // A slow disk or link also delays renewals, and the cases above decide about those.
        let is_fast = self.disk_delay().max(self.delay_with(target)) < slow && self.link_peak() < noticeable;
        let is_cut_off = |peer: &Peer| self.cannot_forward(peer) && peer.round_trip < noticeable;
        // A follower that cannot forward may be at fault itself, and as the leader it might receive no renewals at all.
        // Only if a quorum reports the same is the leader the likely cause.
        let is_trusted = !self.cannot_forward(target) || self.can_win_alone(target, is_cut_off);
        (is_fast && is_trusted && self.voters().any(|(_, peer)| is_cut_off(peer))).then_some(Reason::NoRenewals)
    }

    /// Orders the targets of a transfer: health comes first, then the priority, then the length of the log.
    pub fn rank(&self, peer: &Peer) -> impl Ord + use<> {
        // Delays count in steps of `slow`. Otherwise one tick of jitter would outweigh any priority.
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
        let (to, reason, target) = due.max_by_key(|(_, _, peer)| leader.rank(peer))?;
        assert!(target.is_voter, "the target of a transfer is a voter");
        assert!(self.evidence.contains_key(&to), "a transfer rests on evidence for its target");
        if matches!(reason, Reason::Priority) {
            assert!(target.priority() > leader.priority, "a transfer without a fault goes to a higher priority");
        }
        // The leader drops proposals during a transfer. If old evidence remained, one that fails would be followed by
        // the next at once. The failure is counted in advance, because a success ends the term and clears it.
        for (id, evidence) in &mut self.evidence {
            *evidence = Evidence { failures: evidence.failures + u64::from(*id == to), ..Evidence::default() };
        }
        match reason {
            Reason::NoRenewals => self.for_renewals.add(),
            _ => self.targets.entry(to).or_default().add(),
        }
        // This member reports these strikes to later leaders, which then wait longer before they hand back. A priority
        // is no fault, and lost renewals may be that of a follower.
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
            // Without the decay, unrelated slow writes would add up to a transfer in any long term.
            None => evidence.healthier.saturating_sub(2),
        };
        let is_healthy = delay < slow && peer.link_peak.delay < noticeable;
        // Nothing is wrong with the leader, so there is no hurry, and one bad tick restarts the wait.
        evidence.preferred = if peer.priority() > leader.priority && is_healthy { evidence.preferred + 1 } else { 0 };

        let strikes = peer.report.map_or(0, |it| it.strikes);
        let transfers = self.targets.get(&id).map_or(0, |it| it.count);
        let Some(fault) = fault else {
            // A preferred member that keeps failing would otherwise get the leadership back after each recovery.
            let needed = doubled(PRIORITY_TIMEOUTS * election, strikes.max(transfers));
            return (evidence.preferred >= needed).then_some(Reason::Priority);
        };
        // Strikes can add up to a long wait, in which a hung disk would stop the cluster. Any member that works now is
        // better, so only the transfers that have failed in this term still count.
        let is_hung = leader.log.stalled.max(leader.store.stalled) >= HUNG_TIMEOUTS * election;
        let doubts = match fault {
            Reason::NoRenewals => strikes.max(self.for_renewals.count),
            _ if is_hung => 0,
            // One earlier transfer says nothing against the target. Only a repetition shows that it has not helped.
            _ => strikes.max(transfers.saturating_sub(1)),
        };
        // A fault has already lasted for `slow` at its first evidence, so the sum is an election timeout.
        let needed = election.saturating_sub(slow) + 1;
        (evidence.healthier >= doubled(needed, doubts.max(evidence.failures))).then_some(fault)
    }
}
