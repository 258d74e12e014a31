//! Logs slow syncs and applies, and keeps the latest of each to explain slow requests.

use super::text::{self, Keys};
use super::warnings::{apply_record, due, emit, format_duration};
use crate::logging::{Level, Record};
use parking_lot::Mutex;
use std::time::{Duration, Instant};

/// The threshold above which a sync is reported as the cause of a slow write.
const SLOW_SYNC: Duration = Duration::from_millis(50);
/// The threshold for logging a slow sync, as in etcd.
const LOGGED_SYNC: Duration = Duration::from_secs(1);

/// The length of the entry prefix that is logged.
const ENTRY_BYTES: usize = 1024;

/// The latest slow operation of one kind: its end time, duration and description.
type Last = Mutex<Option<(Instant, Duration, String)>>;

static SYNC: Last = Mutex::new(None);
static APPLY: Last = Mutex::new(None);

/// Records the duration of a sync of the write-ahead log.
pub fn synced(took: Duration) {
    if took > SLOW_SYNC {
        record_slow_sync(took);
    }
}

#[cold]
fn record_slow_sync(took: Duration) {
    record(&SYNC, took, String::new());
    if took > LOGGED_SYNC
        && let Some(suppressed) = due(Level::Warn, "sync")
    {
        let record = Record::new(Level::Warn, "slow fdatasync").with("took", format_duration(took));
        emit(record.with("expected-duration", format_duration(LOGGED_SYNC)), suppressed);
    }
}

/// Logs a batch of entries that took longer than `expected` to apply. Entries are not timed individually, so the
/// largest one is logged.
#[cold]
pub fn applied<'a>(took: Duration, expected: Duration, entries: impl ExactSizeIterator<Item = &'a [u8]>, keys: Keys) {
    let count = entries.len();
    let Some(longest) = entries.max_by_key(|entry| entry.len()) else { return };
    let request = text::text(&text::ENTRY, &longest[..longest.len().min(ENTRY_BYTES)], keys);
    record(&APPLY, took, request.clone());
    if let Some(suppressed) = due(Level::Warn, "apply") {
        emit(apply_record(took, expected, "", &request, "", None).with("requests", count), suppressed);
    }
}

/// Forgets the latest slow apply.
pub(super) fn clear() {
    *APPLY.lock() = None;
}

fn record(last: &Last, took: Duration, detail: String) {
    *last.lock() = Some((Instant::now(), took, detail));
}

/// Describes the latest slow sync and apply, if they ended after `started`.
pub(super) fn since(started: Instant) -> impl Iterator<Item = String> {
    [(&SYNC, "syncing the write-ahead log"), (&APPLY, "applying")].into_iter().filter_map(move |(last, operation)| {
        let last = last.lock();
        let (_, took, detail) = last.as_ref().filter(|(ended, ..)| *ended >= started)?;
        Some(format!("{operation} took {} {detail}", format_duration(*took)).trim_end().to_owned())
    })
}
