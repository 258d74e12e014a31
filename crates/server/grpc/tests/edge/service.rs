//! A test service with one method for each call behaviour.

use std::future::{Future, pending, poll_fn};
use std::io::Write;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use grpc::{
    Answer, Code, HttpBody, Inbound, Limits, LongMessage, Metadata, Method, Outbound, Piece, Service, Status,
    serve_connection,
};
use http_body_util::{BodyExt, Full};
use testkit::in_time;
use tokio::io::DuplexStream;
use tokio::sync::{Notify, Semaphore, mpsc};

/// Paths of the test service, by index.
pub const PATHS: [&str; 9] = [
    "/test.Echo/Unary",
    "/test.Echo/Fail",
    "/test.Echo/Hang",
    "/test.Echo/Bidi",
    "/test.Echo/Flood",
    "/test.Echo/Token",
    "/test.Echo/Long",
    "/test.Echo/Spin",
    "/test.Echo/Queue",
];

/// The size of each message of the Flood method.
pub const FLOOD_BYTES: usize = 16 * 1024;

/// The bytes that a connection buffers in each direction.
const BUFFER_BYTES: usize = 256 * 1024;

/// The memory for the bodies of PATCH requests.
static BODIES: fair::memory::Share = fair::memory::Share::new("bodies", 256 << 20, 1);

pub struct Echo {
    /// The Queue method holds its request until this is closed.
    pub queue: Semaphore,
    /// Receives `true` when a hanging call begins, `false` when it is dropped.
    pub hanging: mpsc::UnboundedSender<bool>,
    /// Messages the flood has sent.
    pub flooded: AtomicUsize,
    /// Notified when the Flood method blocks on its client.
    pub flood_waits: Notify,
    /// The number of pieces of long responses produced so far.
    pub pieces: Arc<AtomicUsize>,
    /// Notified when a long response is dropped.
    pub long_ended: Arc<Notify>,
}

/// A response in pieces of [`FLOOD_BYTES`].
struct Long {
    left: usize,
    size_bytes: usize,
    pieces: Arc<AtomicUsize>,
    ended: Arc<Notify>,
    /// The first byte of the request: `r` for a read that delays others, and `w` for such a write.
    kind: u8,
}

impl LongMessage for Long {
    fn delays_others(&self) -> bool {
        self.kind != 0
    }

    fn is_repeatable(&self) -> bool {
        self.kind == b'r'
    }

    fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    fn next(&mut self) -> Piece<'_> {
        Box::pin(async {
            // Yield, as if another thread produced the piece.
            tokio::task::yield_now().await;
            let Some(left) = self.left.checked_sub(1) else { return Ok(None) };
            self.left = left;
            self.pieces.fetch_add(1, Ordering::SeqCst);
            Ok(Some(Bytes::from(vec![left as u8; FLOOD_BYTES])))
        })
    }
}

impl Drop for Long {
    fn drop(&mut self) {
        self.ended.notify_one();
    }
}

impl Service for Echo {
    fn find(&self, path: &str) -> Result<Method, Status> {
        let index = PATHS.iter().position(|known| *known == path);
        let index = index.ok_or_else(|| Status::new(Code::Unimplemented, "unknown service x"))?;
        Ok(Method { index, streaming: index == 3 || index == 4 })
    }

    async fn unary(&self, method: Method, metadata: &Metadata, message: Bytes) -> Result<Answer, Status> {
        match PATHS[method.index] {
            "/test.Echo/Unary" => Ok(message.into()),
            "/test.Echo/Fail" => Err(Status::new(Code::DataLoss, "100% lost\n")),
            "/test.Echo/Token" => {
                assert!(metadata.require_leader);
                Ok(metadata.token.clone().unwrap_or_default().into())
            }
            "/test.Echo/Long" => {
                let (left, kind) = (message.len(), message.first().copied().unwrap_or(0));
                let (pieces, ended) = (self.pieces.clone(), self.long_ended.clone());
                Ok(Answer::Long(Box::new(Long { left, size_bytes: left * FLOOD_BYTES, pieces, ended, kind })))
            }
            "/test.Echo/Queue" => {
                let _hanging = Hanging::begin(&self.hanging);
                let _closed = self.queue.acquire().await;
                Ok(Bytes::from(message.len().to_string()).into())
            }
            // Always has work, like a watch of a key that changes all the time.
            "/test.Echo/Spin" => loop {
                tokio::task::coop::consume_budget().await;
                tokio::task::yield_now().await;
            },
            _ => {
                let _hanging = Hanging::begin(&self.hanging);
                pending().await
            }
        }
    }

