//! How much work a flood does before another connection of its thread sees new input.
//!
//! A step takes a minimum of real time, so a loaded machine only lowers the counts.

use std::future::pending;
use std::io::Write;
use std::os::unix::net::UnixStream;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use grpc::{Answer, HttpBody, Inbound, Limits, Metadata, Method, Outbound, Service, Status, serve_connection};
use net::turn::take_turns;
use testkit::http2_frames::{DATA, END_HEADERS, END_STREAM, HEADERS, RST_STREAM, client_preface, frame, grpc_head};
use testkit::in_time;
use tokio::io::AsyncWriteExt;

const STEPS: u32 = 2_000;

struct Costly {
    steps: AtomicUsize,
    /// The client of the other connection. It sends during the first step.
    bystander: UnixStream,
}

impl Costly {
    fn step(&self, micros: u64) {
        if self.steps.fetch_add(1, Ordering::SeqCst) == 0 {
            (&self.bystander).write_all(b"a").unwrap();
        }
        std::thread::sleep(Duration::from_micros(micros));
    }
}

impl Service for Costly {
    fn find(&self, path: &str) -> Result<Method, Status> {
        if path == "/reset" {
            self.step(50);
        }
        Ok(Method { index: usize::from(path == "/events"), streaming: path != "/unary" })
    }

    async fn unary(&self, _: Method, _: &Metadata, message: Bytes) -> Result<Answer, Status> {
        self.step(100);
        Ok(message.into())
    }

    async fn stream(
        &self,
        method: Method,
        _: Metadata,
        inbound: &mut Inbound,
        outbound: Outbound,
    ) -> Result<(), Status> {
        for _ in 0..STEPS {
            match method.index {
                0 => drop(inbound.next().await?),
                _ => outbound.ready().await.and_then(|()| outbound.send(Bytes::new()))?,
            }
            self.step(100);
        }
        Ok(())
    }

    async fn plain(&self, _: http::Request<HttpBody>) -> http::Response<HttpBody> {
        http::Response::default()
    }
}

async fn steps_before_bystander(frames: Vec<u8>) -> usize {
    let (bystander, socket) = UnixStream::pair().unwrap();
    socket.set_nonblocking(true).unwrap();
    let socket = tokio::net::UnixStream::from_std(socket).unwrap();
    let service = Arc::new(Costly { steps: AtomicUsize::new(0), bystander });
    let (mut near, far) = tokio::io::duplex(1 << 20);
    near.write_all(&[client_preface(), frames].concat()).await.unwrap();
    let serving = serve_connection(far, Bytes::new(), service.clone(), Limits::default(), pending());
    let steps = tokio::spawn(async move {
        socket.readable().await.unwrap();
        service.steps.load(Ordering::SeqCst)
    });
    tokio::spawn(async { take_turns(pin!(serving)).await });
    in_time("the bystander's turn", steps).await.unwrap()
}

fn call(path: &str, id: u32, messages: u32) -> Vec<u8> {
    let body = vec![0; 5 * messages as usize];
    [frame(HEADERS, END_HEADERS, id, &grpc_head(path)), frame(DATA, END_STREAM, id, &body)].concat()
}

#[tokio::test]
async fn ready_calls_yield() {
    let steps = steps_before_bystander((0..STEPS).flat_map(|index| call("/unary", 2 * index + 1, 1)).collect()).await;
    assert!(steps <= 64, "{steps}");
}

#[tokio::test]
async fn a_stream_of_requests_yields() {
    let steps = steps_before_bystander(call("/requests", 1, STEPS)).await;
    assert!(steps <= 64, "{steps}");
}

#[tokio::test]
async fn a_stream_of_responses_yields() {
    let steps = steps_before_bystander(call("/events", 1, 0)).await;
    assert!(steps <= 64, "{steps}");
}

#[tokio::test]
async fn cancelled_calls_with_well_compressed_headers_yield() {
    // A field of 133 bytes enters the table, and is then repeated 30 times by its index.
    let head = [grpc_head("/reset"), vec![0x40, 1, b'x', 100], vec![b'y'; 100], vec![0x80 | 62; 30]].concat();
    let cancelled = |id| [frame(HEADERS, END_HEADERS, id, &head), frame(RST_STREAM, 0, id, &[0, 0, 0, 8])].concat();
    let steps = steps_before_bystander((0..STEPS).flat_map(|index| cancelled(2 * index + 1)).collect()).await;
    assert!(steps <= 64, "{steps}");
}
