//! The incoming and outgoing messages of a call, as a handler uses them.
//!
//! A handler need not check for cancellation. `exchange` drops it when the client disconnects or resets the stream.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use h2::server::SendResponse;
use h2::{Reason, RecvStream, SendStream};
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Response};

use super::message::{Decoder, Framed, PartialBytes, PartialShare, UnsentBytes};
use super::status::{Code, Status, ok_trailers};
use crate::request_memory::{CALLS, EXEMPT_BYTES, EXHAUSTED};

const GRPC: HeaderValue = HeaderValue::from_static("application/grpc");
/// The size limit of an outgoing message (etcd's value).
pub(super) const MESSAGE_SENT_BYTES_MAX: usize = i32::MAX as usize;

/// The client's messages.
pub struct Inbound {
    body: RecvStream,
    decoder: Decoder,
    partial: PartialShare,
    partial_bytes_max: usize,
    request_memory_bytes_max: usize,
}

impl Inbound {
    /// `partial` counts the bytes of incomplete messages on the whole connection, which `partial_bytes_max` limits.
    pub(super) fn new(
        body: RecvStream,
        decoder: Decoder,
        partial: PartialBytes,
        partial_bytes_max: usize,
        request_memory_bytes_max: usize,
    ) -> Inbound {
        Inbound { body, decoder, partial: PartialShare::new(partial), partial_bytes_max, request_memory_bytes_max }
    }

    /// The unread request body.
    pub(super) fn into_body(self) -> RecvStream {
        self.body
    }

    /// The next message, or `None` at the end of the request. Fails when a message is malformed, too large or
    /// truncated. Cancel safe.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        poll_fn(|context| self.poll_next(context)).await
    }

    /// As [`Inbound::next`].
    pub fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Result<Option<Bytes>, Status>> {
        loop {
            let message = self.decoder.take()?;
            let partial_bytes = self.partial.set(self.decoder.partial_bytes());
            if partial_bytes > self.partial_bytes_max {
                let text = format!(
                    "grpc: more than {} bytes of unfinished messages on one connection",
                    self.partial_bytes_max
                );
                return Poll::Ready(Err(Status::new(Code::ResourceExhausted, text)));
            }
            if message.is_some() {
                return Poll::Ready(Ok(message));
            }
            if partial_bytes > EXEMPT_BYTES
                && !self.decoder.is_between_messages()
                && CALLS.used_bytes() > self.request_memory_bytes_max
            {
                return Poll::Ready(Err(Status::new(Code::ResourceExhausted, EXHAUSTED)));
            }
            match ready!(self.body.poll_data(context)) {
                Some(Ok(piece)) => {
                    // The window limits only unread data. The decoder's buffer is bounded by the message size limit.
                    let released = self.body.flow_control().release_capacity(piece.len());
                    released.map_err(|_| Status::canceled())?;
                    self.decoder.push(piece);
                }
                Some(Err(_)) => return Poll::Ready(Err(Status::canceled())),
                None if self.decoder.is_between_messages() => return Poll::Ready(Ok(None)),
                None => {
                    let status = Status::new(Code::Internal, "unexpected EOF");
                    return Poll::Ready(Err(status));
                }
            }
        }
    }
}

/// The sending half of one HTTP/2 stream, before and after its headers are sent.
pub(super) struct Responder {
    respond: SendResponse<Framed>,
    body: Option<SendStream<Framed>>,
    unsent: UnsentBytes,
    /// The remaining bytes of a message that is sent in pieces.
    missing: usize,
}

impl Responder {
    pub(super) fn new(respond: SendResponse<Framed>, unsent: UnsentBytes) -> Responder {
        Responder { respond, body: None, unsent, missing: 0 }
    }

    /// Sends the response headers on the first call. Fails if the stream is closed.
    fn body(&mut self) -> Result<&mut SendStream<Framed>, Status> {
        if self.body.is_none() {
            let mut response = Response::new(());
            response.headers_mut().insert(CONTENT_TYPE, GRPC);
            let body = self.respond.send_response(response, false);
            self.body = Some(body.map_err(|_| Status::canceled())?);
        }
        Ok(self.body.as_mut().expect("the body was set above"))
    }

    /// Queues one message. h2 buffers it until the client's window allows sending.
    pub(super) fn send(&mut self, message: Bytes) -> Result<(), Status> {
        let framed = Framed::new(message, &self.unsent);
        self.body()?.send_data(framed, false).map_err(|_| Status::canceled())
    }

    fn send_piece(&mut self, total_bytes: Option<usize>, piece: Bytes) -> Result<(), Status> {
        let whole = total_bytes.unwrap_or(self.missing);
        if whole > MESSAGE_SENT_BYTES_MAX {
            return Err(too_large(whole));
        }
        self.missing = whole.checked_sub(piece.len()).expect("the pieces do not exceed the declared length");
        let framed = match total_bytes {
            Some(size_bytes) => Framed::begin(size_bytes, piece, &self.unsent),
            None => Framed::bare(piece, &self.unsent),
        };
        self.body()?.send_data(framed, false).map_err(|_| Status::canceled())
    }

