//! Calls on behalf of another client, for a proxy. Messages and metadata pass unchanged.
//!
//! The client's own credentials and timeout do not apply. A short deadline that passes does not release the
//! connection, because other callers share it.

use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};
use prost::encoding::{DecodeContext, WireType, skip_field};
use prost::{DecodeError, Message};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tonic::codegen::tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Request, Streaming};

use crate::Client;
use crate::attempt::{Failed, is_past, open, send_unary};
use crate::backoff::back_off_after_loss;
use crate::call::{ATTEMPTS_MAX, refused_by_learner, with_deadline};
use crate::endpoints::{ConnectionHandle, ConnectionRef};
use crate::error::{Error, Result, Status};

/// The capacity of a stream's request queue.
const QUEUED_REQUESTS_MAX: usize = 16;
/// If a caller gives up after waiting this long, the endpoint is dialled again. A silent member then gets no calls.
const SILENCE_MIN: Duration = Duration::from_secs(1);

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
    connection: ConnectionHandle,
    messages: Streaming<Encoded>,
}

impl Responses {
    /// The next response, or `None` when the server has ended the stream. Cancel safe.
    pub async fn next(&mut self) -> Result<Option<Bytes>> {
        let received = self.messages.message().await.map_err(|status| self.connection.failed(&status))?;
        Ok(received.map(|message| message.0))
    }
}

impl Client {
    /// Makes a unary call with an encoded message.
    pub async fn relay(&self, call: &Call, message: Bytes) -> Result<Bytes> {
        let message = Encoded(message);
        self.check_size(&message)?;
        let mut attempts = 0;
        loop {
            let (connection, channel) = self.pick_for(call).await?;
            let request = call.request(message.clone())?;
            // Calls of other services may wait by design, as for a lock.
            let mut wait = Wait { connection, since: call.path.starts_with("/etcdserverpb.KV/").then(Instant::now) };
            let outcome = send_unary::<_, Encoded>(self.grpc(channel), call.path, request, call.deadline).await;
            if outcome.is_ok() || !is_past(call.deadline) {
                wait.since = None;
            }
            match outcome {
                Ok(response) => return Ok(response.0),
                Err(failed) => self.prepare_attempt(call, connection, &failed, &mut attempts).await?,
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
        let mut attempts = 0;
        loop {
            let (connection, channel) = self.pick_for(call).await?;
            let (sender, receiver) = mpsc::channel(QUEUED_REQUESTS_MAX);
            let mut requests = Requests(sender);
            requests.send(first.clone());
            let requests = has_more.then_some(requests);
            // The client of the proxy limits the size of a streamed message.
            let grpc = self.grpc(channel).max_decoding_message_size(usize::MAX);
            match open(grpc, call.path, call.request(ReceiverStream::new(receiver))?, call.deadline).await {
                Ok(response) => {
                    let responses = Responses { connection: connection.to_handle(), messages: response.into_inner() };
                    return Ok((requests, responses));
                }
                Err(failed) => self.prepare_attempt(call, connection, &failed, &mut attempts).await?,
            }
        }
    }

    async fn pick_for(&self, call: &Call) -> Result<(ConnectionRef<'_>, Channel)> {
        let dials_max = if call.deadline.is_some() { usize::MAX } else { ATTEMPTS_MAX };
        with_deadline(call.deadline, self.shared_endpoints().pick(dials_max, &[])).await
    }

    /// Backs off if the call may be sent again. Returns its error otherwise.
    async fn prepare_attempt(
        &self,
        call: &Call,
        connection: ConnectionRef<'_>,
        failed: &Failed,
        attempts: &mut usize,
    ) -> Result<()> {
        if is_past(call.deadline) {
            return Err(Error::deadline());
        }
        let (error, endpoints) = (connection.failed(&failed.status, None), self.shared_endpoints().len());
        let attempts_max = match error.code() {
            _ if failed.is_unprocessed => ATTEMPTS_MAX,
            // Concurrent calls share the rotation, so one round may not reach every endpoint.
            _ if refused_by_learner(&error) => 2 * endpoints,
            Some(Code::Unavailable) if call.is_repeatable => endpoints,
            _ => 1,
        };
        *attempts += 1;
        if *attempts >= attempts_max {
            return Err(error);
        }
        back_off_after_loss(*attempts, endpoints).await;
        Ok(())
    }
}

/// A call that has no response. It is dropped when its caller gives up.
struct Wait<'a> {
    connection: ConnectionRef<'a>,
    since: Option<Instant>,
}

impl Drop for Wait<'_> {
    fn drop(&mut self) {
        if self.since.is_some_and(|since| since.elapsed() >= SILENCE_MIN) {
            self.connection.timed_out();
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
