//! What this member has learned about backups since its start.

use locks::{Mutex, MutexGuard};
use node::Handle;
use proto::quoratepb::{Backups, ReportBackupRequest};
use std::time::SystemTime;

fn locked(handle: &Handle) -> MutexGuard<'_, Backups> {
    handle.extension::<Mutex<Backups>>().lock()
}

pub(crate) fn known(handle: &Handle) -> Backups {
    *locked(handle)
}

/// A client has been sent a complete snapshot.
pub(crate) fn record_snapshot(handle: &Handle) {
    locked(handle).snapshot_time = inspect::seconds(SystemTime::now());
}

/// The report has an age and no time, because the archiver's clock may differ.
pub(crate) fn record_report(handle: &Handle, report: ReportBackupRequest) {
    let (mut backups, now) = (locked(handle), inspect::seconds(SystemTime::now()));
    backups.report_time = now;
    if report.is_restorable {
        backups.archive_time = backups.archive_time.max(now - report.age_seconds as f64);
    }
}
