//! Builds and runs the tests for one mutant. A program is built only if all before it have passed.

use crate::shell;
use anyhow::{Context, Result, bail};
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use serde_json::Value;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

/// The processor time of one program. It ends an endless loop, and does not depend on the load of the machine.
const PROCESSOR_SECONDS_MAX: u64 = 150;
const MEMORY_BYTES_MAX: u64 = 4 << 30;
/// Ends a deadlock.
const WAIT_MAX: Duration = Duration::from_secs(900);
/// How the test harness and the simulator report a failure before they continue.
const FAILURES: [&str; 2] = ["... FAILED", "failed (see above)"];

/// The short run of the simulator: the arguments of cargo, and those of the program.
const SIMULATOR: [(&str, &str); 5] = [
    ("build --package=sim --bin=sim", "histories orders 1"),
    ("build --package=sim --bin=sim", "histories seeds 20"),
    ("build --package=sim --bin=sim", "histories sizes 5"),
    ("build --package=sim --bin=sim", "seeds 44"),
    ("test --no-run --package=scenarios --test=scenarios", ""),
];

/// What has become of a mutant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// A program has failed, or exceeded a limit.
    Caught,
    /// It does not compile.
    Unviable,
    Survived,
}

impl Verdict {
    pub const ALL: [Verdict; 3] = [Verdict::Caught, Verdict::Unviable, Verdict::Survived];
}

/// Runs the tests of these crates, and then the simulator. Returns the verdict with its reason.
pub fn run(source: &Path, crates: &[&str]) -> Result<(Verdict, String)> {
    let own = crates.iter().flat_map(|name| {
        let targets = [format!("--test={name}"), "--lib".to_owned()];
        targets.map(|target| (format!("test --no-run --package=quorate-{name} {target}"), ""))
    });

    for (build, arguments) in own.chain(SIMULATOR.map(|(build, arguments)| (build.to_owned(), arguments))) {
        let mut program = match compile(source, &build)? {
            Ok(program) => program,
            Err(error) => return Ok((Verdict::Unviable, error)),
        };

        program.args(arguments.split_whitespace());
        if let Some(failure) = first_failure(program)? {
            let target = build.rsplit("--").next().unwrap_or_default();
            return Ok((Verdict::Caught, format!("{target} {arguments}: {failure}")));
        }
    }
    Ok((Verdict::Survived, String::new()))
}

/// Returns the program, or the first error of the compiler. Any other failure of cargo says nothing about the mutant.
fn compile(source: &Path, arguments: &str) -> Result<Result<Command, String>> {
    let mut cargo = shell::cargo(&["--locked"]);
    cargo.args(arguments.split(' ')).arg("--message-format=json").current_dir(source);
    cargo.env("CARGO_TARGET_DIR", source.with_file_name("target")).env("RUSTFLAGS", "--cap-lints=allow");
    // Only the unit of code with the mutant is optimised again.
    cargo.env("CARGO_INCREMENTAL", "1").env("CARGO_PROFILE_DEV_CODEGEN_UNITS", "256");
    let output = cargo.output().context("cannot start cargo")?;

    let messages = output.stdout.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok());
    for message in messages.collect::<Vec<Value>>() {
        if message["message"]["level"] == "error" {
            let error = message["message"]["message"].as_str().unwrap_or_default();
            return Ok(Err(error.lines().next().unwrap_or_default().to_owned()));
        }
        if let Some((program, manifest)) = message["executable"].as_str().zip(message["manifest_path"].as_str()) {
            let mut program = Command::new(program);
            program.current_dir(Path::new(manifest).with_file_name(""));
            return Ok(Ok(program));
        }
    }
    bail!("{cargo:?} has built no program: {}", String::from_utf8_lossy(&output.stderr))
}

/// Runs a program until it ends, reports a failure or exceeds a limit.
fn first_failure(mut program: Command) -> Result<Option<String>> {
    let (reader, writer) = std::io::pipe()?;
    let mut child = program.stdout(writer.try_clone()?).stderr(writer).spawn()?;
    // Close the command's copy of the write end, or EOF never arrives.
    drop(program);
    for (resource, limit) in [(Resource::Cpu, PROCESSOR_SECONDS_MAX), (Resource::Data, MEMORY_BYTES_MAX)] {
        prlimit(Some(Pid::from_child(&child)), resource, Rlimit { current: Some(limit), maximum: Some(limit) })?;
    }

    let (sender, reported) = mpsc::channel();
    std::thread::spawn(move || {
        let lines = BufReader::new(reader).split(b'\n').map_while(Result::ok);
        let mut lines = lines.map(|line| String::from_utf8_lossy(&line).into_owned());
        lines.find(|line| FAILURES.iter().any(|end| line.ends_with(end))).map(|line| sender.send(line))
    });

    let failure = match reported.recv_timeout(WAIT_MAX) {
        Ok(line) => line,
        Err(RecvTimeoutError::Timeout) => "it hangs".to_owned(),
        Err(RecvTimeoutError::Disconnected) => {
            let status = child.wait()?;
            return Ok((!status.success()).then(|| status.to_string()));
        }
    };
    child.kill()?;
    child.wait()?;
    Ok(Some(failure))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failure_of(script: &str) -> Option<String> {
        let mut shell = Command::new("sh");
        shell.args(["-c", script]);
        first_failure(shell).unwrap()
    }

    #[test]
    fn a_program_fails_by_its_first_report_or_its_exit_code() {
        assert_eq!(failure_of("echo 'test a ... ok'"), None);
        assert_eq!(failure_of("exit 3").as_deref(), Some("exit status: 3"));
        assert_eq!(failure_of("echo 'test a ... FAILED'; exec sleep 600").as_deref(), Some("test a ... FAILED"));
    }
}
