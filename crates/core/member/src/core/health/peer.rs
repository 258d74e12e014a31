//! What a leader knows about the health of another member, within one term.

use super::gauge::{Gauge, Peak, Scale, Ticks};
use super::signal::Report;
use crate::ids::Index;
use raft::{PeerStatus, Stream};

/// Another member. The public fields are updated at each tick.
#[derive(Clone, Debug, Default)]
pub(super) struct Peer {
    /// `None` for a member that sends no reports.
    pub report: Option<Report>,
    pub is_voter: bool,
    pub matched: Index,
    pub gets_snapshot: bool,
    pub acknowledgements: Gauge,
    /// The bytes that were in flight when its acknowledgements stopped.
    pub stuck_bytes: u64,
    /// The time since its last response.
    pub silence: Ticks,
    /// The age of the newest heartbeat that it has answered.
    pub round_trip: Ticks,
    /// The current delay of its links, and a recent one.
    pub link_delay: Ticks,
    pub link_peak: Peak,
    heard_at: Ticks,
    echoed: Ticks,
}

impl Peer {
    pub fn new(now: Ticks) -> Peer {
        Peer { heard_at: now, echoed: now, ..Peer::default() }
    }

    /// Records the response to a heartbeat. `echoed` is the tick of that heartbeat, if there is a report.
    pub fn responded(&mut self, report: Option<Report>, echoed: Ticks, now: Ticks) {
        self.echoed = if report.is_some() { echoed.clamp(self.echoed, now) } else { now };
        (self.report, self.heard_at) = (report, now);
    }

    /// `last` is the end of the leader's log.
    pub fn sample(&mut self, status: &PeerStatus, last: Index, now: Ticks, scale: Scale) {
        (self.is_voter, self.matched) = (!status.learner, status.matched);
        self.gets_snapshot = matches!(status.stream, Stream::Snapshot { .. });
        self.acknowledgements.sample(status.matched.0, last.0, scale);
        if self.acknowledgements.stalled <= 1 {
            self.stuck_bytes = status.inflight_bytes as u64;
        }
        // The newest heartbeat is from the previous tick.
        self.silence = (now - self.heard_at).saturating_sub(1);
        self.round_trip = (now - self.echoed).saturating_sub(1);
        // Entries have their own connection.
        let is_idle = !self.gets_snapshot && self.disk_delay() == 0 && self.report.is_some_and(|it| !it.is_receiving);
        self.link_delay =
            self.round_trip.max(if is_idle { self.acknowledgements.stalled.saturating_sub(1) } else { 0 });
        self.link_peak.sample(self.link_delay, scale);
    }

    /// The expected time until it has stored an entry or a vote.
    pub fn log_delay(&self) -> Ticks {
        self.acknowledgements.delay().max(self.round_trip).max(self.report.map_or(0, |it| it.log_delay))
    }

    /// The same, including its Store.
    pub fn delay(&self) -> Ticks {
        self.log_delay().max(self.disk_delay())
    }

    /// The delay of its own disks, as far as it reports them.
    pub fn disk_delay(&self) -> Ticks {
        self.report.map_or(0, |it| it.log_delay.max(it.store_delay))
    }

    pub fn priority(&self) -> u32 {
        self.report.map_or(0, |it| it.priority)
    }
}
