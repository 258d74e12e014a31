//! Runs steps of the check, and reports their times.

use anyhow::{Context, Result};
use std::thread;
use std::time::Instant;

/// The name of a step, and what it does.
pub type Step = (&'static str, fn() -> Result<()>);

/// Runs `step`, and meanwhile those in `beside`, one after the other. They get only the processor time that `step`
/// leaves, so they cannot make its servers miss a timeout.
pub fn run_with(step: Step, beside: &[Step]) -> Result<()> {
    thread::scope(|scope| {
        let others = scope.spawn(|| {
            // On Linux, this applies to the calling thread and the processes that it starts.
            rustix::process::setpriority_process(None, 19).context("cannot lower the priority")?;
            beside.iter().try_for_each(run)
        });
        let own = run(&step);
        own.and(others.join().expect("no step panics"))
    })
}

fn run((name, step): &Step) -> Result<()> {
    println!("── {name}");
    let started = Instant::now();
    let result = step();
    println!("── {name}: {:.0} s{}", started.elapsed().as_secs_f64(), if result.is_ok() { "" } else { ", failed" });
    let repeat = if name.starts_with("core-") { "--quick".to_owned() } else { format!("--only {name}") };
    result.with_context(|| format!("step \"{name}\" failed; `cargo x check {repeat}` repeats it"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PASSES: Step = ("passes", || Ok(()));
    const FAILS: Step = ("fails", || anyhow::bail!("as planned"));

    #[test]
    fn a_failure_counts_in_either_place() {
        assert!(run_with(PASSES, &[PASSES]).is_ok());
        for result in [run_with(FAILS, &[PASSES]), run_with(PASSES, &[PASSES, FAILS])] {
            assert!(result.unwrap_err().to_string().contains("--only fails"));
        }
    }

    #[test]
    fn only_the_steps_beside_yield_the_processor() {
        fn priority() -> i32 {
            rustix::process::getpriority_process(None).unwrap()
        }
        let before = priority();
        run_with(PASSES, &[("yields", || (priority() == 19).then_some(()).context("it has the usual priority"))])
            .unwrap();
        assert_eq!(priority(), before);
    }
}
