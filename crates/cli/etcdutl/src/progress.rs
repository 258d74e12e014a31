//! Reports the progress of reading or writing a database on standard error.

use std::cell::Cell;
use std::time::{Duration, Instant};

use cmdline::out;
use offline::Progress;
use syntax::go::size::si;

/// The interval between lines within a step.
const INTERVAL: Duration = Duration::from_secs(2);

/// Prints a line when a step begins, and further ones while it lasts.
pub fn reporter() -> impl Fn(Progress) {
    let last = Cell::new(Instant::now());
    move |Progress { step, done_bytes, total_bytes }| {
        if done_bytes == 0 {
            out::error_line(format_args!("{step} the database ({})", si(total_bytes)));
        } else if last.get().elapsed() >= INTERVAL {
            out::error_line(format_args!("{step} the database: {} of {}", si(done_bytes), si(total_bytes)));
        } else {
            return;
        }
        last.set(Instant::now());
    }
}
