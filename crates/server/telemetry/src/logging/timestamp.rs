//! Formats time stamps as RFC 3339, in UTC.

use jiff::civil::date;
use std::time::{SystemTime, UNIX_EPOCH};

/// Formats `2026-01-02T15:04:05.000000Z`, truncated to `digits` fractional digits (at most 9).
///
/// The time is clamped to the years 1970 to 9999.
pub fn rfc3339(time: SystemTime, digits: usize) -> String {
    let since_epoch = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    // jiff's `Timestamp` ends before 9999-12-31T23:59:59Z, which certificates use to mean "never expires".
    let utc = date(1970, 1, 1).at(0, 0, 0, 0).saturating_add(since_epoch);
    format!("{utc:.digits$}Z")
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn known_timestamps() {
        let at = |seconds, micros| UNIX_EPOCH + Duration::from_secs(seconds) + Duration::from_micros(micros);
        assert_eq!(rfc3339(at(0, 0), 6), "1970-01-01T00:00:00.000000Z");
        assert_eq!(rfc3339(at(1_767_366_245, 7), 6), "2026-01-02T15:04:05.000007Z");
        assert_eq!(rfc3339(at(951_782_399, 999_999), 3), "2000-02-28T23:59:59.999Z");
        assert_eq!(rfc3339(at(951_782_400, 0), 0), "2000-02-29T00:00:00Z");
        assert_eq!(rfc3339(at(4_107_542_400, 0), 0), "2100-03-01T00:00:00Z");
        assert_eq!(rfc3339(at(1, 5), 9), "1970-01-01T00:00:01.000005000Z");
        assert_eq!(rfc3339(at(253_402_300_799, 999_999), 0), "9999-12-31T23:59:59Z");
        assert_eq!(rfc3339(UNIX_EPOCH - Duration::from_secs(1), 0), "1970-01-01T00:00:00Z");
    }
}
