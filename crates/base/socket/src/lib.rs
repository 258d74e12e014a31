//! Connected and listening sockets, for TCP and unix domain sockets. Clients also find the pauses between their attempts
//! here, and HTTP/1.

pub mod backoff;
pub mod http1;

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};

/// Without a free file descriptor, a connection stays in the queue, so a loop that does not pause would spin.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// A connected socket.
#[derive(Debug)]
pub enum Socket {
    /// Over TCP.
    Tcp(TcpStream),
    /// Over a unix domain socket.
    Unix(UnixStream),
}

/// A connected socket that is not registered with any runtime.
#[derive(Debug)]
pub enum Detached {
    /// Over TCP.
    Tcp(std::net::TcpStream),
    /// Over a unix domain socket.
    Unix(std::os::unix::net::UnixStream),
}

impl Socket {
    /// Deregisters the socket from its runtime, so that another one can poll it.
    ///
    /// # Errors
    /// If deregistration fails.
    pub fn detach(self) -> io::Result<Detached> {
        match self {
            Socket::Tcp(stream) => stream.into_std().map(Detached::Tcp),
            Socket::Unix(stream) => stream.into_std().map(Detached::Unix),
        }
    }

    /// Sets `TCP_NODELAY`. Does nothing for a unix socket, which never delays small writes.
    ///
    /// # Errors
    /// If the option cannot be set.
    pub fn set_nodelay(&self) -> io::Result<()> {
        match self {
            Socket::Tcp(stream) => stream.set_nodelay(true),
            Socket::Unix(_) => Ok(()),
        }
    }

    /// The remote address. `None` for a unix socket, whose clients are unnamed.
    pub fn peer(&self) -> Option<SocketAddr> {
        match self {
            Socket::Tcp(stream) => stream.peer_addr().ok().map(canonical),
            Socket::Unix(_) => None,
        }
    }

    /// The process that has connected to a unix socket, or that listens at it.
    pub fn peer_pid(&self) -> Option<u32> {
        match self {
            Socket::Tcp(_) => None,
            // A process outside this pid namespace is reported as 0.
            Socket::Unix(stream) => stream.peer_cred().ok()?.pid().filter(|pid| *pid > 0).map(i32::cast_unsigned),
        }
    }

    /// The local address. `None` for a unix socket.
    pub fn local(&self) -> Option<SocketAddr> {
        match self {
            Socket::Tcp(stream) => stream.local_addr().ok().map(canonical),
            Socket::Unix(_) => None,
        }
    }
}

/// A dual-stack listener reports IPv4 addresses as `::ffff:a.b.c.d`.
fn canonical(mut address: SocketAddr) -> SocketAddr {
    address.set_ip(address.ip().to_canonical());
    address
}

impl Detached {
    /// Registers the socket with the current runtime.
    ///
    /// # Errors
    /// If registration fails.
    pub fn attach(self) -> io::Result<Socket> {
        match self {
            Detached::Tcp(stream) => TcpStream::from_std(stream).map(Socket::Tcp),
            Detached::Unix(stream) => UnixStream::from_std(stream).map(Socket::Unix),
        }
    }
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Socket::Tcp(stream) => Pin::new(stream).poll_read(cx, buffer),
            Socket::Unix(stream) => Pin::new(stream).poll_read(cx, buffer),
        }
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Socket::Tcp(stream) => Pin::new(stream).poll_write(cx, bytes),
            Socket::Unix(stream) => Pin::new(stream).poll_write(cx, bytes),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Socket::Tcp(stream) => Pin::new(stream).poll_write_vectored(cx, parts),
            Socket::Unix(stream) => Pin::new(stream).poll_write_vectored(cx, parts),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Socket::Tcp(stream) => Pin::new(stream).poll_flush(cx),
            Socket::Unix(stream) => Pin::new(stream).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Socket::Tcp(stream) => Pin::new(stream).poll_shutdown(cx),
            Socket::Unix(stream) => Pin::new(stream).poll_shutdown(cx),
        }
    }
}

/// A listening socket.
#[derive(Debug)]
pub enum Listener {
    /// Over TCP.
    Tcp(TcpListener),
    /// Over a unix domain socket.
    Unix(UnixListener),
}

impl Listener {
    /// The next connection.
    ///
    /// # Errors
    /// If accepting fails, for example because no file descriptor is available.
    pub async fn accept(&self) -> io::Result<Socket> {
        match self {
            Listener::Tcp(listener) => listener.accept().await.map(|(stream, _)| Socket::Tcp(stream)),
            Listener::Unix(listener) => listener.accept().await.map(|(stream, _)| Socket::Unix(stream)),
        }
    }

    /// The next connection. This reports each failure to accept one, and tries again. It is cancel safe.
    pub async fn next(&self, mut report: impl FnMut(io::Error)) -> Socket {
        loop {
            match self.accept().await {
                Ok(socket) => return socket,
                // The runtime is about to drop this task, and its timers would panic.
                Err(error) if tokio::runtime::is_rt_shutdown_err(&error) => return std::future::pending().await,
                Err(error) => report(error),
            }
            tokio::time::sleep(ACCEPT_PAUSE).await;
        }
    }
}
