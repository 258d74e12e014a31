//! Real etcd members, and the two etcdctls to compare.
//!
//! A member is a process with free loopback ports and its own data directory. Dropping it removes both. The binaries
//! are in `QUORATE_ETCD_37_BIN`.


use ports::Ports;
use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

/// The number of health checks before a start fails, and the polling interval.
const READY_TRIES_MAX: usize = 1200;
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How long a line of output may take.
const LINE_TIMEOUT: Duration = Duration::from_secs(60);

/// The timeout for a command to exit, and of [`poll`].
const EXIT_TIMEOUT: Duration = Duration::from_secs(120);

/// A binary of the real etcd.
pub fn real(name: &str) -> PathBuf {
    let Some(directory) = std::env::var_os("QUORATE_ETCD_37_BIN") else {
        panic!("set QUORATE_ETCD_37_BIN to the directory that holds etcd and etcdctl 3.7");
    };
    PathBuf::from(directory).join(name)
}

/// Reserves unused ports, so that no other test can use them.
pub fn free_ports<const N: usize>() -> [u16; N] {
    let block = Ports::reserve();
    let ports = std::array::from_fn(|number| block.port(number as u16));
    // The ports stay reserved until this process exits.
    std::mem::forget(block);
    ports
}

/// Repeats `attempt` until its result is accepted. Panics with the last result after a timeout.
#[track_caller]
pub fn poll<T: std::fmt::Debug>(mut attempt: impl FnMut() -> T, accept: impl Fn(&T) -> bool) -> T {
    let deadline = Instant::now() + EXIT_TIMEOUT;
    loop {
        let result = attempt();
        if accept(&result) {
            return result;
        }
        assert!(
            Instant::now() < deadline,
            "timed out after {EXIT_TIMEOUT:?} waiting for another result than {result:?}"
        );
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Runs a read-only command with our etcdctl and with the real one, on the same state of the member.
///
/// Database size, storage version and raft index change in the background after a start. Ours therefore runs between
/// two runs of the real one, until those two agree.
pub fn on_same_state(run: impl Fn(PathBuf) -> Outcome) -> [Outcome; 2] {
    let all = || [real("etcdctl"), ours(), real("etcdctl")].map(&run);
    let [_, ours, theirs] = poll(all, |[before, _, after]| before == after);
    [ours, theirs]
}

/// A running member.
pub struct Member {
    child: Child,
    directory: PathBuf,
    pub endpoint: String,
}

impl Member {
    /// Starts a member without waiting for it. `advertised` are its advertised client and peer ports. They determine its
    /// ids and need not be the ports it listens on.
    pub fn start(name: &str, client: u16, peer: u16, advertised: (u16, u16), cluster: &str) -> Self {
        let url = |port: u16| format!("http://127.0.0.1:{port}");
        let mut etcd = Command::new(real("etcd"));
        etcd.args(["--name", name, "--initial-cluster", cluster])
            .args(["--listen-client-urls", &url(client)])
            .args(["--advertise-client-urls", &url(advertised.0)])
            .args(["--listen-peer-urls", &url(peer)])
            .args(["--initial-advertise-peer-urls", &url(advertised.1)]);
        Self::spawn(etcd, client)
    }

    /// Spawns etcd with a new data directory.
    fn spawn(mut etcd: Command, client: u16) -> Self {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let count = COUNT.fetch_add(1, Ordering::Relaxed);
        let unique = format!("quorate-etcdctl-{}-{count}", std::process::id());
        let directory = std::env::temp_dir().join(unique);
        // On a busy disk, an fsync can exceed the command timeout.
        etcd.arg("--data-dir").arg(&directory).args(["--log-level", "error", "--unsafe-no-fsync", "--bcrypt-cost=4"]);
        let child = etcd.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("etcd starts");
        Self { child, directory, endpoint: format!("127.0.0.1:{client}") }
    }

    /// Starts a single member that also serves TLS, on the returned port and on the socket `localhost:1` in
    /// `directory`. File names are relative to `directory`; `more` are additional flags.
    pub fn secure(directory: &Path, certificate: &str, key: &str, more: &[&str]) -> (Self, u16) {
        let [client, secure, peer] = free_ports();
        let peer = format!("http://127.0.0.1:{peer}");
        let listens = format!("http://127.0.0.1:{client},https://127.0.0.1:{secure},unixs://localhost:1");
        let mut etcd = Command::new(real("etcd"));
        etcd.current_dir(directory)
            .args(["--name", "m1", "--initial-cluster", &format!("m1={peer}")])
            .args(["--listen-client-urls", &listens])
            .args(["--advertise-client-urls", &format!("https://127.0.0.1:{secure}")])
            .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer])
            .args(["--cert-file", certificate, "--key-file", key])
            .args(more);
        let mut member = Self::spawn(etcd, client);
        member.wait();
        (member, secure)
    }

    /// Starts a member with the settings that etcdctl printed, such as `ETCD_NAME="m4"`.
    pub fn join(client: u16, peer: u16, settings: &[String]) -> Self {
        let mut etcd = Command::new(real("etcd"));
        let client_url = format!("http://127.0.0.1:{client}");
        etcd.args(["--listen-client-urls", &client_url, "--advertise-client-urls", &client_url])
            .args(["--listen-peer-urls", &format!("http://127.0.0.1:{peer}")])
            .envs(
                settings
                    .iter()
                    .filter_map(|line| line.split_once('='))
                    .map(|(name, value)| (name, value.trim_matches('"'))),
            );
        Self::spawn(etcd, client)
    }

    /// Starts a single-member cluster.
    pub fn single(advertised: (u16, u16)) -> Self {
        let [client, peer] = free_ports();
        let cluster = format!("m1=http://127.0.0.1:{}", advertised.1);
        let mut member = Self::start("m1", client, peer, advertised, &cluster);
        member.wait();
        member
    }

    /// Its data directory.
    #[allow(dead_code, reason = "only tests of etcdutl look at files")]
    pub fn data(&self) -> &Path {
        &self.directory
    }

    /// Waits until the member is healthy.
    pub fn wait(&mut self) {
        for _ in 0..READY_TRIES_MAX {
            if let Some(status) = self.child.try_wait().expect("etcd is our child") {
                panic!("etcd exited early: {status}");
            }
            if self.is_healthy() {
                return;
            }
            // There is no notification when another process starts listening.
            std::thread::sleep(POLL_INTERVAL);
        }
        panic!("etcd at {} did not become healthy", self.endpoint);
    }

    fn is_healthy(&self) -> bool {
        self.page("/health").is_some_and(|page| page.contains("\"health\":\"true\""))
    }

    /// Waits until the HTTP page at `path` contains this text.
    pub fn wait_for_page(&self, path: &str, text: &str) {
        poll(|| self.page(path), |page| page.as_ref().is_some_and(|page| page.contains(text)));
    }

    fn page(&self, path: &str) -> Option<String> {
        let mut stream = TcpStream::connect(&self.endpoint).ok()?;
        stream.set_read_timeout(Some(Duration::from_secs(2))).expect("timeouts work");
        stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).ok()?;
        std::io::read_to_string(stream).ok()
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
        drop(std::fs::remove_dir_all(&self.directory));
    }
}

