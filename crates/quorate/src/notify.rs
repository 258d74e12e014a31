//! Notifies the service manager that the member is ready (`sd_notify`). A systemd unit with `Type=notify` waits for
//! this.

use std::ffi::OsString;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

/// The environment variable with systemd's notification socket.
const SOCKET: &str = "NOTIFY_SOCKET";

/// How often [`keep_extending_start`] asks for more time, and for how much. The last request covers opening the data.
const EXTENSION_INTERVAL: Duration = Duration::from_secs(10);
pub const EXTENSION: Duration = Duration::from_secs(300);

/// Whether a status was sent. systemd shows it until it is replaced.
static HAS_STATUS: AtomicBool = AtomicBool::new(false);

/// False in other hosts than the program `etcd`, because the service is theirs.
static SENDS_PROGRESS: AtomicBool = AtomicBool::new(false);

/// Enables [`extend_start`].
pub fn enable_progress() {
    SENDS_PROGRESS.store(true, Ordering::Relaxed);
}

/// Sends the notification if a socket is configured. Like etcd, this logs both lines even without a socket: tools wait
/// for the second one as the end of startup.
pub fn ready() {
    tracing::info!("notifying init daemon");
    let socket = socket();
    let state = if HAS_STATUS.load(Ordering::Relaxed) { "READY=1\nSTATUS=" } else { "READY=1" };
    match socket.as_ref().map_or(Ok(()), |socket| send(socket, state.as_bytes())) {
        Ok(()) => tracing::info!("successfully notified init daemon"),
        Err(error) => {
            tracing::error!(%error, ?socket, "failed to notify systemd for readiness: a unit with Type=notify will be stopped")
        }
    }
}

/// Asks for `more` time from now on to finish the start, and shows `status` in `systemctl status`.
pub fn extend_start(more: Duration, status: &str) {
    if !SENDS_PROGRESS.load(Ordering::Relaxed) {
        return;
    }
    let state = format!("EXTEND_TIMEOUT_USEC={}\nSTATUS={status}", more.as_micros());
    if let Some(Err(error)) = socket().map(|socket| send(&socket, state.as_bytes())) {
        tracing::warn!(%error, "failed to extend systemd's start timeout");
    }
    HAS_STATUS.store(true, Ordering::Relaxed);
}

/// Repeats [`extend_start`] on another thread until the result is dropped, for work that blocks and reports no progress.
pub fn keep_extending_start(status: &'static str) -> mpsc::Sender<()> {
    let (guard, dropped) = mpsc::channel();
    extend_start(EXTENSION, status);
    let repeat = move || {
        while dropped.recv_timeout(EXTENSION_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            extend_start(EXTENSION, status);
        }
    };
    if let Some(Err(error)) = socket().map(|_| os::threads::spawn("notify", repeat)) {
        tracing::warn!(%error, "failed to extend systemd's start timeout");
    }
    guard
}

fn socket() -> Option<OsString> {
    std::env::var_os(SOCKET).filter(|socket| !socket.is_empty())
}

fn send(socket: &OsString, state: &[u8]) -> io::Result<()> {
    let address = match socket.as_bytes() {
        [b'@', name @ ..] => os::abstract_address(name)?,
        _ => SocketAddr::from_pathname(socket)?,
    };
    let sender = UnixDatagram::unbound()?;
    // The notification must never block the member.
    sender.set_nonblocking(true)?;
    sender.send_to_addr(state, &address).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_and_abstract_sockets_are_notified() {
        let id = std::process::id();
        let path = std::env::temp_dir().join(format!("quorate-notify-{id}"));
        let by_path = UnixDatagram::bind(&path).unwrap();
        let name = format!("quorate-notify-{id}");
        let by_name = UnixDatagram::bind_addr(&os::abstract_address(name.as_bytes()).unwrap()).unwrap();
        let mut received = [0; 16];
        for (listener, socket) in [(by_path, path.clone().into_os_string()), (by_name, format!("@{name}").into())] {
            send(&socket, b"READY=1").unwrap();
            let count = listener.recv(&mut received).unwrap();
            assert_eq!(&received[..count], b"READY=1");
        }
        std::fs::remove_file(&path).unwrap();
        assert_eq!(send(&path.into(), b"READY=1").unwrap_err().kind(), io::ErrorKind::NotFound);
    }
}
