//! A child process that does not outlive its owner.

use crate::wait::TIMEOUT;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::time::Duration;

/// Ends a line that the previous process left incomplete. SIGKILL can interrupt even a single write.
pub(crate) const CUT: &str = " [cut off]\n";

/// Opens the log for a new process, whose output then begins on a new line.
pub(crate) fn open_log(log: &Path) -> io::Result<File> {
    let mut file = File::options().create(true).append(true).open(log)?;
    if let Some(offset) = file.metadata()?.len().checked_sub(1) {
        let mut last = [0];
        File::open(log)?.read_exact_at(&mut last, offset)?;
        if last != *b"\n" {
            file.write_all(CUT.as_bytes())?;
        }
    }
    Ok(file)
}

/// A running process. Dropping it sends SIGKILL and waits for the exit.
#[derive(Debug)]
pub struct Process {
    /// The handle, for its pipes.
    pub child: Child,
}

impl Process {
    /// Starts a command.
    ///
    /// # Errors
    /// If the program cannot be started. The error names it.
    pub fn spawn(command: &mut Command) -> io::Result<Process> {
        let child = command.spawn().map_err(|error| {
            io::Error::new(error.kind(), format!("cannot start {}: {error}", command.get_program().display()))
        })?;
        Ok(Process { child })
    }

    /// Starts a command without input, and appends its stdout and stderr to `log`.
    ///
    /// # Errors
    /// If the log cannot be opened, or the program cannot be started.
    pub fn spawn_logged(command: &mut Command, log: &Path) -> io::Result<Process> {
        Process::spawn_into(command, open_log(log)?)
    }

    /// Like [`Process::spawn_logged`], with a log that is already open.
    pub(crate) fn spawn_into(command: &mut Command, log: File) -> io::Result<Process> {
        Process::spawn(command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log))
    }

    /// The process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// The exit status, or `None` while the process runs.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("a child can be waited for")
    }

    /// Sends a signal without waiting for the process.
    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).expect("a child can be signalled");
    }

    /// Sends SIGSTOP and waits until it has taken effect.
    pub fn pause(&self) {
        self.signal(Signal::STOP);
        let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        let pid = Pid::from_child(&self.child);
        rustix::io::retry_on_intr(|| waitid(WaitId::Pid(pid), options)).expect("a child can be waited for");
    }

    /// Waits for the exit. After [`TIMEOUT`], kills the process and returns `None`.
    pub fn wait(self) -> Option<ExitStatus> {
        self.wait_for(TIMEOUT)
    }

    /// Like [`Process::wait`], with a custom timeout.
    pub fn wait_for(mut self, timeout: Duration) -> Option<ExitStatus> {
        self.on_exit().recv_timeout(timeout).ok()?;
        self.exit_status()
    }

    /// A channel that receives a message once the process has exited. Another thread can kill it meanwhile.
    pub fn on_exit(&mut self) -> mpsc::Receiver<()> {
        let (sender, exited) = mpsc::channel();
        if self.exit_status().is_some() {
            sender.send(()).expect("the receiver exists");
            return exited;
        }
        let pid = Pid::from_child(&self.child);
        // The thread ends when the child exits. It does not reap the child, whose id therefore stays reserved.
        std::thread::spawn(move || {
            let options = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
            // An error means that the child was reaped, so it has exited too.
            let _ = rustix::io::retry_on_intr(|| waitid(WaitId::Pid(pid), options));
            sender.send(())
        });
        exited
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The process may already have exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
