//! Watch clients. Each member has a witness, which watches all keys from the first revision to the last. Late watchers
//! repeatedly open short watches, mostly at past revisions.

use crate::history::{ALL, Nanos, WatchRecord};
use crate::recorder::Recorder;
use bytes::Bytes;
use fastrand::Rng;
use proto::etcdserverpb::WatchCreateRequest;
use quorate_client::Client;
use quorate_client::range::prefix_end;
use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::MissedTickBehavior;

/// Interval between attempts to reopen a failed watch.
const PAUSE: Duration = Duration::from_millis(100);
/// How many revisions in the past a late watcher starts, at most.
const BACK_MAX: i64 = 600;
/// How long its watch stays open.
const LIFETIME_MS: std::ops::Range<u64> = 500..5_000;

/// Watches all keys on one member until it is dropped. Resumes after errors.
pub async fn witness(number: usize, client: Client, recorder: Arc<Recorder>) {
    let watch = recorder.add_watch(new_record(number, &all_from(1)));
    follow(&client, &all_from(1), &recorder, watch, pending()).await;
}

/// Records the responses of a watch until it is cancelled or reaches the revision that `target` resolves to. Resumes
/// after errors. Once the target is known, a watch without `progress_notify` requests progress periodically.
async fn follow(
    client: &Client,
    create: &WatchCreateRequest,
    recorder: &Recorder,
    watch: usize,
    target: impl Future<Output = i64>,
) {
    let mut watcher = client.watch(create.clone());
    let mut ticker = tokio::time::interval(PAUSE);
    ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut target = pin!(target);
    let mut wanted = None;
    while wanted.is_none_or(|wanted| recorder.upto(watch) < wanted) {
        tokio::select! {
            next = watcher.recv() => match next {
                Ok(Some(response)) => recorder.record_response(watch, response),
                Ok(None) => return,
                Err(_) => {
                    let required = recorder.upto(watch) + 1;
                    watcher = client.watch(WatchCreateRequest { start_revision: required, ..create.clone() });
                    ticker.tick().await;
                }
            },
            revision = &mut target, if wanted.is_none() => wanted = Some(revision),
            _ = ticker.tick(), if wanted.is_some() && !create.progress_notify => watcher.request_progress().await,
        }
    }
}

/// Reads the member's stored history up to `upto`. None after an error or `timeout`.
pub async fn replay_history(number: usize, client: Client, upto: i64, timeout: Duration) -> Option<WatchRecord> {
    let mut create = all_from(1);
    let mut replay = WatchRecord { is_replay: true, is_open: false, ..new_record(number, &create) };
    let mut watcher = client.watch(create.clone());
    let until = tokio::time::Instant::now() + timeout;
    while replay.upto() < upto {
        let response = tokio::time::timeout_at(until, watcher.recv()).await.ok()?.ok()??;
        if response.canceled && response.compact_revision > 0 {
            // The compacted revision may be incomplete. Later ones are complete.
            create.start_revision = response.compact_revision + 1;
            replay.from = create.start_revision;
            watcher = client.watch(create.clone());
        } else {
            replay.responses.push((Nanos::MAX, response));
        }
    }
    Some(replay)
}

fn all_from(start_revision: i64) -> WatchCreateRequest {
    WatchCreateRequest {
        key: Bytes::from_static(&ALL),
        range_end: Bytes::from_static(&ALL),
        start_revision,
        progress_notify: true,
        prev_kv: true,
        ..WatchCreateRequest::default()
    }
}

/// Repeatedly watches the keys selected by `which`, each time for a while and until the watch has caught up. The last
/// watch stays open.
pub async fn late_watcher(which: usize, number: usize, client: Client, recorder: Arc<Recorder>, seed: u64) {
    let mut rng = Rng::with_seed(seed ^ (number as u64) << 52);
    while !recorder.stopped() {
        let from = (recorder.latest() - rng.i64(-5..BACK_MAX)).max(1);
        let (key, range_end) = match which {
            0 => (Bytes::from_static(b"r/"), prefix_end(b"r/")),
            1 => (Bytes::from_static(b"l/"), prefix_end(b"l/")),
            _ => (Bytes::from(format!("r/{}", rng.u8(0..10))), Bytes::new()),
        };
        let create = WatchCreateRequest {
            key,
            range_end,
            start_revision: from,
            progress_notify: rng.bool(),
            prev_kv: rng.bool(),
            fragment: rng.bool(),
            ..WatchCreateRequest::default()
        };
        let watch = recorder.add_watch(new_record(number, &create));
        // Before it closes, the watch must reach its start revision and the latest revision known now.
        let (required, lifetime) = (recorder.latest().max(from), Duration::from_millis(rng.u64(LIFETIME_MS)));
        let target = async {
            recorder.pause(lifetime).await;
            // Watches that are open when the load stops stay open until the round ends.
            if recorder.stopped() { i64::MAX } else { required }
        };
        follow(&client, &create, &recorder, watch, target).await;
        recorder.close_watch(watch);
        recorder.pause(PAUSE).await;
    }
}

fn new_record(client: usize, create: &WatchCreateRequest) -> WatchRecord {
    WatchRecord {
        client,
        key: create.key.to_vec(),
        range_end: create.range_end.to_vec(),
        previous: create.prev_kv,
        from: create.start_revision,
        is_replay: false,
        is_open: true,
        responses: Vec::new(),
    }
}
