//! One HTTP/2 connection and all its calls, as one task.

use std::future::{Future, pending, poll_fn};
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{FuturesUnordered, StreamExt};
use h2::{Ping, PingPong, Reason, RecvStream, server};
use http::Request;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{sleep, timeout};

use super::exchange::exchange;
use super::message::{Framed, PartialBytes, UnsentBytes};
use super::socket::{Flusher, Socket, buffered};
use super::{Limits, Service};
use net::inline_poll::is_polling_inline;

/// The flow-control windows of one stream and of one connection.
const STREAM_WINDOW_BYTES: u32 = 1024 * 1024;
const CONNECTION_WINDOW_BYTES: u32 = 8 * 1024 * 1024;
/// The size limit of a request's header list, as HTTP/2 computes it.
pub const HEAD_BYTES_MAX: u32 = 256 * 1024;
/// For each small unread DATA frame, h2 counts 256 bytes minus the payload, and it closes the connection above this
/// total. The limit exceeds a stream window full of the smallest messages. A client that sends faster than its handler
/// reads is therefore blocked by flow control, as with etcd.
const SMALL_FRAMES_BYTES_MAX: usize = 64 * 1024 * 1024;
/// How many reset streams are remembered, each for a second. Late frames for them are not a protocol error.
const RESETS_REMEMBERED_MAX: usize = 1024;
/// How many streams a client may open and reset before they are accepted. Each holds its headers in memory until then.
/// Above the limit the connection is closed.
const PENDING_RESETS_MAX: usize = 16 * 1024;
/// How many streams h2 itself may reset in the lifetime of a connection before it closes the connection. Each holds a
/// few hundred bytes, and there is no other bound while the client does not read.
const LOCAL_RESETS_MAX: usize = 50_000;
/// How many new calls are accepted before the running calls are polled.
const ACCEPTED_AT_ONCE_MAX: usize = 256;
/// A connection is not polled inline if it has more than this many calls in flight.
const INLINE_CALLS_MAX: usize = 4;

/// Serves one connection until the client disconnects or violates the protocol, or until `stop` resolves and the calls
/// in flight have finished or timed out.
///
/// `first` holds the bytes that were already read from `stream`.
pub async fn serve_connection<I, S>(
    stream: I,
    first: Bytes,
    service: Arc<S>,
    limits: Limits,
    stop: impl Future<Output = ()>,
) where
    I: AsyncRead + AsyncWrite + Unpin,
    S: Service,
{
    let (socket, flusher) = buffered(stream, first);
    let result = timeout(limits.handshake_timeout, handshake(socket, &flusher, limits));
    let Ok(Ok(mut h2)) = result.await else { return };
    let partial = PartialBytes::default();
    let pings = h2.ping_pong().expect("the ping handle is taken once");
    let mut connection = Connection {
        h2,
        flusher,
        calls: FuturesUnordered::new(),
        unsent: UnsentBytes::default(),
        unsent_bytes_max: limits.unsent_bytes_max,
        begin: |calls, unsent, request, respond| {
            exchange(service.clone(), &limits, (calls, unsent, partial.clone()), request, respond)
        },
    };
    let mut keepalive = pin!(keepalive(pings, limits.keepalive_interval, limits.keepalive_timeout));
    let mut stop = pin!(stop);
    tokio::select! {
        biased;
        () = poll_fn(|context| connection.poll(context)) => return,
        () = &mut stop => {}
        () = &mut keepalive => return,
    }
    connection.h2.graceful_shutdown();
    // Calls that are still running after the timeout are dropped with the connection.
    let _ended = timeout(limits.stop_timeout, poll_fn(|context| connection.poll(context))).await;
}

type Http2<I> = server::Connection<Socket<I>, Framed>;

async fn handshake<I: AsyncRead + AsyncWrite + Unpin>(
    socket: Socket<I>,
    flusher: &Flusher<I>,
    limits: Limits,
) -> Result<Http2<I>, h2::Error> {
    let mut builder = server::Builder::new();
    builder
        .initial_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_header_list_size(HEAD_BYTES_MAX)
        .data_frame_budget(SMALL_FRAMES_BYTES_MAX)
        .max_concurrent_reset_streams(RESETS_REMEMBERED_MAX)
        .max_pending_accept_reset_streams(PENDING_RESETS_MAX)
        .max_local_error_reset_streams(Some(LOCAL_RESETS_MAX));
    if limits.streams_max < u32::MAX {
        builder.max_concurrent_streams(limits.streams_max);
    }
    let mut handshaking = pin!(builder.handshake(socket));
    poll_fn(|context| {
        let result = handshaking.as_mut().poll(context);
        match flusher.poll_flush(context) {
            Poll::Ready(Err(_)) => Poll::Ready(Err(h2::Error::from(Reason::INTERNAL_ERROR))),
            Poll::Ready(Ok(())) | Poll::Pending => result,
        }
    })
    .await
}