/// The output and exit code of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    pub stdout: Vec<u8>,
    /// Without log lines.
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

/// Our etcdctl.
pub fn ours() -> PathBuf {
    PathBuf::from(env!("CARGO_BIN_EXE_etcdctl"))
}

fn command(binary: &PathBuf, endpoint: &str, arguments: &[&str]) -> Command {
    let mut command = Command::new(binary);
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("ETCDCTL_") {
            command.env_remove(name);
        }
    }
    command
        .args(arguments)
        .env("ETCDCTL_ENDPOINTS", endpoint)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    command
}

/// Runs an etcdctl until it exits.
pub fn run(binary: &PathBuf, endpoint: &str, arguments: &[&str], input: &str) -> Outcome {
    run_with(binary, endpoint, arguments, input, &[])
}

/// Like [`run`], with additional environment variables. An empty endpoint is not set.
pub fn run_with(
    binary: &PathBuf,
    endpoint: &str,
    arguments: &[&str],
    input: &str,
    environment: &[(&str, &str)],
) -> Outcome {
    let mut command = command(binary, endpoint, arguments);
    if endpoint.is_empty() {
        command.env_remove("ETCDCTL_ENDPOINTS");
    }
    command.envs(environment.iter().copied());
    let mut child = command.spawn().expect("etcdctl starts");
    let mut stdin = child.stdin.take().expect("a pipe");
    let [stdout, stderr] = [read_all(child.stdout.take()), read_all(child.stderr.take())];
    // The write fails if the command exits without reading its input.
    drop(stdin.write_all(input.as_bytes()));
    drop(stdin);
    let title = arguments.join(" ");
    let stdout = receive_or_kill(&stdout, &title, &mut child);
    let stderr = receive_or_kill(&stderr, &title, &mut child);
    Outcome { stdout, stderr: without_log(&stderr), exit: exit(&mut child) }
}