    async fn stream(
        &self,
        method: Method,
        _: Metadata,
        inbound: &mut Inbound,
        outbound: Outbound,
    ) -> Result<(), Status> {
        let _hanging = Hanging::begin(&self.hanging);
        if method.index == 3 {
            while let Some(message) = inbound.next().await? {
                outbound.ready().await?;
                outbound.send(message)?;
            }
            return Err(Status::new(Code::Aborted, "that was all"));
        }
        loop {
            {
                let mut ready = pin!(outbound.ready());
                poll_fn(|context| {
                    let polled = ready.as_mut().poll(context);
                    if polled.is_pending() {
                        self.flood_waits.notify_one();
                    }
                    polled
                })
                .await?;
            }
            outbound.send(Bytes::from(vec![7; FLOOD_BYTES]))?;
            self.flooded.fetch_add(1, Ordering::SeqCst);
        }
    }

    /// Echoes the body of a PUT. A PATCH hangs if it gets 1 MiB of [`BODIES`]. Otherwise returns the path without
    /// reading the body.
    async fn plain(&self, request: http::Request<HttpBody>) -> http::Response<HttpBody> {
        if request.method() == http::Method::PUT {
            return http::Response::new(request.into_body());
        }
        let mut share = BODIES.holding();
        if request.method() == http::Method::PATCH && share.try_set(1 << 20) {
            let _hanging = Hanging::begin(&self.hanging);
            return pending().await;
        }
        let body = Full::new(Bytes::from(format!("plain {}", request.uri().path())));
        http::Response::new(body.map_err(|never| match never {}).boxed_unsync())
    }
}

struct Hanging(mpsc::UnboundedSender<bool>);

impl Hanging {
    fn begin(events: &mpsc::UnboundedSender<bool>) -> Hanging {
        // The test may have ended already.
        let _ = events.send(true);
        Hanging(events.clone())
    }
}

impl Drop for Hanging {
    fn drop(&mut self) {
        let _ = self.0.send(false);
    }
}

pub struct Server {
    pub service: Arc<Echo>,
    pub hanging: mpsc::UnboundedReceiver<bool>,
    pub stop: Arc<Notify>,
    limits: Limits,
}

impl Server {
    pub fn new(limits: Limits) -> Server {
        let (events, hanging) = mpsc::unbounded_channel();
        let service = Echo {
            queue: Semaphore::new(0),
            hanging: events,
            flooded: AtomicUsize::new(0),
            flood_waits: Notify::new(),
            pieces: Arc::default(),
            long_ended: Arc::default(),
        };
        let stop = Arc::new(Notify::new());
        Server { service: Arc::new(service), hanging, stop, limits }
    }

    /// Waits until a hanging call begins (`true`) or is dropped (`false`).
    pub async fn hangs(&mut self) -> bool {
        in_time("a hanging call that begins or ends", self.hanging.recv()).await.expect("the service is there")
    }

    /// Serves a new connection and returns the client's end.
    pub fn connect(&self) -> DuplexStream {
        let (near, far) = tokio::io::duplex(BUFFER_BYTES);
        let stop = self.stop.clone();
        let service = self.service.clone();
        let limits = self.limits;
        tokio::spawn(async move {
            let stopped = async { stop.notified().await };
            serve_connection(far, Bytes::new(), service, limits, stopped).await;
        });
        near
    }
}

/// One gzip member.
pub fn gzip(plain: impl AsRef<[u8]>) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), Default::default());
    encoder.write_all(plain.as_ref()).unwrap();
    encoder.finish().unwrap()
}
