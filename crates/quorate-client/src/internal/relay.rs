//! Calls on behalf of another client, for a proxy. Messages and metadata pass unchanged.
//!
//! The client's own credentials and timeout do not apply. A short deadline that passes does not release the
//! connection, because other callers share it. The [`Route`] of a call determines which callers these are.

mod hedge;
mod unary;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use tonic::client::Grpc;
use tonic::codegen::tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Streaming};

pub use self::hedge::HEDGE_DELAY;
use self::hedge::{Hedge, first_response};
use crate::Client;
use crate::attempt::{Failed, is_past, open};
use crate::backoff::back_off_after_loss;
use crate::call::{ATTEMPTS_MAX, refused_by_learner, with_deadline};
use crate::encoded::Encoded;
use crate::endpoints::ConnectionHandle;
pub use crate::endpoints::slot::Destination;
use crate::endpoints::slot::{SILENCE_MIN, Slot};
use crate::error::{Error, Result, Status};
pub use crate::pool::{Kind, Route};
use crate::transport::Transport;

/// The capacity of a stream's request queue.
const QUEUED_REQUESTS_MAX: usize = 16;
/// How long a call that avoids some endpoints waits for a connection to another.
const OTHER_ENDPOINT_TIMEOUT: Duration = Duration::from_secs(2);

/// A call without its messages.
#[derive(Clone)]
pub struct Call {
    /// The path of the RPC.
    pub path: &'static str,
    /// The metadata, with names in lower case.
    pub metadata: Vec<(&'static str, Bytes)>,
    /// When the caller stops waiting.
    pub deadline: Option<Instant>,
    /// Whether the call is sent to the other endpoints after `Unavailable`, although a member may have processed it.
    pub is_repeatable: bool,
}

impl Call {
    fn request<M>(&self, message: M) -> Result<Request<M>> {
        let mut request = Request::new(message);
        for (name, value) in &self.metadata {
            let invalid = |_| Error::Status(Status::new(Code::InvalidArgument, format!("invalid metadata {name}")));
            request.metadata_mut().insert(*name, value.clone().try_into().map_err(invalid)?);
        }
        if let Some(at) = self.deadline {
            request.set_timeout(at.saturating_duration_since(Instant::now()));
        }
        Ok(request)
    }
}

/// The sending side of a stream. Dropping it ends the requests.
#[derive(Debug)]
pub struct Requests(mpsc::Sender<Encoded>);

impl Requests {
    /// Waits until a request can be sent. It waits forever on a broken stream, which [`Responses`] reports.
    pub async fn ready(&self) {
        if self.0.reserve().await.is_err() {
            std::future::pending().await
        }
    }

    /// Sends one request. Call [`Requests::ready`] first.
    pub fn send(&mut self, message: Bytes) {
        let sent = self.0.try_send(Encoded(message));
        assert!(!matches!(sent, Err(mpsc::error::TrySendError::Full(_))), "the stream was ready");
    }
}

/// The receiving side of a stream. Unread responses use the flow-control window of the whole connection.
#[derive(Debug)]
pub struct Responses {
    messages: Streaming<Encoded>,
    frames: Arc<AtomicUsize>,
    slot: Slot,
}

impl Responses {
    /// The next response, or `None` when the server has ended the stream. Cancel safe.
    pub async fn next(&mut self) -> Result<Option<Bytes>> {
        let received = self.messages.message().await.map_err(|status| self.slot.failed(&status))?;
        self.slot.answered();
        Ok(received.map(|message| message.0))
    }

    /// Whether [`Responses::next`] has read anything since the last call, even a part of a response.
    pub fn has_advanced(&mut self) -> bool {
        self.frames.swap(0, Ordering::Relaxed) > 0
    }

    /// The connection of the stream.
    pub fn destination(&self) -> Destination {
        self.slot.destination()
    }
}

/// The response of a unary call.
#[derive(Debug)]
pub enum Reply {
    /// The complete message.
    Whole(Bytes),
    /// A message that the caller has declined to buffer.
    Unread(Box<Unread>),
}

impl Reply {
    fn whole(self) -> Bytes {
        match self {
            Reply::Whole(response) => response,
            Reply::Unread(_) => unreachable!("every length fits"),
        }
    }
}

/// A response that is held back by flow control. Dropping it cancels the call.
#[derive(Debug)]
pub struct Unread {
    incoming: unary::Incoming,
    slot: Slot,
}

impl Unread {
    /// The length of the unread part.
    pub fn size_bytes(&self) -> usize {
        self.incoming.missing
    }

    /// The first bytes of the unread part. There may be none.
    pub fn peek(&self) -> &Bytes {
        &self.incoming.start
    }

    /// Keeps later calls off the connection. A member delays the calls of a connection that leaves much unread.
    pub fn isolate(&self) {
        self.slot.isolate();
    }

    /// The next piece, or `None` after the last.
    pub async fn next(&mut self) -> Result<Option<Bytes>> {
        self.incoming.next().await.map_err(|status| self.slot.failed(&status))
    }

