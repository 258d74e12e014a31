//! Watching keys.
//!
//! [`WatchStream`] is the raw gRPC stream, with any number of watchers. [`Watcher`] is a single watch that reconnects.
//! It tracks the next revision to deliver and resumes from there, so no event is lost or duplicated.
//!
//! ```text
//!              next()             created               events, progress
//!   (no stream) ────▶ opening ────────────▶ watching ◀──────────────┐
//!        ▲                                     │ └──────────────────┘
//!        │        Unavailable, Internal        │ canceled, other error
//!        └─────────────────────────────────────┤
//!                                              ▼
//!                                            ended
//! ```

use std::time::Duration;

use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse};
use proto::methods::path;
use tokio::time::Instant;
use tonic::Code;

use crate::Client;
use crate::backoff::back_off;
use crate::error::{Error, Result, Status};
use crate::error_kind::{COMPACTED, FUTURE_REVISION, NO_LEADER};
use crate::streams::Bidi;

/// The backoff is reset after this time without a failure. Longer than any backoff pause.
const BACKOFF_RESET: Duration = Duration::from_secs(2);

impl Client {
    /// Opens a stream with one watcher, for programs that manage watchers themselves. See [`Client::watch`] for a watch
    /// that reconnects.
    ///
    /// If the first watcher is refused because the auth token is stale, the stream is opened again with a new token. A
    /// stream keeps its token, so a later watcher that is refused for this reason needs a new stream.
    pub async fn watch_stream(&self, first: WatchCreateRequest) -> Result<WatchStream> {
        let first = request(RequestUnion::CreateRequest(first));
        let mut refreshes = self.refreshes();
        loop {
            let opened = self.open_watch_stream(first.clone()).await;
            let refusal = match &opened {
                Ok(stream) => stream.unread.as_ref().and_then(Watcher::cancellation),
                Err(error) => Some(error.clone()),
            };
            match refusal {
                Some(error) if refreshes.should_retry(&error).await => {}
                _ => return opened,
            }
        }
    }

    async fn open_watch_stream(&self, first: WatchRequest) -> Result<WatchStream> {
        let mut stream = WatchStream { bidi: self.bidi(path::WATCH, first, &mut None).await?, unread: None };
        let has_certificate = self.config().tls.as_ref().is_some_and(|tls| tls.pair.is_some());
        if self.has_password() || has_certificate {
            stream.unread = stream.next().await?;
        }
        Ok(stream)
    }

    /// Creates a watch that reconnects. Nothing is sent before [`Watcher::next`] is called.
    pub fn watch(&self, create: WatchCreateRequest) -> Watcher {
        Watcher {
            client: self.clone().with_resumed_watches(),
            create,
            overlap_from: None,
            stream: None,
            partial: None,
            progress_wanted: false,
            failures: 0,
            broken_at: None,
            ends_without_leader: false,
            ended: false,
        }
    }
}

/// A raw watch stream. Dropping it closes the stream.
#[derive(Debug)]
pub struct WatchStream {
    bidi: Bidi<WatchRequest, WatchResponse>,
    /// The first response, if it was read to check the identity.
    unread: Option<WatchResponse>,
}

impl WatchStream {
    /// Creates another watcher. The server responds with `created`.
    pub async fn create(&self, create: WatchCreateRequest) {
        self.bidi.send(request(RequestUnion::CreateRequest(create))).await;
    }

    /// Cancels a watcher. The server responds with `canceled`.
    pub async fn cancel(&self, watch_id: i64) {
        let cancel = WatchCancelRequest { watch_id };
        self.bidi.send(request(RequestUnion::CancelRequest(cancel))).await;
    }

    /// Requests a progress notification, which is a response without events.
    pub async fn request_progress(&self) {
        let progress = WatchProgressRequest {};
        self.bidi.send(request(RequestUnion::ProgressRequest(progress))).await;
    }

    /// The next response, or `None` if the server has closed the stream. Cancel safe.
    pub async fn next(&mut self) -> Result<Option<WatchResponse>> {
        if self.unread.is_some() {
            return Ok(self.unread.take());
        }
        let response = self.bidi.receive().await?;
        if let Some(reason) = response.as_ref().and_then(Watcher::cancellation) {
            self.bidi.token.failed(reason);
        }
        Ok(response)
    }
}

