//! One HTTP/2 connection and all its calls, as one task.

use parking_lot::Mutex;
use std::future::{Future, poll_fn};
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use http2::{Event, StreamId};
use net::drain::Undelivered;
use net::inline_poll::is_polling_inline;
use net::turn;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::coop::has_budget_remaining;
use tokio::time::{Instant, sleep, timeout};

use super::exchange::exchange;
use super::executor::Executor;
use super::patience::Patience;
use super::request_memory::Account;
use super::shared::{Shared, Stream};
use super::socket::Socket;
use super::{Limits, Service};

/// The flow-control windows of one stream and of one connection.
const STREAM_WINDOW_BYTES: u32 = 1024 * 1024;
const CONNECTION_WINDOW_BYTES: u32 = 8 * 1024 * 1024;
/// What fits into a window arrives without a grant. If the memory of calls holds fewer windows than this, streams begin
/// with a narrow one. A burst of long messages then waits, where it would be refused.
const WIDE_WINDOWS_MIN: usize = 256;
const NARROW_WINDOW_BYTES: u32 = 64 * 1024;
/// The size limit of a request's header list, as HTTP/2 computes it.
const HEAD_BYTES_MAX: u32 = 256 * 1024;
/// A round stops reading after this many bytes, or after header lists of this size (about 600 requests).
const ROUND_INPUT_BYTES: usize = 64 * 1024;
const ROUND_HEAD_BYTES: u64 = 256 * 1024;
/// After this many rounds, the other connections of the thread have their turn.
const ROUNDS_MAX: usize = 4;
/// A connection is not polled inline if it has more than this many calls in flight.
const INLINE_CALLS_MAX: usize = 4;
/// A client that has sent this much for this long without any output gets a ping. Its own keepalive would expire
/// otherwise: its pings are queued behind the upload, and the large windows are rarely updated.
const SLOW_UPLOAD_BYTES: usize = 16 * 1024;
const SLOW_UPLOAD_TIME: Duration = Duration::from_millis(500);
/// How long the final frames of a connection may take.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The interval at which a shutdown checks for undelivered responses. The kernel does not report their delivery.
const DELIVERY_INTERVAL: Duration = Duration::from_millis(50);

/// Serves one connection until the client disconnects or violates the protocol, or until `stop` resolves and the calls
/// in flight have finished or timed out. [Lasting](super::Outbound::set_lasting) calls are not awaited.
///
/// `first` holds the part of the preface that was already read from `stream`.
pub async fn serve_connection<I, S>(
    stream: I,
    first: Bytes,
    service: Arc<S>,
    limits: Limits,
    stop: impl Future<Output = ()>,
) where
    I: AsyncRead + AsyncWrite + Undelivered + Unpin,
    S: Service,
{
    let mut http2 = http2::Connection::server(http2::Config {
        stream_window_bytes: STREAM_WINDOW_BYTES,
        connection_window_bytes: CONNECTION_WINDOW_BYTES,
        head_bytes_max: HEAD_BYTES_MAX,
        streams_max: limits.streams_max,
    });
    if limits.calls.bytes() < WIDE_WINDOWS_MIN * STREAM_WINDOW_BYTES as usize {
        http2.narrow_windows(NARROW_WINDOW_BYTES);
    }
    let shared = Arc::new(Mutex::new(Shared::new(http2, Account::new(limits, service.flow()))));
    let mut socket = Socket::new(stream, &first);
    let mut connection = Connection {
        socket: &mut socket,
        shared: &shared,
        calls: Executor::new(),
        unsent_bytes_max: limits.unsent_bytes_max,
        is_read_pending: false,
        unanswered: None,
        begin: |state: &mut Shared, id, is_end, calls| {
            exchange(&*service, &limits, state, (id, Stream::new(&shared, id)), is_end, calls)
        },
    };
    let (mut watchdog, mut stop) = (pin!(watchdog(&shared, &limits)), pin!(stop));
    let is_stopping = tokio::select! {
        biased;
        () = &mut stop => true,
        _ = poll_fn(|context| connection.poll(context)) => false,
        () = &mut watchdog => return,
    };
    if is_stopping {
        // Calls that are still running after the timeout are dropped with the connection.
        let _ended = Box::pin(timeout(limits.stop_timeout, connection.drain())).await;
        return;
    }
    drop(connection);
    // The final frames, such as a GOAWAY, may not reach a client that is gone or does not read.
    let closed = poll_fn(|context| {
        while ready!(socket.poll_write(context, &mut shared.lock().http2))? {}
        socket.poll_shutdown(context)
    });
    let _closed = timeout(CLOSE_TIMEOUT, closed).await;
}

