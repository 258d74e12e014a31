//! A watch that returns only events, and reports its end as an error.

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::Stream;
use futures_util::future::BoxFuture;
use proto::etcdserverpb::{WatchCreateRequest, WatchResponse};
use proto::mvccpb::Event;

use crate::Client;
use crate::error::{Error, Result};
use crate::reader::{Reader, Source, Step};
use crate::watch::{Watch, Watcher};

/// The changes of a key or a range, each once and in order.
///
/// As a [stream](crate#streams), it yields the events of one or more whole revisions at a time. It always ends with an
/// error. After [`Compacted`](crate::ErrorKind::Compacted), changes may have been missed: list the keys again.
///
/// The watch moves to another member if its member fails or has no leader. While no member can be reached, it waits
/// without an error, and [`Client::troubles`] has the reasons. Dropping it closes the stream.
#[derive(Debug)]
pub struct Events {
    reader: Reader<Changes>,
}

impl Events {
    pub(crate) fn new(changes: Changes) -> Events {
        Events { reader: Reader::new(changes) }
    }

    /// Waits for the events of one or more whole revisions. Cancel safe.
    ///
    /// An error ends the watch, and further calls repeat it.
    pub async fn recv(&mut self) -> Result<Vec<Event>> {
        Ok(self.reader.recv().await?.expect("changes end with an error"))
    }
}

impl Stream for Events {
    type Item = Result<Vec<Event>>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.reader.poll_next(context)
    }
}

#[derive(Debug)]
pub(crate) struct Changes {
    watch: Watch,
    /// Why the watch has ended.
    ended: Option<Error>,
    is_cancelled: bool,
}

impl Changes {
    pub(crate) fn new(client: &Client, range: (Bytes, Bytes), start_revision: i64) -> Changes {
        Changes::overlapping(client, range, start_revision, start_revision)
    }

    /// Watches for the changes after a revision that was read.
    pub(crate) fn after(client: &Client, range: (Bytes, Bytes), revision: i64) -> Changes {
        Changes::overlapping(client, range, revision + 1, revision)
    }

    fn overlapping(client: &Client, (key, range_end): (Bytes, Bytes), start_revision: i64, from: i64) -> Changes {
        // Progress notifications keep the resume revision of an idle watch ahead of compactions.
        let create = WatchCreateRequest { key, range_end, start_revision, progress_notify: true, ..Default::default() };
        let watch = Watch::new(client.clone().with_require_leader(), create, Some(from));
        Changes { watch, ended: None, is_cancelled: false }
    }

    /// Whether the member has cancelled or refused the watch, as opposed to an error of the stream.
    pub(crate) fn is_cancelled(&self) -> bool {
        self.is_cancelled
    }

    /// The next response that has events.
    pub(crate) async fn receive(&mut self) -> Result<WatchResponse> {
        loop {
            if let Some(error) = &self.ended {
                return Err(error.clone());
            }
            match self.watch.next_response().await.transpose().expect("a watch ends after an error or a cancellation") {
                Ok(response) if !response.canceled && !response.events.is_empty() => return Ok(response),
                Ok(response) => (self.ended, self.is_cancelled) = (Watcher::cancellation(&response), response.canceled),
                Err(error) => self.ended = Some(error),
            }
        }
    }
}

impl Source for Changes {
    type Item = Vec<Event>;

    fn step(&mut self) -> BoxFuture<'_, Step<Vec<Event>>> {
        Box::pin(async { Ok(Some(self.receive().await?.events)) })
    }
}
