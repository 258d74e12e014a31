//! Establishing one connection to an endpoint.
//!
//! The kernel accepts connections for any listening process, even one that is stopped, hung or not ready. As in Go's
//! gRPC, a connection therefore counts as established only when the server's initial HTTP/2 SETTINGS frame has arrived.
//! No request is sent earlier, so after a failed dial a request can safely go to another endpoint.
//!
//! `endpoints` decides which endpoint to dial and when to redial.

use std::future::{Ready, ready};
use std::io;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready as or_pending};
use std::time::Duration;

use futures_util::future::BoxFuture;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use socket::Socket;
use tls::{HandshakeError, Stream};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::UnixStream;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};
use tonic::codegen::Service;
use tonic::codegen::http::Uri;
use tonic::transport::{Channel, Endpoint};

use crate::address::{Address, Location};
use crate::cause::Reason;
use crate::config::{Config, KEEP_ALIVE_NEVER, KEEP_ALIVE_TIME_MIN, Tls};
use crate::error::{Error, Result};
use crate::liveness::{HEADER_BYTES, Liveness};
use crate::resolver::Resolver;

/// HTTP/2 flow-control windows, large enough that a big range is not sent in 64 KiB steps. The h2 crate closes a
/// connection when the overhead of small unread frames exceeds half of the connection window. An unread watch must
/// exhaust its stream window before that.
const STREAM_WINDOW_BYTES: u32 = 4 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 64 << 20;
/// The window of a pooled connection exceeds those of all streams that a proxy leaves unread.
const POOLED_WINDOW_BYTES: u32 = 512 << 20;
/// The limit on response headers, as in Go's gRPC. An error may quote its request, and the h2 crate closes the
/// connection at headers far above the limit. In plain text, a member without a quorum knows this client by the
/// exact value (`net/src/hidden.rs`).
const HEAD_BYTES_MAX: u32 = 16 << 20;

/// Hints appended to errors of the HTTP/2 handshake.
const PLAINTEXT_HINT: &str = "; is it etcd, or does it expect TLS (https://)?";
const TLS_HINT: &str = "; is it etcd, and does it accept this client's certificate?";

/// The error for a handshake that times out.
const HANDSHAKE_TIMED_OUT: &str = "it accepts connections but does not respond; is it stopped, or not ready yet?";

/// Serves a connection within this process. The socket does not block.
#[derive(Clone)]
pub(crate) struct Server(pub Arc<AssertUnwindSafe<Serve>>);

type Serve = Box<dyn Fn(std::os::unix::net::UnixStream) + Send + Sync>;

impl std::fmt::Debug for Server {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("Server")
    }
}

/// Opens connections to one endpoint.
#[derive(Debug)]
pub(crate) struct Dialer {
    address: Address,
    /// It replaces the address.
    pub(crate) server: Option<Server>,
    tls: Option<Arc<tls::Client>>,
    transport: Endpoint,
    timeout: Duration,
    ping_interval: Duration,
    ping_timeout: Duration,
    pub(crate) connections_made: AtomicUsize,
}

impl Dialer {
    /// With `tls`, connections are encrypted.
    pub(crate) fn new(
        config: &Config,
        endpoint: &str,
        address: Address,
        tls: Option<Arc<tls::Client>>,
    ) -> Result<Self> {
        let bad = |error: &dyn std::fmt::Display| Error::bad_endpoint(endpoint, error);
        let scheme = if tls.is_some() { "https" } else { "http" };
        let origin = format!("{scheme}://{}", address.authority()).parse::<Uri>();
        let (uri, origin) = match &address.location {
            Location::Tcp(host) => (format!("http://{host}"), origin.map_err(|error| bad(&error))?),
            // A file name may be invalid as a host name. The origin does not matter then.
            Location::Unix(_) | Location::Parent(_) => {
                ("http://localhost".to_owned(), origin.unwrap_or(Uri::from_static("http://localhost")))
            }
        };
        let (ping_interval, ping_timeout) =
            (config.keep_alive_time.max(KEEP_ALIVE_TIME_MIN), config.keep_alive_timeout);
        let transport = Endpoint::from_shared(uri)
            .map_err(|error| bad(&error))?
            .origin(origin)
            .http2_keep_alive_interval(ping_interval)
            // `Liveness` replaces this timeout.
            .keep_alive_timeout(KEEP_ALIVE_NEVER)
            // Servers respond to pings on idle connections with GOAWAY.
            .keep_alive_while_idle(false)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .http2_max_header_list_size(HEAD_BYTES_MAX)
            // The h2 crate counts each late frame of a cancelled call as an error, and would close the connection.
            .http2_max_local_error_reset_streams(None)
            .user_agent(concat!("quorate-client/", env!("CARGO_PKG_VERSION")))
            .map_err(|error| bad(&error))?;
        let (timeout, connections_made) = (config.connect_timeout, AtomicUsize::new(0));
        Ok(Self { address, server: None, tls, transport, timeout, ping_interval, ping_timeout, connections_made })
    }

