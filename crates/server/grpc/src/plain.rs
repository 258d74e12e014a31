//! HTTP requests that are not gRPC, on a connection that serves both.

use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use h2::{Reason, RecvStream};
use http::header::CONTENT_LENGTH;
use http::request::Parts;
use http::{Method, Request, Response};
use http_body_util::BodyExt;
use hyper::body::{Body, Frame};

use super::stream::{Responder, unless_reset};
use super::{HttpBody, Service};

/// Serves one request. Returns the unread request body, or `None` if the stream was reset.
pub(super) async fn exchange<S: Service>(
    service: &S,
    head: Parts,
    body: RecvStream,
    mut responder: Responder,
) -> Option<RecvStream> {
    let has_body = head.method != Method::HEAD;
    let body = Arc::new(Mutex::new(body));
    let request = Request::from_parts(head, RequestBody(body.clone()).boxed_unsync());
    let answer = pin!(service.plain(request));
    let (mut head, content) = unless_reset(|context| responder.poll_reset(context), answer).await?.into_parts();
    if let Some(length) = content.size_hint().exact() {
        head.headers.insert(CONTENT_LENGTH, length.into());
    }
    let head = Response::from_parts(head, ());
    let end_stream = !has_body || content.is_end_stream();
    if !responder.begin(head, end_stream) {
        return None;
    }
    match end_stream {
        true => drop(content),
        false => send(content, &mut responder).await?,
    }
    Arc::into_inner(body).map(|body| body.into_inner().unwrap_or_else(PoisonError::into_inner))
}

/// Sends the response body as flow control allows.
async fn send(mut content: HttpBody, responder: &mut Responder) -> Option<()> {
    loop {
        let next = pin!(content.frame());
        match unless_reset(|context| responder.poll_reset(context), next).await? {
            Some(Ok(frame)) => {
                let Ok(data) = frame.into_data() else { continue };
                let is_last = content.is_end_stream();
                poll_fn(|context| responder.poll_ready(context)).await.ok()?;
                responder.send_plain(data, is_last);
                if is_last {
                    return Some(());
                }
            }
            Some(Err(_)) => {
                responder.reset(Reason::INTERNAL_ERROR);
                return None;
            }
            None => {
                responder.send_plain(Bytes::new(), true);
                return Some(());
            }
        }
    }
}

/// A request's body as the service reads it.
struct RequestBody(Arc<Mutex<RecvStream>>);

impl Body for RequestBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let mut body = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(piece) = ready!(body.poll_data(context)) else { return Poll::Ready(None) };
        let read = piece.and_then(|piece| body.flow_control().release_capacity(piece.len()).map(|()| piece));
        Poll::Ready(Some(read.map(Frame::data).map_err(io::Error::other)))
    }

    fn is_end_stream(&self) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).is_end_stream()
    }
}