/// A single watch that survives reconnects.
#[derive(Debug)]
pub struct Watcher {
    client: Client,
    /// The original request, with `start_revision` advanced to the next revision to deliver.
    create: WatchCreateRequest,
    /// See [`Watcher::overlapping_from`].
    overlap_from: Option<i64>,
    stream: Option<WatchStream>,
    /// The fragments of an incomplete response.
    partial: Option<WatchResponse>,
    /// Progress was requested while no stream was open.
    progress_wanted: bool,
    /// Consecutive streams that broke without delivering more than `created`.
    failures: usize,
    /// When the last stream broke.
    broken_at: Option<Instant>,
    ends_without_leader: bool,
    ended: bool,
}

impl Watcher {
    /// Makes the watch fail when a member reports `etcdserver: no leader`, as in Go's client. By default it retries
    /// until there is a leader.
    ///
    /// Members report this only to clients that require a leader ([`Client::with_require_leader`]).
    pub fn ending_without_leader(mut self) -> Self {
        self.ends_without_leader = true;
        self
    }

    /// Opens each stream one revision early, but not before `revision`, and drops the repeated events. Before 3.5.16,
    /// etcd silently omits a delete if the start revision is exactly the compacted one.
    pub(crate) fn overlapping_from(self, revision: i64) -> Self {
        Self { overlap_from: Some(revision), ..self }
    }

    /// The next response: events, a progress notification (no events), or `canceled`, which is followed by `None`.
    /// Fragments are merged, and `created` responses are skipped. Cancel safe.
    ///
    /// Fails on errors that cannot be retried.
    pub async fn next(&mut self) -> Result<Option<WatchResponse>> {
        loop {
            if self.ended {
                return Ok(None);
            }
            match self.receive().await {
                Ok(Some(response)) => {
                    if let Some(response) = self.take(response) {
                        self.failures = 0;
                        return Ok(Some(response));
                    }
                }
                Ok(None) => self.reset_stream().await,
                Err(error) if is_transient(&error) && !self.is_final(&error) => self.reset_stream().await,
                Err(error) => {
                    self.ended = true;
                    return Err(error);
                }
            }
        }
    }

    /// Requests a progress notification. Without an open stream, the request is sent on the next one.
    pub async fn request_progress(&mut self) {
        match &self.stream {
            Some(stream) => stream.request_progress().await,
            None => self.progress_wanted = true,
        }
    }

    async fn receive(&mut self) -> Result<Option<WatchResponse>> {
        let stream = match &mut self.stream {
            Some(stream) => stream,
            none => {
                let mut create = self.create.clone();
                if self.overlap_from.is_some_and(|first| first < create.start_revision) {
                    create.start_revision -= 1;
                }
                none.insert(self.client.watch_stream(create).await?)
            }
        };
        if std::mem::take(&mut self.progress_wanted) {
            stream.request_progress().await;
        }
        stream.next().await
    }

    fn is_final(&self, error: &Error) -> bool {
        self.ends_without_leader && error.has_message(NO_LEADER)
    }

    /// Drops the stream. The first reconnect is immediate; further ones back off.
    async fn reset_stream(&mut self) {
        self.stream = None;
        self.partial = None;
        if self.broken_at.is_some_and(|at| at.elapsed() > BACKOFF_RESET) {
            self.failures = 0;
        }
        self.broken_at = Some(Instant::now());
        self.failures += 1;
        back_off(self.failures - 1).await;
    }

    /// Advances the resume revision past the response. Returns the response to deliver, if any.
    fn take(&mut self, response: WatchResponse) -> Option<WatchResponse> {
        let mut response = match self.partial.take() {
            Some(mut merged) => {
                merged.events.extend(response.events);
                merged.fragment = response.fragment;
                merged
            }
            None => response,
        };
        if response.canceled {
            self.ended = true;
            return Some(response);
        }
        if response.fragment {
            self.partial = Some(response);
            return None;
        }
        let revision = response.header.as_ref().map_or(0, |header| header.revision);
        let resume_revision = &mut self.create.start_revision;
        if response.created {
            // Pin a watch without a start revision to the next revision, in case the stream breaks before the first
            // event.
            if *resume_revision == 0 {
                *resume_revision = revision + 1;
            }
            return None;
        }
        if self.overlap_from.is_some() && !response.events.is_empty() {
            response.events.retain(|event| event.kv.as_ref().is_none_or(|kv| kv.mod_revision >= *resume_revision));
            if response.events.is_empty() {
                return None;
            }
        }
        match response.events.last() {
            Some(event) => {
                let last = event.kv.as_ref().map_or(revision, |kv| kv.mod_revision);
                *resume_revision = last + 1;
            }
            // A progress notification: everything up to here was delivered.
            None => *resume_revision = (*resume_revision).max(revision + 1),
        }
        Some(response)
    }
}