/// Returns when the client has not answered a ping in time.
async fn keepalive(mut pings: PingPong, interval: Duration, ping_timeout: Duration) {
    loop {
        sleep(interval).await;
        match timeout(ping_timeout, pings.ping(Ping::opaque())).await {
            Ok(Ok(_)) => {}
            // The connection is closing, which `Connection::poll` reports.
            Ok(Err(_)) => pending().await,
            Err(_) => return,
        }
    }
}

struct Connection<I, B, F> {
    h2: Http2<I>,
    flusher: Flusher<I>,
    calls: FuturesUnordered<F>,
    unsent: UnsentBytes,
    unsent_bytes_max: usize,
    begin: B,
}

impl<I, B, F> Connection<I, B, F>
where
    I: AsyncRead + AsyncWrite + Unpin,
    B: FnMut(usize, UnsentBytes, Request<RecvStream>, server::SendResponse<Framed>) -> F,
    F: Future<Output = ()>,
{
    /// Accepts requests and polls the calls until neither makes progress, then flushes all output at once. Returns
    /// `Ready` when the connection has closed. Its calls are then dropped with it.
    ///
    /// h2 wakes this task when a call sends data.
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if is_polling_inline() && self.calls.len() > INLINE_CALLS_MAX {
            // Other calls may be ready too, and may have much work to do.
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        loop {
            let accepted = self.accept_requests(context);
            if accepted == Accepted::Ended {
                // Try once to send the final frames, such as a GOAWAY.
                let _sent: Poll<io::Result<()>> = self.flusher.poll_flush(context);
                return Poll::Ready(());
            }
            let mut ended = false;
            while let Poll::Ready(Some(())) = self.calls.poll_next_unpin(context) {
                ended = true;
            }
            if !ended && accepted == Accepted::All {
                break;
            }
        }
        match self.flusher.poll_flush(context) {
            Poll::Ready(Err(_)) => Poll::Ready(()),
            Poll::Ready(Ok(())) | Poll::Pending => Poll::Pending,
        }
    }

    /// Drives HTTP/2 and starts the calls that have arrived, unless too many response bytes are unsent.
    ///
    /// An inline poll starts no calls. Requests that were delayed by unsent responses are left to the connection's
    /// task.
    fn accept_requests(&mut self, context: &mut Context<'_>) -> Accepted {
        if is_polling_inline() {
            if self.unsent.bytes() >= self.unsent_bytes_max {
                context.waker().wake_by_ref();
            }
            return if self.h2.poll_closed(context).is_ready() { Accepted::Ended } else { Accepted::All };
        }
        for _ in 0..ACCEPTED_AT_ONCE_MAX {
            if self.unsent.bytes() >= self.unsent_bytes_max {
                if self.h2.poll_closed(context).is_ready() {
                    return Accepted::Ended;
                }
                if self.unsent.bytes() >= self.unsent_bytes_max {
                    return Accepted::All;
                }
            }
            match self.h2.poll_accept(context) {
                Poll::Ready(Some(Ok((request, respond)))) => {
                    self.calls.push((self.begin)(self.calls.len(), self.unsent.clone(), request, respond));
                }
                Poll::Ready(Some(Err(_)) | None) => return Accepted::Ended,
                Poll::Pending => return Accepted::All,
            }
        }
        Accepted::Some
    }
}

#[derive(PartialEq, Eq)]
enum Accepted {
    /// No more requests can be accepted now.
    All,
    /// More requests may be waiting.
    Some,
    /// The connection has closed.
    Ended,
}

#[cfg(test)]
mod tests {
    use super::super::{Answer, HttpBody, Inbound, Metadata, Method, Outbound, Status};
    use super::*;
    use h2::client;
    use net::inline_poll::{InlineConnection, defer_poll, with_deferred_polls};
    use std::pin::Pin;
    use testkit::TIMEOUT;
    use tokio::net::TcpStream;
    use tokio::runtime::{Builder, Runtime};
    use tokio::sync::{mpsc, oneshot};
    use tokio::task::yield_now;

    const WINDOW_BYTES: u32 = 16 << 20;

    /// A service that lets the test supply the response of each call.
    struct ManualService(mpsc::UnboundedSender<oneshot::Sender<Bytes>>);

    impl Service for ManualService {
        fn find(&self, _: &str) -> Result<Method, Status> {
            Ok(Method { index: 0, streaming: false })
        }

        async fn unary(&self, _: Method, _: &Metadata, _: Bytes) -> Result<Answer, Status> {
            let (answer, answered) = oneshot::channel();
            self.0.send(answer).expect("the test holds the receiver");
            Ok(Answer::Whole(answered.await.expect("the test sends a response")))
        }

        async fn stream(&self, _: Method, _: Metadata, _: &mut Inbound, _: Outbound) -> Result<(), Status> {
            Err(Status::canceled())
        }

