//! All output of the programs. The lints `print_stdout` and `print_stderr` forbid printing elsewhere.
//!
//! If the reader closes standard output, as `head` does, the command exits silently with the code that a shell reports
//! for SIGPIPE, like etcd's etcdctl. Any other write error, such as a full disk, fails the command; etcd's etcdctl
//! exits with 0 and loses the output. Write errors on standard error are ignored.
//!
//! Keys, values, names and errors are untrusted text. On a terminal, their control characters are shown as escapes,
//! so that the terminal does not interpret them. Pipes and files receive the bytes unchanged.
//!
//! Scripts also run on terminals, where both streams are one. A format for programs therefore gets no decoration.

use std::fmt::Arguments;
use std::io::{IsTerminal, Write};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, MutexGuard};
use syntax::go::quote::escape_controls;

use crate::fail::{Exit, Failure, Result};
use crate::wrap::wrap;

/// The control characters that lay out text.
const LAYOUT: [char; 2] = ['\n', '\t'];

const ERASE_LINE: &str = "\r\x1b[K";

/// Whether a progress line is on the terminal.
static HAS_PROGRESS: Mutex<bool> = Mutex::new(false);

/// Whether the output has a format for programs.
static IS_FOR_PROGRAM: AtomicBool = AtomicBool::new(false);

/// Records that the output has a format for programs.
pub(crate) fn disable_decoration() {
    IS_FOR_PROGRAM.store(true, Ordering::Relaxed);
}

fn is_for_program() -> bool {
    IS_FOR_PROGRAM.load(Ordering::Relaxed)
}

/// Whether standard error gets a progress line, and sentences in place of JSON.
pub(crate) fn is_decorated() -> bool {
    std::io::stderr().is_terminal() && !is_for_program()
}

/// The number of columns, if the stream is a terminal that knows it.
pub fn width(stream: impl AsFd) -> Option<usize> {
    Some(usize::from(rustix::termios::tcgetwinsize(stream).ok()?.ws_col)).filter(|columns| *columns > 0)
}

/// Erases the progress line. No other appears while the guard exists.
pub(crate) fn erase_progress() -> MutexGuard<'static, bool> {
    let mut has_progress = HAS_PROGRESS.lock();
    if std::mem::take(&mut *has_progress) {
        let _ = std::io::stderr().write_all(ERASE_LINE.as_bytes());
    }
    has_progress
}

/// Whether standard output is a terminal.
pub fn is_terminal() -> bool {
    std::io::stdout().is_terminal()
}

/// Writes to standard output and flushes it.
pub fn write(bytes: &[u8]) -> Result<()> {
    // The escape of DEL is not valid JSON. Terminals ignore that character.
    let kept: &[char] = if is_for_program() { &['\n', '\t', '\x7f'] } else { &LAYOUT };
    if is_terminal() { unescaped(escape_controls(bytes, kept).as_bytes()) } else { unescaped(bytes) }
}

fn unescaped(bytes: &[u8]) -> Result<()> {
    let _no_progress = erase_progress();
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

/// Writes sentences and a line end to standard output. On a terminal, they wrap between words.
pub fn prose(text: &str) -> Result<()> {
    line(&fitted(text, std::io::stdout()))
}

/// The text as it fits a stream. Scripts get each line whole.
pub fn fitted(text: &str, stream: impl AsFd) -> String {
    width(stream).filter(|_| !is_for_program()).map_or_else(|| text.to_owned(), |columns| wrap(text, columns))
}

/// Replaces the progress line on standard error, which must be a terminal. Other output erases it.
pub(crate) fn show_progress(text: &str) {
    // A line that wraps cannot be overwritten.
    let columns = width(std::io::stderr()).map_or(usize::MAX, |columns| columns - 1);
    let text: String = escape_controls(text.as_bytes(), &[]).chars().take(columns).collect();
    let mut has_progress = HAS_PROGRESS.lock();
    *has_progress = true;
    let _ = std::io::stderr().write_all(format!("{ERASE_LINE}{text}").as_bytes());
}

/// Writes a line to standard error, ignoring errors.
pub fn error_line(text: Arguments<'_>) {
    let _no_progress = erase_progress();
    let mut stderr = std::io::stderr();
    let text = format!("{text}\n");
    let text = if stderr.is_terminal() { escape_controls(text.as_bytes(), &LAYOUT) } else { text };
    let _ = stderr.write_all(text.as_bytes());
}

/// Warns on standard error about input that is accepted, but probably not read as it was meant.
pub fn warning(text: &str) {
    error_line(format_args!("{}", fitted(&format!("Warning: {text}."), std::io::stderr())));
}
