//! A watch that returns only events, and reports its end as an error.

use bytes::Bytes;
use proto::etcdserverpb::{WatchCreateRequest, WatchResponse};
use proto::mvccpb::Event;

use crate::Client;
use crate::error::{Error, Result};
use crate::watch::Watcher;

/// The changes of a key or a range, each once and in order.
///
/// The watch moves to another member if its member fails or has no leader. Dropping it closes the stream.
#[derive(Debug)]
pub struct Events {
    watcher: Watcher,
    /// Why the watch has ended.
    ended: Option<Error>,
    is_cancelled: bool,
}

impl Events {
    pub(crate) fn new(client: &Client, (key, range_end): (Bytes, Bytes), start_revision: i64) -> Events {
        // Progress notifications keep the resume revision of an idle watch ahead of compactions.
        let create = WatchCreateRequest { key, range_end, start_revision, progress_notify: true, ..Default::default() };
        Events {
            watcher: client.clone().with_require_leader().watch(create).overlapping_from(start_revision),
            ended: None,
            is_cancelled: false,
        }
    }

    /// Watches for the changes after a revision that was read.
    pub(crate) fn after(client: &Client, range: (Bytes, Bytes), revision: i64) -> Events {
        let events = Events::new(client, range, revision + 1);
        Events { watcher: events.watcher.overlapping_from(revision), ..events }
    }

    /// Whether the member has cancelled or refused the watch, as opposed to an error of the stream.
    pub(crate) fn is_cancelled(&self) -> bool {
        self.is_cancelled
    }

    /// Waits for the events of one or more whole revisions. Cancel safe.
    ///
    /// An error ends the watch, and further calls repeat it. After [`Compacted`](crate::ErrorKind::Compacted), changes
    /// may have been missed: list the keys again.
    pub async fn next(&mut self) -> Result<Vec<Event>> {
        Ok(self.next_response().await?.events)
    }

    pub(crate) async fn next_response(&mut self) -> Result<WatchResponse> {
        loop {
            if let Some(error) = &self.ended {
                return Err(error.clone());
            }
            match self.watcher.next().await.transpose().expect("a watcher ends after an error or a cancellation") {
                Ok(response) if !response.canceled && !response.events.is_empty() => return Ok(response),
                Ok(response) => (self.ended, self.is_cancelled) = (Watcher::cancellation(&response), response.canceled),
                Err(error) => self.ended = Some(error),
            }
        }
    }
}
