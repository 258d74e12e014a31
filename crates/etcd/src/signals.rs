//! Signal handling: shutdown, and changing the log level.

use crate::exit::is_pid_1;
use signal_hook::flag;
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use telemetry::logging::level::{self, Level};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::{Instant, sleep_until};

/// How long SIGUSR1 enables debug logging. The limit keeps a forgotten signal from filling the disk.
const DEBUG_DURATION: Duration = Duration::from_secs(10 * 60);

/// SIGTERM and SIGINT.
pub(super) struct Signals {
    terminate: Signal,
    interrupt: Signal,
    /// True while nothing needs a graceful shutdown yet.
    exits_immediately: Arc<AtomicBool>,
}

impl Signals {
    /// Installs the handlers. Until [`Signals::enable_graceful_shutdown`], SIGTERM and SIGINT terminate the process
    /// immediately: loading a large database is slow, and interrupting it loses nothing.
    ///
    /// SIGUSR1 and SIGUSR2 change the log level.
    pub fn listen() -> Result<Signals, quorate::StartError> {
        let failed = |error| quorate::StartError::system("listen for signals", error);
        let debug = signal(SignalKind::user_defined1()).map_err(failed)?;
        let reset = signal(SignalKind::user_defined2()).map_err(failed)?;
        tokio::spawn(change_level(debug, reset));
        // With a handler, a write beyond the limit on the file size returns an error and does not kill the process.
        flag::register(signal_hook::consts::SIGXFSZ, Arc::default()).map_err(failed)?;
        let exits_immediately = Arc::new(AtomicBool::new(true));
        for kind in [SignalKind::terminate(), SignalKind::interrupt()] {
            let number = kind.as_raw_value();
            let registered = if is_pid_1() {
                flag::register_conditional_shutdown(number, 0, exits_immediately.clone())
            } else {
                flag::register_conditional_default(number, exits_immediately.clone())
            };
            registered.map_err(failed)?;
        }
        let terminate = signal(SignalKind::terminate()).map_err(failed)?;
        let interrupt = signal(SignalKind::interrupt()).map_err(failed)?;
        Ok(Signals { terminate, interrupt, exits_immediately })
    }

    /// From now on, signals are only reported through [`Signals::next`].
    pub fn enable_graceful_shutdown(&self) {
        self.graceful_shutdown_switch()();
    }

    /// A function with which another thread can call [`Signals::enable_graceful_shutdown`].
    pub fn graceful_shutdown_switch(&self) -> impl Fn() + Send + Sync + use<> {
        let exits_immediately = self.exits_immediately.clone();
        move || exits_immediately.store(false, Ordering::SeqCst)
    }

    /// Waits for the next signal.
    pub async fn next(&mut self) -> SignalKind {
        let kind = tokio::select! {
            _ = self.terminate.recv() => SignalKind::terminate(),
            _ = self.interrupt.recv() => SignalKind::interrupt(),
        };
        let name = if kind == SignalKind::interrupt() { "interrupt" } else { "terminated" };
        tracing::info!(signal = name, "received signal; shutting down");
        kind
    }
}

/// `debug` enables debug logging temporarily, and `reset` restores the configured level. Both can be repeated.
async fn change_level(mut debug: Signal, mut reset: Signal) {
    let configured = level::current();
    let mut end = None;
    loop {
        let ended = async {
            match end {
                Some(end) => sleep_until(end).await,
                None => pending().await,
            }
        };
        let next = tokio::select! {
            _ = debug.recv() => Level::Debug,
            _ = reset.recv() => configured,
            () = ended => configured,
        };
        end = (next == Level::Debug && configured != Level::Debug).then(|| Instant::now() + DEBUG_DURATION);
        // Use the more verbose of the two levels for this line, so that it is not filtered out.
        level::set(next.min(level::current()));
        let seconds = end.map(|_| DEBUG_DURATION.as_secs());
        tracing::info!("log-level" = next.name(), "for-seconds" = seconds, "changed the log level");
        level::set(next);
    }
}
