//! Serves an HTTP connection that is not gRPC.

use super::uploads;
use crate::client::Client;
use crate::http::{Listener, Site, Transport, console};
use crate::limits::client_limits;
use ::http::header::UPGRADE;
use ::http::{Request, Response};
use bytes::Bytes;
use fair::Flow;
use grpc::{Answer, Code, HttpBody, Inbound, Limits, Metadata, Method, Outbound, Service, Status};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use net::connections::Slot;
use net::drain::{Busy, Lasting, Stopped, Undelivered};
use net::http1::{self, HalfClose};
use net::{Accepted, shutdown_signal};
use node::Handle;
use std::convert::Infallible;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tls::Stream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;

/// HTTP/1 clients reuse idle connections. If one is closed just as it is reused, the request fails, and a POST is not
/// retried. The timeout is therefore long enough to close only connections that are probably abandoned. hyper uses the
/// same timeout for incomplete request headers.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60 * 60);
/// The limit on the concurrent requests of an HTTP/2 connection.
const HTTP2_STREAMS_MAX: u32 = 200;

/// Serves requests until the client disconnects or the member stops.
pub(super) async fn serve(
    accepted: Accepted,
    slot: Slot,
    listener: Listener,
    handle: Handle,
    stopped: watch::Receiver<bool>,
) {
    let transport = if accepted.stream.is_tls() { Transport::Tls } else { Transport::Plain };
    let site = Arc::new(Site::new(listener, handle.clone(), &Client::of(&accepted, &handle), transport));
    let Accepted { stream, first, is_http2, .. } = accepted;
    // As with Go's server, HTTP/2 needs TLS.
    let is_http2 = is_http2 && stream.is_tls();
    let stream = Prefixed { first, stream, slot };
    let stop = closing(listener, &handle, stopped.clone());
    let stop_timeout = client_limits(handle.settings()).stop_timeout;
    let limits = Limits { serves_http: true, stop_timeout, streams_max: HTTP2_STREAMS_MAX, ..Limits::default() };
    if is_http2 {
        return Box::pin(grpc::serve_connection(stream, Bytes::new(), site, limits, stop)).await;
    }
    let half_close = HalfClose::default();
    // Whether the latest request ends by itself. hyper closes a connection that is between two requests.
    let busy = Busy::default();
    let answer = service_fn(|request: Request<Incoming>| {
        // As in etcd, a half-close cancels a call of the gateway. This includes the paths below `/v3beta/`.
        let may_wait = handle.settings().enable_v2 && v2::may_wait(request.uri());
        let is_call = ["/v3", console::API].iter().any(|prefix| request.uri().path().starts_with(prefix));
        half_close.allow(!may_wait && !is_call);
        busy.set(true);

        let mut request = request.map(|body| body.map_err(io::Error::other).boxed_unsync());
        if request.headers().contains_key(UPGRADE) {
            request.extensions_mut().insert(Stopped(stopped.clone()));
        }
        let site = site.clone();
        let busy = busy.clone();
        async move {
            let _turn = uploads::pace(&mut request, &site.client.flow);
            let response = site.answer(request).await;
            busy.set(response.extensions().get::<Lasting>().is_none());
            Ok::<_, Infallible>(response)
        }
    });
    let head_timeout = if listener == Listener::Client { IDLE_TIMEOUT } else { limits.handshake_timeout };
    let connection = http1::builder(head_timeout)
        .title_case_headers(true)
        .serve_connection(TokioIo::new(half_close.stream(stream)), answer)
        .with_upgrades();
    let mut connection = pin!(connection);
    // Disconnects and protocol errors are not logged. At shutdown, requests in flight are still answered.
    tokio::select! {
        _ended = site.flow().scope(half_close.run(connection.as_mut(), |it| it.graceful_shutdown())) => {}
        () = stop => {
            connection.as_mut().graceful_shutdown();
            tokio::select! {
                _ended = tokio::time::timeout(limits.stop_timeout, connection) => {}
                () = busy.until_idle() => {}
            }
        }
    }
}

/// Resolves when a connection of this listener must take no further requests.
pub(super) async fn closing(listener: Listener, handle: &Handle, stopped: watch::Receiver<bool>) {
    tokio::select! {
        () = shutdown_signal(stopped) => {}
        () = handle.until_closing(), if listener == Listener::Client => {}
    }
}

impl Service for Site {
    const HAS_GRPC: bool = false;

    fn flow(&self) -> Flow {
        self.client.flow.clone()
    }

    fn find(&self, _: &str) -> Result<Method, Status> {
        Err(no_grpc())
    }

    async fn unary(&self, _: Method, _: &Metadata, _: Bytes) -> Result<Answer, Status> {
        Err(no_grpc())
    }

    async fn stream(&self, _: Method, _: Metadata, _: &mut Inbound, _: Outbound) -> Result<(), Status> {
        Err(no_grpc())
    }

    async fn plain(&self, request: Request<HttpBody>) -> Response<HttpBody> {
        self.answer(request).await
    }
}

fn no_grpc() -> Status {
    Status::new(Code::Unimplemented, "this port serves only HTTP")
}

/// A stream with a prefix that was already read from it. It owns the slot, because a WebSocket outlives [`serve`].
struct Prefixed {
    first: Bytes,
    stream: Stream,
    slot: Slot,
}

impl Prefixed {
    /// The stream, or an error once the connection is evicted.
    fn stream(&mut self, context: &mut Context<'_>) -> io::Result<Pin<&mut Stream>> {
        match self.slot.poll_evicted(context) {
            Poll::Ready(()) => Err(io::ErrorKind::ConnectionAborted.into()),
            Poll::Pending => Ok(Pin::new(&mut self.stream)),
        }
    }
}

impl Undelivered for Prefixed {
    fn undelivered_bytes(&self) -> usize {
        self.stream.undelivered_bytes()
    }
}

impl AsyncRead for Prefixed {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.first.is_empty() {
            let count = self.first.len().min(buffer.remaining());
            buffer.put_slice(&self.first.split_to(count));
            return Poll::Ready(Ok(()));
        }
        self.stream(context)?.poll_read(context, buffer)
    }
}

impl AsyncWrite for Prefixed {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.stream(context)?.poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream(context)?.poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream(context)?.poll_shutdown(context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.stream(context)?.poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}