impl Watcher {
    /// The cancellation reason, if the response cancels the watch.
    pub fn cancellation(response: &WatchResponse) -> Option<Error> {
        let (code, reason) = match response.cancel_reason.as_str() {
            _ if response.compact_revision != 0 => (Code::OutOfRange, COMPACTED),
            _ if !response.canceled => return None,
            "" => (Code::OutOfRange, FUTURE_REVISION),
            reason => (Code::FailedPrecondition, reason),
        };
        Some(Error::Status(Status::new(code, reason)))
    }
}

fn request(union: RequestUnion) -> WatchRequest {
    WatchRequest { request_union: Some(union) }
}

/// Whether a new stream may succeed.
pub(crate) fn is_transient(error: &Error) -> bool {
    matches!(error.code(), Some(Code::Unavailable | Code::Internal))
}

#[cfg(test)]
mod tests {
    use proto::etcdserverpb::ResponseHeader;
    use proto::mvccpb::{Event, KeyValue};

    use super::*;

    fn watcher() -> Watcher {
        let client = Client::new(crate::Config::to(["127.0.0.1:1"])).unwrap();
        client.watch(WatchCreateRequest::default())
    }

    fn response(revision: i64, events: &[i64]) -> WatchResponse {
        let event = |revision: &i64| Event {
            kv: Some(KeyValue { mod_revision: *revision, ..KeyValue::default() }),
            ..Event::default()
        };
        WatchResponse {
            header: Some(ResponseHeader { revision, ..ResponseHeader::default() }),
            events: events.iter().map(event).collect(),
            ..WatchResponse::default()
        }
    }

    #[tokio::test]
    async fn the_resume_revision_follows_delivered_responses() {
        let mut watcher = watcher();
        let created = WatchResponse { created: true, ..response(7, &[]) };
        assert_eq!(watcher.take(created), None);
        assert_eq!(watcher.create.start_revision, 8);
        assert!(watcher.take(response(12, &[8, 9])).is_some());
        assert_eq!(watcher.create.start_revision, 10);
        assert!(watcher.take(response(15, &[])).is_some());
        assert_eq!(watcher.create.start_revision, 16);
    }

    #[tokio::test]
    async fn fragments_are_merged() {
        let mut watcher = watcher();
        let first = WatchResponse { fragment: true, ..response(9, &[8, 9]) };
        assert_eq!(watcher.take(first), None);
        // The resume revision advances only with the last fragment.
        assert_eq!(watcher.create.start_revision, 0);
        let merged = watcher.take(response(9, &[9])).unwrap();
        assert_eq!(merged.events.len(), 3);
        assert!(!merged.fragment);
        assert_eq!(watcher.create.start_revision, 10);
    }

    #[tokio::test]
    async fn a_cancelled_watch_ends() {
        let mut watcher = watcher();
        let canceled = WatchResponse { canceled: true, compact_revision: 5, ..response(9, &[]) };
        assert!(watcher.take(canceled.clone()).is_some());
        assert_eq!(watcher.next().await, Ok(None));
        let error = Watcher::cancellation(&canceled).unwrap();
        assert_eq!(error.to_string(), COMPACTED);
    }

    #[test]
    fn cancellation_reasons() {
        let canceled = |reason: &str| WatchResponse {
            canceled: true,
            cancel_reason: reason.to_owned(),
            ..WatchResponse::default()
        };
        let text = |response| Watcher::cancellation(&response).unwrap().to_string();
        assert_eq!(text(canceled("")), FUTURE_REVISION);
        assert_eq!(text(canceled("no such luck")), "rpc error: code = FailedPrecondition desc = no such luck");
        assert_eq!(Watcher::cancellation(&WatchResponse::default()), None);
    }
}
