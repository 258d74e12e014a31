//! A single watch that reconnects. It tracks the next revision to deliver and resumes from there, so no event is lost
//! or duplicated.
//!
//! ```text
//!              recv()             created               events, progress
//!   (no stream) ────▶ opening ────────────▶ watching ◀──────────────┐
//!        ▲                                     │ └──────────────────┘
//!        │        Unavailable, Internal        │ canceled, other error
//!        └─────────────────────────────────────┤
//!                                              ▼
//!                                            ended
//! ```

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::Stream;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use proto::etcdserverpb::{WatchCreateRequest, WatchResponse};
use tokio::time::Instant;
use tonic::Code;

use crate::Client;
use crate::backoff::back_off;
use crate::error::{Error, Result};
use crate::error_kind::NO_LEADER;
use crate::reader::{Reader, Source, Step};
use crate::watch_stream::{Requests, Responses, cancellation};

/// The backoff is reset after this time without a failure. Longer than any backoff pause.
const BACKOFF_RESET: Duration = Duration::from_secs(2);

impl Client {
    /// Creates a watch that reconnects. Nothing is sent before it is first read.
    pub fn watch(&self, create: WatchCreateRequest) -> Watcher {
        let watch = Watch::new(self.clone(), create, None);
        Watcher { controls: watch.controls.clone(), reader: Reader::new(watch) }
    }
}

/// A single watch that survives reconnects, without losing or repeating an event.
///
/// As a [stream](crate#streams), it yields the same responses as [`Watcher::recv`]. It always ends with an error: a
/// response with `canceled` is followed by its [reason](Watcher::cancellation).
#[derive(Debug)]
pub struct Watcher {
    controls: Arc<Mutex<Controls>>,
    reader: Reader<Watch>,
}

impl Watcher {
    /// Makes the watch fail when a member reports `etcdserver: no leader`, as in Go's client. By default it retries
    /// until there is a leader.
    ///
    /// Members report this only to clients that require a leader ([`Client::with_require_leader`]).
    pub fn ending_without_leader(self) -> Self {
        self.controls.lock().ends_without_leader = true;
        self
    }

    /// The next response: events, a progress notification (no events), or `canceled`, which is followed by `None`.
    /// Fragments are merged, and `created` responses are skipped. Cancel safe.
    ///
    /// Fails on errors that cannot be retried, and returns `None` afterwards.
    pub async fn recv(&mut self) -> Result<Option<WatchResponse>> {
        self.reader.recv().await
    }

    /// Requests a progress notification. Without an open stream, the request is sent on the next one.
    pub async fn request_progress(&mut self) {
        let requests = {
            let mut controls = self.controls.lock();
            controls.progress_wanted |= controls.requests.is_none();
            controls.requests.clone()
        };
        if let Some(requests) = requests {
            requests.request_progress().await;
        }
    }

    /// The cancellation reason, if the response cancels the watch.
    pub fn cancellation(response: &WatchResponse) -> Option<Error> {
        cancellation(response)
    }
}

impl Stream for Watcher {
    type Item = Result<WatchResponse>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.reader.poll_next(context)
    }
}

/// What a [`Watcher`] uses while its [`Watch`] waits in a task.
#[derive(Debug, Default)]
struct Controls {
    /// The sending side of the open stream.
    requests: Option<Requests>,
    /// Progress was requested while no stream was open.
    progress_wanted: bool,
    ends_without_leader: bool,
}

#[derive(Debug)]
pub(crate) struct Watch {
    client: Client,
    /// The original request, with `start_revision` advanced to the next revision to deliver.
    create: WatchCreateRequest,
    /// Each stream is opened one revision early, but not before this one, and the repeated events are dropped. Before
    /// 3.5.16, etcd silently omits a delete if the start revision is exactly the compacted one.
    overlap_from: Option<i64>,
    controls: Arc<Mutex<Controls>>,
    stream: Option<Responses>,
    /// The fragments of an incomplete response.
    partial: Option<WatchResponse>,
    /// Consecutive streams that broke without delivering more than `created`.
    failures: usize,
    /// When the last stream broke.
    broken_at: Option<Instant>,
    /// Why the watch has ended.
    ended: Option<Error>,
}

impl Source for Watch {
    type Item = WatchResponse;

    fn step(&mut self) -> BoxFuture<'_, Step<WatchResponse>> {
        Box::pin(self.next_response())
    }

    fn end_error(&self) -> Option<Error> {
        self.ended.clone()
    }
}

impl Watch {
    pub(crate) fn new(client: Client, create: WatchCreateRequest, overlap_from: Option<i64>) -> Watch {
        Watch {
            client: client.with_resumed_watches(),
            create,
            overlap_from,
            controls: Arc::default(),
            stream: None,
            partial: None,
            failures: 0,
            broken_at: None,
            ended: None,
        }
    }

    pub(crate) async fn next_response(&mut self) -> Step<WatchResponse> {
        while self.ended.is_none() {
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
                    self.ended = Some(error.clone());
                    return Err(error);
                }
            }
        }
        Ok(None)
    }

    async fn receive(&mut self) -> Step<WatchResponse> {
        let stream = match &mut self.stream {
            Some(stream) => stream,
            none => {
                let mut create = self.create.clone();
                if self.overlap_from.is_some_and(|first| first < create.start_revision) {
                    create.start_revision -= 1;
                }
                let stream = none.insert(self.client.open_watch(create).await?);
                self.controls.lock().requests = Some(stream.requests());
                stream
            }
        };
        let progress_wanted = std::mem::take(&mut self.controls.lock().progress_wanted);
        if progress_wanted {
            stream.requests().request_progress().await;
        }
        stream.receive().await
    }

    fn is_final(&self, error: &Error) -> bool {
        self.controls.lock().ends_without_leader && error.has_message(NO_LEADER)
    }

    /// Drops the stream. The first reconnect is immediate; further ones back off.
    async fn reset_stream(&mut self) {
        self.controls.lock().requests = None;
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
            self.ended = cancellation(&response);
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

/// Whether a new stream may succeed.
pub(crate) fn is_transient(error: &Error) -> bool {
    matches!(error.code(), Some(Code::Unavailable | Code::Internal))
}

#[cfg(test)]
mod tests {
    use proto::etcdserverpb::ResponseHeader;
    use proto::mvccpb::{Event, KeyValue};

    use super::*;
    use crate::error_kind::{COMPACTED, FUTURE_REVISION};

    fn watcher() -> Watch {
        let client = Client::new(crate::Config::to(["127.0.0.1:1"])).unwrap();
        Watch::new(client, WatchCreateRequest::default(), None)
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
        assert_eq!(watcher.step().await, Ok(None));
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
