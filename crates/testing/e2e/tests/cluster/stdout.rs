//! A failed write to stdout is reported, except for a closed pipe.

use std::fs::File;
use std::process::Stdio;
use testkit::command;

const NO_SPACE: &str = "etcd: the output could not be written: No space left on device (os error 28)";
/// The exit code that a shell reports for SIGPIPE.
const BROKEN_PIPE: i32 = 128 + 13;

/// Runs the server with this stdout. Returns its exit code and stderr.
fn run(arguments: &[&str], stdout: impl Into<Stdio>) -> (Option<i32>, String) {
    let mut server = command::new(testkit::our_program());
    let output = command::run_redirected(server.args(arguments).stdout(stdout).stderr(Stdio::piped()), b"");
    (output.status.code(), String::from_utf8(output.stderr).expect("text"))
}

fn full() -> File {
    File::options().write(true).open("/dev/full").expect("it exists")
}

#[test]
fn a_failed_write_to_stdout_is_reported() {
    assert_eq!(run(&["--version"], full()), (Some(1), format!("{NO_SPACE}\n")));
    assert_eq!(run(&["--version"], command::closed_pipe()), (Some(BROKEN_PIPE), String::new()));
}

#[test]
fn help_exits_quietly_on_a_closed_pipe() {
    for arguments in [&["--help"][..], &["--version"], &["playground", "--help"]] {
        let (code, stderr) = run(arguments, command::closed_pipe());
        assert_eq!(code, Some(BROKEN_PIPE), "{arguments:?}: {stderr}");
        assert!(!stderr.contains("panicked"), "{arguments:?}: {stderr}");
    }
}

#[test]
fn help_that_cannot_be_written_is_an_error() {
    for arguments in [&["--help"], &["--version"]] {
        let (code, stderr) = run(arguments, full());
        assert_eq!((stderr.lines().last(), code), (Some(NO_SPACE), Some(1)), "{arguments:?}");
    }
}
