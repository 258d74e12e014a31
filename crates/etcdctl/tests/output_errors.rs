//! Write errors on the output. A closed pipe ends the command silently, with the code for SIGPIPE. Any other error on
//! standard output has one exit code for all commands.

use std::process::{Command, Output, Stdio};
use std::sync::Mutex;

/// Prevents spawning while the read end of a pipe is open. The child would hold a copy of it until `exec`.
static SPAWN: Mutex<()> = Mutex::new(());

/// The code that a shell reports for SIGPIPE.
const EXIT_SIGPIPE: i32 = 128 + 13;

/// etcdctl's exit code for I/O errors.
const EXIT_IO: i32 = 6;

/// Runs an etcdctl whose standard output, or error, has no reader.
fn unread(arguments: &[&str], output: fn(&mut Command, Stdio)) -> Output {
    let guard = SPAWN.lock();
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    drop(guard);
    run(arguments, output, writer.into())
}

/// Runs an etcdctl whose standard output, or error, goes to a disk that is full.
fn full(arguments: &[&str], output: fn(&mut Command, Stdio)) -> Output {
    let full = std::fs::File::options().write(true).open("/dev/full").expect("the file exists");
    run(arguments, output, full.into())
}

fn run(arguments: &[&str], output: fn(&mut Command, Stdio), to: Stdio) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_etcdctl"));
    command.args(arguments).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    output(&mut command, to);
    let guard = SPAWN.lock();
    let child = command.spawn().expect("etcdctl starts");
    drop(guard);
    // `command` holds the write end of the pipe.
    drop(command);
    child.wait_with_output().expect("an exit status")
}

/// Commands that print without a cluster.
const LINES: [&str; 7] = ["--help", "help", "get --help", "version", "options", "completion bash", "txn --interactive"];

#[test]
fn output_that_cannot_be_written_is_an_error() {
    for line in LINES {
        let arguments: Vec<&str> = line.split(' ').collect();
        let outcome = full(&arguments, |command, full| _ = command.stdout(full));
        let stderr = String::from_utf8_lossy(&outcome.stderr).into_owned();
        assert_eq!(stderr, "Error: the output could not be written: No space left on device (os error 28)\n", "{line}");
        assert_eq!(outcome.status.code(), Some(EXIT_IO), "{line}");
    }
}

#[test]
fn standard_output_without_a_reader_ends_the_command_quietly() {
    for line in LINES {
        let arguments: Vec<&str> = line.split(' ').collect();
        let outcome = unread(&arguments, |command, pipe| _ = command.stdout(pipe));
        assert_eq!(String::from_utf8_lossy(&outcome.stderr), "", "{line}");
        assert_eq!(outcome.status.code(), Some(EXIT_SIGPIPE), "{line}");
    }
}

#[test]
fn standard_error_that_cannot_be_written_changes_nothing() {
    let closed = "--endpoints=127.0.0.1:1";
    for (line, code) in [
        ("get", 128),
        ("nonsense", 1),
        ("help nonsense", 0),
        ("--command-timeout=100ms endpoint status", 1),
        ("--command-timeout=100ms endpoint health", 1),
        ("--command-timeout=100ms endpoint hashkv", 1),
        ("--debug get", 128),
    ] {
        let arguments: Vec<&str> = line.split(' ').chain([closed]).collect();
        let outcome = unread(&arguments, |command, pipe| _ = command.stderr(pipe));
        assert_eq!(outcome.status.code(), Some(code), "{line}");
        let outcome = full(&arguments, |command, full| _ = command.stderr(full));
        assert_eq!(outcome.status.code(), Some(code), "{line}, on a full disk");
    }
}
