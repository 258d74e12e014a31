//! Runs programs to completion.

use crate::process::Process;
use crate::wait::TIMEOUT;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, BufRead, BufReader, PipeWriter, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

/// A command that inherits none of the variables that configure etcd and its tools.
pub fn new(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    for (name, _) in std::env::vars_os() {
        if ["ETCD_", "ETCDCTL_", "ETCDUTL_", "AWS_"].iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
            command.env_remove(name);
        }
    }
    // `etcdctl` keeps the records for an undo there.
    command.env("XDG_STATE_HOME", crate::paths::profile_directory().with_file_name("tmp").join("state"));
    command
}

/// Runs a command with this input until it exits. Panics after [`TIMEOUT`].
#[track_caller]
pub fn run(command: &mut Command, input: &[u8]) -> Output {
    run_within(command, input, TIMEOUT)
}

/// Like [`run`], for a command that waits for several things in turn.
#[track_caller]
pub fn run_within(command: &mut Command, input: &[u8], timeout: Duration) -> Output {
    complete(command.stdout(Stdio::piped()).stderr(Stdio::piped()), input, timeout)
}

/// Like [`run`], but the caller sets stdout and stderr. Only those that are [`Stdio::piped`] are captured.
#[track_caller]
pub fn run_redirected(command: &mut Command, input: &[u8]) -> Output {
    complete(command, input, TIMEOUT)
}

#[track_caller]
fn complete(command: &mut Command, input: &[u8], timeout: Duration) -> Output {
    let mut process = Process::spawn(command.stdin(Stdio::piped())).expect("the program starts");
    let (mut stdin, input) = (process.child.stdin.take().expect("a pipe"), input.to_owned());
    // The write fails if the command exits without reading its input.
    std::thread::spawn(move || stdin.write_all(&input));
    let stdout = process.child.stdout.take().map(|pipe| read_all(Some(pipe)));
    let stderr = process.child.stderr.take().map(|pipe| read_all(Some(pipe)));
    let Some(status) = process.wait_for(timeout) else { panic!("{command:?} has not exited after {timeout:?}") };
    let [stdout, stderr] = [stdout, stderr].map(|pipe| match pipe {
        Some(pipe) => pipe.recv_timeout(TIMEOUT).unwrap_or_else(|_| panic!("{command:?} keeps its output open")),
        None => Vec::new(),
    });
    Output { status, stdout, stderr }
}

/// Like [`run`], for a command that must succeed. Returns its stdout.
#[track_caller]
pub fn succeed(command: &mut Command, input: &[u8]) -> String {
    let Output { status, stdout, stderr } = run(command, input);
    let stdout = String::from_utf8_lossy(&stdout).into_owned();
    assert!(status.success(), "{command:?} exited with {status}\n{stdout}{}", String::from_utf8_lossy(&stderr));
    stdout
}

/// Copies a directory with `cp -a`.
#[track_caller]
pub fn copy(from: &Path, to: &Path) {
    succeed(Command::new("cp").arg("-a").arg(from).arg(to), b"");
}

/// Reads a pipe to its end on a thread.
pub fn read_all(pipe: Option<impl Read + Send + 'static>) -> Receiver<Vec<u8>> {
    let mut pipe = pipe.expect("a pipe");
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || {
        let mut bytes = Vec::new();
        pipe.read_to_end(&mut bytes).expect("a pipe can be read");
        sender.send(bytes)
    });
    receiver
}

/// Reads the lines of a pipe on a thread. The channel disconnects at the end of the pipe.
pub fn read_lines(pipe: Option<impl Read + Send + 'static>) -> Receiver<String> {
    let lines = BufReader::new(pipe.expect("a pipe")).lines();
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || lines.map(|line| line.expect("a line of text")).try_for_each(|line| sender.send(line)));
    receiver
}

/// The write end of a pipe without a reader.
pub fn closed_pipe() -> PipeWriter {
    let (reader, mut writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    // A child that another thread is starting has a copy of the reader until `exec`.
    while writer.write_all(b"-").is_ok() {}
    writer
}

/// Fills a pipe with newlines, so that the next write blocks.
///
/// # Errors
/// If the pipe cannot be opened or written.
pub fn fill_pipe(pipe: &PipeWriter) -> io::Result<()> {
    // A duplicate of the descriptor would share O_NONBLOCK with the other writers.
    let path = format!("/proc/self/fd/{}", pipe.as_raw_fd());
    let mut pipe = File::options().write(true).custom_flags(libc::O_NONBLOCK).open(path)?;
    match io::copy(&mut io::repeat(b'\n'), &mut pipe) {
        Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
        _ => Ok(()),
    }
}
