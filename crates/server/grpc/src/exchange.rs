//! One call, from the request headers to the response trailers.

use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Poll, ready};
use std::time::Duration;

use h2::server::SendResponse;
use h2::{Reason, RecvStream};
use http::header::CONTENT_TYPE;
use http::{HeaderName, HeaderValue, Method as HttpMethod, Request, Response, StatusCode};
use tokio::time::{Instant, timeout, timeout_at};

use super::answer::{Answer, LongMessage};
use super::fields::is_refused;
use super::message::{Compression, Decoder, Framed, PartialBytes, UnsentBytes, total_unsent_bytes};
use super::metadata::{self, Metadata};
use super::status::{Code, Status};
use super::stream::{Inbound, MESSAGE_SENT_BYTES_MAX, Outbound, Responder, too_large, unless_reset};
use super::{Limits, Method, Service, plain};
use crate::request_memory::{CALLS, EXEMPT_BYTES, EXEMPT_CALLS, EXHAUSTED, PLAIN_REQUESTS};

/// How many bytes a client may still send after the response before its stream is reset.
const LINGER_BYTES_MAX: usize = 64 * 1024;
/// The approximate memory of an open call without its headers, and of a request that is not gRPC. The latter has its own
/// connection from the gateway to the services.
const CALL_BYTES: usize = 2 * 1024;
const PLAIN_BYTES: usize = 64 * 1024;

/// A call in progress. It resolves when the response is queued or the call is cancelled.
///
/// Each kind of call has its own future. A combined one would be several times larger than a unary call needs, and
/// glibc's allocator is much slower for blocks above 1 KiB.
type Exchange = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Starts to serve one request on a connection that has `calls` others, unless too much memory is in use.
pub(super) fn exchange<S: Service>(
    service: Arc<S>,
    limits: &Limits,
    (calls, unsent, partial): (usize, UnsentBytes, PartialBytes),
    request: Request<RecvStream>,
    respond: SendResponse<Framed>,
) -> impl Future<Output = ()> + use<S> {
    let headers = request.headers();
    let fields =
        headers.iter().map(|(name, value)| name.as_str().len() + value.len() + size_of::<(HeaderName, HeaderValue)>());
    let head_bytes = fields.sum::<usize>() + request.uri().path_and_query().map_or(0, |path| path.as_str().len());
    let is_plain = limits.serves_http && !metadata::mentions_grpc(headers);
    let mut share = if is_plain { PLAIN_REQUESTS.share() } else { CALLS.share() };
    let fits = share.set(head_bytes + if is_plain { PLAIN_BYTES } else { CALL_BYTES })
        && (if is_plain { 0 } else { CALLS.used_bytes() }) + total_unsent_bytes() <= limits.request_memory_bytes_max;
    let is_exempt = calls < EXEMPT_CALLS && head_bytes <= EXEMPT_BYTES / EXEMPT_CALLS && unsent.bytes() <= EXEMPT_BYTES;
    let call = if is_exempt || fits {
        Some(begin(service, limits, (unsent, partial), is_plain, request, respond))
    } else {
        // The stream is dropped without waiting for the end of the request, which would hold memory too.
        let mut responder = Responder::new(respond, unsent);
        match is_plain {
            true => responder.reset(Reason::REFUSED_STREAM),
            false => responder.finish(Err(Status::new(Code::ResourceExhausted, EXHAUSTED))),
        }
        None
    };
    async move {
        if let Some(call) = call {
            call.await;
        }
        drop(share);
    }
}

fn begin<S: Service>(
    service: Arc<S>,
    limits: &Limits,
    (unsent, partial): (UnsentBytes, PartialBytes),
    is_plain: bool,
    request: Request<RecvStream>,
    respond: SendResponse<Framed>,
) -> Exchange {
    let Limits { stall_timeout, linger_timeout, .. } = *limits;
    let (head, body) = request.into_parts();
    let mut responder = Responder::new(respond, unsent);
    if is_refused(&head.headers) {
        responder.reset(Reason::PROTOCOL_ERROR);
        return Box::pin(async {});
    }
    if is_plain {
        return Box::pin(async move {
            if let Some(body) = plain::exchange(&*service, head, body, responder).await {
                linger(body, linger_timeout).await;
            }
        });
    }
    if let Some(response) = reject_non_grpc(&head) {
        // curl 7.88 hangs if the response ends while it is still sending.
        return Box::pin(async move {
            linger(body, linger_timeout).await;
            responder.begin(response, true);
        });
    }
    let (method, metadata, decoder) = match parse_head(&*service, &head, limits.message_bytes_max) {
        Ok(parsed) => parsed,
        Err(status) => {
            responder.finish(Err(status));
            return Box::pin(linger(body, linger_timeout));
        }
    };
    let mut inbound = Inbound::new(body, decoder, partial, limits.partial_bytes_max, limits.request_memory_bytes_max);
    if method.streaming {
        return Box::pin(async move {
            stream(&*service, method, metadata, &mut inbound, responder).await;
            linger(inbound.into_body(), linger_timeout).await;
        });
    }
    Box::pin(async move {
        let answer = unary(&*service, method, &metadata, &mut inbound, &mut responder).await;
        if let Some(rest) = answer.and_then(|answer| send(answer, responder, metadata.deadline, stall_timeout)) {
            rest.await;
        }
        linger(inbound.into_body(), linger_timeout).await;
    })
}