    /// Connects and completes the HTTP/2 handshake. Also returns the server's initial limit on streams.
    ///
    /// The channel does not reconnect. When its connection is lost, calls fail with [`tonic::ConnectError`].
    pub(crate) async fn dial(&self) -> std::result::Result<(Channel, usize), Reason> {
        self.handshake(&self.transport).await
    }

    /// Like [`Dialer::dial`], with this window for each stream.
    pub(crate) async fn dial_pooled(&self, window_bytes: usize) -> std::result::Result<(Channel, usize), Reason> {
        let transport = self.transport.clone().initial_stream_window_size(window_bytes as u32);
        self.handshake(&transport.initial_connection_window_size(POOLED_WINDOW_BYTES)).await
    }

    /// Connects and performs the TLS handshake, if any. Sends no application data.
    pub(crate) async fn connect(&self, deadline: Instant) -> std::result::Result<Stream, Reason> {
        self.secure(self.open(deadline).await?, deadline).await
    }

    /// Opens the socket.
    pub(crate) async fn open(&self, deadline: Instant) -> std::result::Result<Socket, Reason> {
        timeout_at(deadline, self.socket()).await.map_err(|_| Reason::new("no connection within the dial timeout"))?
    }

    /// Performs the TLS handshake, if any.
    pub(crate) async fn secure(&self, socket: Socket, deadline: Instant) -> std::result::Result<Stream, Reason> {
        match &self.tls {
            None => Ok(Stream::Plain(socket)),
            Some(tls) => {
                let timeout = deadline.saturating_duration_since(Instant::now());
                tls.connect(socket, &self.address.host(), timeout).await.map_err(handshake_error)
            }
        }
    }

    async fn socket(&self) -> std::result::Result<Socket, Reason> {
        if let Some(Server(serve)) = &self.server {
            let (near, far) = UnixStream::pair().map_err(Reason::of)?;
            serve.0(far.into_std().map_err(Reason::of)?);
            return Ok(Socket::Unix(near));
        }

        match &self.address.location {
            Location::Tcp(host) => {
                let mut connector = HttpConnector::new_with_resolver(Resolver);
                connector.set_nodelay(true);
                // The connector divides the timeout among the addresses of a host name.
                connector.set_connect_timeout(Some(self.timeout));
                let mut connected = connector.call(self.transport.uri().clone()).await;
                // As in Go, the wildcard of IPv6 also reaches a server that has only IPv4.
                if connected.is_err()
                    && let Some(port) = host.strip_prefix("[::]:")
                    && let Ok(uri) = format!("http://0.0.0.0:{port}").parse()
                {
                    connected = connector.call(uri).await;
                }
                connected.map(|io| Socket::Tcp(io.into_inner())).map_err(Reason::of_root)
            }
            Location::Unix(path) => UnixStream::connect(path).await.map(Socket::Unix).map_err(Reason::of),
            Location::Parent(name) => {
                let socket = UnixStream::connect(format!("\0{name}")).await.map(Socket::Unix).map_err(Reason::of)?;
                // Anyone can take the name after the parent has exited.
                let is_parent = socket.peer_pid() == Some(std::os::unix::process::parent_id());
                is_parent.then_some(socket).ok_or_else(|| Reason::new("it is not a socket of the parent process"))
            }
        }
    }

    fn handshake<'a>(
        &'a self,
        transport: &'a Endpoint,
    ) -> BoxFuture<'a, std::result::Result<(Channel, usize), Reason>> {
        Box::pin(async move {
            let deadline = Instant::now() + self.timeout;
            let io = self.connect(deadline).await?;
            let hint = if io.is_tls() { TLS_HINT } else { PLAINTEXT_HINT };
            let (report, verdict) = oneshot::channel();
            let io = Liveness::new(io, self.ping_interval, self.ping_timeout);
            let io = TokioIo::new(PrefaceCheck::new(io, Some(report), hint));
            let channel = transport.connect_with_connector(Once(Some(io))).await;
            let channel = channel.map_err(Reason::of_root)?;
            match timeout_at(deadline, verdict).await {
                Err(_) => Err(Reason::new(HANDSHAKE_TIMED_OUT)),
                Ok(Err(_)) => Err(Reason::new(format!("the connection was lost during the handshake{hint}"))),
                Ok(Ok(Err(reason))) => Err(Reason::new(reason)),
                Ok(Ok(Ok(streams_max))) => {
                    self.connections_made.fetch_add(1, Ordering::Relaxed);
                    Ok((channel, streams_max))
                }
            }
        })
    }
}

