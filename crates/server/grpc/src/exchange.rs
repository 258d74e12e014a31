//! One call, from the request headers to the response trailers.

use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::time::Duration;

use http2::{EndStream, Fields, Head, Reason, StreamId};
use tokio::time::{Instant, timeout, timeout_at};

use super::answer::{Answer, LongMessage};
use super::message::{Compression, Decoder, MESSAGE_SENT_BYTES_MAX, too_large};
use super::metadata::{Headers, Metadata};
use super::shared::{Shared, Stream};
use super::status::{Code, Status};
use super::stream::{Inbound, Outbound};
use super::{Limits, Method, Service, plain};
use crate::request_memory::{Overhead, exhausted};

/// How many bytes a client may still send after the response before its stream is reset.
const LINGER_BYTES_MAX: usize = 64 * 1024;

/// What the headers of a request ask for.
#[allow(clippy::large_enum_variant, reason = "a unary call must not allocate")]
enum Request<'a> {
    Unary(Method, Metadata, Inbound),
    /// Every other kind has a boxed future, so that the future of a unary call stays small.
    Other(Pin<Box<dyn Future<Output = ()> + Send + 'a>>),
}

/// Creates the call for the request that `shared` has just received, on a connection that has `calls` others. Its future
/// resolves when the response is queued. Returns `None` if the request is refused for lack of memory.
pub(super) fn exchange<'a, S: Service>(
    service: &'a S,
    limits: &'a Limits,
    shared: &mut Shared,
    (id, stream): (StreamId, Stream),
    is_end: bool,
    calls: usize,
) -> Option<impl Future<Output = ()> + use<'a, S>> {
    let fields = shared.http2.fields();
    let (headers, head_bytes) = (Headers::find(fields.iter()), fields.size_bytes());
    let is_plain = limits.serves_http && !(S::HAS_GRPC && headers.mentions_grpc());
    let Some(mut overhead) = shared.memory.admit(is_plain, head_bytes, calls) else {
        shared.open(id, is_end, Overhead::default());
        // The stream is closed without waiting for the end of the request, which would hold memory too.
        match is_plain {
            true => shared.reset(id, Reason::REFUSED_STREAM),
            false => shared.finish(id, Err(exhausted())),
        }
        return None;
    };
    let request = match is_plain {
        true => plain_request(service, limits, fields, stream),
        false => grpc_request(service, limits, &headers, stream, &mut overhead),
    };
    shared.open(id, is_end, overhead);
    Some(async move {
        match request {
            Request::Other(call) => call.await,
            Request::Unary(method, metadata, mut inbound) => {
                let answer = {
                    let answer = pin!(unary(service, method, &metadata, &mut inbound));
                    with_deadline(metadata.deadline, answer).await
                };
                if let Some(long) = respond(&inbound.stream, answer) {
                    Box::pin(send_long(long, inbound.stream.clone(), metadata.deadline, limits.stall_timeout)).await;
                }
                if let Some(stream) = inbound.into_unread() {
                    Box::pin(linger(&stream, limits.linger_timeout)).await;
                }
            }
        }
    })
}

fn plain_request<'a, S: Service>(service: &'a S, limits: &'a Limits, fields: &Fields, stream: Stream) -> Request<'a> {
    let head = plain::parse_head(fields);
    Request::Other(Box::pin(async move {
        let Some(head) = head else { return stream.with(|shared, id| shared.reset(id, Reason::PROTOCOL_ERROR)) };
        let flow = stream.with(|shared, _| shared.memory.flow.clone());
        flow.scope(plain::exchange(service, head, &stream)).await;
        linger(&stream, limits.linger_timeout).await;
    }))
}

fn grpc_request<'a, S: Service>(
    service: &'a S,
    limits: &'a Limits,
    headers: &Headers<'_>,
    stream: Stream,
    overhead: &mut Overhead,
) -> Request<'a> {
    // An error may quote a field, and is held until the call starts.
    let mut count = |status: &Status| overhead.bytes += status.message().len();
    if let Some((http, status)) = reject_non_grpc(headers) {
        count(&status);
        // curl 7.88 hangs if the response ends while it is still sending.
        return Request::Other(Box::pin(async move {
            linger(&stream, limits.linger_timeout).await;
            let head = status.add_to(Head::default().with(":status", http).with("content-type", b"application/grpc"));
            stream.with(|shared, id| shared.http2.send_headers(id, head, EndStream::Yes));
        }));
    }
    match parse_head(service, headers, limits.message_bytes_max) {
        Ok((method, metadata, decoder)) if method.streaming => {
            let mut inbound = Inbound::new(stream.clone(), decoder);
            Request::Other(Box::pin(async move {
                let deadline = metadata.deadline;
                let mut outcome = check_deadline(&metadata);
                if outcome.is_ok() {
                    let served = pin!(service.stream(method, metadata, &mut inbound, Outbound(stream.clone())));
                    outcome = with_deadline(deadline, served).await;
                }
                stream.with(|shared, id| shared.finish(id, outcome));
                if let Some(stream) = inbound.into_unread() {
                    linger(&stream, limits.linger_timeout).await;
                }
            }))
        }
        Ok((method, metadata, decoder)) => Request::Unary(method, metadata, Inbound::new(stream, decoder)),
        Err(status) => {
            count(&status);
            Request::Other(Box::pin(async move {
                stream.with(|shared, id| shared.finish(id, Err(status)));
                linger(&stream, limits.linger_timeout).await;
            }))
        }
    }
}

