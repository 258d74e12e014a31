//! The versions of a key. A watch reads them, because only a watch reports deletions.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::time::Duration;

use archive::Time;
use archive::read::{Point, Source, Target};
use bytes::Bytes;
use changes::Replay;
use proto::etcdserverpb::{RangeRequest, WatchCreateRequest};
use proto::mvccpb::{Event, KeyValue};
use quorate_client::Client;

use crate::error::{Result, Warn, Warning};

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
        selects: impl Fn(&[u8]) -> bool + Sync,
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
        let mut history =
            History { versions: VecDeque::new(), omitted: 0, times: None, end: None, revision, compacted: 0 };

        let mut start_revision = *revisions.start();
        loop {
            let watch = WatchCreateRequest {
                key: key.clone(),
                range_end: range_end.clone(),
                start_revision,
                ..Default::default()
            };
            let replay = Replay { watch, last, ends_with_event: !current.kvs.is_empty(), request_timeout };
            let mut add = |event: Event| {
                let Some(kv) = event.kv.filter(|kv| selects(&kv.key)) else { return };
                // A copy does not keep the whole response in memory.
                let (key, value) = (Bytes::copy_from_slice(&kv.key), Bytes::copy_from_slice(&kv.value));
                history.versions.push_front(KeyValue { key, value, ..kv });
                history.omitted += u64::from(history.versions.len() > limit);
                history.versions.truncate(limit);
            };
            let Some(compacted) = replay.run(&client, &mut add).await? else { return Ok(history) };

            // The version that was current at the compaction remains.
            let oldest = client.range(at(compacted)).await?;
            history = History { versions: oldest.kvs.into(), omitted: 0, compacted, ..history };
            start_revision = compacted + 1;
        }
    }
}
