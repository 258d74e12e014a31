//! The stream type of all connections, with or without TLS.

use crate::buffered::BufferedSocket;
use crate::error::explain;
use crate::register::Admission;
use crate::verify::CertificateInfo;
use rustls::pki_types::CertificateDer;
use socket::{Detached, Socket};
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::time::timeout;

/// How long a rejected client has to read the reason.
const LINGER_TIMEOUT: Duration = Duration::from_secs(1);

/// The maximum input that is discarded during that time.
const LINGER_BYTES_MAX: u64 = 64 * 1024;

/// A connection with or without TLS. Callers always read and write plain text.
#[derive(Debug)]
pub enum Stream {
    /// Not encrypted.
    Plain(Socket),
    /// Encrypted, with a completed handshake.
    Tls(Box<Encrypted>),
}

/// An encrypted connection.
#[derive(Debug)]
pub struct Encrypted {
    tls: tokio_rustls::TlsStream<BufferedSocket>,
    admission: Option<Arc<Admission>>,
}

impl Encrypted {
    /// The stream, or an error once the remote certificate is revoked.
    fn admitted(&mut self, reader: Option<&Waker>) -> io::Result<Pin<&mut tokio_rustls::TlsStream<BufferedSocket>>> {
        self.admission.as_ref().map_or(Ok(()), |admission| admission.check(reader))?;
        Ok(Pin::new(&mut self.tls))
    }
}

/// A connection that is not registered with any runtime.
#[derive(Debug)]
pub struct DetachedStream {
    socket: Detached,
    tls: Option<Box<Encrypted>>,
}

impl Stream {
    pub(crate) fn encrypted(tls: tokio_rustls::TlsStream<BufferedSocket>, admission: Option<Arc<Admission>>) -> Stream {
        Stream::Tls(Box::new(Encrypted { tls, admission }))
    }

    /// Whether the connection is encrypted.
    pub fn is_tls(&self) -> bool {
        matches!(self, Stream::Tls(_))
    }

    /// The verified certificate of the remote side.
    pub fn peer_certificate(&self) -> Option<&CertificateDer<'static>> {
        match self {
            Stream::Plain(_) => None,
            Stream::Tls(encrypted) => encrypted.tls.get_ref().1.peer_certificates()?.first(),
        }
    }

    /// The common name of the verified client certificate, which may be empty. `None` without such a certificate, and
    /// for outgoing connections. Each call parses the certificate.
    pub fn common_name(&self) -> Option<String> {
        let Stream::Tls(encrypted) = self else { return None };
        let tokio_rustls::TlsStream::Server(_) = encrypted.tls else { return None };
        Some(CertificateInfo::of(self.peer_certificate()?).ok()?.common_name)
    }

    /// The negotiated application protocol (ALPN).
    pub fn protocol(&self) -> Option<&[u8]> {
        match self {
            Stream::Plain(_) => None,
            Stream::Tls(encrypted) => encrypted.tls.get_ref().1.alpn_protocol(),
        }
    }

    /// The server name (SNI) that the client sent. `None` for outgoing connections.
    pub fn server_name(&self) -> Option<&str> {
        match self {
            Stream::Tls(encrypted) => match &encrypted.tls {
                tokio_rustls::TlsStream::Server(tls) => tls.get_ref().1.server_name(),
                tokio_rustls::TlsStream::Client(_) => None,
            },
            Stream::Plain(_) => None,
        }
    }

    /// The remote address. `None` for a unix socket.
    pub fn peer(&self) -> Option<SocketAddr> {
        self.socket()?.peer()
    }

    /// The local address. `None` for a unix socket.
    pub fn local(&self) -> Option<SocketAddr> {
        self.socket()?.local()
    }

    /// The socket below the encryption.
    pub fn socket(&self) -> Option<&Socket> {
        match self {
            Stream::Plain(socket) => Some(socket),
            Stream::Tls(encrypted) => encrypted.tls.get_ref().0.socket(),
        }
    }

    /// Closes the connection without serving it, so that the remote side sees EOF and not a reset. Takes at most one
    /// second.
    pub async fn close_gracefully(self) {
        lingering_close(self).await;
    }

    /// Deregisters the connection from its runtime, so that another one can poll it.
    ///
    /// # Errors
    /// If deregistration fails.
    pub fn detach(self) -> io::Result<DetachedStream> {
        match self {
            Stream::Plain(socket) => Ok(DetachedStream { socket: socket.detach()?, tls: None }),
            Stream::Tls(mut encrypted) => {
                let socket = encrypted.tls.get_mut().0.take().ok_or(io::ErrorKind::NotConnected)?;
                Ok(DetachedStream { socket: socket.detach()?, tls: Some(encrypted) })
            }
        }
    }
}

impl DetachedStream {
    /// Registers the connection with the current runtime.
    ///
    /// # Errors
    /// If registration fails.
    pub fn attach(self) -> io::Result<Stream> {
        let socket = self.socket.attach()?;
        match self.tls {
            None => Ok(Stream::Plain(socket)),
            Some(mut encrypted) => {
                encrypted.tls.get_mut().0.put(socket);
                Ok(Stream::Tls(encrypted))
            }
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Stream::Plain(socket) => Pin::new(socket).poll_read(cx, buffer),
            // With TLS 1.3, a rejection of the local certificate is reported by the first read.
            Stream::Tls(encrypted) => encrypted.admitted(Some(cx.waker()))?.poll_read(cx, buffer).map_err(explain),
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Stream::Plain(socket) => Pin::new(socket).poll_write(cx, bytes),
            Stream::Tls(encrypted) => encrypted.admitted(None)?.poll_write(cx, bytes),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Stream::Plain(socket) => Pin::new(socket).poll_write_vectored(cx, parts),
            Stream::Tls(encrypted) => encrypted.admitted(None)?.poll_write_vectored(cx, parts),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Stream::Plain(socket) => Pin::new(socket).poll_flush(cx),
            Stream::Tls(encrypted) => Pin::new(&mut encrypted.tls).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Stream::Plain(socket) => Pin::new(socket).poll_shutdown(cx),
            Stream::Tls(encrypted) => Pin::new(&mut encrypted.tls).poll_shutdown(cx),
        }
    }
}

/// Closes the write side and drains the input. Closing a socket with unread input sends a reset, which can discard the
/// last bytes sent.
pub(crate) async fn lingering_close(mut stream: impl AsyncRead + AsyncWrite + Unpin) {
    let drain = async {
        if stream.shutdown().await.is_ok() {
            let _read = tokio::io::copy(&mut (&mut stream).take(LINGER_BYTES_MAX), &mut tokio::io::sink()).await;
        }
    };
    let _ = timeout(LINGER_TIMEOUT, drain).await;
}
