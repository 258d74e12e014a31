//! Measures how far a stage is behind, from one sample of its position per tick.

/// A number of heartbeat intervals.
pub(crate) type Ticks = u64;

/// The thresholds that derive from the election timeout.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scale {
    /// The election timeout.
    pub election: Ticks,
    /// A delay of this length is slow.
    pub slow: Ticks,
    /// A shorter delay may be an artefact of sampling.
    pub noticeable: Ticks,
}

impl Scale {
    pub fn new(election_ticks: u32) -> Scale {
        let election = Ticks::from(election_ticks);
        Scale { election, slow: (election * 3 / 10).max(3), noticeable: (election / 5).max(2) }
    }
}

/// Whether one delay is clearly shorter than another. The factor keeps members with similar delays equal.
pub(super) fn is_better(delay: Ticks, than: Ticks) -> bool {
    delay.saturating_mul(4) <= than
}

/// The delay within which a quorum of `voters` responds. Those without a delay never do.
pub(super) fn of_quorum(voters: usize, delays: impl Iterator<Item = Ticks>) -> Ticks {
    let mut delays: Vec<Ticks> = delays.collect();
    delays.sort_unstable();
    delays.get(voters / 2).copied().unwrap_or(Ticks::MAX)
}

/// The election timeouts for which the delay of finished work is remembered.
const MEMORY_TIMEOUTS: Ticks = 10;

/// The election timeouts after which requests time out, with default settings.
const HOPELESS_TIMEOUTS: Ticks = 7;

/// The delays of a stage: Log, Store, or the replication to a peer.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Gauge {
    position: u64,
    /// The end of the work that is being timed.
    goal: u64,
    /// The time for which there has been work and no progress.
    pub stalled: Ticks,
    /// The age of the work that is being timed.
    lag: Ticks,
    /// The time that the previous work took, and how much longer it counts.
    previous: (Ticks, Ticks),
}

impl Gauge {
    /// Records that the stage has reached `position`, and has work up to `end`.
    pub fn sample(&mut self, position: u64, end: u64, scale: Scale) {
        let has_advanced = position > std::mem::replace(&mut self.position, position);
        self.stalled = if has_advanced || position >= end { 0 } else { self.stalled + 1 };
        self.previous.1 = self.previous.1.saturating_sub(1);
        if position < self.goal {
            self.lag += 1;
            return;
        }
        // A long delay that has ended with all work done says little about the next work.
        let has_recovered = position >= end && self.lag >= HOPELESS_TIMEOUTS * scale.election;
        if has_recovered {
            self.lag = scale.election;
        }
        if has_advanced {
            self.previous = (self.lag, MEMORY_TIMEOUTS * scale.election);
        }
        (self.goal, self.lag) = (end, 0);
    }

    /// The expected delay of new work.
    pub fn delay(&self) -> Ticks {
        let (previous, counts) = self.previous;
        self.stalled.max(self.lag).max(if counts > 0 { previous } else { 0 })
    }

    /// The time without progress. A stage that is so far behind that requests time out counts as making none.
    pub fn outage(&self, scale: Scale) -> Ticks {
        let is_hopeless = self.position < self.goal && self.delay() >= HOPELESS_TIMEOUTS * scale.election;
        if is_hopeless { self.delay() } else { self.stalled }
    }

    /// Whether the current work is overdue. A stage that advances may lag further, as it does under full load.
    pub fn is_overdue(&self, scale: Scale) -> bool {
        self.stalled >= scale.slow || self.lag >= scale.election
    }
}

/// The election timeouts for which the delay of a link is remembered.
pub(super) const PEAK_TIMEOUTS: Ticks = 3;

/// The last noticeable delay of a link, or else its longest recent one. Packet loss delays a link only now and then.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Peak {
    pub delay: Ticks,
    age: Ticks,
}

impl Peak {
    pub fn sample(&mut self, delay: Ticks, scale: Scale) {
        self.age += 1;
        if delay >= self.delay.min(scale.noticeable) || self.age > PEAK_TIMEOUTS * scale.election {
            *self = Peak { delay, age: 0 };
        }
    }
}
