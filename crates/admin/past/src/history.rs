//! The versions of a key. A watch reads them, because only a watch reports deletions.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::time::Duration;

use archive::Time;
use archive::read::{Point, Source, Target};
use bytes::Bytes;
use proto::etcdserverpb::{RangeRequest, WatchCreateRequest};
use proto::mvccpb::KeyValue;
use quorate_client::{Client, Watcher};
use syntax::Version;
use tokio::time::timeout;

use crate::error::{Error, Result, Warn, Warning};

/// A watch that is silent for this long is asked for its progress. Servers ignore that while it is catching up.
const SILENCE: Duration = Duration::from_millis(100);
/// Older releases of etcd report progress too early. They get a longer silence.
const EXACT_PROGRESS: Version = Version { major: 3, minor: 5, patch: 13 };
const SILENCE_OF_OLD_ETCD: Duration = Duration::from_secs(2);
/// How long a watch may be silent, unless the timeout of a request is longer. etcd reads the history of all keys.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// What is left of the history of a key.
pub struct History {
    /// Newest first. A deletion has the version 0.
    pub versions: VecDeque<KeyValue>,
    /// The number of older versions beyond the limit. An archive counts only the first.
    pub omitted: u64,
    /// From an archive: when each version arrived, and whether that was long after it was written.
    pub times: Option<Vec<(Option<Time>, bool)>>,
    /// The newest state of an archive, if it was read up to there. The cluster may have later versions.
    pub end: Option<Point>,
    /// The revision at which it was read.
    pub revision: i64,
    /// The revision of the last compaction, or 0.
    pub compacted: i64,
}

impl History {
    /// Like [`History::read`], from an archive or a snapshot file.
    pub async fn read_archive(
        source: &mut Source,
        range: &(Bytes, Bytes),
        to: Target,
        limit: usize,
        warn: Warn<'_>,
    ) -> Result<History> {
        let (found, point) = source.versions(range, to, limit).await?;
        point.warnings.iter().cloned().map(Warning::Archive).for_each(warn);
        let (versions, times) = found.versions.into_iter().map(|it| (it.kv, (it.time, it.is_late))).unzip();
        let compacted = if found.oldest_revision > 1 && !found.has_more { found.oldest_revision } else { 0 };
        let revision = point.revision;
        let end = (to == Target::Newest && !source.is_file()).then_some(point);
        Ok(History { versions, omitted: found.has_more.into(), times: Some(times), end, revision, compacted })
    }

    /// Reads the newest `limit` versions of a key or a range.
    pub async fn read(
        client: &Client,
        request_timeout: Duration,
        range: (Bytes, Bytes),
        limit: usize,
    ) -> Result<History> {
        History::read_part(client, request_timeout, range, limit, 1..=i64::MAX, |_| true).await
    }

    /// Like [`History::read`], with only the changes that these revisions have made to the selected keys.
    pub async fn read_part(
        client: &Client,
        request_timeout: Duration,
        (key, range_end): (Bytes, Bytes),
        limit: usize,
        revisions: RangeInclusive<i64>,
        selects: impl Fn(&[u8]) -> bool,
    ) -> Result<History> {
        let client = client.clone().with_timeout(Some(request_timeout));
        let is_range = !range_end.is_empty();
        let at = |revision| RangeRequest {
            key: key.clone(),
            range_end: range_end.clone(),
            revision,
            count_only: is_range,
            ..Default::default()
        };
        let current = client.range(at(0)).await?;
        let revision = current.header.unwrap_or_default().revision;
        // The last change of a key that exists is known. That of a deleted key or a range is not.
        let last = current.kvs.first().map_or(revision, |kv| kv.mod_revision).min(*revisions.end());
        let silence = if current.kvs.is_empty() { silence(&client).await } else { SILENCE };
        let mut history =
            History { versions: VecDeque::new(), omitted: 0, times: None, end: None, revision, compacted: 0 };
        let watch = async |start_revision| {
            let create = WatchCreateRequest {
                key: key.clone(),
                range_end: range_end.clone(),
                start_revision,
                ..Default::default()
            };
            timeout(request_timeout, client.watch_stream(create))
                .await
                .unwrap_or_else(|_| Err(quorate_client::Error::timed_out(client.troubles())))
        };
        let mut watcher = watch(*revisions.start()).await?;
        let (mut silent, mut seen) = (Duration::ZERO, 0);
        while history.compacted.max(seen) < last {
            let Ok(response) = timeout(silence, watcher.recv()).await else {
                silent += silence;
                if silent > SILENCE_MAX.max(request_timeout) {
                    return Err(quorate_client::Error::timed_out(client.troubles()).into());
                }
                if current.kvs.is_empty() {
                    watcher.request_progress().await;
                }
                continue;
            };
            let response = response?.ok_or(Error::WatchEnded)?;
            silent = Duration::ZERO;
            if response.compact_revision > history.compacted {
                // The version that was current at the compaction remains.
                let revision = response.compact_revision;
                let oldest = client.range(at(revision)).await?;
                history = History { versions: oldest.kvs.into(), omitted: 0, compacted: revision, ..history };
                watcher = watch(revision + 1).await?;
            } else if let Some(error) = Watcher::cancellation(&response) {
                return Err(error.into());
            } else if response.events.is_empty()
                && !response.created
                && current.kvs.is_empty()
                && response.header.unwrap_or_default().revision >= last
            {
                break;
            }
            for kv in response.events.into_iter().filter_map(|event| event.kv) {
                seen = kv.mod_revision;
                if !revisions.contains(&seen) || !selects(&kv.key) {
                    continue;
                }
                // A copy does not keep the whole response in memory.
                let (key, value) = (Bytes::copy_from_slice(&kv.key), Bytes::copy_from_slice(&kv.value));
                history.versions.push_front(KeyValue { key, value, ..kv });
                history.omitted += u64::from(history.versions.len() > limit);
                history.versions.truncate(limit);
            }
        }
        Ok(history)
    }
}

/// The silence after which a report of progress can be trusted.
async fn silence(client: &Client) -> Duration {
    let version = client.status().await.ok().and_then(|status| Version::parse(&status.version));
    if version.is_some_and(|version| version >= EXACT_PROGRESS) { SILENCE } else { SILENCE_OF_OLD_ETCD }
}
