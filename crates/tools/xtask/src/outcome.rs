//! Classifies the exit code of chaos or of a third-party client, and decides whether to rerun it.
//!
//! Such a program can report that its run was inconclusive: it found no violation, but a timeout or too little
//! activity. That run is repeated once, alone, and both results are printed. Nothing else is repeated.

use anyhow::{Context, Result, bail};
use std::process::Command;

/// The exit code of chaos and the programs in `compat/clients` for an inconclusive run: EX_TEMPFAIL of sysexits.h.
const INCONCLUSIVE: i32 = 75;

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

    /// Classifies an exit code.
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
}
