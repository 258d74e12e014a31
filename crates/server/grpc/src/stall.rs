//! Detects a connection whose client has stopped reading responses.

use std::time::Duration;

use tokio::time::Instant;

/// The interval at which a response that waits for its client checks the connection.
pub const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// A connection is stalled after this time without progress.
pub const STALLED_AFTER: Duration = Duration::from_secs(2);

/// For how long the responses of a connection have waited without progress.
#[derive(Default)]
pub struct Stall {
    /// The progress and the time of the latest check.
    latest: Option<(u64, Instant)>,
    duration: Duration,
}

impl Stall {
    /// Whether the connection is stalled, given its [`http2::Connection::progress`].
    ///
    /// A gap between checks counts as one interval at most, because no response waited then, or the server did not run.
    pub fn check(&mut self, progress: u64, now: Instant) -> bool {
        self.duration = match self.latest.replace((progress, now)) {
            Some((before, checked)) if before == progress => self.duration + (now - checked).min(CHECK_INTERVAL),
            Some(_) | None => Duration::ZERO,
        };
        self.duration >= STALLED_AFTER
    }
}