    /// Resets the stream and drops all queued data.
    pub(super) fn reset(&mut self, reason: Reason) {
        match &mut self.body {
            Some(body) => body.send_reset(reason),
            None => self.respond.send_reset(reason),
        }
    }

    /// Ends the call with a status. Does nothing if the stream is closed.
    ///
    /// A status cannot follow an incomplete message, because the client would report the truncation instead. The stream
    /// is reset in that case, which a client reports as a timeout if its deadline has passed. In place of
    /// Unavailable, the reason is one after which etcd's clients resume their watches.
    pub(super) fn finish(&mut self, outcome: Result<(), Status>) {
        if self.missing > 0 {
            let may_retry = outcome.is_err_and(|status| status.code() == Code::Unavailable);
            return self.reset(if may_retry { Reason::INTERNAL_ERROR } else { Reason::CANCEL });
        }
        let sent = match (&mut self.body, outcome) {
            (Some(body), Ok(())) => body.send_trailers(ok_trailers()),
            (Some(body), Err(status)) => body.send_trailers(status.trailers()),
            (None, outcome) => {
                let mut response = Response::new(());
                let headers = response.headers_mut();
                headers.insert(CONTENT_TYPE, GRPC);
                match outcome {
                    Ok(()) => headers.extend(ok_trailers()),
                    Err(status) => status.write(headers),
                }
                self.respond.send_response(response, true).map(|_| ())
            }
        };
        drop(sent);
    }

    /// Sends the headers of a response that is not gRPC. Returns false if the stream is closed.
    pub(super) fn begin(&mut self, head: Response<()>, end_stream: bool) -> bool {
        self.body = self.respond.send_response(head, end_stream).ok();
        self.body.is_some()
    }

    /// Queues a piece of the response body, after [`Responder::begin`].
    pub(super) fn send_plain(&mut self, piece: Bytes, is_last: bool) {
        if let Some(body) = &mut self.body {
            // A closed stream needs no response.
            let _sent = body.send_data(Framed::bare(piece, &self.unsent), is_last);
        }
    }

    /// Ready when the client has reset the stream or the connection has ended.
    pub(super) fn poll_reset(&mut self, context: &mut Context<'_>) -> Poll<()> {
        match &mut self.body {
            Some(body) => body.poll_reset(context).map(drop),
            None => self.respond.poll_reset(context).map(drop),
        }
    }

    /// Ready when everything queued before fits into the client's window.
    pub(super) fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Status>> {
        let body = self.body()?;
        body.reserve_capacity(1);
        while body.capacity() == 0 {
            match ready!(body.poll_capacity(context)) {
                Some(Ok(_)) => {}
                Some(Err(_)) | None => return Poll::Ready(Err(Status::canceled())),
            }
        }
        // An idle stream must not reserve any of the connection's window.
        body.reserve_capacity(0);
        Poll::Ready(Ok(()))
    }
}

/// The server's messages.
#[derive(Clone)]
pub struct Outbound(Arc<Mutex<Responder>>);

impl Outbound {
    pub(super) fn new(responder: Responder) -> Outbound {
        Outbound(Arc::new(Mutex::new(responder)))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Responder> {
        self.0.lock().expect("the stream's lock is not poisoned")
    }

    /// Waits until all queued data fits into the client's window. A handler that calls this before each message buffers
    /// at most one message for a client that does not read.
    pub async fn ready(&self) -> Result<(), Status> {
        poll_fn(|context| self.poll_ready(context)).await
    }

    /// As [`Outbound::ready`].
    pub fn poll_ready(&self, context: &mut Context<'_>) -> Poll<Result<(), Status>> {
        self.lock().poll_ready(context)
    }

    /// Sends one message; see [`Outbound::ready`]. Fails when the stream is closed.
    pub fn send(&self, message: Bytes) -> Result<(), Status> {
        self.lock().send(message)
    }

    /// Sends a piece of a message. `total_bytes` is its whole length for the first piece, and `None` for later ones.
    /// Fails when the stream is closed or the message is too long for gRPC.
    pub fn send_piece(&self, total_bytes: Option<usize>, piece: Bytes) -> Result<(), Status> {
        self.lock().send_piece(total_bytes, piece)
    }
}

/// The error text is grpc-go's.
pub(super) fn too_large(length: usize) -> Status {
    let text = format!("grpc: trying to send message larger than max ({length} vs. {MESSAGE_SENT_BYTES_MAX})");
    Status::new(Code::ResourceExhausted, text)
}

/// Runs `work`. Returns `None` if the client resets the stream or disconnects, which is checked only while `work` is
/// pending.
///
/// `work` is borrowed, because the future of this function would store it twice if it were passed by value.
pub(super) async fn unless_reset<T>(
    mut poll_reset: impl FnMut(&mut Context<'_>) -> Poll<()>,
    mut work: Pin<&mut impl Future<Output = T>>,
) -> Option<T> {
    poll_fn(|context| {
        if let Poll::Ready(outcome) = work.as_mut().poll(context) {
            return Poll::Ready(Some(outcome));
        }
        poll_reset(context).map(|()| None)
    })
    .await
}
