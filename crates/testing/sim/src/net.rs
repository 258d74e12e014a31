//! The simulated network: partitions, delays, loss and duplication.

use crate::ledger::{Condition, FaultId, Ledger};
use crate::random::{between, happens};
use crate::time::Micros;
use fastrand::Rng;
use std::collections::{BTreeMap, BTreeSet};

/// The baseline behaviour of the network, drawn once per run.
#[derive(Clone, Copy, Debug)]
pub struct NetProfile {
    /// Shortest delay of a message.
    pub delay_min: Micros,
    /// Longest usual delay.
    pub delay_max: Micros,
    /// The probability that a message is lost.
    pub loss: f64,
    /// The probability that a message is duplicated.
    pub double: f64,
}

impl NetProfile {
    /// Draws a profile, from a fast local network to a slow and lossy one.
    pub fn draw(rng: &mut Rng) -> NetProfile {
        let delay_min = rng.u64(20..500);
        NetProfile {
            delay_min,
            delay_max: delay_min + rng.u64(100..20_000),
            loss: [0.0, 0.001, 0.02, 0.1][rng.usize(..4)],
            double: [0.0, 0.0, 0.01, 0.2][rng.usize(..4)],
        }
    }

    /// No losses, short delays.
    pub fn reliable() -> NetProfile {
        NetProfile { delay_min: 50, delay_max: 500, loss: 0.0, double: 0.0 }
    }
}

/// The links between members, by their position.
#[derive(Debug)]
pub struct Net {
    /// The current profile.
    pub profile: NetProfile,
    /// Directed links that drop all messages, with the fault that cut each first.
    cut: BTreeMap<(usize, usize), FaultId>,
    /// Directed links that hold messages back.
    clogged: BTreeMap<(usize, usize), Condition>,
    /// Directed links that deliver one message at a time, with the time of the last delivery.
    throttled: BTreeMap<(usize, usize), (Condition, Micros)>,
    /// While active, every message takes up to [`SLOW`] longer.
    slow: Condition,
    /// Members whose messages, in both directions, take up to [`SLOW`] more.
    slow_members: BTreeMap<usize, Condition>,
    /// While active, messages may be delivered again later.
    late_duplicates: Condition,
    /// While active, 30 % of messages are lost.
    lossy: Condition,
}

/// The maximum time per message on a throttled link.
const THROTTLE_MAX: Micros = 60_000;
/// The loss probability of a lossy network.
const LOSSY: f64 = 0.3;
/// The probability and the maximum delay of a late duplicate.
const LATE_DUPLICATE: (f64, Micros) = (0.1, 6_000_000);

/// The maximum delay that a slow network adds.
const SLOW: Micros = 500_000;

impl Net {
    /// Creates a fully connected network.
    pub fn new(profile: NetProfile) -> Net {
        Net {
            profile,
            cut: BTreeMap::new(),
            clogged: BTreeMap::new(),
            throttled: BTreeMap::new(),
            slow: Condition::default(),
            slow_members: BTreeMap::new(),
            late_duplicates: Condition::default(),
            lossy: Condition::default(),
        }
    }

    /// Returns the delay of each copy of a message. The result is empty if the message is lost.
    pub fn arrivals(&mut self, rng: &mut Rng, ledger: &mut Ledger, now: Micros, from: usize, to: usize) -> Vec<Micros> {
        if let Some(&by) = self.cut.get(&(from, to)) {
            ledger.record_effect(by, now);
            return Vec::new();
        }
        if happens(rng, self.profile.loss) {
            return Vec::new();
        }
        if self.lossy.is_active(now) && happens(rng, LOSSY) {
            self.lossy.record_effect(ledger, now);
            return Vec::new();
        }
        let copies = if happens(rng, self.profile.double) { 2 } else { 1 };
        let clog = self.clogged.get(&(from, to)).map_or(0, |clogged| {
            clogged.record_blocking(ledger, now);
            clogged.until.saturating_sub(now)
        });
        let mut slow = self.slow.record_effect(ledger, now);
        for member in [from, to] {
            slow |= self.slow_members.get(&member).is_some_and(|slowdown| slowdown.record_effect(ledger, now));
        }
        let slow = if slow { SLOW } else { 0 };
        let (least, most) = (self.profile.delay_min, self.profile.delay_max + slow);
        let mut arrivals: Vec<Micros> = (0..copies).map(|_| clog + between(rng, least, most)).collect();
        if let Some((throttle, through)) = self.throttled.get_mut(&(from, to))
            && throttle.record_effect(ledger, now)
        {
            *through = (*through).max(now) + rng.u64(1_000..THROTTLE_MAX);
            let behind = *through - now;
            arrivals.iter_mut().for_each(|wait| *wait += behind);
        }
        let (probability, later) = LATE_DUPLICATE;
        if self.late_duplicates.is_active(now) && happens(rng, probability) {
            self.late_duplicates.record_effect(ledger, now);
            arrivals.push(rng.u64(SLOW..later));
        }
        arrivals
    }

