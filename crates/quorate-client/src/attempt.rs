//! One attempt of a call on one connection, up to the response headers.
//!
//! If an attempt fails, the caller must know whether a server may have processed it. This module detects the three cases
//! in which none has:
//!
//! - The connection has not taken any message of the call. Until it takes the first one, the call can be withdrawn.
//! - The server sent GOAWAY with a last stream id below the call's, or REFUSED_STREAM (RFC 9113, sections 6.8 and 8.7).
//!   Servers do this during a graceful shutdown.
//! - The member answered that it is not ready.
//!
//! etcd's client retries in the same cases. `call` decides whether to retry.
//!
//! A call may wait for a free stream on its connection. If its deadline passes meanwhile, its message is not sent.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use prost::Message;
use tokio::time::Instant;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::codegen::tokio_stream::{Stream, once};
use tonic::{Request, Response, Streaming};
use tonic_prost::ProstCodec;

use crate::error::{connection_error, not_ready, reported_unprocessed};
use crate::transport::Transport;

/// An attempt that got no response, or an error response.
#[derive(Debug)]
pub(crate) struct Failed {
    pub(crate) status: tonic::Status,
    /// No server has processed the call, and none will.
    pub(crate) is_unprocessed: bool,
}

impl Failed {
    /// A failure after the response headers.
    pub(crate) fn processed(status: tonic::Status) -> Failed {
        Failed { status, is_unprocessed: false }
    }
}

/// Sends one message and reads one response. After the response headers, the call counts as processed. The message is
/// not sent after the deadline.
pub(crate) async fn send_unary<M, R>(
    grpc: Grpc<Transport>,
    path: &'static str,
    request: Request<M>,
    deadline: Option<Instant>,
) -> Result<R, Failed>
where
    M: Message + 'static,
    R: Message + Default + 'static,
{
    let mut response = open(grpc, path, request.map(once), deadline).await?.into_inner();
    let message = response.message().await.map_err(Failed::processed)?;
    let message = message.ok_or_else(|| Failed::processed(tonic::Status::internal("Missing response message.")))?;
    // The trailers carry the status.
    response.trailers().await.map_err(Failed::processed)?;
    Ok(message)
}

/// Starts sending a stream of requests, and returns the stream of responses.
pub(crate) async fn open<S, M, R>(
    mut grpc: Grpc<Transport>,
    path: &'static str,
    request: Request<S>,
    deadline: Option<Instant>,
) -> Result<Response<Streaming<R>>, Failed>
where
    S: Stream<Item = M> + Unpin + Send + 'static,
    M: Message + 'static,
    R: Message + Default + 'static,
{
    let (metadata, extensions, messages) = request.into_parts();
    attempt(messages, deadline, |messages| async move {
        grpc.ready().await?;
        let request = Request::from_parts(metadata, extensions, messages);
        grpc.streaming(request, PathAndQuery::from_static(path), ProstCodec::<M, R>::default()).await
    })
    .await
}

/// Runs `send`, which waits for the response headers. If it fails, finds out whether the call is unprocessed.
pub(crate) async fn attempt<S, T, F>(
    messages: S,
    deadline: Option<Instant>,
    send: impl FnOnce(Withdrawable<S>) -> F,
) -> Result<T, Failed>
where
    F: Future<Output = Result<T, tonic::Status>>,
{
    let taken = Arc::new(AtomicBool::new(false));
    let opened = send(Withdrawable { messages, taken: taken.clone(), deadline, is_sent: false }).await;
    opened.map_err(|status| {
        let was_taken = taken.swap(true, Ordering::AcqRel);
        // A GOAWAY or reset from the server takes precedence, even if it arrived before the message was sent. After the
        // deadline, the status may be the server's error about the missing message.
        let is_lost = connection_error(&status).is_some() || is_past(deadline);
        let is_unprocessed =
            not_ready(&status).is_some() || reported_unprocessed(&status).unwrap_or(!was_taken && is_lost);
        Failed { status, is_unprocessed }
    })
}

/// Whether there is a deadline and it has passed.
pub(crate) fn is_past(deadline: Option<Instant>) -> bool {
    deadline.is_some_and(|at| Instant::now() >= at)
}

/// Request messages that can be withdrawn until the connection takes the first one. The side that sets `taken` first
/// owns them.
pub(crate) struct Withdrawable<S> {
    messages: S,
    taken: Arc<AtomicBool>,
    /// The first message is not released after this time.
    deadline: Option<Instant>,
    /// The connection owns the messages.
    is_sent: bool,
}

impl<S: Stream + Unpin> Stream for Withdrawable<S> {
    type Item = S::Item;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<S::Item>> {
        let message = ready!(Pin::new(&mut self.messages).poll_next(context));
        if !self.is_sent && (is_past(self.deadline) || self.taken.swap(true, Ordering::AcqRel)) {
            return Poll::Ready(None);
        }
        self.is_sent = true;
        Poll::Ready(message)
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;

    #[test]
    fn a_message_is_either_sent_or_withdrawn() {
        let mut context = Context::from_waker(Waker::noop());
        let mut take = |withdrawable: &mut Withdrawable<_>| Pin::new(withdrawable).poll_next(&mut context);
        let withdrawable = || Withdrawable { messages: once(1), taken: Arc::default(), deadline: None, is_sent: false };

        let mut first = withdrawable();
        assert_eq!(take(&mut first), Poll::Ready(Some(1)));
        assert!(first.taken.swap(true, Ordering::AcqRel), "a sent message cannot be withdrawn");
        assert_eq!(take(&mut first), Poll::Ready(None), "there is only one message");

        let mut second = withdrawable();
        assert!(!second.taken.swap(true, Ordering::AcqRel), "the message is not taken yet");
        assert_eq!(take(&mut second), Poll::Ready(None), "a withdrawn message is not sent");

        let mut late = Withdrawable { deadline: Some(Instant::now()), ..withdrawable() };
        assert_eq!(take(&mut late), Poll::Ready(None), "the deadline has passed");
        assert!(!late.taken.load(Ordering::Acquire), "the message was not sent");
    }
}
