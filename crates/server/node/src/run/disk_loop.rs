//! The disk thread: runs the disk's [`BackgroundWork`], and paces the freeing of removed files.

use disk::BackgroundWork;
use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;

/// The pause between two steps, unless a job ends it.
const STEP_PAUSE: Duration = Duration::from_millis(10);

/// Runs until the guard of the work is dropped.
pub fn drive(work: &BackgroundWork) {
    loop {
        let job = match work.has_removed_files() {
            true => work.jobs.recv_timeout(STEP_PAUSE),
            false => work.jobs.recv().map_err(RecvTimeoutError::from),
        };
        if matches!(job, Err(RecvTimeoutError::Disconnected)) {
            return;
        }
        work.step(job.ok());
    }
}
