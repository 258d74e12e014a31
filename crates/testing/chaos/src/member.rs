//! One member: its network namespace, disk, clock and process.

use crate::clock::Clock;
use crate::disk::Disk;
use crate::netns::Netns;
use anyhow::Result;
use rustix::process::Signal;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use testkit::{Log, Process};

/// Delay before a process that exited is restarted.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// One member.
pub struct Member {
    /// Its index, starting at 0.
    pub number: usize,
    /// Declared before the namespace and the disk, so that it is dropped first.
    process: Option<Process>,
    /// Its network namespace.
    pub netns: Netns,
    /// The disk with its data.
    pub disk: Disk,
    /// Its wall clock, which faults can move. The spare member has none.
    pub clock: Option<Clock>,
    /// The program, then its arguments.
    pub command: Vec<String>,
    /// Additional libraries for `LD_PRELOAD`.
    pub preload: Vec<PathBuf>,
    /// The file for its stdout and stderr.
    pub log: PathBuf,
    /// The number of active faults that keep it down.
    down: u32,
    /// The number of active faults that have stopped this process.
    frozen: u32,
    /// The number of active disk-full faults.
    full: u32,
    /// It is joining a cluster, which may fail at first.
    is_joining: bool,
    /// When its process last exited without being killed.
    exited: Option<Instant>,
    /// The start time of each process so far.
    pub starts: Vec<Instant>,
    /// Starts that were refused for a full disk or a pending join.
    pub expected_exits: u32,
}

impl Member {
    /// Creates a member without starting its process.
    pub fn new(
        number: usize,
        netns: Netns,
        disk: Disk,
        clock: Option<Clock>,
        command: Vec<String>,
        log: PathBuf,
    ) -> Member {
        Member {
            number,
            netns,
            disk,
            clock,
            command,
            preload: Vec::new(),
            log,
            process: None,
            down: 0,
            frozen: 0,
            full: 0,
            is_joining: false,
            exited: None,
            starts: Vec::new(),
            expected_exits: 0,
        }
    }