/// Creates the TLS client that offers these ALPN protocols.
pub(crate) fn tls(settings: &Tls, alpn: &[&'static str]) -> Result<Arc<tls::Client>> {
    let Tls { authorities, pair, server_name, skip_verification } = settings.clone();
    let trust = tls::Trust { authorities, ..tls::Trust::default() };
    let settings = tls::ClientSettings {
        pair: pair.map(|pair| tls::Pair { certificate: pair.certificate, key: pair.key }),
        servers: (!skip_verification).then_some(trust),
        server_name,
        alpn_protocols: alpn.to_vec(),
        ..tls::ClientSettings::default()
    };
    tls::Client::new(settings).map(Arc::new).map_err(|error| Error::Tls(crate::error::TlsError(error)))
}

/// Describes a failed TLS handshake.
fn handshake_error(error: HandshakeError) -> Reason {
    match error {
        HandshakeError::TimedOut(_) => Reason::new(HANDSHAKE_TIMED_OUT),
        HandshakeError::Failed(error) => Reason::of(error),
        error => Reason::of(error),
    }
}

/// Whether the error means that the connection was closed.
fn is_closed(error: &io::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof)
}

/// A connector that returns an existing connection once.
struct Once<I>(Option<I>);

impl<I> Service<Uri> for Once<I> {
    type Response = I;
    type Error = io::Error;
    type Future = Ready<io::Result<I>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let lost = || io::Error::new(io::ErrorKind::NotConnected, "the connection is lost");
        ready(self.0.take().ok_or_else(lost))
    }
}

/// The offset of the frame type, and the type of SETTINGS.
const TYPE_AT: usize = 3;
const TYPE_SETTINGS: u8 = 4;
/// Bytes of a setting: id (2), value (4). And the id of MAX_CONCURRENT_STREAMS.
const SETTING_BYTES: usize = 6;
const STREAMS_MAX_ID: [u8; 2] = [0, 3];

/// The server's limit on concurrent streams, or why the handshake has failed.
type Verdict = std::result::Result<usize, String>;

/// The start of the alert record with which a TLS server responds to plaintext.
const TLS_ALERT: [u8; 2] = [21, 3];

/// A connection wrapper that reports once whether the server starts with an HTTP/2 SETTINGS frame. Data passes through
/// unchanged.
///
/// Write errors are suppressed until all input is read, because an unread GOAWAY determines which calls can be retried.
/// Go's gRPC keeps reading for the same reason.
struct PrefaceCheck<I> {
    io: I,
    /// A write has failed. Later writes are discarded, so that no data follows the gap.
    is_broken: bool,
    /// Reading has reached EOF or failed.
    is_eof: bool,
    /// Receives the result of the check. `None` once it is sent.
    report: Option<oneshot::Sender<Verdict>>,
    /// The input until the first frame is complete. The h2 crate limits the length of a frame.
    received: Vec<u8>,
    /// Appended to error messages.
    hint: &'static str,
}

impl<I> PrefaceCheck<I> {
    fn new(io: I, report: Option<oneshot::Sender<Verdict>>, hint: &'static str) -> Self {
        Self { io, is_broken: false, is_eof: false, report, received: Vec::new(), hint }
    }

    fn report(&mut self, result: Verdict) {
        if let Some(report) = self.report.take() {
            // The receiver is gone if the dial has timed out.
            drop(report.send(result));
        }
    }

    fn inspect(&mut self, bytes: &[u8]) {
        if bytes.is_empty() {
            return self.report(Err(format!("it closed the connection during the handshake{}", self.hint)));
        }
        if self.received.is_empty() && bytes.starts_with(&TLS_ALERT) {
            return self.report(Err("it expects TLS; write https:// or unixs: in front of the endpoint".to_owned()));
        }
        self.received.extend_from_slice(bytes);
        if self.received.get(TYPE_AT).is_some_and(|kind| *kind != TYPE_SETTINGS) {
            return self.report(Err(format!("it does not speak HTTP/2{}", self.hint)));
        }
        if let Some(streams_max) = streams_max(&self.received) {
            self.received = Vec::new();
            self.report(Ok(streams_max));
        }
    }
}

/// The limit on streams in a SETTINGS frame, or `None` if the frame is incomplete.
fn streams_max(input: &[u8]) -> Option<usize> {
    let number = |bytes: &[u8]| bytes.iter().fold(0, |sum, byte| (sum << 8) | usize::from(*byte));
    let (header, rest) = input.split_at_checked(HEADER_BYTES)?;
    let (settings, _) = rest.get(..number(&header[..TYPE_AT]))?.as_chunks::<SETTING_BYTES>();
    Some(settings.iter().rev().find_map(|setting| setting.strip_prefix(&STREAMS_MAX_ID)).map_or(usize::MAX, number))
}