    /// All remaining pieces.
    pub async fn rest(mut self) -> Result<Bytes> {
        self.incoming.rest().await.map_err(|status| self.slot.failed(&status))
    }
}

/// The failed attempts of a call.
#[derive(Default)]
struct Attempts {
    count: usize,
    /// The learners that have refused it.
    learners: Vec<ConnectionHandle>,
    /// The error of the last of them.
    refusal: Option<Error>,
    hedge: Option<Arc<Hedge>>,
}

impl Attempts {
    fn hedged(hedge: Arc<Hedge>) -> Attempts {
        Attempts { hedge: Some(hedge), ..Attempts::default() }
    }
}

#[doc(hidden)]
impl Client {
    /// Makes a unary call with an encoded message.
    pub async fn relay(&self, call: &Call, message: Bytes) -> Result<Bytes> {
        self.relay_on(Route { kind: Kind::Brief, owner: None }, call, message).await
    }

    /// Like [`Client::relay`], on a connection of this route.
    pub async fn relay_on(&self, route: Route, call: &Call, message: Bytes) -> Result<Bytes> {
        self.relay_bounded(route, call, message, |_| true).await.map(Reply::whole)
    }

    /// Like [`Client::relay_on`], for a short call that several members may process. After [`HEDGE_DELAY`] it is also
    /// sent elsewhere, and the first response counts.
    pub async fn relay_hedged(&self, route: Route, call: &Call, message: Bytes) -> Result<Bytes> {
        let attempt = |hedge| self.relay_unary(route, call, message.clone(), |_| true, Attempts::hedged(hedge));
        first_response(self.shared_endpoints().len(), None, attempt).await.map(Reply::whole)
    }

    /// Like [`Client::relay_on`], but reads the response only if its length `fits`. That is asked for each attempt.
    pub async fn relay_bounded(
        &self,
        route: Route,
        call: &Call,
        message: Bytes,
        fits: impl FnMut(usize) -> bool,
    ) -> Result<Reply> {
        self.relay_unary(route, call, message, fits, Attempts::default()).await
    }

    async fn relay_unary(
        &self,
        route: Route,
        call: &Call,
        message: Bytes,
        mut fits: impl FnMut(usize) -> bool,
        mut attempts: Attempts,
    ) -> Result<Reply> {
        let message = Encoded(message);
        self.check_size(&message)?;
        let bytes_max = self.config().response_bytes_max;
        loop {
            let slot = self.pick_for(call, route, &attempts).await?;
            let headers = call.request(())?.into_parts().0.into_headers();
            let sent = wait(&slot, call, &attempts, async {
                let mut incoming = unary::send(slot.channel(), call.path, headers, &message.0, call.deadline).await?;
                let bytes = incoming.missing;
                if bytes > bytes_max {
                    let message = format!("grpc: received message larger than max ({bytes} vs. {bytes_max})");
                    return Err(Failed::processed(tonic::Status::resource_exhausted(message)));
                }
                let whole = if fits(bytes) { Some(incoming.rest().await.map_err(Failed::processed)?) } else { None };
                Ok((whole, incoming))
            });
            match sent.await {
                Ok((Some(response), _)) => return Ok(Reply::Whole(response)),
                Ok((None, incoming)) => return Ok(Reply::Unread(Box::new(Unread { incoming, slot }))),
                Err(failed) => self.prepare_attempt(call, slot, &failed, &mut attempts).await?,
            }
        }
    }

    /// Opens a stream with its first request, and waits for the response headers. Without `has_more`, the requests
    /// end after the first.
    pub async fn relay_stream(
        &self,
        call: &Call,
        first: Bytes,
        has_more: bool,
    ) -> Result<(Option<Requests>, Responses)> {
        self.relay_stream_on(Route { kind: Kind::Lasting, owner: None }, call, first, has_more).await
    }

    /// Like [`Client::relay_stream`], on a connection of this route.
    pub async fn relay_stream_on(
        &self,
        route: Route,
        call: &Call,
        first: Bytes,
        has_more: bool,
    ) -> Result<(Option<Requests>, Responses)> {
        self.open_relayed(route, call, first, has_more, Attempts::default()).await
    }

    /// Opens streams as [`Client::relay_hedged`] makes calls. Returns the first that has a response, and that response.
    ///
    /// `overdue` is a stream that the new one would replace. The caller drops this future if that one answers first.
    pub async fn relay_stream_hedged(
        &self,
        route: Route,
        call: &Call,
        first: Bytes,
        overdue: Option<Destination>,
    ) -> Result<(Requests, Responses, Bytes)> {
        let first = &first;
        let attempt = |hedge| async move {
            let (requests, mut responses) =
                self.open_relayed(route, call, first.clone(), true, Attempts::hedged(hedge)).await?;
            let ended = || Error::Status(Status::new(Code::Unavailable, "the stream has ended without a response"));
            let response = responses.next().await?.ok_or_else(ended)?;
            Ok((requests.expect("the stream has more requests"), responses, response))
        };
        first_response(self.shared_endpoints().len(), overdue, attempt).await
    }

