//! Times of expiry: nanoseconds since 1970, by the system clock.

use std::time::{Duration, SystemTime, UNIX_EPOCH};
use telemetry::logging::timestamp;

/// One second.
pub(crate) const SECOND: u64 = 1_000_000_000;

/// The current time.
pub(crate) fn now() -> u64 {
    of(SystemTime::now())
}

/// Converts a time.
pub(crate) fn of(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).ok().and_then(|since| since.as_nanos().try_into().ok()).unwrap_or(0)
}

/// The end of a TTL in seconds. A node never expires if that time is after 2262, as with etcd and a TTL of 9999999999.
pub(crate) fn after(now: u64, ttl: u64) -> Option<u64> {
    ttl.checked_mul(SECOND)?.checked_add(now).filter(|end| i64::try_from(*end).is_ok())
}

/// Formats a time as Go's JSON does: RFC 3339 without trailing zeros.
pub(crate) fn format(time: u64) -> String {
    let text = timestamp::rfc3339(UNIX_EPOCH + Duration::from_nanos(time), 9);
    format!("{}Z", text.trim_end_matches('Z').trim_end_matches('0').trim_end_matches('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trailing_zeros_are_omitted() {
        assert_eq!(format(10 * SECOND), "1970-01-01T00:00:10Z");
        assert_eq!(format(10 * SECOND + 500), "1970-01-01T00:00:10.0000005Z");
    }

    #[test]
    fn a_ttl_of_centuries_never_ends() {
        assert_eq!(after(5, 1), Some(SECOND + 5));
        assert_eq!([after(5, 9_999_999_999), after(5, u64::MAX)], [None, None]);
    }
}
