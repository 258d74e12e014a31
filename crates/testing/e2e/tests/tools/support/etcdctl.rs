//! Runs our etcdctl and that of etcd 3.7. Spaces separate the arguments in a `line`.

use rustix::process::Signal;
use serde_json::Value;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::mpsc::Receiver;
use std::time::Instant;
use testkit::{Process, TIMEOUT, command, etcd_3_7, poll};

/// Our etcdctl.
pub fn ours() -> PathBuf {
    testkit::ours("etcdctl")
}

/// The etcdctl of etcd 3.7.
pub fn theirs() -> PathBuf {
    etcd_3_7("etcdctl")
}

/// The output and exit code of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    pub stdout: Vec<u8>,
    /// Without log lines, and without the warnings that etcd lacks.
    pub stderr: String,
    pub exit: Option<i32>,
}

impl Outcome {
    /// Standard output as text.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.stdout).into_owned()
    }

    /// Transforms standard output, to mask parts that vary.
    pub fn map(mut self, change: impl Fn(String) -> String) -> Self {
        self.stdout = change(self.text()).into_bytes();
        self
    }
}

impl From<Output> for Outcome {
    fn from(Output { status, stdout, stderr }: Output) -> Outcome {
        let stderr = String::from_utf8_lossy(&stderr);
        let is_own_warning = |line: &str| line.starts_with("Warning: ") && !line.starts_with("Warning: Keys between");
        // etcd's etcdctl runs `stty` even on a pipe.
        let is_compared = |line: &&str| !is_log(line) && !is_own_warning(line) && !line.contains("stty: ");
        let lines: Vec<&str> = stderr.lines().filter(is_compared).collect();
        Outcome { stdout, stderr: lines.join("\n"), exit: status.code() }
    }
}

fn is_log(line: &str) -> bool {
    line.starts_with("{\"level\"")
}

/// The log lines of a command.
pub fn log_of(output: &Output) -> Vec<Value> {
    let parse = |line| serde_json::from_str(line).expect("a line of JSON");
    String::from_utf8_lossy(&output.stderr).lines().filter(|line| is_log(line)).map(parse).collect()
}

/// Timeouts that the arguments do not set are long enough for a busy machine.
fn etcdctl(program: &Path, endpoint: &str, arguments: &[&str]) -> Command {
    let mut etcdctl = command::new(program);
    etcdctl.args(arguments).env("ETCDCTL_ENDPOINTS", endpoint);
    for (flag, name) in [("--command-timeout", "ETCDCTL_COMMAND_TIMEOUT"), ("--dial-timeout", "ETCDCTL_DIAL_TIMEOUT")] {
        if !arguments.iter().any(|argument| argument.starts_with(flag)) {
            etcdctl.env(name, "30s");
        }
    }
    etcdctl
}

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// Runs an etcdctl until it exits, and keeps its log.
#[track_caller]
pub fn output(program: &Path, endpoint: &str, line: &str) -> Output {
    command::run(&mut etcdctl(program, endpoint, &words(line)), b"")
}

/// Runs an etcdctl until it exits.
#[track_caller]
pub fn run(program: &Path, endpoint: &str, line: &str) -> Outcome {
    output(program, endpoint, line).into()
}

/// Like [`run`], with input and additional environment variables.
#[track_caller]
pub fn run_with(
    program: &Path,
    endpoint: &str,
    arguments: &[&str],
    input: &str,
    variables: &[(&str, &str)],
) -> Outcome {
    command::run(etcdctl(program, endpoint, arguments).envs(variables.iter().copied()), input.as_bytes()).into()
}

/// Runs our etcdctl, which must succeed. Returns its stdout.
#[track_caller]
pub fn succeed(endpoint: &str, line: &str) -> String {
    command::succeed(&mut etcdctl(&ours(), endpoint, &words(line)), b"")
}

