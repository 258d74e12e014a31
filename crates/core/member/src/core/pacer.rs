//! Decides whether proposals gather behind the round of replication that is in flight.
//!
//! A round costs system calls, syncs and thread switches on every member, whatever it carries. A busy cluster therefore
//! does more with fewer rounds. But if rounds take long because members are distant, waiting for one only adds latency.
//! The shortest recent round shows that distance, so proposals wait only while the average round takes much longer. A
//! wrong clock only changes the size of batches.

use crate::ids::Index;
use std::time::Duration;

/// A cluster is busy if its average round takes more than this multiple of the shortest one.
const BUSY_FACTOR: u32 = 3;
/// Nothing waits for a round that is older. It has a long request, or this member is slower than a quorum.
const WAIT_MAX: Duration = Duration::from_millis(10);
/// The shortest round is remembered for one to three of these periods, because the nearest quorum can change.
const PERIOD: Duration = Duration::from_secs(10);
/// The number of rounds over which the average is smoothed.
const SMOOTHING: u32 = 8;

#[derive(Debug, Default)]
pub(super) struct Pacer {
    /// The round that is being timed. Entries that follow it count towards the next one.
    round: Option<Round>,
    /// The last entry that has been seen.
    last: Index,
    /// The shortest round in the current period, and in the one before.
    shortest: [Option<Duration>; 2],
    period_ends: Duration,
    average: Duration,
    is_busy: bool,
}

#[derive(Debug)]
struct Round {
    last: Index,
    started: Duration,
    /// Whether several entries have been uncommitted at once, which a lone client cannot cause.
    is_shared: bool,
}

impl Pacer {
    /// Records the end of the log. New entries begin a round, unless one is in flight.
    pub fn begin(&mut self, now: Duration, commit: Index, last: Index) {
        if std::mem::replace(&mut self.last, last) < last {
            let round = self.round.get_or_insert(Round { last, started: now, is_shared: false });
            round.is_shared |= last.saturating_since(commit) > 1;
        }
    }

    /// Ends the round if this member has `finished` its entries.
    pub fn finish(&mut self, now: Duration, finished: Index) {
        let Some(round) = self.round.take_if(|round| round.last <= finished) else { return };
        let took = now.saturating_sub(round.started);
        if now >= self.period_ends {
            let previous = if now < self.period_ends + PERIOD { self.shortest[0] } else { None };
            (self.shortest, self.period_ends) = ([None, previous], now + PERIOD);
        }
        self.shortest[0] = Some(self.shortest[0].map_or(took, |shortest| shortest.min(took)));
        self.average = (self.average * (SMOOTHING - 1) + took) / SMOOTHING;
        self.is_busy = self.shortest.into_iter().flatten().any(|shortest| self.average > shortest * BUSY_FACTOR);
    }

    /// Forgets the rounds of the previous leader. The log ends at `last`.
    pub fn reset(&mut self, last: Index) {
        *self = Pacer { last, ..Pacer::default() };
    }

    pub fn has_round(&self) -> bool {
        self.round.is_some()
    }

    /// The time until which proposals wait, unless the round ends earlier.
    pub fn holds_until(&self, now: Duration) -> Option<Duration> {
        let round = self.round.as_ref().filter(|round| self.is_busy && round.is_shared)?;
        Some(round.started + WAIT_MAX).filter(|due| now < *due)
    }
}
