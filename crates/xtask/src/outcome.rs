//! Classifies the result of a suite with real processes, and decides whether to rerun it.
//!
//! A violation fails at once. A timeout or too little activity is inconclusive, because a busy machine can cause it. An
//! inconclusive suite is rerun once, alone, and both results are printed. Any result that is not clearly inconclusive
//! is a failure.

use anyhow::{Context, Result, bail};
use std::process::Command;

/// The exit code of our programs and those in `compat/clients` for an inconclusive run: EX_TEMPFAIL of sysexits.h.
const INCONCLUSIVE: i32 = 75;

/// The endings of panic messages from `expect` on tokio's `timeout` and on a channel's `recv_timeout`.
const EXPIRED: [&str; 2] = [": Elapsed(())", ": Timeout"];
/// The panic message of the tests' wait helpers: "timed out after 30s waiting until …".
const WAIT_TIMEOUT: [&str; 2] = ["timed out after ", " waiting "];
/// Part of the panic message from `expect` on a call of crate `client` that timed out.
const CLIENT_TIMEOUT: &str = ": Deadline { ";
/// The test harness reports an unexpected exit of a member with this phrase.
const MEMBER_EXITED: &str = "exited unexpectedly";

/// The result of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// All checks passed.
    Passed,
    /// Only timeouts or too little activity, with a description.
    Inconclusive(String),
    /// Anything else.
    Failed(String),
}

impl Outcome {
    /// Runs a program and classifies its exit code.
    pub fn of(mut program: Command) -> Result<Outcome> {
        let status = program.status().with_context(|| format!("cannot start {program:?}"))?;
        Ok(Outcome::of_code(status.code(), format!("{program:?} exited with {status}")))
    }

    /// Fails unless the run passed, without a rerun.
    pub fn must_pass(self, what: &str) -> Result<()> {
        match self {
            Outcome::Passed => Ok(()),
            Outcome::Inconclusive(message) | Outcome::Failed(message) => bail!("{what}: {message}"),
        }
    }

    /// Classifies the exit code of one of our programs or of `compat/clients`.
    pub fn of_code(code: Option<i32>, message: String) -> Outcome {
        match code {
            Some(0) => Outcome::Passed,
            Some(INCONCLUSIVE) => Outcome::Inconclusive(message),
            _ => Outcome::Failed(message),
        }
    }
}

/// Accepts a pass and reports a failure. After an inconclusive result it calls `rerun`, which must pass.
pub fn rerun_if_inconclusive(what: &str, first: Outcome, rerun: impl FnOnce() -> Result<Outcome>) -> Result<()> {
    let before = match first {
        Outcome::Passed => return Ok(()),
        Outcome::Failed(message) => bail!("{what}: {message}"),
        Outcome::Inconclusive(message) => message,
    };
    println!("── {what}: inconclusive, rerunning alone: {before}");
    match rerun()? {
        Outcome::Passed => {
            println!("── {what}: the first run failed ({before}), the second one, alone, passed");
            Ok(())
        }
        Outcome::Inconclusive(message) | Outcome::Failed(message) => {
            bail!("{what} failed twice\n  first: {before}\n  then, alone: {message}")
        }
    }
}

/// Whether a test failed only by timeouts. Its output has the panics of its threads and the end of its members' logs.
pub fn only_timed_out(output: &str) -> bool {
    let lines: Vec<&str> = output.lines().collect();
    let panics: Vec<usize> = (0..lines.len()).filter(|&at| lines[at].contains("panicked at ")).collect();
    let waited = |&at: &usize| lines.get(at + 1).is_some_and(|message| is_timeout(message));
    !panics.is_empty() && panics.iter().all(waited) && !output.contains(MEMBER_EXITED)
}

fn is_timeout(message: &str) -> bool {
    let is_wait_timeout = message.starts_with(WAIT_TIMEOUT[0]) && message.contains(WAIT_TIMEOUT[1]);
    // The values in a failed assertion may contain the same text.
    let compared = message.starts_with("assertion ");
    is_wait_timeout
        || (!compared && (EXPIRED.iter().any(|suffix| message.ends_with(suffix)) || message.contains(CLIENT_TIMEOUT)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    fn inconclusive(message: &str) -> Outcome {
        Outcome::Inconclusive(message.to_owned())
    }

    fn failed(message: &str) -> Outcome {
        Outcome::Failed(message.to_owned())
    }

    /// The result and the number of reruns.
    fn resolve(first: Outcome, second: Outcome) -> (Result<(), String>, u32) {
        let runs = Cell::new(0);
        let rerun = || {
            runs.set(runs.get() + 1);
            Ok(second)
        };
        (rerun_if_inconclusive("it", first, rerun).map_err(|error| error.to_string()), runs.get())
    }

    #[test]
    fn a_failure_is_not_rerun() {
        assert_eq!(resolve(failed("a write is lost"), Outcome::Passed), (Err("it: a write is lost".to_owned()), 0));
    }

    #[test]
    fn a_pass_is_not_rerun() {
        assert_eq!(resolve(Outcome::Passed, failed("no")), (Ok(()), 0));
    }

    #[test]
    fn a_timeout_is_rerun_once_and_both_results_are_reported() {
        assert_eq!(resolve(inconclusive("slow"), Outcome::Passed), (Ok(()), 1));
        for second in [inconclusive("slow again"), failed("slow again")] {
            let (result, runs) = resolve(inconclusive("slow"), second);
            let message = result.unwrap_err();
            assert!(message.contains("first: slow\n") && message.contains("alone: slow again"), "{message}");
            assert_eq!(runs, 1);
        }
    }

    #[test]
    fn only_one_exit_code_is_a_timeout() {
        assert_eq!(Outcome::of_code(Some(0), "x".to_owned()), Outcome::Passed);
        assert_eq!(Outcome::of_code(Some(75), "x".to_owned()), inconclusive("x"));
        for code in [Some(1), Some(2), Some(101), Some(134), None] {
            assert_eq!(Outcome::of_code(code, "x".to_owned()), failed("x"), "{code:?}");
        }
    }

    #[test]
    fn timeouts_are_recognized_in_test_output() {
        let panic =
            |message: &str| format!("thread 'a' (7) panicked at crates/etcd/tests/a.rs:1:2:\n{message}\nnote: …\n");
        for message in [
            "timed out after 30s waiting until all running members agree on a leader",
            "a response in time: Elapsed(())",
            "a line comes in time: Timeout",
            "a put: Deadline { troubles: [] }",
        ] {
            assert!(only_timed_out(&panic(message)), "{message}");
            let assertion = panic("assertion `left == right` failed");
            assert!(!only_timed_out(&(panic(message) + &assertion)), "another thread found something wrong");
            assert!(!only_timed_out(&(panic(message) + "\nm1 exited unexpectedly: signal: 6")), "a crash");
        }
        for message in [
            "assertion `left == right` failed: a put: Deadline { troubles: [] }",
            "called `Option::unwrap()` on a `None` value",
            "the value is lost",
        ] {
            assert!(!only_timed_out(&panic(message)), "{message}");
        }
        assert!(!only_timed_out("no panic at all"));
    }
}
