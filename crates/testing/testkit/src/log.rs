//! The log files of processes. A missing file counts as empty.
//!
//! A separate thread writes the log of a member. A line can therefore appear after the response to its request, and
//! SIGKILL can lose it. No assertion may depend on "the log so far": a test waits for a line with [`Log`], or gets
//! all lines from [`Stopped`].

use crate::process::{CUT, Process};
use crate::wait::{POLL, TIMEOUT};
use std::fmt;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::{Duration, Instant};

/// Lines of a log that are shown when a wait times out.
const TIMEOUT_LINES: usize = 20;

/// The log of a process that may be running. It displays as its path.
///
/// A wait passes each complete line to its predicate once, in order, and panics after [`TIMEOUT`].
#[derive(Clone, Debug)]
pub struct Log {
    path: PathBuf,
    /// Waits skip the lines that begin before this offset.
    start: usize,
    timeout: Duration,
}

/// A process that has exited by itself, or after a request to stop.
#[derive(Debug)]
pub struct Stopped {
    /// How it has exited.
    pub status: ExitStatus,
    /// Its stdout and stderr, across restarts. An earlier run that was killed may lack its last lines.
    pub log: String,
    /// The part of the log since the last start.
    pub last_run: String,
}

impl Stopped {
    /// The last `count` lines of the log.
    pub fn tail(&self, count: usize) -> String {
        last_lines(&self.log, count)
    }
}

impl Log {
    /// The log in this file.
    pub fn new(path: impl Into<PathBuf>) -> Log {
        Log { path: path.into(), start: 0, timeout: TIMEOUT }
    }

    /// The same log, whose waits skip the lines that the file has now.
    pub fn rest(&self) -> Log {
        Log { start: self.path.metadata().map_or(0, |file| file.len() as usize), ..self.clone() }
    }

    /// The same log, with another timeout for its waits.
    pub fn with_timeout(&self, timeout: Duration) -> Log {
        Log { timeout, ..self.clone() }
    }

    /// Waits for the first line that contains `text`, and returns it.
    pub async fn line(&self, text: &str) -> String {
        self.line_where(text, |line| line.contains(text)).await
    }

    /// Waits for the first line that `accept` accepts, and returns it.
    pub async fn line_where(&self, what: &str, accept: impl FnMut(&str) -> bool) -> String {
        last_lines(&self.through(what, accept).await, 1)
    }

    /// Waits for the first `count` lines that contain `text`, and returns them. More may follow.
    pub async fn lines(&self, text: &str, count: usize) -> Vec<String> {
        let mut found = Vec::new();
        if count > 0 {
            self.through(&format!("{text} ({count} times)"), |line| {
                found.extend(line.contains(text).then(|| line.to_owned()));
                found.len() == count
            })
            .await;
        }
        found
    }

    /// Waits for the first line that `accept` accepts. Returns the file from its beginning to the end of that line.
    pub async fn through(&self, what: &str, mut accept: impl FnMut(&str) -> bool) -> String {
        let mut search = Search::new(self, what);
        loop {
            if let Some(text) = search.advance(&mut accept) {
                return text;
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Runs `step` at least once, and repeats it until `accept` accepts a line.
    pub async fn repeat_until(&self, what: &str, mut accept: impl FnMut(&str) -> bool, mut step: impl AsyncFnMut()) {
        let mut search = Search::new(self, what);
        loop {
            step().await;
            if search.advance(&mut accept).is_some() {
                return;
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Blocks until a line contains `text`, for tests without a runtime.
    pub fn block_until(&self, text: &str) {
        let mut search = Search::new(self, text);
        while search.advance(&mut |line| line.contains(text)).is_none() {
            std::thread::sleep(POLL);
        }
    }

    /// Like [`Process::spawn_logged`], with this log.
    ///
    /// # Errors
    /// If the log cannot be opened, or the program cannot be started.
    pub fn spawn(&self, command: &mut Command) -> io::Result<Process> {
        Process::spawn_logged(command, &self.path)
    }

    /// Blocks until the process that writes this log exits. Its last run begins where the waits begin.
    pub fn wait_for_exit(&self, process: &mut Process) -> Stopped {
        let status = process.on_exit().recv_timeout(self.timeout).ok().and_then(|()| process.exit_status());
        let status = status.unwrap_or_else(|| self.time_out("the exit"));

        let bytes = self.read();
        Stopped { status, log: lossy(&bytes), last_run: lossy(&bytes[self.start..]) }
    }

    /// The last `count` lines so far, for the message of a failure.
    pub fn tail(&self, count: usize) -> impl fmt::Display + use<> {
        last_lines(&lossy(&self.read()), count)
    }

    /// The lines so far that report a panic of a Rust program.
    pub fn panics(&self) -> Vec<String> {
        lossy(&self.read()).lines().filter(|line| line.contains("panicked at")).map(str::to_owned).collect()
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    fn read(&self) -> Vec<u8> {
        std::fs::read(&self.path).unwrap_or_default()
    }

    fn time_out(&self, what: &str) -> ! {
        panic!("timed out after {:?} waiting for {what}; {self} ends with:\n{}", self.timeout, self.tail(TIMEOUT_LINES))
    }
}

impl fmt::Display for Log {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.path.display().fmt(out)
    }
}

/// The state of one wait.
pub(crate) struct Search<'a> {
    log: &'a Log,
    what: &'a str,
    /// The file so far.
    bytes: Vec<u8>,
    /// The end of the last line that was examined.
    offset: usize,
    deadline: Instant,
}

impl<'a> Search<'a> {
    pub(crate) fn new(log: &'a Log, what: &'a str) -> Search<'a> {
        Search { log, what, bytes: Vec::new(), offset: 0, deadline: Instant::now() + log.timeout }
    }

    /// Examines the new lines. Returns the file up to the end of an accepted one, or panics after the deadline.
    pub(crate) fn advance(&mut self, accept: &mut dyn FnMut(&str) -> bool) -> Option<String> {
        if let Ok(mut file) = File::open(&self.log.path) {
            file.seek(SeekFrom::Start(self.bytes.len() as u64)).expect("a log is a regular file");
            file.read_to_end(&mut self.bytes).expect("the log can be read");
        }

        let bytes = &self.bytes;
        for line in bytes[self.offset..].split_inclusive(|byte| *byte == b'\n').filter(|line| line.ends_with(b"\n")) {
            let is_skipped = self.offset < self.log.start;
            self.offset += line.len();
            if !is_skipped && complete_lines(&lossy(line)).any(&mut *accept) {
                return Some(lossy(&bytes[..self.offset]));
            }
        }

        if Instant::now() >= self.deadline {
            self.log.time_out(&format!("the line {:?}", self.what));
        }
        None
    }
}

/// The lines of a log, without those that the end of a process cut off.
pub fn complete_lines(text: &str) -> impl Iterator<Item = &str> {
    text.split_inclusive('\n').filter(|line| !line.ends_with(CUT)).filter_map(|line| line.strip_suffix('\n'))
}

fn last_lines(text: &str, count: usize) -> String {
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(count)..].join("\n")
}

fn lossy(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
