//! The failures of a round, in two categories.
//!
//! A violation is a bug in the cluster. A timeout or too little activity is inconclusive, because a busy machine can
//! cause it. The exit code distinguishes the two, so that the caller can rerun an inconclusive round alone.

use std::fmt;
use std::process::ExitCode;

/// The exit code of an inconclusive round: EX_TEMPFAIL of sysexits.h.
pub const INCONCLUSIVE: u8 = 75;

/// The failures of a round.
#[derive(Debug, Default)]
pub struct Findings {
    /// Violated guarantees.
    pub violations: Vec<String>,
    /// Timeouts, too little activity, and required faults without an effect.
    pub inconclusive: Vec<String>,
}

impl Findings {
    /// The exit code for these findings.
    pub fn code(&self) -> ExitCode {
        match (self.violations.is_empty(), self.inconclusive.is_empty()) {
            (false, _) => ExitCode::FAILURE,
            (true, false) => ExitCode::from(INCONCLUSIVE),
            (true, true) => ExitCode::SUCCESS,
        }
    }

    /// All messages, violations first.
    pub fn all(&self) -> impl Iterator<Item = &String> {
        self.violations.iter().chain(&self.inconclusive)
    }

    /// Appends other findings.
    pub fn add(&mut self, other: Findings) {
        self.violations.extend(other.violations);
        self.inconclusive.extend(other.inconclusive);
    }
}

/// A step of the round timed out.
#[derive(Debug)]
pub struct TimedOut(pub String);

impl fmt::Display for TimedOut {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.0)
    }
}

impl std::error::Error for TimedOut {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn violations_take_precedence_over_timeouts() {
        let message = || vec!["message".to_owned()];
        let code = |violations: Vec<String>, inconclusive: Vec<String>| Findings { violations, inconclusive }.code();
        assert_eq!(code(message(), message()), ExitCode::FAILURE);
        assert_eq!(code(message(), Vec::new()), ExitCode::FAILURE);
        assert_eq!(code(Vec::new(), message()), ExitCode::from(75));
        assert_eq!(code(Vec::new(), Vec::new()), ExitCode::SUCCESS);
    }
}
