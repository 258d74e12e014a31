//! What this member has learned about backups since its start, from its own archiver and from the reports of any.

use node::Handle;
use node::events::{Event, Kind};
use parking_lot::{Mutex, MutexGuard};
use prost::Message;
use proto::quoratepb::{Archiver, Backups, LongerRetention, ReportBackupRequest};
use std::time::{Duration, Instant, SystemTime};

/// An archiver repeats its report every 10 seconds. Reports do not name their sender, so a good one must not erase the
/// failure of another archiver. Failures expire instead.
pub(crate) const REPORT_LIFETIME: Duration = Duration::from_secs(30);
const FAILURE_CHARACTERS_MAX: usize = 1000;
/// A path has at most half as many.
const LONGER_BYTES_MAX: usize = 8 << 10;

#[derive(Default)]
struct Known {
    backups: Backups,
    own: Archiver,
    reported: Option<(Instant, String)>,
    retention: Option<(Instant, u64, Option<LongerRetention>)>,
    /// When any archiver has last failed.
    failed: Option<Instant>,
}

fn locked(handle: &Handle) -> MutexGuard<'_, Known> {
    handle.extension::<Mutex<Known>>().lock()
}

pub(crate) fn known(handle: &Handle) -> Backups {
    locked(handle).backups
}

/// The state of this member's archiver, with the recent failure of any.
pub(crate) fn archiver(handle: &Handle) -> Archiver {
    let known = locked(handle);
    let reported = known.reported.clone().filter(|(at, _)| at.elapsed() < REPORT_LIFETIME);
    let retention = known.retention.clone().filter(|(at, ..)| at.elapsed() < REPORT_LIFETIME);
    Archiver {
        reported_retain_seconds: retention.as_ref().map_or(0, |(_, seconds, _)| *seconds),
        reported_longer: retention.and_then(|(.., longer)| longer),
        reported_failure: reported.map(|(_, text)| text).unwrap_or_default(),
        ..known.own.clone()
    }
}

/// Records that this member can run an archiver, and why that cannot archive. `failure` is empty if it can.
pub fn set_archiver(handle: &Handle, failure: &str) {
    let mut known = locked(handle);
    record_failure(handle, &mut known, failure);
    (known.own.is_configured, known.own.failure) = (true, shortened(failure));
}

/// Records whether this member's archiver would write without encryption.
pub fn set_archive_unencrypted(handle: &Handle, is_unencrypted: bool) {
    locked(handle).own.is_unencrypted = is_unencrypted;
}

/// Records where it would write. See the fields of [`Archiver`].
pub fn set_archive_place(handle: &Handle, local_id: u64, is_on_data_disk: bool) {
    let own = &mut locked(handle).own;
    (own.local_id, own.is_on_data_disk) = (local_id, is_on_data_disk);
}

/// A client has been sent a complete snapshot.
pub(crate) fn record_snapshot(handle: &Handle) {
    locked(handle).backups.snapshot_time = inspect::seconds(SystemTime::now());
}

/// The report has an age and no time, because the archiver's clock may differ.
pub(crate) fn record_report(handle: &Handle, report: &ReportBackupRequest) {
    let (mut known, now) = (locked(handle), inspect::seconds(SystemTime::now()));
    record_failure(handle, &mut known, &report.failure);
    known.backups.report_time = now;
    let longer = report.longer.clone().filter(|it| it.encoded_len() <= LONGER_BYTES_MAX);
    known.retention = Some((Instant::now(), report.retain_seconds, longer));
    if report.is_restorable {
        known.backups.archive_time = known.backups.archive_time.max(now - report.age_seconds as f64);
    }
    if !report.failure.is_empty() {
        known.reported = Some((Instant::now(), shortened(&report.failure)));
    }
}

/// Adds an event if `failure` is not empty, unless it continues an earlier one. The text may quote a credential.
fn record_failure(handle: &Handle, known: &mut Known, failure: &str) {
    if failure.is_empty() {
        return;
    }

    let previous = known.failed.replace(Instant::now());
    if known.own.failure.is_empty() && previous.is_none_or(|at| at.elapsed() >= REPORT_LIFETIME) {
        handle.events().add(Event::new(Kind::BackupFailed));
    }
}

fn shortened(text: &str) -> String {
    text.chars().filter(|it| !it.is_control()).take(FAILURE_CHARACTERS_MAX).collect()
}
