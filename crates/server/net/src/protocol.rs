//! Detects a connection's protocol from its first bytes.
//!
//! ```text
//!   first byte ─┬─ 0x16 ─▶ TLS handshake ─┬─▶ "PRI * HTTP/2.0" ─▶ HTTP/2
//!               └─ other ─────────────────┴─▶ other ────────────▶ HTTP/1
//! ```

use super::rejected::{Reason, Rejected, Rejections};
use crate::acceptor::TlsAcceptor;
use crate::keepalive::enable_keepalive;
use bytes::{Bytes, BytesMut};
use rustix::net::{RecvFlags, recv};
use socket::Socket;
use std::io;
use std::os::fd::AsFd;
use std::time::Instant;
use tls::Stream;
use tokio::io::{AsyncReadExt, Interest};

/// The part of the HTTP/2 preface that is compared.
const HTTP2: &[u8] = b"PRI * HTTP/2.0";
/// The first byte of a TLS handshake: the record type.
pub(crate) const TLS: u8 = 0x16;

/// Whether an endpoint accepts plain text, TLS or both.
#[derive(Clone, Debug)]
pub enum TlsMode {
    /// In plain text only.
    Plain,
    /// Over TLS only.
    Tls(TlsAcceptor),
    /// Plain text or TLS.
    Both(TlsAcceptor),
}

/// A connection whose protocol is known.
pub struct Accepted {
    /// The connection, after its TLS handshake if it has one.
    pub stream: Stream,
    /// The bytes that detection consumed.
    pub first: Bytes,
    /// Whether they are the beginning of the HTTP/2 preface.
    pub is_http2: bool,
    /// When it has left the accept queue.
    pub accepted_at: Instant,
}

/// Detects the protocol, after the TLS handshake if there is one.
///
/// As in Go's server, TLS on a plain-text port is treated as HTTP/1. The client's library recognizes from the 400
/// response that the port has no TLS. A warning is logged.
pub(super) async fn detect(
    tls_mode: &TlsMode,
    socket: Socket,
    rejections: &Rejections,
    accepted_at: Instant,
) -> Result<Accepted, Rejected> {
    // Responses are small and latency-sensitive. The socket still works if either option cannot be set.
    let _ = socket.set_nodelay();
    let _ = enable_keepalive(&socket);
    let stream = match tls_mode {
        // No peek is needed, because `sniff` reads the first byte.
        TlsMode::Plain => Stream::Plain(socket),
        // Boxed, so that plain-text connections do not carry the large handshake future.
        TlsMode::Tls(_) | TlsMode::Both(_) => Box::pin(open_stream(tls_mode, socket, rejections)).await?,
    };
    let (stream, first) = sniff(stream).await.map_err(Rejected::disconnected)?;
    if first.first() == Some(&TLS) && !stream.is_tls() {
        rejections.log(&Rejected { address: stream.peer(), reason: Reason::OnlyPlain });
    }
    let is_http2 = first[..] == *HTTP2;
    Ok(Accepted { stream, first, is_http2, accepted_at })
}

/// Performs the TLS handshake if the first byte begins one. Consumes no application data, so an idle client costs only
/// its socket.
pub async fn open_stream(tls_mode: &TlsMode, socket: Socket, rejections: &Rejections) -> Result<Stream, Rejected> {
    let is_tls = peek(&socket).await.map_err(Rejected::disconnected)? == TLS;
    match tls_mode {
        TlsMode::Tls(secured) | TlsMode::Both(secured) if is_tls => return handshake(secured, socket).await,
        TlsMode::Tls(_) => return Err(Rejected { address: socket.peer(), reason: Reason::NoTls }),
        TlsMode::Plain if is_tls => rejections.log(&Rejected { address: socket.peer(), reason: Reason::OnlyPlain }),
        TlsMode::Plain | TlsMode::Both(_) => {}
    }
    Ok(Stream::Plain(socket))
}

async fn handshake(secured: &TlsAcceptor, socket: Socket) -> Result<Stream, Rejected> {
    let address = socket.peer();
    secured.accept(socket).await.map_err(|error| Rejected { address, reason: Reason::Handshake(error) })
}

/// Returns the first byte without consuming it.
async fn peek(socket: &Socket) -> io::Result<u8> {
    let try_peek = |socket: std::os::fd::BorrowedFd<'_>| {
        let mut byte = [0];
        match recv(socket, &mut byte, RecvFlags::PEEK)? {
            (0, _) => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(byte[0]),
        }
    };
    match socket {
        Socket::Tcp(stream) => stream.async_io(Interest::READABLE, || try_peek(stream.as_fd())).await,
        Socket::Unix(stream) => stream.async_io(Interest::READABLE, || try_peek(stream.as_fd())).await,
    }
}

/// Reads until the bytes match all of [`HTTP2`] or differ from it.
async fn sniff(mut stream: Stream) -> io::Result<(Stream, Bytes)> {
    let mut first = BytesMut::with_capacity(HTTP2.len());
    loop {
        let missing = HTTP2.len() - first.len();
        let read = (&mut stream).take(missing as u64).read_buf(&mut first).await?;
        if first[..] == *HTTP2 || !HTTP2.starts_with(&first) {
            return Ok((stream, first.freeze()));
        }
        if read == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keepalive::PROBE_INTERVAL;
    use rustix::net::sockopt;
    use tokio::io::AsyncWriteExt;
    use tokio::net::{TcpListener, TcpStream};

    async fn detected(pieces: &[&[u8]]) -> Result<(bool, Bytes), Rejected> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (server, _) = listener.accept().await.unwrap();
        let detection = tokio::spawn(async move {
            detect(&TlsMode::Plain, Socket::Tcp(server), &Rejections::for_clients(None), Instant::now()).await
        });
        for piece in pieces {
            client.write_all(piece).await.unwrap();
            tokio::task::yield_now().await;
        }
        client.shutdown().await.unwrap();
        let accepted = detection.await.expect("detection does not panic")?;
        Ok((accepted.is_http2, accepted.first))
    }

    #[tokio::test]
    async fn tcp_keepalive_is_enabled() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let socket = Socket::Tcp(stream);
        enable_keepalive(&socket).unwrap();
        let Socket::Tcp(stream) = &socket else { panic!("expected a TCP socket") };
        assert!(sockopt::socket_keepalive(stream).unwrap());
        assert_eq!(sockopt::tcp_keepidle(stream).unwrap(), PROBE_INTERVAL);
    }

    #[tokio::test]
    async fn the_first_bytes_select_the_protocol() {
        let (is_http2, first) = detected(&[b"PRI * ", b"HTTP/2.0\r\n\r\nSM"]).await.unwrap();
        assert!(is_http2);
        assert_eq!(first, HTTP2);
        let (is_http2, first) = detected(&[b"GET /health HTTP/1.1\r\n"]).await.unwrap();
        assert!(!is_http2);
        assert_eq!(first, "GET /health HT");
        let (is_http2, first) = detected(&[b"PUT"]).await.unwrap();
        assert!(!is_http2);
        assert_eq!(first, "PUT");
        assert!(matches!(detected(&[b"PRI"]).await, Err(Rejected { reason: Reason::Disconnected(_), .. })));
        assert!(matches!(detected(&[]).await, Err(Rejected { reason: Reason::Disconnected(_), .. })));
        let (is_http2, first) = detected(&[&[TLS, 3, 1]]).await.unwrap();
        assert_eq!((is_http2, &first[..]), (false, &[TLS, 3, 1][..]));
    }
}
