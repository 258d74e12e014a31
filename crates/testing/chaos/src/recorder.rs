//! Records the history of all clients, and provides their clock.

use crate::history::{History, Nanos, Op, Outcome, Request, WatchRecord};
use parking_lot::Mutex;
use proto::etcdserverpb::WatchResponse;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// Shared by all clients.
pub struct Recorder {
    epoch: Instant,
    history: Mutex<History>,
    /// The highest revision that any client has observed.
    latest: AtomicI64,
    /// Acknowledged writes.
    acknowledged: AtomicU64,
    stopped: watch::Sender<bool>,
}

impl Default for Recorder {
    fn default() -> Recorder {
        Recorder {
            epoch: Instant::now(),
            history: Mutex::default(),
            latest: AtomicI64::new(1),
            acknowledged: AtomicU64::new(0),
            stopped: watch::Sender::new(false),
        }
    }
}

impl Recorder {
    /// The time since the load began.
    pub fn now(&self) -> Nanos {
        self.epoch.elapsed().as_nanos() as Nanos
    }

    /// Converts an instant to this clock.
    pub fn at(&self, instant: Instant) -> Nanos {
        instant.saturating_duration_since(self.epoch).as_nanos() as Nanos
    }

    /// Records a request that has just ended.
    pub fn record_op(&self, client: usize, begin: Nanos, request: Request, outcome: Outcome) {
        let op = Op { client, begin, end: self.now(), request, outcome };
        self.latest.fetch_max(op.revision().unwrap_or(0), Ordering::Relaxed);
        self.acknowledged.fetch_add(u64::from(op.changed()), Ordering::Relaxed);
        self.with(|history| history.ops.push(op));
    }

    /// Records a compaction before it is sent.
    pub fn record_compaction(&self, revision: i64) {
        self.with(|history| history.compactions.push((self.now(), revision)));
    }

    /// Counts an acknowledged compaction.
    pub fn count_compaction(&self) {
        self.with(|history| history.compactions_done += 1);
    }

    /// Counts a renewal and a read before they are sent to an isolated leader.
    pub fn count_isolated_renewal(&self) {
        self.with(|history| history.isolated_renewals += 1);
    }

    /// Registers a watch and returns its number.
    pub fn add_watch(&self, record: WatchRecord) -> usize {
        self.with(|history| {
            history.watches.push(record);
            history.watches.len() - 1
        })
    }

    /// Records a watch response that has just arrived.
    pub fn record_response(&self, watch: usize, response: WatchResponse) {
        let now = self.now();
        self.latest.fetch_max(response.header.as_ref().map_or(0, |header| header.revision), Ordering::Relaxed);
        self.with(|history| {
            // The watch is missing after `take`.
            if let Some(record) = history.watches.get_mut(watch) {
                record.responses.push((now, response));
            }
        });
    }

    /// The revision that this watch has reached.
    pub fn upto(&self, watch: usize) -> i64 {
        self.with(|history| history.watches.get(watch).map_or(0, WatchRecord::upto))
    }

    /// Marks a watch as finished or cancelled.
    pub fn close_watch(&self, watch: usize) {
        self.with(|history| history.watches.get_mut(watch).into_iter().for_each(|record| record.is_open = false));
    }

    /// Open watches below `revision`, as (client, start revision, reached revision).
    pub fn behind(&self, revision: i64) -> Vec<(usize, i64, i64)> {
        self.with(|history| {
            let lagging = history.watches.iter().filter(|record| record.is_open && record.upto() < revision);
            lagging.map(|record| (record.client, record.from, record.upto())).collect()
        })
    }

    /// The revision that each witness has reached.
    pub fn witnesses(&self) -> Vec<(usize, i64)> {
        self.with(|history| {
            let witnesses = history.watches.iter().filter(|record| record.is_witness() && !record.is_replay);
            witnesses.map(|record| (record.client, record.upto())).collect()
        })
    }

    /// The highest revision that any client has observed.
    pub fn latest(&self) -> i64 {
        self.latest.load(Ordering::Relaxed)
    }

    /// How many writes were acknowledged so far.
    pub fn acknowledged(&self) -> u64 {
        self.acknowledged.load(Ordering::Relaxed)
    }

    /// Signals the clients to start no more requests.
    pub fn stop(&self) {
        self.stopped.send_replace(true);
    }

    /// Whether the load has been stopped.
    pub fn stopped(&self) -> bool {
        *self.stopped.borrow()
    }

    /// Sleeps for `length`, or until the load is stopped.
    pub async fn pause(&self, length: Duration) {
        let mut stopped = self.stopped.subscribe();
        let _over = tokio::time::timeout(length, stopped.wait_for(|stopped| *stopped)).await;
    }

    /// Takes the history.
    pub fn take(&self) -> History {
        self.with(std::mem::take)
    }

    fn with<T>(&self, action: impl FnOnce(&mut History) -> T) -> T {
        action(&mut self.history.lock())
    }
}
