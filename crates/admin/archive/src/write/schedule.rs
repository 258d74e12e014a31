//! Decides when the next snapshot and the next hash are taken. Both read all of a member's data.

use std::time::Duration;

use socket::backoff::Backoff;
use tokio::time::Instant;

use super::context::Settings;
use crate::messages::{AuthState, Summary};

/// Changes of this size cause a snapshot, if they also exceed the last one. That bounds the time of a restore.
const CHANGE_BYTES_MIN: u64 = 256 << 20;
/// After a snapshot or a hash, the next waits this many times as long as it took.
const SNAPSHOT_PAUSE: u32 = 20;
const HASH_PAUSE: u32 = 1000;
/// etcd applies no write during a part of a hash. One that takes longer than this is repeated only twice per snapshot.
const QUICK_HASH: Duration = Duration::from_millis(250);
/// A stop waits for a hash that is expected to take at most this long.
const LAST_HASH_MAX: Duration = Duration::from_secs(2);
/// The limit of a pause that doubles, in intervals.
const BACKOFF_INTERVALS_MAX: u32 = 100;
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

/// How the download of a snapshot has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Download {
    Complete,
    Failed,
}

pub struct Schedule {
    last_snapshot: Option<(Request, Summary)>,
    next_snapshot: Instant,
    /// These pauses double while snapshots fail, and while users keep changing.
    retry_pause: Duration,
    auth_pause: Duration,
    next_hash: Instant,
    /// The revision of the last hash, and how long it took.
    pub last_hash: (i64, Duration),
    /// The period of the retention.
    pub retain: Option<Duration>,
}

impl Schedule {
    pub fn new(now: Instant) -> Schedule {
        let (retry_pause, auth_pause, last_hash, retain) = Default::default();
        Schedule { last_snapshot: None, next_snapshot: now, retry_pause, auth_pause, next_hash: now, last_hash, retain }
    }

    fn has_snapshot(&self) -> bool {
        self.last_snapshot.is_some()
    }

    /// `is_stored` says whether the last snapshot and its chunks still exist.
    pub fn is_snapshot_due(&self, now: Request, is_stored: bool, settings: &Settings) -> bool {
        let is_needed = self.last_snapshot.filter(|_| is_stored).is_none_or(|(last, summary)| {
            let age = now.at - last.at;
            // Without new snapshots, the heartbeats of an idle cluster would never expire.
            let is_outdated = now.revision > last.revision || self.retain.is_some_and(|retain| age >= retain);
            (age >= settings.snapshot_interval && is_outdated)
                || (age >= self.auth_pause && self.has_new_users(now.auth))
                || now.change_bytes - last.change_bytes > summary.bytes.max(CHANGE_BYTES_MIN)
        });
        is_needed && now.at >= self.next_snapshot
    }

    /// Whether users or roles have changed since the last snapshot. Each state causes only one.
    pub fn has_new_users(&self, auth: Option<AuthState>) -> bool {
        self.last_snapshot.is_some_and(|(last, summary)| auth != last.auth && auth > Some(summary.auth))
    }

    /// Ends a download. Most of the time of a failed one may have been a timeout, so its pause begins shorter.
    pub fn pause_snapshots(&mut self, began: Instant, now: Instant, download: Download, settings: &Settings) {
        let has_failed = download == Download::Failed;
        let (took, usual) = (now - began, (now - began) * SNAPSHOT_PAUSE);
        let longest = usual.max(settings.interval * BACKOFF_INTERVALS_MAX);
        let backoff = Backoff { min: took.max(settings.interval), max: longest };
        self.retry_pause = if has_failed { backoff.after(self.retry_pause) } else { Duration::ZERO };
        self.next_snapshot = now + if has_failed { self.retry_pause } else { usual.max(settings.interval) };
    }

    pub fn took_snapshot(&mut self, request: Request, summary: Summary, settings: &Settings) {
        let longest = settings.interval * BACKOFF_INTERVALS_MAX;
        let is_repeated =
            |(last, old): (Request, Summary)| summary.auth != old.auth && request.at - last.at < longest * 2;
        self.auth_pause = match self.last_snapshot.is_some_and(is_repeated) {
            true => Backoff { min: settings.interval, max: longest }.after(self.auth_pause),
            false => Duration::ZERO,
        };
        self.last_snapshot = Some((request, summary));
    }

    pub fn is_hash_due(&self, now: Instant, revision: i64) -> bool {
        self.has_snapshot() && revision > self.last_hash.0 && now >= self.next_hash
    }

    /// Asks for no more hashes in this timeline.
    pub fn end_hashes(&mut self) {
        self.last_hash.0 = i64::MAX;
    }

    /// Whether a stop may wait for one more hash.
    pub fn is_last_hash_due(&self, revision: i64, is_etcd: bool) -> bool {
        let (hashed, took) = self.last_hash;
        self.has_snapshot() && hashed < revision && took <= if is_etcd { QUICK_HASH } else { LAST_HASH_MAX }
    }

    /// Begins the hash of a revision. The shortest pause follows, also if the connection ends before the hash does.
    pub fn begin_hash(&mut self, now: Instant, revision: i64, settings: &Settings) {
        (self.last_hash, self.next_hash) = ((revision, Duration::ZERO), now + settings.interval * HASH_INTERVALS);
    }

    /// Ends a hash, with or without success.
    pub fn pause_hashes(&mut self, now: Instant, took: Duration, is_etcd: bool, settings: &Settings) {
        let pause =
            (took * HASH_PAUSE).max(if is_etcd && took > QUICK_HASH { settings.snapshot_interval / 2 } else { took });
        (self.last_hash.1, self.next_hash) = (took, now + pause.max(settings.interval * HASH_INTERVALS));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    fn settings() -> Settings {
        Settings {
            interval: Duration::from_secs(3),
            snapshot_interval: HOUR * 6,
            retain: None,
            ambiguity: None,
            recipients: crate::Recipients::default(),
            may_stop_encrypting: false,
            temp_dir: Default::default(),
            request_timeout: HOUR,
        }
    }

    #[test]
    fn snapshots_become_rare_while_they_fail_or_users_keep_changing() {
        for (has_failed, expected) in [(true, 18), (false, 19)] {
            let (settings, start, mut snapshots) = (settings(), Instant::now(), 0);
            let mut schedule = Schedule::new(start);
            for second in 0..3600 {
                let (at, auth) =
                    (start + Duration::from_secs(second), AuthState { revision: second, is_enabled: true });
                let request = Request { at, revision: 5, auth: Some(auth), change_bytes: 0 };
                if schedule.is_snapshot_due(request, true, &settings) {
                    snapshots += 1;
                    schedule.pause_snapshots(
                        at,
                        at,
                        if has_failed { Download::Failed } else { Download::Complete },
                        &settings,
                    );
                    if !has_failed {
                        schedule.took_snapshot(request, Summary { auth, ..Summary::default() }, &settings);
                    }
                }
            }
            assert_eq!(snapshots, expected);
        }
    }

    #[test]
    fn a_snapshot_needs_a_reason() {
        let settings = settings();
        let first = Request { at: Instant::now(), revision: 5, auth: None, change_bytes: 0 };
        let mut schedule = Schedule { retain: Some(HOUR * 48), ..Schedule::new(first.at) };
        assert!(schedule.is_snapshot_due(first, false, &settings));
        let auth = AuthState { revision: 3, is_enabled: false };
        schedule.pause_snapshots(first.at, first.at + Duration::from_secs(10), Download::Complete, &settings);
        schedule.took_snapshot(first, Summary { bytes: 1 << 30, auth, ..Summary::default() }, &settings);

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
