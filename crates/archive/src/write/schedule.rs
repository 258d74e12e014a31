//! Decides when the next snapshot and the next hash are taken. Both read all of a member's data.

use std::time::Duration;

use tokio::time::Instant;

use super::context::Settings;
use crate::messages::{AuthState, Summary};

/// Changes of this size cause a snapshot, if they also exceed the last one. That bounds the time of a restore.
const CHANGE_BYTES_MIN: u64 = 256 << 20;
/// After a snapshot or a hash, the next waits this many times as long as it took.
const SNAPSHOT_PAUSE: u32 = 20;
const HASH_PAUSE: u32 = 1000;
/// The shortest time between hashes, in intervals.
const HASH_INTERVALS: u32 = 10;

/// The state of the cluster when a snapshot was requested.
#[derive(Clone, Copy)]
pub struct Request {
    pub at: Instant,
    pub revision: i64,
    pub auth: Option<AuthState>,
    /// The size of all changes of the timeline.
    pub change_bytes: u64,
}

pub struct Schedule {
    last_snapshot: Option<(Request, Summary)>,
    next_snapshot: Instant,
    next_hash: Instant,
    /// The revision of the last hash, and how long it took.
    pub last_hash: (i64, Duration),
}

impl Schedule {
    pub fn new(now: Instant) -> Schedule {
        Schedule { last_snapshot: None, next_snapshot: now, next_hash: now, last_hash: (0, Duration::ZERO) }
    }

    pub fn has_snapshot(&self) -> bool {
        self.last_snapshot.is_some()
    }

    /// `is_stored` says whether the last snapshot and its chunks still exist.
    pub fn is_snapshot_due(&self, now: Request, is_stored: bool, settings: &Settings) -> bool {
        let is_needed = self.last_snapshot.filter(|_| is_stored).is_none_or(|(last, summary)| {
            let age = now.at - last.at;
            // Without new snapshots, the heartbeats of an idle cluster would never expire.
            let is_outdated = now.revision > last.revision || settings.retain.is_some_and(|retain| age >= retain);
            (age >= settings.snapshot_interval && is_outdated)
                || (now.auth != last.auth && now.auth.is_some_and(|auth| auth > summary.auth))
                || now.change_bytes - last.change_bytes > summary.bytes.max(CHANGE_BYTES_MIN)
        });
        is_needed && now.at >= self.next_snapshot
    }

    /// Ends a download. Most of the time of a failed one may have been a timeout, so its pause is shorter.
    pub fn pause_snapshots(&mut self, began: Instant, now: Instant, has_failed: bool, settings: &Settings) {
        let pause = (now - began) * if has_failed { 1 } else { SNAPSHOT_PAUSE };
        self.next_snapshot = now + pause.max(settings.interval);
    }

    pub fn took_snapshot(&mut self, request: Request, summary: Summary) {
        self.last_snapshot = Some((request, summary));
    }

    pub fn is_hash_due(&self, now: Instant, revision: i64) -> bool {
        self.has_snapshot() && revision > self.last_hash.0 && now >= self.next_hash
    }

    /// Ends a hash, with or without success.
    pub fn pause_hashes(&mut self, now: Instant, took: Duration, settings: &Settings) {
        // A slow hash is followed by another before the next snapshot at the latest.
        let pause = (took * HASH_PAUSE).min((took * SNAPSHOT_PAUSE).max(settings.snapshot_interval / 2));
        (self.last_hash.1, self.next_hash) = (took, now + pause.max(settings.interval * HASH_INTERVALS));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    #[test]
    fn a_snapshot_needs_a_reason() {
        let settings = Settings {
            interval: Duration::from_secs(3),
            snapshot_interval: HOUR * 6,
            retain: Some(HOUR * 48),
            recipients: crate::Recipients::default(),
            temp_dir: Default::default(),
            request_timeout: HOUR,
        };
        let first = Request { at: Instant::now(), revision: 5, auth: None, change_bytes: 0 };
        let mut schedule = Schedule::new(first.at);
        assert!(schedule.is_snapshot_due(first, false, &settings));
        let auth = AuthState { revision: 3, is_enabled: false };
        schedule.pause_snapshots(first.at, first.at + Duration::from_secs(10), false, &settings);
        schedule.took_snapshot(first, Summary { bytes: 1 << 30, auth, ..Summary::default() });

        let after = |hours: u32| Request { at: first.at + HOUR * hours, auth: Some(auth), ..first };
        let enabled = Some(AuthState { is_enabled: true, ..auth });
        for (now, is_stored, is_due) in [
            (Request { revision: 6, ..after(5) }, true, false),
            (Request { revision: 6, ..after(6) }, true, true),
            (after(47), true, false),
            (after(48), true, true),
            (after(1), false, true),
            (Request { auth: enabled, ..after(1) }, true, true),
            (Request { auth: enabled, at: first.at + Duration::from_secs(200), ..first }, true, false),
            (Request { change_bytes: 1 << 29, ..after(1) }, true, false),
            (Request { change_bytes: 1 << 31, ..after(1) }, true, true),
        ] {
            assert_eq!(schedule.is_snapshot_due(now, is_stored, &settings), is_due, "{:?}", now.at - first.at);
        }
    }
}
