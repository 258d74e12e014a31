//! All output of this program. The lints `print_stdout` and `print_stderr` forbid printing elsewhere.
//!
//! If the reader closes standard output, as `head` does, the command exits silently with the code that a shell reports
//! for SIGPIPE, like etcd's etcdctl. Any other write error, such as a full disk, fails the command; etcd's etcdctl
//! exits with 0 and loses the output. Write errors on standard error are ignored.
//!
//! Names, URLs and error messages are untrusted text. On a terminal, their control characters are shown as escapes,
//! so that the terminal does not interpret them. Pipes and files receive the bytes unchanged.

use std::fmt::Arguments;
use std::io::{IsTerminal, Write};

use crate::fail::{Exit, Failure, Result};
use crate::go::quote::escape_controls;

/// The control characters that lay out text.
const LAYOUT: [char; 2] = ['\n', '\t'];

/// Whether standard output is a terminal.
pub fn is_terminal() -> bool {
    std::io::stdout().is_terminal()
}

/// Writes text to standard output and flushes it.
pub fn write(bytes: &[u8]) -> Result<()> {
    if is_terminal() { data(escape_controls(bytes, &LAYOUT).as_bytes()) } else { data(bytes) }
}

/// Writes keys, values or binary output to standard output and flushes it. Nothing is escaped.
pub fn data(bytes: &[u8]) -> Result<()> {
    let mut stdout = std::io::stdout().lock();
    match stdout.write_all(bytes).and_then(|()| stdout.flush()) {
        Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => Err(Failure::silent(Exit::BrokenPipe)),
        Err(error) => Err(Failure::new(Exit::Io, format!("the output could not be written: {error}"))),
        Ok(()) => Ok(()),
    }
}

/// Writes a line to standard output.
pub fn line(text: &str) -> Result<()> {
    write(format!("{text}\n").as_bytes())
}

/// Overwrites the current line of standard error, which must be a terminal.
pub fn replace_line(text: &str) {
    const LINE_START: &str = "\r";
    const ERASE_TO_END: &str = "\x1b[K";
    let _ = write!(std::io::stderr(), "{LINE_START}{text}{ERASE_TO_END}");
}

/// Writes a line to standard error, ignoring errors.
pub fn error_line(text: Arguments<'_>) {
    let mut stderr = std::io::stderr();
    let text = format!("{text}\n");
    let text = if stderr.is_terminal() { escape_controls(text.as_bytes(), &LAYOUT) } else { text };
    let _ = stderr.write_all(text.as_bytes());
}

/// Warns on standard error about input that is accepted, but probably not read as it was meant.
pub fn warning(text: &str) {
    error_line(format_args!("Warning: {text}."));
}