impl<I: AsyncRead + Unpin> AsyncRead for PrefaceCheck<I> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let has_capacity = buf.remaining() > 0;
        let read = match or_pending!(Pin::new(&mut self.io).poll_read(cx, buf)) {
            // TLS was closed without close_notify. HTTP/2 framing detects truncation itself.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(()),
            read => read,
        };
        self.is_eof |= has_capacity && (read.is_err() || buf.filled().len() == before);
        if self.report.is_some() && has_capacity {
            let hint = self.hint;
            match &read {
                Ok(()) => self.inspect(&buf.filled()[before..]),
                Err(error) if is_closed(error) => self.report(Err(format!("{error}{hint}"))),
                // A TLS alert.
                Err(error) => self.report(Err(error.to_string())),
            }
        }
        Poll::Ready(read)
    }
}

impl<I> PrefaceCheck<I> {
    /// Runs a write. If it fails before all input is read, returns `lost` instead of the error.
    fn write_or_discard<T>(
        &mut self,
        lost: T,
        write: impl FnOnce(Pin<&mut I>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>>
    where
        I: Unpin,
    {
        if self.is_broken && !self.is_eof {
            return Poll::Ready(Ok(lost));
        }
        match write(Pin::new(&mut self.io)) {
            Poll::Ready(Err(_)) if !self.is_eof => {
                self.is_broken = true;
                Poll::Ready(Ok(lost))
            }
            other => other,
        }
    }
}

impl<I: AsyncWrite + Unpin> AsyncWrite for PrefaceCheck<I> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.write_or_discard(bytes.len(), |io| io.poll_write(cx, bytes))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.write_or_discard((), |io| io.poll_flush(cx))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.write_or_discard(bytes.iter().map(|piece| piece.len()).sum(), |io| io.poll_write_vectored(cx, bytes))
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    /// The result of the check after these reads.
    fn verdict(reads: &[&[u8]]) -> Option<Verdict> {
        let (report, mut verdict) = oneshot::channel();
        let mut checked = PrefaceCheck::new((), Some(report), PLAINTEXT_HINT);
        reads.iter().for_each(|bytes| checked.inspect(bytes));
        verdict.try_recv().ok()
    }

    #[test]
    fn a_server_begins_with_settings() {
        const SETTINGS: &[u8] = &[0, 0, 6, 4, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 250];
        assert_eq!(verdict(&[SETTINGS]), Some(Ok(250)));
        assert_eq!(verdict(&[&SETTINGS[..9]]), None);
        assert_eq!(verdict(&[&[0, 0, 0, 4, 0, 0, 0, 0, 0]]), Some(Ok(usize::MAX)));
        assert_eq!(verdict(&[&SETTINGS[..3], &SETTINGS[3..8]]), None);
        assert_eq!(verdict(&[&SETTINGS[..3], &SETTINGS[3..8], &SETTINGS[8..]]), Some(Ok(250)));
        let refusal = |reads: &[&[u8]]| verdict(reads).unwrap().unwrap_err();
        for (reads, reason) in [
            (&[&b"HTTP/1.1 400 Bad Request\r\n"[..]][..], format!("it does not speak HTTP/2{PLAINTEXT_HINT}")),
            (&[&SETTINGS[..5], b""], format!("it closed the connection during the handshake{PLAINTEXT_HINT}")),
            (&[&[21, 3, 1, 0, 2, 2, 10]], "it expects TLS; write https:// or unixs: in front of the endpoint".into()),
        ] {
            assert_eq!(refusal(reads), reason);
        }
    }

    #[tokio::test]
    async fn buffered_input_is_read_after_a_write_error() {
        let (ours, mut theirs) = duplex(64);
        theirs.write_all(b"goodbye").await.unwrap();
        drop(theirs);
        let mut checked = PrefaceCheck::new(ours, None, PLAINTEXT_HINT);
        checked.write_all(b"and another thing").await.unwrap();
        let mut input = String::new();
        checked.read_to_string(&mut input).await.unwrap();
        assert_eq!(input, "goodbye");
        assert_eq!(checked.write_all(b"?").await.unwrap_err().kind(), io::ErrorKind::BrokenPipe);
    }

    #[tokio::test]
    async fn a_lost_connection_is_not_redialled() {
        let mut once = Once(Some(1));
        assert_eq!(once.call(Uri::default()).await.unwrap(), 1);
        assert_eq!(once.call(Uri::default()).await.unwrap_err().to_string(), "the connection is lost");
    }
}
