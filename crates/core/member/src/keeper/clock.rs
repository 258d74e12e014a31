//! Lease time: monotonic time without the periods in which the leader could not answer renewals.

use super::Millis;

/// The most that the time between two readings counts. A longer gap means that the process did not run.
const STEP_MAX: Millis = 500;
/// [`Pace::Reduced`] divides time by this, so an abandoned lease still expires.
const REDUCTION: Millis = 4;

/// How fast lease time passes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pace {
    /// No renewal can be answered. No revocation could be committed either.
    Stopped,
    /// Some renewals are delayed, and with them those that follow on the same streams.
    Reduced,
    /// Renewals are answered.
    #[default]
    Full,
}

/// Converts monotonic time to lease time. It must be read before each input of the lease driver, and at each poll.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    read_at: Millis,
    /// In fractions of a millisecond, so that frequent readings lose no time.
    time: u64,
}

impl Clock {
    /// A clock that shows `now`.
    pub fn new(now: Millis) -> Clock {
        Clock { read_at: now, time: now * REDUCTION }
    }

    /// Returns the lease time. `pace` applies to the period since the last reading.
    pub fn read(&mut self, now: Millis, pace: Pace) -> Millis {
        let step = now.saturating_sub(std::mem::replace(&mut self.read_at, now)).min(STEP_MAX);
        self.time += match pace {
            Pace::Stopped => 0,
            Pace::Reduced => step,
            Pace::Full => step * REDUCTION,
        };
        self.time / REDUCTION
    }
}

/// The TTL to report for a renewal that has taken `elapsed`, or `None` if it must be repeated.
///
/// Another leader may have been timing the lease since the start of the renewal. Its extension covers one election
/// timeout. Any further time is deducted, so the result holds from the response on.
pub fn reported_ttl(ttl_seconds: i64, elapsed: Millis, election_timeout: Millis) -> Option<i64> {
    match elapsed.saturating_sub(election_timeout).div_ceil(1_000) {
        late if late == 0 || ttl_seconds == 0 => Some(ttl_seconds),
        late => ttl_seconds.checked_sub_unsigned(late).filter(|ttl| *ttl > 0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_time_with_renewals_counts_in_full() {
        let mut clock = Clock::new(100);
        assert_eq!(clock.read(300, Pace::Full), 300);
        assert_eq!(clock.read(500, Pace::Stopped), 300);
        (501..900).for_each(|now| _ = clock.read(now, Pace::Reduced));
        assert_eq!(clock.read(900, Pace::Reduced), 400);
        assert_eq!(clock.read(60_000, Pace::Full), 900, "the process was paused");
    }

    #[test]
    fn a_late_renewal_reports_less_time() {
        let reported = [1_000, 1_001, 3_000, 3_001].map(|elapsed| reported_ttl(3, elapsed, 1_000));
        assert_eq!(reported, [Some(3), Some(2), Some(1), None]);
        assert_eq!(reported_ttl(0, 9_000, 1_000), Some(0), "an expired lease stays expired");
    }
}