/// Runs our etcdctl, and then etcd's.
#[track_caller]
pub fn both(endpoint: &str, line: &str) -> [Outcome; 2] {
    [run(&ours(), endpoint, line), run(&theirs(), endpoint, line)]
}

/// Runs a read-only command with our etcdctl and with etcd's, on the same state of the member.
///
/// Database size, storage version and raft index change in the background after a start. Ours therefore runs between
/// two runs of etcd's, until those two agree.
pub fn on_same_state(run: impl Fn(PathBuf) -> Outcome) -> [Outcome; 2] {
    let all = || [theirs(), ours(), theirs()].map(&run);
    let [_, ours, theirs] = poll(all, |[before, _, after]| before == after);
    [ours, theirs]
}

/// Runs an etcdctl until it has printed `count` lines, then kills it. Its input stays open.
#[track_caller]
pub fn run_until(program: &Path, endpoint: &str, line: &str, input: &str, count: usize) -> String {
    let mut running = Running::start(program, endpoint, line);
    running.process.child.stdin.as_mut().expect("a pipe").write_all(input.as_bytes()).expect("the write succeeds");
    (0..count).map(|_| running.line()).collect::<Vec<_>>().join("\n")
}

/// Waits until exactly `count` keys have the prefix, and returns them.
#[track_caller]
pub fn until_keys(endpoint: &str, prefix: &str, count: usize) -> Vec<String> {
    let keys = || -> Vec<String> {
        succeed(endpoint, &format!("get {prefix} --prefix --keys-only")).split_whitespace().map(str::to_owned).collect()
    };
    poll(keys, |keys| keys.len() == count)
}

/// An etcdctl that runs in the background. Dropping it kills the process.
pub struct Running {
    title: String,
    process: Process,
    lines: Receiver<String>,
    stderr: Receiver<Vec<u8>>,
    /// Lines read so far.
    seen: Vec<String>,
}

impl Running {
    pub fn start(program: &Path, endpoint: &str, line: &str) -> Running {
        Running::of(&mut etcdctl(program, endpoint, &words(line)))
    }

    /// Starts any command.
    pub fn of(etcdctl: &mut Command) -> Running {
        etcdctl.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut process = Process::spawn(etcdctl).expect("etcdctl starts");
        let lines = command::read_lines(process.child.stdout.take());
        let stderr = command::read_all(process.child.stderr.take());
        Running { title: format!("{etcdctl:?}"), process, lines, stderr, seen: Vec::new() }
    }

    /// Waits for the next line of output.
    pub fn line(&mut self) -> String {
        let line = self.lines.recv_timeout(TIMEOUT).unwrap_or_else(|why| {
            let stderr = self.stderr.try_recv().unwrap_or_default();
            panic!("no line from {} after {:?}: {why}\n{}", self.title, self.seen, String::from_utf8_lossy(&stderr))
        });
        self.seen.push(line.clone());
        line
    }

    /// Waits for a line that contains this text.
    pub fn line_with(&mut self, text: &str) -> String {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let line = self.line();
            if line.contains(text) {
                return line;
            }
            assert!(Instant::now() < deadline, "no {text:?} from {}: {:?}", self.title, self.seen);
        }
    }

    /// The process id.
    pub fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// Sends SIGINT.
    pub fn interrupt(&self) {
        self.process.signal(Signal::INT);
    }

    /// Sends SIGINT and waits for the exit.
    pub fn stop(self) -> Outcome {
        self.interrupt();
        self.end()
    }

    /// Waits for the exit, and returns all output.
    pub fn end(mut self) -> Outcome {
        let status = self.process.wait();
        let stderr = self.stderr.recv_timeout(TIMEOUT).expect("standard error is closed");
        self.seen.extend(std::iter::from_fn(|| self.lines.recv_timeout(TIMEOUT).ok()));
        let Some(status) = status else { panic!("{} has not exited after {TIMEOUT:?}: {:?}", self.title, self.seen) };
        Output { status, stdout: self.seen.join("\n").into_bytes(), stderr }.into()
    }
}
