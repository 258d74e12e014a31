//! The process around a [`Server`]: its limits, signals, service manager and exit code.

use crate::exit::exit_by_signal;
use crate::signals::Signals;
use crate::{archiver, limits, overlooked};
use config::{Config, InitialRestore};
use futures_util::future::{BoxFuture, LocalBoxFuture};
use net::{Edge, descriptors};
use node::Handle;
use quorate::program::{self, Archiver, Backup, Host, notify};
use quorate::{Failure, Server, StartError};
use std::error::Error;
use std::path::PathBuf;
use std::sync::Arc;
use telemetry::logging;
use tokio::signal::unix::SignalKind;

/// How often the process starts its member again to rejoin. After that, it exits.
const RESTARTS_MAX: u32 = 2;

/// Runs a member until it receives a signal or is removed from its cluster. Returns the exit code. After a signal, this
/// returns only if the process has pid 1.
pub fn main(config: &Config, commit: &str) -> i32 {
    if config.only_checks {
        return check_settings();
    }

    exit_on_panic();
    export_build_info(commit);
    if let Err(reason) = overlooked::check(config) {
        return fail(&reason);
    }
    limits::raise_open_files();
    if let Err(reason) = descriptors::check_limit(config.quota_bytes.unwrap_or(0)) {
        return fail(&reason.to_string());
    }
    // The lock also covers threads and caches that are created later.
    if config.memory_mlock
        && let Err(reason) = limits::lock_memory()
    {
        return fail(&reason.to_string());
    }
    if let Err(error) = os::trim_heap_periodically() {
        return fail(&format!("cannot start a thread: {error}"));
    }
    if let Some(Err(reason)) = config.tracing.as_ref().map(traces::start) {
        return fail(&reason.to_string());
    }
    notify::enable_progress();
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return fail(&format!("cannot start the async runtime: {error}")),
    };
    let ended = runtime.block_on(run_member(config, commit));
    drop(runtime);
    traces::stop();
    match ended {
        Ok(signal) => {
            program::log_closing(config, "closed etcd server");
            signal.map_or(0, exit_by_signal)
        }
        // As in etcd, a removal is not a failure, so a service manager does not start the member again.
        Err(reason)
            if matches!(reason.downcast_ref(), Some(StartError::Removed { .. } | StartError::Replaced { .. }))
                && !config.force_new_cluster =>
        {
            tracing::warn!(error = %reason, "server error");
            logging::plain(&format!("etcd: {reason}"));
            0
        }
        Err(reason) => fail(&reason.to_string()),
    }
}

/// `--check-settings`. The parser has accepted them.
fn check_settings() -> i32 {
    if let Err(reason) = overlooked::check_variables() {
        return fail(&reason);
    }
    logging::plain("The settings are valid.");
    0
}

/// Only Quorate has this metric. `etcd_server_version` reports the release of etcd that it is compatible with.
fn export_build_info(commit: &str) {
    let help = "Which version of Quorate is running. The value is always 1.";
    let info = telemetry::metrics::REGISTRY.gauges("quorate_build_info", help, &["version", "commit"]);
    info.with_label_values(&[syntax::version::QUORATE, commit]).set(1);
}

/// Logs a failed start at the level `fatal`, for which scripts around etcd wait.
pub fn log_failed_start(reason: &str) {
    tracing::error!(level = "fatal", error = reason, "failed to start etcd");
}

fn fail(reason: &str) -> i32 {
    tracing::error!(error = reason, "failed to start etcd");
    log_failed_start(reason);
    logging::plain(&format!("etcd: {reason}"));
    1
}

/// A panic on any thread exits the process, because a partly working member is worse than a stopped one. A restart
/// recovers from the write-ahead log.
pub(crate) fn exit_on_panic() {
    std::panic::set_hook(Box::new(|panic| {
        // The default hook blocks if nobody reads stderr.
        logging::plain(&format!("thread '{}' {panic}", std::thread::current().name().unwrap_or("<unnamed>")));
        let backtrace = std::backtrace::Backtrace::capture();
        if backtrace.status() == std::backtrace::BacktraceStatus::Captured {
            logging::plain(&format!("stack backtrace:\n{backtrace}"));
        }
        logging::flush();
        std::process::exit(2);
    }));
}

