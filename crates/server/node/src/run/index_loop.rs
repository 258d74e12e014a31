//! The index thread: writes the index file of the revision log, and scrubs the segments that a start no longer reads.
//!
//! Both work on snapshots of Store, so no write waits for them.

use super::fail::Fatal;
use arc_swap::ArcSwap;
use disk::OsDisk;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};
use store::{Fault, IndexWriter, Scrub, View};

/// The speed of a scrub. It leaves most of even a slow disk to requests.
const SCRUB_BYTES_PER_SECOND: f64 = (16 << 20) as f64;
/// How much a scrub reads at once.
const SCRUB_STEP_BYTES: u64 = 256 << 10;
/// The pause between scrubs. The first one begins at the start.
const SCRUB_INTERVAL: Duration = Duration::from_secs(24 * 60 * 60);

/// Runs until Store stops.
pub fn drive(jobs: &Receiver<IndexWriter>, disk: &OsDisk, view: &ArcSwap<View>, fatal: &Fatal) {
    let mut writer: Option<IndexWriter> = None;
    let (mut scrub, mut scrub_due) = (None, Instant::now());
    loop {
        let pause = if writer.is_some() { Duration::ZERO } else { scrub_due.saturating_duration_since(Instant::now()) };
        match (jobs.recv_timeout(pause), &mut writer) {
            // The last step may have completed an index file after another thread has removed the old one.
            _ if fatal.is_halted() => return fatal.remove_index_if_damaged(),
            (Err(RecvTimeoutError::Disconnected), _) => return,
            (Ok(newer), _) => writer = Some(newer),
            (Err(RecvTimeoutError::Timeout), Some(unfinished)) => match unfinished.step() {
                Ok(false) => {}
                Ok(true) => writer = None,
                Err(fault) => {
                    tracing::warn!(error = %fault, "cannot write the index file; the next start will take longer");
                    writer = None;
                }
            },
            (Err(RecvTimeoutError::Timeout), None) => match step_scrub(&mut scrub, disk, view) {
                Ok(pause) => scrub_due = Instant::now() + pause,
                Err(fault) => return fatal.stop(fault.into()),
            },
        }
    }
}

/// Continues the scrub, or begins one. Returns the pause before the next step.
fn step_scrub(scrub: &mut Option<Scrub>, disk: &OsDisk, view: &ArcSwap<View>) -> Result<Duration, Fault> {
    if let Some(bytes) = scrub.as_mut().map(|scrub| scrub.step(disk, SCRUB_STEP_BYTES)).transpose()?.flatten() {
        return Ok(Duration::from_secs_f64(bytes as f64 / SCRUB_BYTES_PER_SECOND));
    }
    let last = scrub.take();
    *scrub = view.load().scrub(last.as_ref());
    if last.is_some() && scrub.is_none() {
        tracing::info!("finished scrubbing the revision log");
    }
    Ok(if scrub.is_some() { Duration::ZERO } else { SCRUB_INTERVAL })
}
