//! A reader of a member's stdout and stderr that can stop reading.

use crate::member::Member;
use rustix::process::Signal;
use std::fs::{self, File};
use std::io::{self, PipeWriter};
use std::os::fd::AsRawFd;
use std::process::Command;
use testkit::{Process, command};

/// Copies a pipe to the member's log file.
pub struct LogReader {
    process: Process,
    pipe: PipeWriter,
}

impl LogReader {
    /// Starts a member with the pipe as its output.
    pub fn start(member: &mut Member) -> anyhow::Result<LogReader> {
        let (reader, pipe) = io::pipe()?;
        let process = Process::spawn(Command::new("cat").stdin(reader).stdout(File::create(&member.log)?))?;
        member.start_with_output(format!("/proc/self/fd/{}", pipe.as_raw_fd()).as_ref())?;
        Ok(LogReader { process, pipe })
    }

    /// Stops reading, and fills the pipe.
    pub fn pause(&self) -> io::Result<()> {
        self.process.pause();
        command::fill_pipe(&self.pipe)
    }

    /// Reads again.
    pub fn resume(&self) {
        self.process.signal(Signal::CONT);
    }
}

/// Whether a thread of this process is blocked in a write to a pipe.
pub fn is_blocked(pid: u32) -> bool {
    let mut threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    threads.any(|thread| fs::read_to_string(thread.path().join("wchan")).is_ok_and(|name| name.contains("pipe_write")))
}