/// Discards the rest of a request. Most clients send END_STREAM in a separate frame after the message. Dropping the
/// stream earlier resets it, and late frames would count as protocol errors of the client. If the client sends too much
/// or the timeout expires, the stream is dropped anyway.
async fn linger(mut body: RecvStream, time_limit: Duration) {
    if body.is_end_stream() {
        return;
    }
    let mut left = LINGER_BYTES_MAX;
    let ended = poll_fn(|context| {
        loop {
            let Some(Ok(piece)) = ready!(body.poll_data(context)) else { return Poll::Ready(()) };
            let released = body.flow_control().release_capacity(piece.len());
            match left.checked_sub(piece.len()) {
                Some(rest) if released.is_ok() => left = rest,
                _ => return Poll::Ready(()),
            }
        }
    });
    // The stream is dropped in either case.
    let _ended = timeout(time_limit, ended).await;
}

/// Reads the request of a unary call and serves it. Returns `None` if the call is cancelled.
async fn unary<S: Service>(
    service: &S,
    method: Method,
    metadata: &Metadata,
    inbound: &mut Inbound,
    responder: &mut Responder,
) -> Option<Result<Answer, Status>> {
    let answer = pin!(async {
        let message = inbound.next().await?.ok_or_else(|| Status::new(Code::Unknown, "EOF"))?;
        // The call may hold its request while it waits. A short one is covered by the share of the call.
        let mut share = CALLS.share();
        share.set(message.len().saturating_sub(CALL_BYTES));
        service.unary(method, metadata, message).await
    });
    let answer = pin!(with_deadline(metadata.deadline, answer));
    unless_reset(|context| responder.poll_reset(context), answer).await
}

/// Queues the response of a unary call. For a long response it returns the future that sends it.
fn send(
    answer: Result<Answer, Status>,
    mut responder: Responder,
    deadline: Option<Instant>,
    time_limit: Duration,
) -> Option<Exchange> {
    let sent = match answer {
        Ok(answer) if answer.size_bytes() > MESSAGE_SENT_BYTES_MAX => Err(too_large(answer.size_bytes())),
        Ok(Answer::Whole(message)) => responder.send(message),
        Ok(Answer::Long(message)) => return Some(Box::pin(send_long(message, responder, deadline, time_limit))),
        Err(status) => Err(status),
    };
    responder.finish(sent);
    None
}

/// Sends a message piece by piece, as flow control allows. The message is dropped if the client cancels the call.
async fn send_long(
    mut message: Box<dyn LongMessage>,
    responder: Responder,
    deadline: Option<Instant>,
    time_limit: Duration,
) {
    let outbound = Outbound::new(responder);
    let sent = pin!(async {
        let mut total_bytes = Some(message.size_bytes());
        loop {
            // Also wait after the last piece, so that the message keeps its resources until that piece fits the window.
            match timeout(time_limit, outbound.ready()).await {
                Ok(ready) => ready?,
                Err(_) => return Ok::<bool, Status>(false),
            }
            let Some(piece) = message.next().await? else { return Ok(true) };
            outbound.send_piece(total_bytes.take(), piece)?;
        }
    });
    let sent = pin!(with_deadline(deadline, sent));
    match unless_reset(|context| outbound.lock().poll_reset(context), sent).await {
        Some(Ok(true)) => outbound.lock().finish(Ok(())),
        Some(Err(status)) => outbound.lock().finish(Err(status)),
        Some(Ok(false)) => outbound.lock().reset(Reason::CANCEL),
        None => {}
    }
}

async fn stream<S: Service>(
    service: &S,
    method: Method,
    metadata: Metadata,
    inbound: &mut Inbound,
    responder: Responder,
) {
    let outbound = Outbound::new(responder);
    let deadline = metadata.deadline;
    let served = pin!(service.stream(method, metadata, inbound, outbound.clone()));
    let served = pin!(with_deadline(deadline, served));
    if let Some(outcome) = unless_reset(|context| outbound.lock().poll_reset(context), served).await {
        outbound.lock().finish(outcome);
    }
}

/// Parses the request headers, with the checks in grpc-go's order.
fn parse_head<S: Service>(
    service: &S,
    head: &http::request::Parts,
    message_bytes_max: usize,
) -> Result<(Method, Metadata, Decoder), Status> {
    let metadata = Metadata::read(&head.headers, Instant::now())?;
    let method = service.find(head.uri.path())?;
    let compression = Compression::from_encoding(metadata::encoding(&head.headers).as_deref())?;
    Ok((method, metadata, Decoder::new(compression, message_bytes_max)))
}

/// The response to a request that is not a gRPC call: 415 or 405, with etcd's error texts.
fn reject_non_grpc(head: &http::request::Parts) -> Option<Response<()>> {
    let answer = |http: StatusCode, grpc: Code, text: String| {
        let mut response = Response::new(());
        *response.status_mut() = http;
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
        Status::new(grpc, text).write(response.headers_mut());
        response
    };
    if !metadata::is_grpc(&head.headers) {
        let found = head.headers.get(CONTENT_TYPE).map_or(&b""[..], |value| value.as_bytes());
        let found = String::from_utf8_lossy(found);
        let text = format!("invalid gRPC request content-type {found:?}");
        return Some(answer(StatusCode::UNSUPPORTED_MEDIA_TYPE, Code::InvalidArgument, text));
    }
    if head.method != HttpMethod::POST {
        let text = format!("Received a HEADERS frame with :method {:?} which should be POST", head.method.as_str());
        return Some(answer(StatusCode::METHOD_NOT_ALLOWED, Code::Internal, text));
    }
    None
}

/// Runs `work` until the deadline. It is borrowed for the same reason as in [`unless_reset`].
async fn with_deadline<T>(
    deadline: Option<Instant>,
    work: Pin<&mut impl Future<Output = Result<T, Status>>>,
) -> Result<T, Status> {
    match deadline {
        None => work.await,
        Some(deadline) => match Box::pin(timeout_at(deadline, work)).await {
            Ok(outcome) => outcome,
            Err(_) => Err(Status::deadline_exceeded()),
        },
    }
}
