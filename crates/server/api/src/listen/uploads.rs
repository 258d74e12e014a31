//! Delays long bodies over HTTP/1, so that a burst waits in its sockets before its memory has to be refused.
//!
//! A client can announce a body and never send it. Bodies are therefore read freely until they really take a quarter of
//! any share that holds bodies. After that, each needs a turn for its whole length, and all turns together cover another
//! half. A turn lasts until the response begins, or until the client stalls.

use ::http::Request;
use bytes::Bytes;
use fair::memory::{CONSOLE_REQUESTS, GATEWAY_REQUESTS, HTTP_UPLOADS, Size, V2_REQUESTS};
use fair::{EXEMPT_BYTES, Flow, Grant};
use futures_util::stream;
use grpc::HttpBody;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Body, Frame};
use parking_lot::Mutex;
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};

/// A body is checked after so many bytes. Each such step extends its turn by this time, up to [`PAUSE_MAX`] from now.
const STEP_BYTES: usize = 4 << 10;
const STEP_TIME: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(3);
/// After this wait, a body is read without a turn. Requests that never end, such as campaigns, may hold all turns.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// The turn of a request, if it has one.
pub(super) type Turn = Mutex<Option<Grant>>;

/// Makes a long body take turns until the result is dropped.
pub(super) fn pace(request: &mut Request<HttpBody>, flow: &Flow) -> Option<Arc<Turn>> {
    let (expected_bytes, free_bytes) = match request.body().size_hint().exact() {
        Some(bytes) if bytes <= EXEMPT_BYTES as u64 => return None,
        Some(bytes) => (usize::try_from(bytes).unwrap_or(usize::MAX), STEP_BYTES),
        // Base64 makes the largest request a third longer.
        None => ((Size::current().request_bytes / 3).saturating_mul(4), EXEMPT_BYTES),
    };
    let turn = Arc::new(Mutex::new(None));
    let upload = Upload {
        body: std::mem::take(request.body_mut()),
        flow: flow.clone(),
        turn: Arc::downgrade(&turn),
        expected_bytes,
        received_bytes: 0,
        step_end: free_bytes,
        deadline: None,
    };
    let frames = stream::unfold(upload, async |mut upload| Some((upload.next().await?, upload)));
    *request.body_mut() = StreamBody::new(futures_util::StreamExt::fuse(frames)).boxed_unsync();
    Some(turn)
}

struct Upload {
    body: HttpBody,
    flow: Flow,
    turn: Weak<Turn>,
    expected_bytes: usize,
    received_bytes: usize,
    /// Above this length, the body renews its turn, or may need one.
    step_end: usize,
    /// When it loses its turn, if it has one.
    deadline: Option<Instant>,
}

impl Upload {
    async fn next(&mut self) -> Option<io::Result<Frame<Bytes>>> {
        let frame = self.receive().await?;
        self.received_bytes += frame.as_ref().ok().and_then(Frame::data_ref).map_or(0, Bytes::len);
        if self.received_bytes > self.step_end && self.turn.strong_count() > 0 {
            let steps = (self.received_bytes - self.step_end).div_ceil(STEP_BYTES);
            self.step_end = self.received_bytes + STEP_BYTES;
            if self.deadline.is_none() {
                if !is_crowded() {
                    return Some(frame);
                }
                let cost = self.expected_bytes.saturating_mul(2).min(HTTP_UPLOADS.bytes() / 2);
                let grant = timeout(WAIT_MAX, HTTP_UPLOADS.scheduler().acquire(&self.flow, cost)).await;
                self.set_turn(grant.ok());
            }
            let (now, earned) = (Instant::now(), STEP_TIME * u32::try_from(steps).unwrap_or(u32::MAX));
            let left = self.deadline.map_or(Duration::ZERO, |deadline| deadline - now);
            self.deadline = Some(now + (left + earned).min(PAUSE_MAX));
        }
        Some(frame)
    }

    /// Waits for the client, and gives up the turn if it stalls.
    async fn receive(&mut self) -> Option<io::Result<Frame<Bytes>>> {
        if let Some(deadline) = self.deadline
            && !self.body.is_end_stream()
        {
            if let Ok(frame) = timeout_at(deadline, self.body.frame()).await {
                return frame;
            }
            self.deadline = None;
            self.set_turn(None);
        }
        self.body.frame().await
    }

    fn set_turn(&self, grant: Option<Grant>) {
        if let Some(turn) = self.turn.upgrade() {
            *turn.lock() = grant;
        }
    }
}

fn is_crowded() -> bool {
    [&GATEWAY_REQUESTS, &V2_REQUESTS, &CONSOLE_REQUESTS].iter().any(|share| share.is_crowded())
}
