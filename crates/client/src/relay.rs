//! Calls on behalf of another client, for a proxy. Messages and metadata pass unchanged.
//!
//! The client's own credentials and timeout do not apply. A short deadline that passes does not release the
//! connection, because other callers share it. The [`Route`] of a call determines which callers these are.

mod unary;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::{Buf, BufMut, Bytes};
use prost::encoding::{DecodeContext, WireType, skip_field};
use prost::{DecodeError, Message};
use proto::methods::path;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tonic::client::Grpc;
use tonic::codegen::tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Streaming};

use crate::Client;
use crate::attempt::{Failed, is_past, open};
use crate::backoff::back_off_after_loss;
use crate::call::{ATTEMPTS_MAX, refused_by_learner, with_deadline};
use crate::endpoints::ConnectionHandle;
use crate::endpoints::slot::{SILENCE_MIN, Slot};
use crate::error::{Error, Result, Status};
pub use crate::pool::{Kind, Route};
use crate::transport::Transport;

/// The capacity of a stream's request queue.
const QUEUED_REQUESTS_MAX: usize = 16;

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
        Ok(received.map(|message| message.0))
    }

    /// Whether [`Responses::next`] has read anything since the last call, even a part of a response.
    pub fn has_advanced(&mut self) -> bool {
        self.frames.swap(0, Ordering::Relaxed) > 0
    }

    /// Ends a stream whose response is overdue. A member that is silent gets no further calls.
    pub fn abandon(self) {
        self.slot.abandoned();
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
}

impl Client {
    /// Makes a unary call with an encoded message.
    pub async fn relay(&self, call: &Call, message: Bytes) -> Result<Bytes> {
        self.relay_on(Route { kind: Kind::Brief, owner: None }, call, message).await
    }

    /// Like [`Client::relay`], on a connection of this route.
    pub async fn relay_on(&self, route: Route, call: &Call, message: Bytes) -> Result<Bytes> {
        match self.relay_bounded(route, call, message, |_| true).await? {
            Reply::Whole(response) => Ok(response),
            Reply::Unread(_) => unreachable!("every length fits"),
        }
    }

    /// Like [`Client::relay_on`], but reads the response only if its length `fits`. That is asked for each attempt.
    pub async fn relay_bounded(
        &self,
        route: Route,
        call: &Call,
        message: Bytes,
        mut fits: impl FnMut(usize) -> bool,
    ) -> Result<Reply> {
        let message = Encoded(message);
        self.check_size(&message)?;
        let (mut attempts, bytes_max) = (Attempts::default(), self.config().response_bytes_max);
        loop {
            let slot = self.pick_for(call, route, &attempts).await?;
            let headers = call.request(())?.into_parts().0.into_headers();
            let sent = wait(&slot, call, async {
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
        let mut attempts = Attempts::default();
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
            match wait(&slot, call, open(grpc, call.path, request, call.deadline)).await {
                Ok(response) => return Ok((requests, Responses { messages: response.into_inner(), frames, slot })),
                Err(failed) => self.prepare_attempt(call, slot, &failed, &mut attempts).await?,
            }
        }
    }

    async fn pick_for(&self, call: &Call, route: Route, attempts: &Attempts) -> Result<Slot> {
        let dials_max = if call.deadline.is_some() { usize::MAX } else { ATTEMPTS_MAX };
        with_deadline(call.deadline, self.shared_endpoints().pick_slot(dials_max, route, &attempts.learners)).await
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
    attempt: impl Future<Output = std::result::Result<T, Failed>>,
) -> std::result::Result<T, Failed> {
    // Other calls may wait by design, as for a lock.
    let is_prompt = call.path.starts_with("/etcdserverpb.KV/")
        || (matches!(call.path, path::WATCH | path::LEASE_KEEP_ALIVE) && !slot.is_queued());
    let mut wait = Wait { slot, since: is_prompt.then(Instant::now) };
    let outcome = attempt.await;
    if outcome.is_ok() || !is_past(call.deadline) {
        wait.since.take();
        slot.answered();
    }
    outcome
}

/// A call that has no response. It is dropped when its caller gives up.
struct Wait<'a> {
    slot: &'a Slot,
    since: Option<Instant>,
}

impl Drop for Wait<'_> {
    fn drop(&mut self) {
        if self.since.is_some_and(|since| since.elapsed() >= SILENCE_MIN) {
            self.slot.abandoned();
        }
    }
}

/// Any message, as its bytes.
#[derive(Clone, Debug, Default)]
struct Encoded(Bytes);

impl Message for Encoded {
    fn encode_raw(&self, out: &mut impl BufMut) {
        out.put_slice(&self.0);
    }

    fn merge(&mut self, mut input: impl Buf) -> std::result::Result<(), DecodeError> {
        self.0 = input.copy_to_bytes(input.remaining());
        Ok(())
    }

    /// Only a nested message is read field by field, and this type is never nested.
    fn merge_field(
        &mut self,
        tag: u32,
        wire_type: WireType,
        input: &mut impl Buf,
        context: DecodeContext,
    ) -> std::result::Result<(), DecodeError> {
        skip_field(wire_type, tag, input, context)
    }

    fn encoded_len(&self) -> usize {
        self.0.len()
    }

    fn clear(&mut self) {
        self.0.clear();
    }
}