    async fn open_relayed(
        &self,
        route: Route,
        call: &Call,
        first: Bytes,
        has_more: bool,
        mut attempts: Attempts,
    ) -> Result<(Option<Requests>, Responses)> {
        loop {
            let slot = self.pick_for(call, route, &attempts).await?;
            let (sender, receiver) = mpsc::channel(QUEUED_REQUESTS_MAX);
            let mut requests = Requests(sender);
            requests.send(first.clone());
            let requests = has_more.then_some(requests);
            let frames = Arc::new(AtomicUsize::new(0));
            let transport = Transport { channel: slot.channel(), frames: Some(frames.clone()) };
            // The client of the proxy limits the size of a streamed message.
            let grpc = Grpc::new(transport).max_decoding_message_size(usize::MAX);
            let request = call.request(ReceiverStream::new(receiver))?;
            match wait(&slot, call, &attempts, open(grpc, call.path, request, call.deadline)).await {
                Ok(response) => return Ok((requests, Responses { messages: response.into_inner(), frames, slot })),
                Err(failed) => self.prepare_attempt(call, slot, &failed, &mut attempts).await?,
            }
        }
    }

    async fn pick_for(&self, call: &Call, mut route: Route, attempts: &Attempts) -> Result<Slot> {
        let overdue = attempts.hedge.as_ref().map_or(&[][..], |hedge| &hedge.overdue);
        let tried = overdue.iter().chain(attempts.hedge.iter().flat_map(|hedge| &hedge.failed));
        let avoided: Vec<_> = attempts.learners.iter().chain(tried.map(Destination::endpoint)).collect();
        let pick = async {
            let endpoints = self.shared_endpoints();
            if !avoided.is_empty()
                && let Ok(Ok(slot)) = timeout(OTHER_ENDPOINT_TIMEOUT, endpoints.pick_slot(0, route, &avoided)).await
            {
                return Ok(slot);
            }
            if let Some(refusal) = &attempts.refusal {
                return Err(refusal.clone());
            }
            // A load balancer may pass another connection to another member.
            route.owner = overdue.last().map(Destination::owner_of_hedges).or(route.owner);
            endpoints.pick_slot(if call.deadline.is_some() { usize::MAX } else { ATTEMPTS_MAX }, route, &[]).await
        };
        attempts.hedge.iter().for_each(|hedge| *hedge.destination() = None);
        let slot = with_deadline(call.deadline, pick).await?;
        attempts.hedge.iter().for_each(|hedge| *hedge.destination() = Some(slot.destination()));
        Ok(slot)
    }

    /// Backs off if the call may be sent again. Returns its error otherwise.
    async fn prepare_attempt(&self, call: &Call, slot: Slot, failed: &Failed, attempts: &mut Attempts) -> Result<()> {
        if is_past(call.deadline) {
            return Err(Error::deadline());
        }
        let (error, endpoints) = (slot.failed(&failed.status), self.shared_endpoints().len());
        let attempts_max = match error.code() {
            _ if failed.is_unprocessed => ATTEMPTS_MAX,
            _ if refused_by_learner(&error) && attempts.learners.len() + 1 < endpoints => {
                attempts.learners.push(slot.into_endpoint());
                attempts.refusal = Some(error);
                return Ok(());
            }
            // The last endpoint may be a load balancer with further members.
            _ if refused_by_learner(&error) => 2,
            Some(Code::Unavailable) if call.is_repeatable => endpoints,
            _ => 1,
        };
        attempts.count += 1;
        if attempts.count >= attempts_max {
            return Err(error);
        }
        back_off_after_loss(attempts.count, endpoints).await;
        Ok(())
    }
}

/// Waits for an attempt, and records whether the member has answered or the caller has given up.
async fn wait<T>(
    slot: &Slot,
    call: &Call,
    attempts: &Attempts,
    attempt: impl Future<Output = std::result::Result<T, Failed>>,
) -> std::result::Result<T, Failed> {
    // A hedged attempt is dropped when another is answered.
    let mut wait = Wait { slot, since: (is_prompt(call.path) && attempts.hedge.is_none()).then(Instant::now) };
    let outcome = attempt.await;
    if outcome.is_ok() || !is_past(call.deadline) {
        wait.since.take();
        slot.answered();
    }
    outcome
}

/// Whether a healthy member answers at once. Other calls may wait by design, as for a lock or a defragmentation.
fn is_prompt(path: &str) -> bool {
    let starts = ["KV/", "Lease/", "Auth/", "Cluster/", "Maintenance/Status", "Maintenance/Alarm"];
    path.strip_prefix("/etcdserverpb.").is_some_and(|rest| starts.iter().any(|start| rest.starts_with(start)))
}

/// A call that has no response. It is dropped when its caller gives up.
struct Wait<'a> {
    slot: &'a Slot,
    since: Option<Instant>,
}

impl Drop for Wait<'_> {
    fn drop(&mut self) {
        if self.since.is_some_and(|since| since.elapsed() >= SILENCE_MIN) {
            self.slot.destination().abandoned();
        }
    }
}
