//! Reads past events up to a revision. Only a watch reports deletions, and which revision has made a change.

use std::time::Duration;

use proto::etcdserverpb::WatchCreateRequest;
use proto::mvccpb::Event;
use quorate_client::{Client, Watcher};
use syntax::Version;
use tokio::time::timeout;

use crate::error::{Error, Result};

/// A watch that is silent for this long is asked for its progress. Servers ignore that while it is catching up.
const SILENCE: Duration = Duration::from_millis(100);
/// Older releases of etcd report progress too early. They get a longer silence.
const EXACT_PROGRESS: Version = Version { major: 3, minor: 5, patch: 13 };
const SILENCE_OF_OLD_ETCD: Duration = Duration::from_secs(2);
/// How long a watch may be silent, unless the timeout of a request is longer. etcd reads the history of all keys.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// A part of the history.
pub struct Replay {
    /// The keys, and the first revision.
    pub watch: WatchCreateRequest,
    /// The last revision.
    pub last: i64,
    /// Whether that revision is known to have an event. Otherwise a report of progress ends the replay.
    pub ends_with_event: bool,
    /// The timeout for the creation of the watch.
    pub request_timeout: Duration,
}

impl Replay {
    /// Passes on the events in their order. Returns the revision of a compaction if that has ended the replay.
    pub async fn run(self, client: &Client, receive: &mut (dyn FnMut(Event) + Send)) -> Result<Option<i64>> {
        let Replay { watch, last, ends_with_event, request_timeout } = self;
        let timed_out = || quorate_client::Error::timed_out(client.troubles());
        let mut seen = watch.start_revision - 1;
        let silence = if ends_with_event { SILENCE } else { silence(client).await };
        let mut watcher = timeout(request_timeout, client.watch_stream(watch)).await.map_err(|_| timed_out())??;

        let mut silent = Duration::ZERO;
        while seen < last {
            let Ok(response) = timeout(silence, watcher.recv()).await else {
                silent += silence;
                if silent > SILENCE_MAX.max(request_timeout) {
                    return Err(timed_out().into());
                }
                if !ends_with_event {
                    watcher.request_progress().await;
                }
                continue;
            };
            let response = response?.ok_or(Error::WatchEnded)?;
            silent = Duration::ZERO;

            if response.compact_revision > 0 {
                return Ok(Some(response.compact_revision));
            }
            if let Some(error) = Watcher::cancellation(&response) {
                return Err(error.into());
            }
            if response.created && !ends_with_event && silence == SILENCE {
                watcher.request_progress().await;
            }
            if response.events.is_empty() && !response.created && !ends_with_event {
                seen = seen.max(response.header.unwrap_or_default().revision);
            }

            for event in response.events {
                seen = event.kv.as_ref().map_or(seen, |kv| kv.mod_revision);
                if seen <= last {
                    receive(event);
                }
            }
        }
        Ok(None)
    }
}

/// The silence after which a report of progress can be trusted.
async fn silence(client: &Client) -> Duration {
    let version = client.status().await.ok().and_then(|status| Version::parse(&status.version));
    if version.is_some_and(|version| version >= EXACT_PROGRESS) { SILENCE } else { SILENCE_OF_OLD_ETCD }
}
