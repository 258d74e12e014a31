//! Formats and throttles the log lines about slow operations.

use crate::logging::throttle::{Quota, Throttle};
use crate::logging::{self, Level, Record};
use parking_lot::Mutex;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

/// The minimum interval between warnings of one kind for one method.
const WARNING_INTERVAL: Duration = Duration::from_secs(1);

/// The maximum number of debug lines per second about fast requests. etcd's logger has the same limit.
const DEBUG_LINES: u32 = 100;

static THROTTLE: LazyLock<Mutex<Throttle>> = LazyLock::new(|| Mutex::new(Throttle::new(WARNING_INTERVAL)));

static DEBUG_QUOTA: Mutex<Quota> = Mutex::new(Quota::new(DEBUG_LINES));

pub(super) fn apply_record(
    took: Duration,
    expected: Duration,
    prefix: &str,
    request: &str,
    response: &str,
    error: Option<&str>,
) -> Record {
    let record = Record::new(Level::Warn, "apply request took too long")
        .with("took", format_duration(took))
        .with("expected-duration", format_duration(expected))
        .with("prefix", prefix)
        .with("request", request)
        .with("response", response);
    match error {
        Some(error) => record.with("error", error),
        None => record,
    }
}

/// If a line of this kind may be logged now, returns the number suppressed since the last one.
pub(super) fn due(level: Level, kind: &str) -> Option<u64> {
    let now = Instant::now();
    match level {
        Level::Debug => DEBUG_QUOTA.lock().take(now).then_some(0),
        _ => THROTTLE.lock().due(kind, now),
    }
}

pub(super) fn emit(record: Record, suppressed: u64) {
    logging::emit(&if suppressed > 0 { record.with("suppressed-lines", suppressed) } else { record });
}

/// Formats a duration as Go does.
pub(super) fn format_duration(duration: Duration) -> String {
    syntax::go::Duration::from(duration).to_string()
}