/// The host of a member that has the process to itself.
struct Program {
    commit: String,
    data_dir: PathBuf,
    enable_graceful_shutdown: Box<dyn Fn() + Send + Sync>,
}

impl Host for Program {
    fn commit(&self) -> &str {
        &self.commit
    }

    fn shows_process(&self) -> bool {
        true
    }

    /// etcd advertises port 0 as it is given.
    fn fills_in_ports(&self) -> bool {
        false
    }

    /// [`main`] has applied the flags that configure the process, so none is reported as ignored.
    fn begin(&self, _config: &Config) {}

    fn check_bootstrap<'a>(
        &self,
        config: &'a Config,
        cluster_id: u64,
        revision: i64,
    ) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(archiver::bootstrap::check(config, cluster_id, revision))
    }

    fn read_backup<'a>(
        &self,
        config: &'a Config,
        restore: &'a InitialRestore,
    ) -> LocalBoxFuture<'a, Result<Backup, String>> {
        Box::pin(async { archiver::restore::read(config, restore).await.map_err(|error| error.to_string()) })
    }

    fn record_restore<'a>(&self, config: &'a Config) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async { archiver::restore::record(config).await.map_err(|error| error.to_string()) })
    }

    fn opened(&self) {
        (self.enable_graceful_shutdown)();
    }

    fn start_archiver(
        &self,
        config: &Config,
        handle: &Handle,
        edge: &Arc<Edge>,
        ready: BoxFuture<'static, ()>,
    ) -> Option<Archiver> {
        archiver::start(config, handle, edge, ready)
    }

    fn ready(&self) {
        notify::ready();
    }

    /// Exits at once. A shutdown would wait for other threads, which may hang on the same disk.
    fn halted(&self, failure: Option<&Failure>) {
        let Some(failure) = failure else { std::process::exit(exit_by_signal(SignalKind::terminate())) };
        let data_dir = self.data_dir.display();

        // A fault can also end a start, while the member applies its log.
        tracing::error!(level = "fatal", %data_dir, error = %failure, "fatal error; this member is exiting");
        logging::plain(&format!("etcd: data directory {data_dir}: {failure}"));
        logging::flush();
        std::process::exit(2);
    }
}

async fn run_member(config: &Config, commit: &str) -> Result<Option<SignalKind>, Box<dyn Error>> {
    let mut signals = Signals::listen()?;
    let host = Arc::new(Program {
        commit: commit.to_owned(),
        data_dir: std::path::absolute(&config.data_dir).unwrap_or_else(|_| config.data_dir.clone()),
        enable_graceful_shutdown: Box::new(signals.graceful_shutdown_switch()),
    });
    let start = || Server::start_in(config.clone(), host.clone());
    let (mut server, mut restarts) = (start().await?, 0);
    let ended = loop {
        tokio::select! {
            signal = signals.next() => break Ok(Some(signal)),
            failure = server.failed() => match failure {
                Failure::Removed | Failure::Replaced => break Ok(None),
                Failure::FirstStart(error) if restarts < RESTARTS_MAX && can_rejoin(config, &error) => {}
                failure => break Err(failure.into()),
            },
        };
        tracing::warn!("this member must not use its id any more; starting it again to join under a new one");
        restarts += 1;
        drop(server.shutdown().await);
        server = tokio::select! {
            signal = signals.next() => return Ok(Some(signal)),
            started = start() => started?,
        };
    };
    server.close().await;
    ended
}

/// Whether another start can get a new id. The last one has learned only from its running peers that it needs one.
fn can_rejoin(config: &Config, error: &StartError) -> bool {
    matches!(error, StartError::Removed { .. }) || (config.auto_rejoin && matches!(error, StartError::DataLost { .. }))
}
