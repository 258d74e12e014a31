//! The raw gRPC stream of watches, with any number of watchers. It never reconnects.

use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::Stream;
use futures_util::future::BoxFuture;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse};
use proto::methods::path;
use tokio::sync::mpsc;

use crate::Client;
use crate::error::{Code, Error, Result, Status};
use crate::error_kind::{COMPACTED, FUTURE_REVISION};
use crate::reader::{Reader, Source, Step};
use crate::streams::Bidi;

impl Client {
    /// Opens a stream with one watcher, for programs that manage watchers themselves. See [`Client::watch`] for a watch
    /// that reconnects.
    ///
    /// If the first watcher is refused because the auth token is stale, the stream is opened again with a new token. A
    /// stream keeps its token, so a later watcher that is refused for this reason needs a new stream.
    pub async fn watch_stream(&self, first: WatchCreateRequest) -> Result<WatchStream> {
        let responses = self.open_watch(first).await?;
        Ok(WatchStream { requests: responses.requests(), reader: Reader::new(responses) })
    }

    pub(crate) fn open_watch(&self, first: WatchCreateRequest) -> BoxFuture<'_, Result<Responses>> {
        Box::pin(async move {
            let first = request(RequestUnion::CreateRequest(first));
            let mut refreshes = self.refreshes();
            loop {
                let opened = self.open_watch_once(first.clone()).await;
                let refusal = match &opened {
                    Ok(stream) => stream.unread.as_ref().and_then(cancellation),
                    Err(error) => Some(error.clone()),
                };
                match refusal {
                    Some(error) if refreshes.should_retry(&error).await => {}
                    _ => return opened,
                }
            }
        })
    }

    async fn open_watch_once(&self, first: WatchRequest) -> Result<Responses> {
        let mut stream = Responses { bidi: self.bidi(path::WATCH, first, &mut None).await?, unread: None };
        let has_certificate = self.config().tls.as_ref().is_some_and(|tls| tls.pair.is_some());
        if self.has_password() || has_certificate {
            stream.unread = stream.receive().await?;
        }
        Ok(stream)
    }
}

/// A raw watch stream. Dropping it closes the stream.
///
/// As a [stream](crate#streams), it yields the responses of all its watchers. It always ends with an error, which is
/// [`Unavailable`](crate::ErrorKind::Unavailable) if the member has closed it.
#[derive(Debug)]
pub struct WatchStream {
    requests: Requests,
    reader: Reader<Responses>,
}

impl WatchStream {
    /// Creates another watcher. The server responds with `created`.
    pub async fn create(&self, create: WatchCreateRequest) {
        self.requests.send(RequestUnion::CreateRequest(create)).await;
    }

    /// Cancels a watcher. The server responds with `canceled`.
    pub async fn cancel(&self, watch_id: i64) {
        self.requests.send(RequestUnion::CancelRequest(WatchCancelRequest { watch_id })).await;
    }

    /// Requests a progress notification, which is a response without events.
    pub async fn request_progress(&self) {
        self.requests.request_progress().await;
    }

    /// The next response, or `None` if the server has closed the stream. Cancel safe.
    pub async fn recv(&mut self) -> Result<Option<WatchResponse>> {
        self.reader.recv().await
    }
}

impl Stream for WatchStream {
    type Item = Result<WatchResponse>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.reader.poll_next(context)
    }
}

/// The sending side of a stream. The next receive reports a broken stream.
#[derive(Clone, Debug)]
pub(crate) struct Requests(mpsc::Sender<WatchRequest>);

impl Requests {
    pub(crate) async fn request_progress(&self) {
        self.send(RequestUnion::ProgressRequest(WatchProgressRequest {})).await;
    }

    async fn send(&self, union: RequestUnion) {
        drop(self.0.send(request(union)).await);
    }
}

/// The receiving side of a stream.
#[derive(Debug)]
pub(crate) struct Responses {
    bidi: Bidi<WatchRequest, WatchResponse>,
    /// The first response, if it was read to check the identity.
    unread: Option<WatchResponse>,
}

impl Responses {
    pub(crate) fn requests(&self) -> Requests {
        Requests(self.bidi.requests.clone())
    }

    pub(crate) async fn receive(&mut self) -> Step<WatchResponse> {
        if self.unread.is_some() {
            return Ok(self.unread.take());
        }
        let response = self.bidi.receive().await?;
        if let Some(reason) = response.as_ref().and_then(cancellation) {
            self.bidi.token.failed(reason);
        }
        Ok(response)
    }
}

impl Source for Responses {
    type Item = WatchResponse;

    fn step(&mut self) -> BoxFuture<'_, Step<WatchResponse>> {
        Box::pin(self.receive())
    }

    fn end_error(&self) -> Option<Error> {
        Some(Error::Status(Status::new(Code::Unavailable, "the member has closed the watch stream")))
    }
}

/// The cancellation reason, if the response cancels the watch.
pub(crate) fn cancellation(response: &WatchResponse) -> Option<Error> {
    let (code, reason) = match response.cancel_reason.as_str() {
        _ if response.compact_revision != 0 => (Code::OutOfRange, COMPACTED),
        _ if !response.canceled => return None,
        "" => (Code::OutOfRange, FUTURE_REVISION),
        reason => (Code::FailedPrecondition, reason),
    };
    Some(Error::Status(Status::new(code, reason)))
}

fn request(union: RequestUnion) -> WatchRequest {
    WatchRequest { request_union: Some(union) }
}
