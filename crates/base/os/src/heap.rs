//! Returns freed memory to the operating system.
//!
//! glibc has an arena for each thread, and by itself shrinks only the end of an arena. Each arena therefore stays at its
//! peak. A leader and a follower allocate their entries on different threads, so these peaks add up.
//! `docs/decisions/dependencies.md` has the measurement.

use std::time::{Duration, Instant};

/// The shortest time between two trims.
const INTERVAL_MIN: Duration = Duration::from_secs(10);
/// A trim delays allocations. The next one follows after at least this multiple of its duration.
const PAUSE_FACTOR: u32 = 1_000;

/// Starts a thread that trims the heap until the process exits.
///
/// # Errors
/// If the thread cannot be created.
pub fn trim_heap_periodically() -> std::io::Result<()> {
    let run = || {
        let mut pause = INTERVAL_MIN;
        loop {
            std::thread::sleep(pause);
            let started = Instant::now();
            crate::system::trim_heap();
            pause = INTERVAL_MIN.max(started.elapsed() * PAUSE_FACTOR);
        }
    };
    std::thread::Builder::new().name("heap".to_owned()).spawn(run).map(drop)
}
