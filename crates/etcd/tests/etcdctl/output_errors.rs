//! Write errors on the output. A closed pipe ends the command silently, with the code for SIGPIPE. Any other error on
//! standard output has one exit code for all commands.

use crate::{closed, etcdctl};
use std::fs::File;
use std::process::{Output, Stdio};
use testkit::command::{closed_pipe, run_redirected};

/// The code that a shell reports for SIGPIPE.
const EXIT_SIGPIPE: i32 = 128 + 13;

/// etcdctl's exit code for I/O errors.
const EXIT_IO: i32 = 6;

/// Commands that print without a cluster.
const LINES: [&str; 7] = ["--help", "help", "get --help", "version", "options", "completion bash", "txn --interactive"];

/// A file on a disk that is full.
fn full() -> File {
    File::options().write(true).open("/dev/full").expect("the file exists")
}

fn run(line: &str, stdout: impl Into<Stdio>, stderr: impl Into<Stdio>) -> Output {
    run_redirected(etcdctl(&closed(), line).stdout(stdout).stderr(stderr), b"")
}

#[test]
fn output_that_cannot_be_written_is_an_error() {
    for line in LINES {
        let outcome = run(line, full(), Stdio::piped());
        let stderr = String::from_utf8_lossy(&outcome.stderr);
        assert_eq!(stderr, "Error: the output could not be written: No space left on device (os error 28)\n", "{line}");
        assert_eq!(outcome.status.code(), Some(EXIT_IO), "{line}");
    }
}

#[test]
fn standard_output_without_a_reader_ends_the_command_quietly() {
    for line in LINES {
        let outcome = run(line, closed_pipe(), Stdio::piped());
        assert_eq!(String::from_utf8_lossy(&outcome.stderr), "", "{line}");
        assert_eq!(outcome.status.code(), Some(EXIT_SIGPIPE), "{line}");
    }
}

#[test]
fn standard_error_that_cannot_be_written_changes_nothing() {
    for (line, code) in [
        ("get", 128),
        ("nonsense", 1),
        ("help nonsense", 0),
        ("--command-timeout=100ms endpoint status", 1),
        ("--command-timeout=100ms endpoint health", 1),
        ("--command-timeout=100ms endpoint hashkv", 1),
        ("--debug get", 128),
    ] {
        assert_eq!(run(line, Stdio::piped(), closed_pipe()).status.code(), Some(code), "{line}");
        assert_eq!(run(line, Stdio::piped(), full()).status.code(), Some(code), "{line}, on a full disk");
    }
}