        async fn plain(&self, _: Request<HttpBody>) -> http::Response<HttpBody> {
            http::Response::new(HttpBody::default())
        }
    }

    /// A connection with calls in flight. Each end runs only while the test drives its runtime.
    struct Fixture {
        server: Runtime,
        client: Runtime,
        responses: Vec<client::ResponseFuture>,
        answers: Vec<oneshot::Sender<Bytes>>,
    }

    fn with_calls(count: usize) -> Fixture {
        let runtime = || Builder::new_current_thread().enable_all().build().unwrap();
        let (server, client) = (runtime(), runtime());
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let responses = client.block_on(async {
            let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            let mut builder = client::Builder::new();
            builder.initial_window_size(WINDOW_BYTES).initial_connection_window_size(WINDOW_BYTES);
            let (mut h2, connection) = builder.handshake::<_, Bytes>(stream).await.unwrap();
            tokio::spawn(connection);
            let mut responses = Vec::new();
            for _ in 0..count {
                let request = Request::post("http://localhost/a/b").header("content-type", "application/grpc");
                let (response, mut body) = h2.send_request(request.body(()).unwrap(), false).unwrap();
                body.send_data(Bytes::from_static(&[0; 5]), true).unwrap();
                responses.push(response);
            }
            for _ in 0..10 {
                yield_now().await;
            }
            responses
        });
        let (stream, _) = listener.accept().unwrap();
        stream.set_nonblocking(true).unwrap();
        let (sender, mut calls) = mpsc::unbounded_channel();
        let answers = server.block_on(async {
            let stream = TcpStream::from_std(stream).unwrap();
            let serving = async move {
                serve_connection(stream, Bytes::new(), Arc::new(ManualService(sender)), Limits::default(), pending())
                    .await;
                Ok(())
            };
            let inline_connection = InlineConnection::new(tokio::runtime::Handle::current());
            tokio::spawn(async move { inline_connection.run(serving).await });
            let mut answers = Vec::new();
            while answers.len() < count {
                answers.push(timeout(TIMEOUT, calls.recv()).await.unwrap().unwrap());
            }
            answers
        });
        Fixture { server, client, responses, answers }
    }

    /// The length of the response body.
    async fn body_bytes(response: client::ResponseFuture) -> usize {
        let mut body = response.await.unwrap().into_body();
        let mut bytes = 0;
        while let Some(piece) = body.data().await {
            bytes += piece.unwrap().len();
        }
        let trailers = body.trailers().await.unwrap().unwrap();
        assert_eq!(trailers["grpc-status"], "0");
        bytes
    }

    #[test]
    fn an_inline_poll_sends_the_response_without_the_connection_task() {
        let Fixture { server, client, mut responses, mut answers } = with_calls(INLINE_CALLS_MAX);
        with_deferred_polls(|| defer_poll(|| answers.remove(0).send(Bytes::from_static(b"here")).unwrap()));
        let bytes = client.block_on(async { timeout(TIMEOUT, body_bytes(responses.remove(0))).await });
        assert_eq!(bytes.expect("the response arrives while the server's runtime is idle"), 5 + 4);
        drop(server);
    }

    #[test]
    fn a_connection_with_many_calls_is_left_to_its_task() {
        let Fixture { server, client, mut responses, mut answers } = with_calls(INLINE_CALLS_MAX + 1);
        let mut response = responses.remove(0);
        with_deferred_polls(|| defer_poll(|| answers.remove(0).send(Bytes::from_static(b"here")).unwrap()));
        client.block_on(async {
            for _ in 0..10 {
                yield_now().await;
                let is_pending =
                    poll_fn(|context| Poll::Ready(Pin::new(&mut response).poll(context).is_pending())).await;
                assert!(is_pending, "the inline poll has not sent the response");
            }
        });
        let (stop, stopped) = oneshot::channel::<()>();
        let serving = std::thread::spawn(move || server.block_on(stopped).is_err());
        let bytes = client.block_on(async { timeout(TIMEOUT, body_bytes(response)).await });
        assert_eq!(bytes.expect("the task was woken"), 5 + 4);
        drop(stop);
        assert!(serving.join().unwrap());
    }

    #[test]
    fn a_client_that_does_not_read_does_not_block_an_inline_poll() {
        const BYTES: usize = 12 << 20;
        let Fixture { server, client, mut responses, mut answers } = with_calls(1);
        let response = responses.remove(0);
        with_deferred_polls(|| defer_poll(|| answers.remove(0).send(Bytes::from(vec![7; BYTES])).unwrap()));
        // The inline poll has returned. The task sends the rest.
        let (stop, stopped) = oneshot::channel::<()>();
        let serving = std::thread::spawn(move || server.block_on(stopped).is_err());
        let bytes = client.block_on(async { timeout(TIMEOUT, body_bytes(response)).await });
        assert_eq!(bytes.expect("the task sends the rest"), 5 + BYTES);
        drop(stop);
        assert!(serving.join().unwrap());
    }
}
