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
pub fn trim_periodically() -> std::io::Result<()> {
    let run = || {
        let mut pause = INTERVAL_MIN;
        loop {
            std::thread::sleep(pause);
            let started = Instant::now();
            trim();
            pause = INTERVAL_MIN.max(started.elapsed() * PAUSE_FACTOR);
        }
    };
    std::thread::Builder::new().name("heap".to_owned()).spawn(run).map(drop)
}

/// Releases the free pages of all arenas. Does nothing with other C libraries.
fn trim() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    {
        // SAFETY: this is the signature in glibc's malloc.h. The function takes no pointer, accepts every value, is
        // thread-safe, and changes only memory that is free.
        #[allow(unsafe_code, reason = "neither std nor rustix wraps this function")]
        unsafe extern "C" {
            safe fn malloc_trim(pad: usize) -> std::ffi::c_int;
        }
        malloc_trim(0);
    }
}

#[cfg(all(test, target_os = "linux", target_env = "gnu"))]
mod tests {
    fn resident_pages() -> usize {
        let counts = std::fs::read_to_string("/proc/self/statm").unwrap();
        counts.split(' ').nth(1).unwrap().parse().unwrap()
    }

    #[test]
    fn free_memory_between_live_blocks_is_returned() {
        let mut blocks: Vec<(usize, Vec<u8>)> = (0..20_000).map(|number| (number, vec![1; 3_000])).collect();
        blocks.retain(|(number, _)| number % 1_000 == 999);
        let before = resident_pages();
        super::trim();
        assert!(resident_pages() < before / 2, "{} of {before} pages are left", resident_pages());
        assert!(blocks.iter().all(|(_, block)| *block == [1; 3_000]));
    }
}