    /// Whether the process is running.
    pub fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// The id of the running process.
    pub fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(Process::pid)
    }

    /// Starts the process.
    pub fn start(&mut self) -> Result<()> {
        self.start_with_output(&self.log.clone())
    }

    /// Starts the process with this file as its stdout and stderr.
    pub fn start_with_output(&mut self, output: &Path) -> Result<()> {
        assert!(self.process.is_none(), "m{} is already running", self.number + 1);
        // `env` also execs the program, so the pid stays the same.
        let mut command = self.netns.enter("env");
        let mut variables = self.clock.as_ref().map_or_else(Vec::new, Clock::environment);
        for library in &self.preload {
            match variables.first_mut() {
                Some(first) => first.push_str(&format!(":{}", library.display())),
                None => variables.push(format!("LD_PRELOAD={}", library.display())),
            }
        }
        command.args(variables).args(&self.command);
        self.starts.push(Instant::now());
        self.process = Some(Process::spawn_logged(&mut command, output)?);
        Ok(())
    }

    /// Sends SIGKILL and waits for the exit. Returns whether a process was running.
    pub fn kill(&mut self) -> bool {
        self.frozen = 0;
        self.process.take().is_some()
    }

    /// Kills the process and keeps it down until [`Member::release`]. Returns whether it was running.
    pub fn kill_and_keep_down(&mut self) -> bool {
        self.down += 1;
        self.kill()
    }

    /// Undoes one [`Member::kill_and_keep_down`]. The last call starts the process.
    pub fn release(&mut self) -> Result<()> {
        assert!(self.down > 0, "the member is held down");
        self.down -= 1;
        if self.down == 0 && !self.is_running() { self.start() } else { Ok(()) }
    }

    /// Makes the next process join with this `--initial-cluster`. Until [`Member::end_join`] it may exit because the
    /// other members are unreachable or do not list it yet.
    pub fn begin_join(&mut self, cluster: &str) {
        self.is_joining = true;
        self.set("--initial-cluster", cluster);
        self.set("--initial-cluster-state", "existing");
    }

    /// Makes the next process run on restored data as the only member of a new cluster, with a separate log file.
    pub fn use_restored(&mut self, data_dir: &Path, log: PathBuf) {
        let cluster = format!("{}={}", self.value("--name"), self.value("--initial-advertise-peer-urls"));
        self.set("--data-dir", &data_dir.display().to_string());
        self.set("--initial-cluster", &cluster);
        self.set("--initial-cluster-state", "new");
        self.log = log;
    }

    /// The value of a flag.
    pub fn value(&self, flag: &str) -> &str {
        &self.command[self.value_index(flag)]
    }

    /// Changes the value of a flag.
    pub fn set(&mut self, flag: &str, value: &str) {
        let value_index = self.value_index(flag);
        value.clone_into(&mut self.command[value_index]);
    }

    fn value_index(&self, flag: &str) -> usize {
        self.command.iter().position(|word| word == flag).expect("it was started with this flag") + 1
    }

    /// Marks the join as finished.
    pub fn end_join(&mut self) {
        self.is_joining = false;
    }

    /// Whether no fault keeps it down, stops it or fills its disk.
    pub fn is_fault_free(&self) -> bool {
        self.down == 0 && self.frozen == 0 && self.full == 0
    }

    /// Whether a fault has stopped its process.
    pub fn is_frozen(&self) -> bool {
        self.frozen > 0
    }

    /// Sends SIGSTOP. Returns the generation of the process, if one is running.
    pub fn freeze(&mut self) -> Option<usize> {
        self.process.as_ref()?.signal(Signal::STOP);
        self.frozen += 1;
        Some(self.starts.len())
    }

    /// Sends SIGCONT, unless the stopped process has since been replaced.
    pub fn thaw(&mut self, generation: usize) {
        if self.starts.len() == generation && self.frozen > 0 {
            self.frozen -= 1;
            if self.frozen == 0
                && let Some(process) = &self.process
            {
                process.signal(Signal::CONT);
            }
        }
    }

    /// Starts a disk-full fault. A start may then be refused, but a running member must not exit.
    pub fn begin_disk_full(&mut self) {
        self.full += 1;
    }

    /// Ends a disk-full fault.
    pub fn end_disk_full(&mut self) {
        assert!(self.full > 0, "a disk-full fault is active");
        self.full -= 1;
    }

    /// If the process has exited, returns a description with the end of its log: `Ok` for an expected exit, otherwise
    /// `Err`. The member can then be restarted.
    pub fn exited(&mut self) -> Option<Result<String, String>> {
        let status = self.process.as_mut()?.exit_status()?;
        self.kill();
        self.exited = Some(Instant::now());
        let log_text = Log::new(&self.log).tail(6).to_string();
        let is_expected =
            (self.full > 0 && cannot_start_for_no_space(&log_text)) || (self.is_joining && cannot_join(&log_text));
        let why = match (is_expected, self.full) {
            (true, _) if self.is_joining => "it could not join yet",
            (true, _) => "it could not start on a full disk",
            (false, 0) => "nothing explains it",
            (false, _) => "a full disk must not stop it",
        };
        let message = format!("m{} exited with {status}, {why}; end of its log:\n{log_text}", self.number + 1);
        if !is_expected {
            return Some(Err(message));
        }
        self.expected_exits += 1;
        Some(Ok(message))
    }

    /// Starts the process unless a fault prevents it or it has only just exited.
    pub fn restart(&mut self) -> Result<()> {
        let too_soon = self.exited.is_some_and(|when| when.elapsed() < RESTART_DELAY);
        if self.is_running() || self.down > 0 || self.full > 0 || too_soon { Ok(()) } else { self.start() }
    }

    /// The size of its log.
    pub fn log_bytes(&self) -> usize {
        fs::metadata(&self.log).map_or(0, |log| log.len() as usize)
    }

    /// Whether the log after offset `bytes` reports a write failure for lack of space.
    pub fn logged_no_space_since(&self, bytes: usize) -> bool {
        let whole = fs::read(&self.log).unwrap_or_default();
        reports_no_space(&String::from_utf8_lossy(whole.get(bytes..).unwrap_or_default()))
    }
}

/// Whether the log ends with a start that was refused for lack of space: a record, then a line with the reason.
fn cannot_start_for_no_space(log_text: &str) -> bool {
    log_text.lines().nth_back(1).is_some_and(|line| line.contains("failed to start etcd") && reports_no_space(line))
}

/// Whether the last line reports a failed join: the other members are unreachable or do not list this one yet.
fn cannot_join(log_text: &str) -> bool {
    let last = log_text.lines().next_back().unwrap_or_default();
    ["could not retrieve cluster information", "error validating peerURLs"].iter().any(|message| last.contains(message))
}

/// Whether the text reports a lack of space, as the OS, the server or its command line phrases it.
fn reports_no_space(log_text: &str) -> bool {
    ["No space left on device", "no space left on device", "no storage space"]
        .iter()
        .any(|message| log_text.contains(message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_explains_only_a_refused_start() {
        let exit = |message: &str, reason: &str| format!("{message}: {reason}\netcd: {reason}\n");
        let refused = exit("failed to start etcd", "No space left on device");
        let fatal = exit("fatal error; this member is exiting", "No space left on device");
        assert!(cannot_start_for_no_space(&refused));
        assert!(!cannot_start_for_no_space(&(refused + &fatal)));
        assert!(!cannot_start_for_no_space(&exit("failed to start etcd", "segment 3 is corrupt")));
        assert!(!cannot_start_for_no_space(""));
    }
}
