//! How long a connection that shuts down waits for its client.

use super::shared::Shared;
use net::drain::IDLE_TIMEOUT;
use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// A client that was behind with a response may still be reading it from its own buffer. It counts as done after this
/// long without a window update.
const READ_TIMEOUT: Duration = Duration::from_secs(1);

/// What a shutdown has seen of its client.
pub struct Patience {
    /// The last time at which the client was owed a response.
    owed_at: Instant,
    /// Whether a response has had to wait for the client.
    was_behind: bool,
}

impl Patience {
    pub fn new() -> Patience {
        Patience { owed_at: Instant::now(), was_behind: false }
    }

    /// Whether to keep the connection open. Its socket has `undelivered_bytes`.
    pub fn lasts(&mut self, shared: &Mutex<Shared>, undelivered_bytes: usize) -> bool {
        let shared = shared.lock();
        let now = Instant::now();
        let is_behind = shared.http2.has_undelivered_response(undelivered_bytes);
        self.was_behind |= is_behind;
        if is_behind || shared.http2.has_requests() {
            self.owed_at = now;
        }

        match self.was_behind {
            true => now < self.owed_at.max(shared.last_input) + READ_TIMEOUT,
            false => now < self.owed_at + IDLE_TIMEOUT,
        }
    }
}
