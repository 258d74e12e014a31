//! Exiting by a signal, or with the parent process.

use signal_hook::low_level;
use tokio::signal::unix::SignalKind;

/// Re-raises the signal after a graceful shutdown. systemd treats a nonzero exit code as a failure, but termination by
/// its own signal as a clean stop. Pid 1 cannot be terminated this way, so there this returns the exit code 0.
pub fn exit_by_signal(kind: SignalKind) -> i32 {
    telemetry::logging::flush();
    if is_pid_1() {
        return 0;
    }
    // This returns only if the signal's default action does not terminate the process.
    let _ = low_level::emulate_default_handler(kind.as_raw_value());
    128 + kind.as_raw_value()
}

/// Whether this process has pid 1, as in a container.
pub fn is_pid_1() -> bool {
    std::process::id() == 1
}

/// If `variable` is set, to the pid of the `parent`, this process gets SIGTERM when that one exits.
pub(crate) fn with_parent(variable: &str, parent: &str) -> Result<(), String> {
    let Ok(expected) = std::env::var(variable) else { return Ok(()) };
    os::terminate_with_parent().map_err(|error| format!("cannot set the parent-death signal: {error}"))?;
    let actual = rustix::process::getppid().map_or(0, |pid| pid.as_raw_nonzero().get());
    if actual.to_string() == expected { Ok(()) } else { Err(format!("{parent}, pid {expected}, has exited")) }
}
