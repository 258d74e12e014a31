//! Events on this member that explain slow requests: slow syncs, elections, slow requests before them.

use super::{due, emit, format_duration};
use crate::handle::Handle;
use crate::logging::{Level, Note};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// A sync that takes longer explains a slow write.
const SLOW_SYNC: Duration = Duration::from_millis(50);
/// A sync that takes longer is logged, as etcd does it.
const LOGGED_SYNC: Duration = Duration::from_secs(1);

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
        let note = Note::new(Level::Warn, "slow fdatasync").with("took", format_duration(took));
        emit(note.with("expected-duration", format_duration(LOGGED_SYNC)), suppressed);
    }
}

/// Records a slow apply of a batch that contained this request.
pub(super) fn record_apply(took: Duration, request: &str) {
    record(&APPLY, took, request.to_owned());
}

fn record(last: &Last, took: Duration, detail: String) {
    *last.lock().unwrap_or_else(PoisonError::into_inner) = Some((Instant::now(), took, detail));
}

/// The known causes of delays since `started`.
pub(super) fn since(handle: &Handle, started: Instant) -> Vec<String> {
    let last = |last: &Last, text: &str| {
        let last = last.lock().unwrap_or_else(PoisonError::into_inner);
        let (_, took, detail) = last.as_ref().filter(|(ended, ..)| *ended >= started)?;
        Some(format!("{text} took {} {detail}", format_duration(*took)).trim_end().to_owned())
    };
    let when = |condition: bool, text: &str| condition.then(|| text.to_owned());
    let causes = [
        when(!handle.has_leader(), "there is no leader"),
        when(handle.elected_since(started), "a leader was elected"),
        when(handle.is_full(), "the disk is full"),
        last(&SYNC, "syncing the write-ahead log"),
        last(&APPLY, "applying"),
    ];
    causes.into_iter().flatten().collect()
}
