//! `--auto-compaction-mode` and `--auto-compaction-retention`: what history the leader keeps.

use std::time::Duration;

use crate::flags::Values;
use syntax::go;

/// History that is kept; older revisions are compacted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retention {
    /// Keep the history of this period.
    Period(Duration),
    /// Keep this many revisions.
    Revisions(i64),
}

/// Returns `None` if automatic compaction is disabled.
pub(super) fn retention(values: &Values) -> Result<Option<Retention>, String> {
    let nanoseconds = nanoseconds(values)?;
    Ok(match (nanoseconds, is_by_revision(values)) {
        (0, _) => None,
        (revisions, true) => Some(Retention::Revisions(revisions)),
        (nanoseconds, false) => Some(Retention::Period(Duration::from_nanos(nanoseconds.unsigned_abs()))),
    })
}

/// Formats the retention for the log. etcd prints it as a duration even if it is a number of revisions.
pub(super) fn display(values: &Values) -> String {
    go::Duration(nanoseconds(values).unwrap_or_default()).to_string()
}

fn is_by_revision(values: &Values) -> bool {
    values.text("auto-compaction-mode") == "revision"
}

/// Parses the retention. A bare number counts hours or revisions. A duration becomes nanoseconds in either mode.
fn nanoseconds(values: &Values) -> Result<i64, String> {
    const HOUR_NANOSECONDS: i64 = 3_600_000_000_000;
    let given = values.text("auto-compaction-retention");
    let number = match given.parse::<i64>() {
        _ if given.is_empty() => Some(0),
        Ok(revisions) if is_by_revision(values) => Some(revisions),
        Ok(hours) => hours.checked_mul(HOUR_NANOSECONDS),
        Err(_) => go::Duration::parse(&given).ok().map(|duration| duration.0),
    };
    number.filter(|&number| number >= 0).ok_or_else(|| {
        format!(
            "--auto-compaction-retention {given:?} is neither a number of hours (or of revisions, with \
             --auto-compaction-mode=revision) nor a duration such as 30m"
        )
    })
}
