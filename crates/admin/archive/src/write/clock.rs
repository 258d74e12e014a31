//! The clock of a timeline.
//!
//! A system's clock can jump by years and come back. A time from such a moment would make everything before it look
//! expired, and everything after it look older. This clock therefore ignores a jump. One that lasts ends the timeline.

use std::time::{Duration, Instant};

use crate::Time;

/// The system's clock is followed while it is this close to the measured time.
const STEP_MAX: Duration = Duration::from_secs(2);

pub struct Clock {
    began: (Instant, Time),
    jumped_at: Option<Instant>,
}

impl Clock {
    pub fn new() -> Clock {
        Clock { began: (Instant::now(), Time::now()), jumped_at: None }
    }

    pub fn now(&mut self) -> Time {
        self.at(Instant::now(), Time::now())
    }

    fn at(&mut self, now: Instant, system: Time) -> Time {
        let measured = Time(self.began.1.0 + (now - self.began.0).as_millis() as i64);
        let has_jumped = system.since(measured).max(measured.since(system)) > STEP_MAX;
        self.jumped_at = has_jumped.then(|| self.jumped_at.unwrap_or(now));
        if has_jumped { measured } else { system }
    }

    /// For how long the system's clock has been ignored.
    pub fn jump(&self) -> Option<Duration> {
        self.jumped_at.map(|at| at.elapsed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_correction_is_followed_and_a_jump_is_not() {
        let start = Instant::now();
        let mut clock = Clock { began: (start, Time(50_000)), jumped_at: None };
        for (seconds, system, expected) in
            [(1, 51_500, 51_500), (2, 900_000, 52_000), (3, 0, 53_000), (4, 54_000, 54_000)]
        {
            assert_eq!(clock.at(start + Duration::from_secs(seconds), Time(system)), Time(expected));
            assert_eq!(clock.jump().is_some(), system != expected);
        }
    }
}
