//! The most recently logged slow calls of each method, for `/debug/requests`.

use super::warnings::format_duration;
use crate::logging::timestamp;
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::fmt::Write;
use std::time::{Duration, SystemTime};

/// The number of calls kept per method.
const CALLS_MAX: usize = 10;

/// A slow call.
pub(super) struct SlowCall {
    pub ended: SystemTime,
    pub took: Duration,
    pub remote: String,
    /// The formatted request, without values.
    pub request: String,
    pub outcome: String,
    /// Known causes of the delay.
    pub causes: Vec<String>,
}

#[derive(Default)]
struct Recent(BTreeMap<&'static str, VecDeque<SlowCall>>);

static RECENT: Mutex<Recent> = Mutex::new(Recent(BTreeMap::new()));

/// Records a slow call of this method.
pub(super) fn record(method: &'static str, slow: SlowCall) {
    RECENT.lock().record(method, slow);
}

/// Forgets all calls.
pub(super) fn clear() {
    RECENT.lock().0.clear();
}

/// The recorded calls as plain text, newest first for each method.
pub fn page() -> String {
    RECENT.lock().page()
}

impl Recent {
    fn record(&mut self, method: &'static str, slow: SlowCall) {
        let calls = self.0.entry(method).or_default();
        calls.truncate(CALLS_MAX - 1);
        calls.push_front(slow);
    }

    fn page(&self) -> String {
        if self.0.is_empty() {
            return "No request has been slow.\n".to_owned();
        }
        let mut page = String::new();
        for (method, calls) in &self.0 {
            let _ = writeln!(page, "{method}:");
            for slow in calls {
                let ended = timestamp::rfc3339(slow.ended, 3);
                let _ = writeln!(
                    page,
                    "  {ended} took {} from {}: {}",
                    format_duration(slow.took),
                    slow.remote,
                    slow.outcome
                );
                if !slow.request.is_empty() {
                    let _ = writeln!(page, "    request: {}", slow.request);
                }
                for cause in &slow.causes {
                    let _ = writeln!(page, "    meanwhile: {cause}");
                }
            }
            page.push('\n');
        }
        page
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_calls_of_each_method_are_shown() {
        let mut recent = Recent::default();
        assert_eq!(recent.page(), "No request has been slow.\n");
        let slow = |seconds, request: &str, causes: &[&str]| SlowCall {
            ended: SystemTime::UNIX_EPOCH + Duration::from_secs(seconds),
            took: Duration::from_millis(1500),
            remote: "127.0.0.1:9".to_owned(),
            request: request.to_owned(),
            outcome: "OK".to_owned(),
            causes: causes.iter().map(|&cause| cause.to_owned()).collect(),
        };
        for second in 0..15 {
            recent.record("/b", slow(second, "", &[]));
        }
        recent.record("/a", slow(1, "key:\"k\"", &["the disk is full"]));
        let page = recent.page();
        assert!(page.starts_with(
            "/a:\n  1970-01-01T00:00:01.000Z took 1.5s from 127.0.0.1:9: OK\n    \
             request: key:\"k\"\n    meanwhile: the disk is full\n\n/b:\n  1970-01-01T00:00:14.000Z"
        ));
        assert_eq!(page.matches(" took ").count(), 11);
    }
}
