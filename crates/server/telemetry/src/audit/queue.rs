//! The bounded queue of an audit log, and the thread that writes it in batches.

use crate::logging::Rotation;
use crate::logging::file::Partial;
use crate::logging::rotating::Rotating;
use crate::logging::throttle::Throttle;
use crate::logging::timestamp::rfc3339;
use crate::metrics::REGISTRY;
use parking_lot::{Condvar, Mutex, MutexGuard};
use prometheus::IntCounter;
use std::io;
use std::path::Path;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant, SystemTime};

/// Further lines are lost while this much waits.
const QUEUE_BYTES_MAX: usize = 16 << 20;
/// A larger buffer is freed after its batch.
const BUFFER_BYTES_KEPT: usize = 1 << 20;
/// The size of one write, unless a line is longer. A file is rotated between writes.
const PIECE_BYTES: usize = 64 << 10;
/// The pause between batches. It saves a wake-up and a write for each line.
const BATCH_PAUSE: Duration = Duration::from_millis(5);
/// How often the count of lost lines is written again after that has failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

static LOST: LazyLock<IntCounter> = LazyLock::new(|| {
    let help = "The number of lines that are missing in the audit log because its file failed or was too slow.";
    REGISTRY.counter("quorate_audit_lines_lost_total", help)
});

/// An open audit log. Its thread ends when the last clone is dropped.
#[derive(Clone, Debug)]
pub struct Log(Arc<Owner>);

struct Owner {
    queue: Arc<Queue>,
    read_prefixes: Vec<String>,
}

#[derive(Default)]
struct Queue {
    state: Mutex<State>,
    pushed: Condvar,
    written: Condvar,
}

#[derive(Default)]
struct State {
    lines: String,
    /// The lines that did not fit since the last batch.
    dropped: u64,
    /// The latest second since 1970, and the start of a line in that second.
    second: (u64, String),
    /// The numbers of the batches that were taken and written.
    taken: u64,
    finished: u64,
    is_closed: bool,
}

impl Log {
    /// Opens the file for appending. A new one is readable only by its owner.
    ///
    /// # Errors
    /// If the file cannot be opened or the thread cannot start.
    pub fn open(path: &Path, rotation: Option<&Rotation>, read_prefixes: &[String]) -> io::Result<Log> {
        let never =
            Rotation { max_bytes: u64::MAX, max_days: None, max_files: None, is_local_time: false, compresses: false };
        let file = Rotating::open(path, rotation.unwrap_or(&never), Partial::Remove)?;
        LazyLock::force(&LOST);
        let queue = Arc::new(Queue::default());
        let shared = queue.clone();
        std::thread::Builder::new().name("audit".to_owned()).spawn(move || shared.drive(file))?;
        Ok(Log(Arc::new(Owner { queue, read_prefixes: read_prefixes.to_vec() })))
    }

    /// Whether any permitted read is recorded.
    pub fn records_reads(&self) -> bool {
        !self.0.read_prefixes.is_empty()
    }

    /// Whether a key or a range, as on the wire, overlaps one of `--audit-read-prefixes`.
    pub fn records_read(&self, key: &[u8], range_end: &[u8]) -> bool {
        let contains = |prefix: &[u8]| key < prefix && (range_end == b"\0" || prefix < range_end);
        self.0.read_prefixes.iter().map(String::as_bytes).any(|prefix| key.starts_with(prefix) || contains(prefix))
    }

    /// Waits briefly until the queued lines are written.
    pub fn flush(&self) {
        let queue = &self.0.queue;
        let mut state = queue.state();
        let last = state.taken + u64::from(!state.lines.is_empty());
        let waited = queue.written.wait_while_for(&mut state, |state| state.finished < last, FLUSH_TIMEOUT);
        drop(state);

        if waited.timed_out() {
            tracing::warn!("the audit log is blocked; its last lines are not written");
        }
    }

    /// Queues a line with the current time and `fields`, which begin with a comma.
    pub(super) fn push(&self, fields: &str) {
        let queue = &self.0.queue;
        let mut state = queue.state();
        if state.lines.len() >= QUEUE_BYTES_MAX {
            state.dropped += 1;
            return LOST.inc();
        }
        let was_empty = state.lines.is_empty();
        // The clock is read under the lock, so that the times in the file ascend.
        let now = SystemTime::now();
        let elapsed = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let State { lines, second, .. } = &mut *state;
        if second.0 != elapsed.as_secs() || second.1.is_empty() {
            *second = (elapsed.as_secs(), format!(r#"{{"time":"{}."#, rfc3339(now, 0).trim_end_matches('Z')));
        }
        lines.push_str(&second.1);
        let digit = |unit| char::from(b'0' + (elapsed.subsec_micros() / unit % 10) as u8);
        lines.extend([100_000, 10_000, 1_000, 100, 10, 1].map(digit));
        lines.extend(["Z\"", fields, "}\n"]);
        drop(state);
        if was_empty {
            queue.pushed.notify_one();
        }
    }
}

impl std::fmt::Debug for Owner {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Owner").finish_non_exhaustive()
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        self.queue.state().is_closed = true;
        self.queue.pushed.notify_one();
    }
}

impl Queue {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn drive(&self, mut file: Rotating) {
        let (mut batch, mut lost, mut warnings) = (String::new(), 0, Throttle::new(WARNING_INTERVAL));
        loop {
            let timeout = if lost > 0 { RETRY_INTERVAL } else { Duration::MAX };
            let is_idle = |state: &mut State| state.lines.is_empty() && !state.is_closed;
            let mut state = self.state();
            self.pushed.wait_while_for(&mut state, is_idle, timeout);
            std::mem::swap(&mut batch, &mut state.lines);
            state.taken += 1;
            let (dropped, is_closed) = (std::mem::take(&mut state.dropped), state.is_closed);
            drop(state);

            let mut cause = (dropped > 0).then(|| "the file is too slow".to_owned());
            file.close_if_replaced();
            for piece in pieces(&batch) {
                if let Err(error) = file.write(piece.as_bytes()) {
                    let count = piece.matches('\n').count() as u64;
                    LOST.inc_by(count);
                    (lost, cause) = (lost + count, Some(error.to_string()));
                }
            }
            lost += dropped;
            let notice = || format!("{{\"time\":\"{}\",\"lost_lines\":{lost}}}\n", rfc3339(SystemTime::now(), 6));
            if lost > 0 && file.write(notice().as_bytes()).is_ok() {
                lost = 0;
            }
            if let Some(error) = cause
                && warnings.due("lost", Instant::now()).is_some()
            {
                tracing::error!(error, "lines of the audit log are lost; check its disk");
            }
            batch.clear();
            batch.shrink_to(BUFFER_BYTES_KEPT);
            self.state().finished += 1;
            self.written.notify_all();
            if is_closed {
                return;
            }
            std::thread::sleep(BATCH_PAUSE);
        }
    }
}

/// Splits whole lines into pieces of whole lines.
fn pieces(mut lines: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let end = lines[..lines.floor_char_boundary(PIECE_BYTES)].rfind('\n').or_else(|| lines.find('\n'))?;
        let piece;
        (piece, lines) = lines.split_at(end + 1);
        Some(piece)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_end_with_lines() {
        let (short, long) = ("é".repeat(PIECE_BYTES / 8) + "\n", "x".repeat(PIECE_BYTES) + "\n");
        let lines = [short.repeat(4), long.clone(), short.clone()].concat();
        assert_eq!(pieces(&lines).collect::<Vec<_>>(), [&short.repeat(3), &short, &long, &short]);
    }
}