/// Reads a pipe to EOF on a thread.
fn read_all(pipe: Option<impl Read + Send + 'static>) -> Receiver<Vec<u8>> {
    let mut pipe = pipe.expect("a pipe");
    let (sender, receiver) = mpsc::channel();
    // The thread exits with the child.
    std::thread::spawn(move || {
        let mut bytes = Vec::new();
        drop(pipe.read_to_end(&mut bytes));
        drop(sender.send(bytes));
    });
    receiver
}

/// Receives a command's output. Kills the command and panics on a timeout.
fn receive_or_kill<T>(receiver: &Receiver<T>, title: &str, child: &mut Child) -> T {
    receiver.recv_timeout(EXIT_TIMEOUT).unwrap_or_else(|_| {
        drop(child.kill());
        drop(child.wait());
        panic!("etcdctl {title} has not exited after {EXIT_TIMEOUT:?}");
    })
}

/// The exit code of a command that has closed its output. If it is still running, it is killed and has no code.
fn exit(child: &mut Child) -> Option<i32> {
    drop(child.kill());
    child.wait().expect("an exit status").code()
}

/// Standard error without the log lines, and without the errors of `stty`, which etcd's etcdctl runs even on a pipe.
fn without_log(stderr: &[u8]) -> String {
    let text = String::from_utf8_lossy(stderr);
    let is_noise = |line: &str| line.starts_with("{\"level\"") || line.contains("stty: ");
    let output: Vec<&str> = text.lines().filter(|line| !is_noise(line)).collect();
    output.join("\n")
}

/// Runs an etcdctl and returns its log lines.
pub fn logged(binary: &PathBuf, endpoint: &str, arguments: &[&str]) -> Vec<String> {
    let mut child = command(binary, endpoint, arguments).stdin(Stdio::null()).spawn().expect("etcdctl starts");
    let output = receive_or_kill(&read_all(child.stderr.take()), &arguments.join(" "), &mut child);
    exit(&mut child);
    let lines = String::from_utf8_lossy(&output);
    lines.lines().filter(|line| line.starts_with("{\"level\"")).map(str::to_owned).collect()
}

