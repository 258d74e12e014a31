//! The timer for deferred commits. A leader delays a new commit index, so that it can be sent with the next entries.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// The commit index is sent on its own after this delay. The timer is polled, so the actual delay can be longer.
const COMMIT_DELAY: Duration = Duration::from_micros(500);
/// The store thread keeps polling for this long after the last deferred commit, so the next one does not have to wake
/// it.
const POLL_WINDOW_US: u64 = 5_000;

/// Records when a commit was first deferred. Each round of Core updates it, and the store thread polls it.
pub struct DeferredCommits {
    epoch: Instant,
    /// Microseconds since `epoch`, or 0 if no commit is deferred.
    since_us: AtomicU64,
    /// The last nonzero value of `since_us`.
    last_us: AtomicU64,
}

impl Default for DeferredCommits {
    fn default() -> DeferredCommits {
        DeferredCommits { epoch: Instant::now(), since_us: AtomicU64::new(0), last_us: AtomicU64::new(0) }
    }
}

impl DeferredCommits {
    fn now_us(&self) -> u64 {
        // 0 is reserved for "none".
        self.epoch.elapsed().as_micros() as u64 + 1
    }

    /// Records whether a commit is deferred after a round of Core.
    pub fn set_pending(&self, is_pending: bool) {
        if is_pending == (self.since_us.load(Ordering::Relaxed) != 0) {
            return;
        }
        let now = if is_pending { self.now_us() } else { 0 };
        self.since_us.store(now, Ordering::Relaxed);
        if is_pending {
            self.last_us.store(now, Ordering::Relaxed);
        }
    }

    /// Whether a deferred commit must be sent now.
    pub fn is_due(&self) -> bool {
        let since = self.since_us.load(Ordering::Relaxed);
        since != 0 && self.now_us().saturating_sub(since) >= COMMIT_DELAY.as_micros() as u64
    }

    /// Whether a commit is deferred, or was deferred recently.
    pub fn needs_polling(&self) -> bool {
        let last = self.last_us.load(Ordering::Relaxed);
        self.since_us.load(Ordering::Relaxed) != 0 || (last != 0 && self.now_us().saturating_sub(last) < POLL_WINDOW_US)
    }

    /// Shortens the store thread's timeout while polling is needed.
    pub fn limit_timeout(&self, timeout: Duration) -> Duration {
        if self.needs_polling() { COMMIT_DELAY.min(timeout) } else { timeout }
    }
}