/// Returns when the client has not sent its preface in time, or stays silent after a ping. Any input counts as the
/// response, because the acknowledgement may be queued behind a long request.
///
/// It needs no waker for the input, because its task polls it after each poll of the connection.
async fn watchdog(shared: &Mutex<Shared>, limits: &Limits) {
    let ready_if = |holds: bool| if holds { Poll::Ready(()) } else { Poll::Pending };
    let last_input = || shared.lock().last_input;
    let established = poll_fn(|_| ready_if(shared.lock().http2.is_established()));
    let mut outcome = timeout(limits.handshake_timeout, established).await;
    while outcome.is_ok() {
        let since = last_input();
        sleep(limits.keepalive_interval.saturating_sub(since.elapsed())).await;
        if last_input() == since {
            shared.lock().ping();
            outcome = timeout(limits.keepalive_timeout, poll_fn(|_| ready_if(last_input() != since))).await;
        }
    }
}

struct Connection<'a, I, B, F> {
    socket: &'a mut Socket<I>,
    shared: &'a Mutex<Shared>,
    calls: Executor<F>,
    unsent_bytes_max: usize,
    /// The last read was pending, so a waker is registered for new input.
    is_read_pending: bool,
    /// The start and the length of the input since the latest output.
    unanswered: Option<(Instant, usize)>,
    /// Creates the call of a new stream, given whether its request has ended, and the number of other calls.
    begin: B,
}

