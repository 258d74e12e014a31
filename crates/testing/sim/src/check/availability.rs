//! Checks that clients are served while members are slow or half broken (`docs/guides/availability.md`).

use crate::time::{ELECTION_TIMEOUT, Micros};

/// While a majority is healthy, its clients are served within this time.
pub const SERVICE_TIME_MAX: Micros = 3 * ELECTION_TIMEOUT;

/// The request that a probe repeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// A put that is longer than a packet.
    Write,
    /// A linearizable read.
    Read,
    /// A renewal of this lease.
    Renewal(i64),
}

/// A client that repeats one request at one member.
#[derive(Clone, Copy, Debug)]
pub struct Probe {
    /// The slot of the member.
    pub slot: usize,
    /// The request.
    pub service: Service,
    /// The time of the last response.
    pub served_at: Micros,
}

/// The longest times without a response.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// For writes and reads.
    pub requests: Micros,
    /// For renewals.
    pub renewals: Micros,
}

impl Limits {
    /// The same limit for all probes.
    pub fn all(time: Micros) -> Limits {
        Limits { requests: time, renewals: time }
    }
}

/// Checks a probe at `now`. `has_ended` says whether a lease has been revoked.
///
/// # Panics
/// If it has waited for too long, or its lease has expired.
pub fn check(probe: &Probe, now: Micros, limits: Limits, has_ended: impl Fn(i64) -> bool) {
    let Probe { slot, service, served_at } = *probe;
    let limit = match service {
        Service::Write | Service::Read => limits.requests,
        Service::Renewal(lease) => {
            assert!(!has_ended(lease), "lease {lease} has expired, although it is renewed through m{slot}");
            limits.renewals
        }
    };
    assert!(now - served_at <= limit, "m{slot} has served no {service:?} for {} µs", now - served_at);
}