    /// Whether a link is cut.
    pub fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cut.contains_key(&(from, to))
    }

    /// Whether there are no faults for [`Net::heal`] to end.
    pub fn is_healthy(&self) -> bool {
        let for_now = [self.slow, self.late_duplicates, self.lossy].iter().all(|condition| condition.until == 0);
        for_now
            && self.cut.is_empty()
            && self.clogged.is_empty()
            && self.throttled.is_empty()
            && self.slow_members.is_empty()
    }

    /// Cuts one direction.
    pub fn cut(&mut self, from: usize, to: usize, by: FaultId) {
        self.cut.entry((from, to)).or_insert(by);
    }

    fn cut_all(&mut self, links: impl Iterator<Item = (usize, usize)>, by: FaultId) {
        links.for_each(|(from, to)| self.cut(from, to, by));
    }

    /// Restores one direction.
    pub fn join(&mut self, from: usize, to: usize) {
        self.cut.remove(&(from, to));
    }

    /// Holds back the messages in one direction.
    pub fn clog(&mut self, from: usize, to: usize, clogged: Condition) {
        self.clogged.insert((from, to), clogged);
    }

    /// Limits one direction to one message at a time.
    pub fn throttle(&mut self, from: usize, to: usize, throttle: Condition) {
        self.throttled.insert((from, to), (throttle, 0));
    }

    /// Slows down all links of a member.
    pub fn slow_member(&mut self, member: usize, slowdown: Condition) {
        self.slow_members.insert(member, slowdown);
    }

    /// Delivers some messages again later.
    pub fn duplicate_late(&mut self, late_duplicates: Condition) {
        self.late_duplicates = late_duplicates;
    }

    /// Drops many messages.
    pub fn lose(&mut self, lossy: Condition) {
        self.lossy = lossy;
    }

    /// Cuts links so that each of `count` members reaches only its two neighbours.
    pub fn ring(&mut self, count: usize, by: FaultId) {
        let apart = |a: usize, b: usize| a != b && (a + 1) % count != b && (b + 1) % count != a;
        let pairs = (0..count).flat_map(|a| (0..count).map(move |b| (a, b)));
        self.cut_all(pairs.filter(|&(a, b)| apart(a, b)), by);
    }

    /// Splits `count` members into two halves, with one member that reaches both.
    pub fn bridge(&mut self, middle: usize, count: usize, by: FaultId) {
        let left = |member: usize| (member + count - middle) % count <= count / 2;
        let pairs = (0..count).flat_map(|a| (0..count).map(move |b| (a, b)));
        self.cut_all(pairs.filter(|&(a, b)| a != middle && b != middle && left(a) != left(b)), by);
    }

    /// Cuts a member's outgoing links if `mute` is set, otherwise its incoming links.
    pub fn one_way(&mut self, member: usize, mute: bool, count: usize, by: FaultId) {
        let others = (0..count).filter(|other| *other != member);
        self.cut_all(others.map(|other| if mute { (member, other) } else { (other, member) }), by);
    }

    /// Slows down all links.
    pub fn slow_down(&mut self, slow: Condition) {
        self.slow = slow;
    }

    /// Cuts both directions between two sides.
    pub fn split(&mut self, side: &BTreeSet<usize>, count: usize, by: FaultId) {
        let pairs = (0..count).flat_map(|a| (0..count).map(move |b| (a, b)));
        self.cut_all(pairs.filter(|(a, b)| side.contains(a) != side.contains(b)), by);
    }

    /// Ends all network faults.
    pub fn heal(&mut self) {
        *self = Net::new(self.profile);
    }
}