impl<I, B, F> Connection<'_, I, B, F>
where
    I: AsyncRead + AsyncWrite + Undelivered + Unpin,
    B: FnMut(&mut Shared, StreamId, bool, usize) -> Option<F>,
    F: Future<Output = ()>,
{
    /// Shuts down gracefully. Returns when the client has all responses, without waiting for one that is idle.
    async fn drain(&mut self) -> io::Result<()> {
        self.shared.lock().http2.shut_down();
        let mut patience = Patience::new();
        let mut is_finished = false;

        // Usually the client closes the connection, which ends the loop with an error.
        while patience.lasts(self.shared, self.socket.stream().undelivered_bytes()) {
            let polled = poll_fn(|context| if is_finished { self.poll_closed(context) } else { self.poll(context) });
            if let Ok(ended) = timeout(DELIVERY_INTERVAL, polled).await {
                ended?;
                is_finished = true;
            }
        }

        // The last frames get one attempt, because a client that does not read must not delay the shutdown.
        self.shared.lock().http2.refuse_requests();
        poll_fn(|context| {
            if self.socket.poll_write(context, &mut self.shared.lock().http2)?.is_ready() {
                let _ = self.socket.poll_shutdown(context)?;
            }
            Poll::Ready(Ok(()))
        })
        .await
    }

    /// Ends the output, and discards some input.
    fn poll_closed(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.socket.poll_shutdown(context))?;
        ready!(self.socket.poll_read(context, |input| {
            *input = &[];
            Ok(false)
        }))?;
        self.shared.lock().last_input = Instant::now();
        Poll::Ready(Ok(()))
    }

    /// Works in rounds: reads all requests, polls all calls that can make progress, and writes all responses at once.
    /// Returns `Ready` when the connection has ended.
    ///
    /// An inline poll neither reads nor starts calls, because new requests belong on the connection's own thread.
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let is_inline = is_polling_inline();
        // Many other calls may be ready too, and may have much work to do.
        let rounds = if is_inline && self.calls.count() > INLINE_CALLS_MAX { 0 } else { ROUNDS_MAX };
        self.shared.lock().task = None;
        for _ in 0..rounds {
            if !is_inline {
                self.read(context)?;
            }
            self.run_calls(!is_inline);
            let mut shared = self.shared.lock();
            let written = self.socket.poll_write(context, &mut shared.http2)?;
            if written != Poll::Ready(false) {
                self.unanswered = None;
            }
            // Without this, the queues would stay as they are if the output was full before the write.
            let has_output = written.is_ready() && shared.http2.encode_queued();
            shared.wake_writers();
            shared.memory.release_stalled(context);
            shared.count_unsent();
            if shared.http2.is_finished() && written.is_ready() && !has_output {
                return Poll::Ready(Ok(()));
            }
            let has_input = (!self.is_read_pending && !shared.http2.is_congested())
                || (self.calls.has_new() && self.accepts_calls(&shared));
            if !has_input && !has_output && self.calls.park(context.waker()) {
                shared.task = Some(context.waker().clone());
                return Poll::Pending;
            }
            turn::check();
            if (has_input && is_inline) || !has_budget_remaining() {
                break;
            }
        }
        context.waker().wake_by_ref();
        Poll::Pending
    }

    /// Passes the input to the streams. Creates the calls of new streams, and drops those of streams that are reset.
    fn read(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        let (mut total, mut cancelled) = (0, Vec::new());
        let mut shared = self.shared.lock();
        self.is_read_pending = false;
        shared.http2.pause_after(ROUND_HEAD_BYTES);
        while !shared.http2.is_paused()
            && total < ROUND_INPUT_BYTES
            && !self.is_read_pending
            && !shared.http2.is_congested()
        {
            let read = self.socket.poll_read(context, |input| {
                while let Some(event) = shared.http2.receive(input).map_err(io::Error::other)? {
                    match event {
                        Event::Request { stream, is_end } => {
                            match (self.begin)(&mut shared, stream, is_end, self.calls.count()) {
                                Some(call) => self.calls.add(stream, call),
                                None => _ = shared.close(stream),
                            }
                        }
                        Event::Data { stream, data, is_end } => shared.deliver(stream, data, is_end),
                        Event::Headers { stream, is_end } => shared.deliver(stream, &[], is_end),
                        Event::Reset { stream, .. } => cancelled.extend(shared.close(stream).then_some(stream)),
                        // After a GOAWAY, the client closes the connection itself, as etcd expects.
                        Event::Pong | Event::GoAway { .. } => {}
                    }
                }
                Ok(shared.http2.is_paused())
            })?;
            match read {
                Poll::Ready(bytes) => total += bytes,
                Poll::Pending => self.is_read_pending = true,
            }
        }
        if total > 0 {
            shared.last_input = Instant::now();
            let (since, bytes) = self.unanswered.get_or_insert((shared.last_input, 0));
            *bytes += total;
            if *bytes >= SLOW_UPLOAD_BYTES && shared.last_input - *since >= SLOW_UPLOAD_TIME {
                self.unanswered = None;
                shared.http2.ping();
            }
        }
        // A call may use its stream when it is dropped.
        drop(shared);
        cancelled.into_iter().for_each(|stream| self.calls.remove(stream));
        Ok(())
    }

    /// Polls woken calls and new ones in turns, so that neither kind can starve the other.
    ///
    /// Without budget, Tokio's channels and timers report no progress. The remaining calls then wait for the next poll.
    /// The budget also ends with the connection's [`turn`].
    fn run_calls(&mut self, may_start: bool) {
        self.calls.collect_woken();
        while has_budget_remaining() {
            let can_start = may_start && self.calls.has_new() && self.accepts_calls(&self.shared.lock());
            let next = [self.calls.next_woken(), if can_start { self.calls.next_new() } else { None }];
            if next == [None, None] {
                return;
            }
            for stream in next.into_iter().flatten() {
                if self.calls.poll(stream) {
                    self.shared.lock().close(stream);
                }
                turn::spend(0);
            }
        }
    }

    /// New calls wait while the client has left too much output unread.
    fn accepts_calls(&self, shared: &Shared) -> bool {
        shared.unsent_bytes() < self.unsent_bytes_max && !shared.http2.is_congested()
    }
}

impl<I, B, F> Drop for Connection<'_, I, B, F> {
    fn drop(&mut self) {
        // A panic may have left the state inconsistent. A second one that left this destructor would abort the process.
        let _ = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| self.shared.lock().close_all()));
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Answer, HttpBody, Inbound, Metadata, Method, Outbound, Status};
    use super::*;
    use h2::client;
    use http::Request;
    use net::inline_poll::{InlineConnection, defer_poll, with_deferred_polls};
    use std::future::pending;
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
            let mut client = testkit::http2::Client::with(stream, &builder).await;
            let responses = (0..count).map(|_| client.start("/a/b", &()).response).collect();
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
                    poll_fn(|context| Poll::Ready(std::pin::Pin::new(&mut response).poll(context).is_pending())).await;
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