/// Reads the lines of a pipe on a thread.
fn lines(pipe: Option<impl Read + Send + 'static>) -> Receiver<String> {
    let pipe = BufReader::new(pipe.expect("a pipe"));
    let (sender, receiver) = mpsc::channel();
    // The thread exits with the child.
    std::thread::spawn(move || pipe.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
    receiver
}

/// Runs an etcdctl until it has printed `count` lines, then kills it.
pub fn run_until(binary: &PathBuf, endpoint: &str, arguments: &[&str], input: &str, count: usize) -> String {
    let mut child = command(binary, endpoint, arguments).stderr(Stdio::null()).spawn().expect("etcdctl starts");
    let mut stdin = child.stdin.take().expect("a pipe");
    stdin.write_all(input.as_bytes()).expect("the write succeeds");
    let read = lines(child.stdout.take());
    let next = |_| read.recv_timeout(LINE_TIMEOUT).ok();
    let text: Vec<String> = (0..count).map_while(next).collect();
    drop(child.kill());
    drop(child.wait());
    drop(stdin);
    text.join("\n")
}

/// An etcdctl that runs in the background.
pub struct Running {
    title: String,
    child: Child,
    written: Receiver<String>,
    errors: Receiver<Vec<u8>>,
    /// Lines read so far.
    seen: Vec<String>,
}

impl Running {
    pub fn start(binary: &PathBuf, endpoint: &str, line: &str) -> Running {
        let arguments: Vec<&str> = line.split(' ').collect();
        let mut child = command(binary, endpoint, &arguments).stdin(Stdio::null()).spawn().expect("etcdctl starts");
        let (written, errors) = (lines(child.stdout.take()), read_all(child.stderr.take()));
        Running { title: line.to_owned(), child, written, errors, seen: Vec::new() }
    }

    /// Waits for the next line of output.
    pub fn line(&mut self) -> String {
        let line = self.written.recv_timeout(LINE_TIMEOUT);
        let line = line.unwrap_or_else(|why| panic!("no further line from etcdctl {}: {why}", self.title));
        self.seen.push(line.clone());
        line
    }

    /// Waits for a line that contains this text.
    pub fn line_with(&mut self, text: &str) -> String {
        loop {
            let line = self.line();
            if line.contains(text) {
                return line;
            }
        }
    }

    /// The process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Sends SIGINT.
    pub fn interrupt(&mut self) {
        let pid = self.child.id().to_string();
        assert!(Command::new("kill").args(["-INT", &pid]).status().expect("kill runs").success());
    }

    /// Sends SIGINT and waits for the exit.
    pub fn stop(mut self) -> Outcome {
        self.interrupt();
        self.end()
    }

    /// Waits for the exit, and returns all output.
    pub fn end(mut self) -> Outcome {
        let stderr = receive_or_kill(&self.errors, &self.title, &mut self.child);
        let seen = loop {
            match self.written.recv_timeout(EXIT_TIMEOUT) {
                Ok(line) => self.seen.push(line),
                Err(RecvTimeoutError::Disconnected) => break self.seen.join("\n"),
                Err(RecvTimeoutError::Timeout) => panic!("etcdctl {} keeps its output open", self.title),
            }
        };
        Outcome { stdout: seen.into_bytes(), stderr: without_log(&stderr), exit: exit(&mut self.child) }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // The process may already have exited.
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

/// Waits until exactly `count` keys have the prefix, and returns them. Reads once, then watches.
pub fn until_keys(endpoint: &str, prefix: &str, count: usize) -> BTreeSet<String> {
    let found = run(&ours(), endpoint, &["get", prefix, "--prefix", "-w", "fields"], "").text();
    let field = |name: &str| {
        let name = format!("\"{name}\" : ");
        found.lines().filter_map(move |line| line.strip_prefix(&name).map(|value| value.trim_matches('"').to_owned()))
    };
    let mut keys: BTreeSet<String> = field("Key").collect();
    let revision: i64 = field("Revision").next().and_then(|text| text.parse().ok()).expect("a header has a revision");
    let mut watching = Running::start(&ours(), endpoint, &format!("watch {prefix} --prefix --rev {}", revision + 1));
    while keys.len() != count {
        // Each event has a type, a key and a value.
        let [kind, key, _] = [watching.line(), watching.line(), watching.line()];
        match kind.as_str() {
            "PUT" => drop(keys.insert(key)),
            "DELETE" => assert!(keys.remove(&key), "a deleted key existed"),
            other => panic!("unknown event type {other}"),
        }
    }
    keys
}
