//! Disk metrics: the write-ahead log, the revision log, and the sweep after a compaction.

use super::totals::{Counted, add};
use prometheus::{IntCounter, IntGauge};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant, SystemTime};
use telemetry::metrics::{Histogram, REGISTRY, Registry, Unit, saturating_i64};

pub(super) static DISK: LazyLock<Disk> = LazyLock::new(|| Disk::new(&REGISTRY));

pub(super) struct Disk {
    wal_write: Arc<Histogram>,
    wal_fsync: Arc<Histogram>,
    wal_written: IntGauge,
    commit: Arc<Histogram>,
    commit_write: Arc<Histogram>,
    /// The revision log's frame count at its last write.
    frames: AtomicU64,
    save_fsync: Arc<Histogram>,
    save: Arc<Histogram>,
    compaction_step: Arc<Histogram>,
    compaction: Arc<Histogram>,
    /// Nanoseconds spent so far in the current compaction.
    compacting: AtomicU64,
    compaction_last: IntGauge,
    compaction_keys: IntCounter,
    defragmenting: IntGauge,
    defragmentation: Arc<Histogram>,
}

impl Disk {
    fn new(registry: &Registry) -> Disk {
        let millis = |name, help, first, count| registry.histogram(name, help, Unit::Milliseconds, first, count);
        Disk {
            defragmenting: registry.gauge(
                "etcd_disk_defrag_inflight",
                "Whether or not defrag is active on the member. 1 means active, 0 means not.",
            ),
            defragmentation: registry.seconds(
                "etcd_disk_backend_defrag_duration_seconds",
                "The latency distribution of backend defragmentation.",
                0.1,
                13,
            ),
            wal_write: registry.seconds(
                "etcd_disk_wal_write_duration_seconds",
                "The latency distributions of write called by WAL.",
                0.001,
                14,
            ),
            wal_fsync: registry.seconds(
                "etcd_disk_wal_fsync_duration_seconds",
                "The latency distributions of fsync called by WAL.",
                0.001,
                14,
            ),
            wal_written: registry.gauge("etcd_disk_wal_write_bytes_total", "Total number of bytes written in WAL."),
            commit: registry.seconds(
                "etcd_disk_backend_commit_duration_seconds",
                "The latency distributions of commit called by backend.",
                0.001,
                14,
            ),
            commit_write: registry.seconds(
                "etcd_debugging_disk_backend_commit_write_duration_seconds",
                "The latency distributions of commit.write called by bboltdb backend.",
                0.001,
                14,
            ),
            frames: AtomicU64::new(0),
            save_fsync: registry.seconds(
                "etcd_snap_fsync_duration_seconds",
                "The latency distributions of fsync called by snap.",
                0.001,
                14,
            ),
            save: registry.seconds(
                "etcd_debugging_snap_save_total_duration_seconds",
                "The total latency distributions of save called by snapshot.",
                0.001,
                14,
            ),
            compaction_step: millis(
                "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
                "Bucketed histogram of db compaction pause duration.",
                1.0,
                13,
            ),
            compaction: millis(
                "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
                "Bucketed histogram of db compaction total duration.",
                100.0,
                14,
            ),
            compacting: AtomicU64::new(0),
            compaction_last: registry.gauge(
                "etcd_debugging_mvcc_db_compaction_last",
                "The unix time of the last db compaction. Resets to 0 on start.",
            ),
            compaction_keys: registry
                .counter("etcd_debugging_mvcc_db_compaction_keys_total", "Total number of db keys compacted."),
        }
    }
}

/// Times the write and sync of one batch of the write-ahead log.
pub struct WalWrite {
    /// The start of the write.
    pub started: Instant,
    /// The start of the sync, if there is one.
    pub written: Option<Instant>,
}

impl WalWrite {
    /// Marks the start of the write.
    pub fn begin() -> WalWrite {
        WalWrite { started: Instant::now(), written: None }
    }

    /// Marks the end of the write and the start of the sync.
    pub fn begin_sync(&mut self) {
        self.written = Some(Instant::now());
    }

    /// Records the write, and the sync if one was started.
    pub fn end(self, stats: member::log::Stats) {
        let now = Instant::now();
        let written = self.written.unwrap_or(now);
        DISK.wal_write.observe(written - self.started);
        if self.written.is_some() {
            DISK.wal_fsync.observe(now - written);
            telemetry::slow::synced(now - written);
        }
        DISK.wal_written.set(saturating_i64(stats.written_bytes));
    }
}

/// Records a flush of the store's staged frames, unless there were none.
pub fn flushed(since: Instant, stats: &store::Stats) {
    if DISK.frames.swap(stats.frames, Ordering::Relaxed) != stats.frames {
        DISK.commit_write.observe(since.elapsed());
    }
}

/// Records a synced write of `member/progress`. Like a commit in etcd, it follows writes in the background, on the disk
/// of the data directory. Syncs of the revision log are too rare to reveal a slow disk.
pub fn committed(since: Instant) {
    DISK.commit.observe(since.elapsed());
}

/// Records a sync of the revision log. Like a snapshot in etcd, it allows the write-ahead log to be truncated.
pub fn saved(since: Instant) {
    let took = since.elapsed();
    for histogram in [&DISK.commit, &DISK.save_fsync, &DISK.save] {
        histogram.observe(took);
    }
}

/// Records that a defragmentation has begun.
pub fn defragmenting() {
    DISK.defragmenting.set(1);
}

/// Records that it has finished.
pub fn defragmented(since: Instant) {
    DISK.defragmenting.set(0);
    DISK.defragmentation.observe(since.elapsed());
}

/// Records one step of the sweep after a compaction. Store was `paused` for a part of the time that it `took`.
pub fn swept(paused: Duration, took: Duration, has_more: bool, stats: &store::Stats, counted: &mut Counted) {
    let disk = &*DISK;
    disk.compaction_step.observe(paused);
    add(counted, [(&disk.compaction_keys, stats.dropped)]);
    let nanos = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
    let total = disk.compacting.fetch_add(nanos, Ordering::Relaxed).saturating_add(nanos);
    if !has_more {
        disk.compacting.store(0, Ordering::Relaxed);
        disk.compaction.observe(Duration::from_nanos(total));
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        disk.compaction_last.set(saturating_i64(now.as_secs()));
    }
}
