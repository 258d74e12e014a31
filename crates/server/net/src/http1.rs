//! The HTTP/1 server of all ports. It accepts more than hyper does by default, because Go's server does.

use hyper::server::conn::http1::Builder;
use hyper_util::rt::TokioTimer;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The maximum number of header fields. hyper reserves 64 bytes for each, and limits a head to 408 KiB.
const FIELDS_MAX: usize = 2_000;

/// The settings of a connection. `head_timeout` bounds the wait for each request head.
pub fn builder(head_timeout: Duration) -> Builder {
    let mut builder = Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(head_timeout).max_headers(FIELDS_MAX);
    builder
}

/// Lets a client close its sending side and still receive its response, as `nc` and many health checks expect.
///
/// hyper's own option is not used. It applies to all requests, so a watch or a lock would outlive its client.
#[derive(Clone, Default)]
pub struct HalfClose(Arc<State>);

#[derive(Default)]
struct State {
    is_allowed: AtomicBool,
    has_happened: AtomicBool,
}

impl HalfClose {
    /// Call this for each request. Allow it only if the request ends by itself, even if its body is incomplete.
    pub fn allow(&self, is_allowed: bool) {
        self.0.is_allowed.store(is_allowed, Ordering::Relaxed);
    }

    /// The stream to serve.
    pub fn stream<S>(&self, stream: S) -> HalfCloseStream<S> {
        HalfCloseStream { stream, state: self.0.clone() }
    }

    /// Runs the connection. After a half-close, `shut_down` must make it close when its response is sent.
    pub async fn run<C: Future>(&self, mut connection: Pin<&mut C>, shut_down: impl FnOnce(Pin<&mut C>)) -> C::Output {
        let ended = poll_fn(|context| match connection.as_mut().poll(context) {
            Poll::Pending if self.0.has_happened.load(Ordering::Relaxed) => Poll::Ready(None),
            polled => polled.map(Some),
        });
        if let Some(output) = ended.await {
            return output;
        }
        shut_down(connection.as_mut());
        connection.await
    }
}

/// A stream that hides the end of its input while a half-close is allowed.
pub struct HalfCloseStream<S> {
    stream: S,
    state: Arc<State>,
}

impl<S: AsyncRead + Unpin> AsyncRead for HalfCloseStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = ready!(Pin::new(&mut self.stream).poll_read(context, buffer));
        let has_ended = match &read {
            Ok(()) => buffer.filled().len() == before,
            // TLS without close_notify.
            Err(error) => error.kind() == io::ErrorKind::UnexpectedEof,
        };
        if has_ended && self.state.is_allowed.load(Ordering::Relaxed) {
            self.state.has_happened.store(true, Ordering::Relaxed);
            return Poll::Pending;
        }
        Poll::Ready(read)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for HalfCloseStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}