/// Discards the rest of a request. Many clients send END_STREAM in a separate frame after the message. Closing the
/// stream earlier resets it, and late frames would count as protocol errors of the client. If the client sends too much
/// or the timeout expires, the stream is closed anyway.
async fn linger(stream: &Stream, time_limit: Duration) {
    let ended = async {
        let mut bytes = 0;
        while bytes <= LINGER_BYTES_MAX {
            match poll_fn(|context| stream.with(|shared, id| shared.poll_input(id, context))).await {
                Ok(input) if !input.is_end => bytes += input.piece.len(),
                Ok(_) | Err(_) => break,
            }
        }
    };
    let _ended = timeout(time_limit, ended).await;
}

/// Reads the request of a unary call and serves it.
async fn unary<S: Service>(
    service: &S,
    method: Method,
    metadata: &Metadata,
    inbound: &mut Inbound,
) -> Result<Answer, Status> {
    let message = inbound.next().await?.ok_or_else(|| Status::new(Code::Unknown, "EOF"))?;
    check_deadline(metadata)?;
    service.unary(method, metadata, message).await
}

/// Fails if the deadline has passed. [`with_deadline`] does not suffice: it polls a handler once, which may propose a
/// write.
fn check_deadline(metadata: &Metadata) -> Result<(), Status> {
    match metadata.deadline {
        Some(deadline) if deadline <= Instant::now() => Err(Status::deadline_exceeded()),
        _ => Ok(()),
    }
}

/// Queues the response of a unary call. A long one is returned instead.
fn respond(stream: &Stream, answer: Result<Answer, Status>) -> Option<Box<dyn LongMessage>> {
    let message = match answer {
        Ok(answer) if answer.size_bytes() > MESSAGE_SENT_BYTES_MAX => Err(too_large(answer.size_bytes())),
        Ok(Answer::Long(message)) => return Some(message),
        Ok(Answer::Whole(message)) => Ok(message),
        Err(status) => Err(status),
    };
    stream.with(|shared, id| {
        let sent = message.and_then(|message| shared.send(id, Some(message.len()), message));
        shared.finish(id, sent);
    });
    None
}

/// Sends a message piece by piece, as flow control allows.
async fn send_long(mut message: Box<dyn LongMessage>, stream: Stream, deadline: Option<Instant>, time_limit: Duration) {
    let outbound = Outbound(stream);
    let sent = pin!(async {
        let mut total_bytes = Some(message.size_bytes());
        let status = loop {
            // The closure owns a unique reference, because the message is not `Sync`.
            let waiting = &mut *message;
            // Also wait after the last piece, so that the message keeps its resources until that piece fits the window.
            if let Err(status) = outbound.ready_unless_stalled(time_limit, move || waiting.delays_others()).await {
                break status;
            }
            match message.next().await {
                Ok(Some(piece)) => outbound.send_piece(total_bytes.take(), piece)?,
                Ok(None) => return Ok(None),
                Err(status) if status.code() == Code::Unavailable => break status,
                Err(status) => return Err(status),
            }
        };
        // Only a reset frees the queued piece. gRPC libraries report REFUSED_STREAM alone as Unavailable, but they also
        // repeat any call after it, even a write.
        match status.code() {
            _ if !message.is_repeatable() => Ok(Some(Reason::CANCEL)),
            Code::Unavailable if total_bytes.is_some() => Err(status),
            Code::Unavailable => Ok(Some(Reason::REFUSED_STREAM)),
            _ => Ok(Some(Reason::CANCEL)),
        }
    });
    let outcome = with_deadline(deadline, sent).await;
    outbound.0.with(|shared, id| match outcome {
        Ok(None) => shared.finish(id, Ok(())),
        Ok(Some(reason)) => shared.reset(id, reason),
        Err(status) => shared.finish(id, Err(status)),
    });
}

/// Parses the request headers, with the checks in grpc-go's order.
fn parse_head<S: Service>(
    service: &S,
    headers: &Headers<'_>,
    message_bytes_max: usize,
) -> Result<(Method, Metadata, Decoder), Status> {
    let mut metadata = Metadata::read(headers, Instant::now)?;
    if service.reads_trace_context() {
        metadata.trace_context = headers.trace_context();
    }
    let method = service.find(headers.path())?;
    let compression = Compression::from_encoding(headers.encoding())?;
    Ok((method, metadata, Decoder::new(compression, message_bytes_max)))
}

/// The response to a request that is not a gRPC call: 415 or 405, with etcd's error texts.
fn reject_non_grpc(headers: &Headers<'_>) -> Option<(&'static [u8], Status)> {
    let found = |value: Option<&[u8]>| String::from_utf8_lossy(value.unwrap_or_default()).into_owned();
    if !headers.is_grpc() {
        let text = format!("invalid gRPC request content-type {:?}", found(headers.content_type));
        Some((b"415", Status::new(Code::InvalidArgument, text)))
    } else if headers.method != Some(b"POST") {
        let text = format!("Received a HEADERS frame with :method {:?} which should be POST", found(headers.method));
        Some((b"405", Status::new(Code::Internal, text)))
    } else {
        None
    }
}

/// Runs `work` until the deadline. It is borrowed, because this future would store it twice if it were passed by value.
/// No timer is set for work that is ready at once.
async fn with_deadline<T>(
    deadline: Option<Instant>,
    work: Pin<&mut impl Future<Output = Result<T, Status>>>,
) -> Result<T, Status> {
    match deadline {
        None => work.await,
        Some(deadline) => timeout_at(deadline, work).await.unwrap_or_else(|_| Err(Status::deadline_exceeded())),
    }
}
