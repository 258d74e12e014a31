//! Cancellation of long-running commands by a signal or a timeout.

use std::future::pending;
use std::time::Duration;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::{Instant, sleep_until};

use crate::fail::{Exit, Failure, Result};

const KINDS: [fn() -> SignalKind; 3] = [SignalKind::hangup, SignalKind::interrupt, SignalKind::terminate];

/// The termination signals and the deadline of a command.
pub struct Cancellation {
    signals: [Signal; 3],
    deadline: Option<Instant>,
}

/// Why a command was cancelled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cancelled {
    /// The signal with this number arrived.
    Signal(u8),
    /// The deadline passed.
    Timeout,
}

impl Cancellation {
    /// Installs the signal handlers. The signals no longer terminate the process.
    pub fn new(timeout: Option<Duration>) -> Result<Cancellation> {
        let [hangup, interrupt, terminate] = KINDS.map(|kind| signal(kind()));
        let deadline = timeout.map(|timeout| Instant::now() + timeout);
        Ok(Cancellation { signals: [hangup?, interrupt?, terminate?], deadline })
    }

    /// Replaces the deadline with one that is `timeout` from now.
    pub fn set_timeout(&mut self, timeout: Option<Duration>) {
        self.deadline = timeout.map(|timeout| Instant::now() + timeout);
    }

    /// Runs `work` until it completes or is cancelled.
    pub async fn or<T>(&mut self, work: impl Future<Output = T>) -> std::result::Result<T, Cancelled> {
        let deadline = self.deadline;
        let expired = async {
            match deadline {
                Some(at) => sleep_until(at).await,
                None => pending().await,
            }
        };
        let [hangup, interrupt, terminate] = &mut self.signals;
        let signal =
            |which: usize| Err(Cancelled::Signal(u8::try_from(KINDS[which]().as_raw_value()).unwrap_or_default()));
        tokio::select! {
            outcome = work => Ok(outcome),
            _ = hangup.recv() => signal(0),
            _ = interrupt.recv() => signal(1),
            _ = terminate.recv() => signal(2),
            () = expired => Err(Cancelled::Timeout),
        }
    }
}

impl Cancelled {
    /// Converts to a failure. As in etcdctl, a signal prints no message. `context` prefixes the timeout message.
    pub fn failure(self, context: &str) -> Failure {
        match self {
            Cancelled::Signal(number) => Failure::silent(Exit::Stopped(number)),
            Cancelled::Timeout => Failure::new(Exit::Interrupted, format!("{context}context deadline exceeded"))
                .of_kind(quorate_client::ErrorKind::Timeout),
        }
    }
}
