//! What the servers of all protocols share when they stop (`docs/decisions/019-hand-over.md`).
//!
//! A stop waits for each request that ends by itself, until its client has the response. It must never wait for a client
//! that is idle, or for a [`Lasting`] response.

use socket::Socket;
use std::os::fd::AsFd;
use std::time::Duration;
use tokio::io::DuplexStream;
use tokio::net::TcpStream;
use tokio::sync::watch;

/// How long accepted requests may take after a stop has begun.
pub const TIMEOUT: Duration = Duration::from_secs(10);
/// How long a connection without such a request stays open. A request may be on its way, and the client should learn why
/// its streams end.
pub const IDLE_TIMEOUT: Duration = Duration::from_millis(200);

/// The extension of an HTTP response that has no end of its own, such as that of a watch.
#[derive(Clone, Copy, Debug)]
pub struct Lasting;

/// The extension of an HTTP request that takes over its connection. A stop waits until the receiver is dropped.
#[derive(Clone, Debug)]
pub struct Stopped(pub watch::Receiver<bool>);

/// Whether a connection has a request that a stop waits for.
#[derive(Clone, Default)]
pub struct Busy(watch::Sender<bool>);

impl Busy {
    /// Records the state of the connection.
    pub fn set(&self, is_busy: bool) {
        self.0.send_replace(is_busy);
    }

    /// Resolves when the connection has been idle for [`IDLE_TIMEOUT`] since this call.
    pub async fn until_idle(&self) {
        let mut state = self.0.subscribe();
        loop {
            drop(state.wait_for(|is_busy| !is_busy).await);
            if tokio::time::timeout(IDLE_TIMEOUT, state.wait_for(|is_busy| *is_busy)).await.is_err() {
                return;
            }
        }
    }
}

/// A stream that knows how much of its output a close could still destroy. TCP discards unsent data if input arrives
/// after the close, and clients of HTTP/2 send window updates while they read.
pub trait Undelivered {
    /// The written bytes that have not reached the peer's machine.
    fn undelivered_bytes(&self) -> usize {
        0
    }
}

impl Undelivered for TcpStream {
    fn undelivered_bytes(&self) -> usize {
        os::unacknowledged_bytes(self.as_fd())
    }
}

impl Undelivered for tls::Stream {
    fn undelivered_bytes(&self) -> usize {
        match self.socket() {
            Some(Socket::Tcp(stream)) => stream.undelivered_bytes(),
            Some(Socket::Unix(_)) | None => 0,
        }
    }
}

impl Undelivered for DuplexStream {}
