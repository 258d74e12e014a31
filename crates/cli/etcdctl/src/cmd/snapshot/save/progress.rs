//! The progress line of a download.

use std::time::Duration;

use syntax::go;
use syntax::go::size::si;

/// The line for the bytes received and remaining.
pub fn text(done: u64, remaining: u64, elapsed: Duration) -> String {
    let rate = done as f64 / elapsed.as_secs_f64().max(f64::EPSILON);
    let left = Duration::from_secs((remaining as f64 / rate.max(1.0)).ceil() as u64);
    format!("{} saved, {}/s, {} left, about {}", si(done), si(rate as u64), si(remaining), go::Duration::from(left))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_line_format() {
        let text_of = |done, remaining, seconds| text(done, remaining, Duration::from_secs(seconds));
        assert_eq!(text_of(300_000_000, 6_500_000_000, 3), "300 MB saved, 100 MB/s, 6.5 GB left, about 1m5s");
        assert_eq!(text_of(300_000_000, 0, 3), "300 MB saved, 100 MB/s, 0 B left, about 0s");
        assert_eq!(text_of(0, 5, 0), "0 B saved, 0 B/s, 5 B left, about 5s");
    }
}
