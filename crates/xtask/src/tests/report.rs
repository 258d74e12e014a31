//! Parses the output of `cargo test --no-fail-fast` into the failed tests and their output.

use crate::outcome::{Outcome, only_timed_out};

/// A test binary that failed.
#[derive(Debug, PartialEq, Eq)]
pub struct Target {
    /// The cargo arguments that select it, such as `--test cluster` or `--lib`.
    pub selector: Vec<String>,
    /// Its failed tests. Empty if the binary has its own `main`.
    pub tests: Vec<Test>,
    /// Its output, used if `tests` is empty.
    output: String,
}

/// A test that failed.
#[derive(Debug, PartialEq, Eq)]
pub struct Test {
    /// The name with its module path.
    pub name: String,
    output: String,
}

impl Target {
    /// Lists all failed tests for a message.
    pub fn names(targets: &[Target]) -> String {
        let all = targets.iter().map(|target| {
            let tests: Vec<&str> = target.tests.iter().map(|test| test.name.as_str()).collect();
            format!("{} {}", target.selector.join(" "), tests.join(" ")).trim_end().to_owned()
        });
        let all: Vec<String> = all.collect();
        if all.is_empty() { "see cargo's output above".to_owned() } else { all.join(", ") }
    }

    fn only_timed_out(&self) -> bool {
        if self.tests.is_empty() {
            only_timed_out(&self.output)
        } else {
            self.tests.iter().all(|test| only_timed_out(&test.output))
        }
    }
}

/// Classifies all failures together.
pub fn outcome(failed: &[Target]) -> Outcome {
    let names = Target::names(failed);
    let inconclusive = !failed.is_empty() && failed.iter().all(Target::only_timed_out);
    if inconclusive { Outcome::Inconclusive(names) } else { Outcome::Failed(names) }
}

/// The programs that failed, in order.
pub fn read(printed: &str) -> Vec<Target> {
    let (mut targets, mut tests, mut output) = (Vec::new(), Vec::<Test>::new(), String::new());
    let mut inside = false;
    for line in printed.lines() {
        if let Some(name) = line.strip_prefix("---- ").and_then(|line| line.strip_suffix(" stdout ----")) {
            tests.push(Test { name: name.to_owned(), output: String::new() });
            inside = true;
        } else if let Some(selector) = line.split_once("to rerun pass `").and_then(|(_, rest)| rest.strip_suffix('`')) {
            let tests = std::mem::take(&mut tests);
            targets.push(Target { selector: without_package(selector), tests, output: std::mem::take(&mut output) });
            inside = false;
        } else if line == "failures:" {
            inside = false;
        } else if line.starts_with("test result: ") {
            output.clear();
        } else {
            let output =
                if inside { tests.last_mut().map_or(&mut output, |test| &mut test.output) } else { &mut output };
            output.push_str(line);
            output.push('\n');
        }
    }
    targets
}

/// Removes `-p NAME`. Selecting the whole workspace keeps the features the same.
fn without_package(selector: &str) -> Vec<String> {
    let mut arguments = selector.split_whitespace();
    let mut kept = Vec::new();
    while let Some(word) = arguments.next() {
        if word == "-p" {
            arguments.next();
        } else {
            kept.push(word.to_owned());
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRINTED: &str = "
running 2 tests
..
test result: ok. 2 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out; finished in 0.00s


running 3 tests
.FF
failures:

---- leases::renewed stdout ----

thread 'leases::renewed' (12) panicked at crates/etcd/tests/cluster/harness.rs:58:9:
timed out after 30s waiting until all running members agree on a leader

--- the end of what m1 said (m1.log)
{\"level\":\"info\"}

---- locks::order stdout ----

thread 'locks::order' (13) panicked at crates/etcd/tests/cluster/locks.rs:59:9:
SECOND

failures:
    leases::renewed
    locks::order

test result: FAILED. 1 passed; 2 failed; 0 ignored; 0 measured; 0 filtered out; finished in 31.00s

error: test failed, to rerun pass `-p etcd --test cluster`

thread 'main' (14) panicked at crates/etcd/tests/checkpoints/main.rs:90:5:
it is there: Elapsed(())
error: test failed, to rerun pass `-p etcd --test checkpoints`
error: 2 targets failed:
    `-p etcd --test cluster`
    `-p etcd --test checkpoints`
";

    fn failed(second: &str) -> Vec<Target> {
        read(&PRINTED.replace("SECOND", second))
    }

    #[test]
    fn the_failures_of_each_program_are_found() {
        let failed = failed("in time: Elapsed(())");
        assert_eq!(Target::names(&failed), "--test cluster leases::renewed locks::order, --test checkpoints");
        assert_eq!(failed[0].selector, ["--test", "cluster"]);
        assert!(failed[0].tests[0].output.contains("waiting until all running members"));
        assert!(failed[1].tests.is_empty());
    }

    #[test]
    fn one_assertion_among_timeouts_is_a_failure() {
        assert!(matches!(outcome(&failed("in time: Elapsed(())")), Outcome::Inconclusive(_)));
        assert!(matches!(outcome(&failed("assertion `left == right` failed")), Outcome::Failed(_)));
    }

    #[test]
    fn a_compile_error_is_a_failure() {
        let failed = read("error[E0425]: cannot find value `x` in this scope\nerror: could not compile `etcd`\n");
        assert_eq!(outcome(&failed), Outcome::Failed("see cargo's output above".to_owned()));
    }
}
