//! The launcher: one member of Quorate or etcd, with its flags and its process.

use crate::log::{Log, Stopped};
use crate::ports::Ports;
use crate::process::{Process, open_log};
use crate::slow_disk::SlowDisk;
use crate::wait::TIMEOUT;
use crate::{command, durable};
use proto::etcdserverpb::StatusResponse;
use quorate_client::{Client, Config, Tls};
use rustix::process::Signal;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::Duration;
use tls::Pair;

/// Lines of the log in [`Member::describe_exit`].
const EXIT_LINES: usize = 10;

/// One member. Dropping it kills its process.
pub struct Member {
    /// Its `--name`.
    pub name: String,
    /// The program that [`Member::start`] runs.
    pub program: PathBuf,
    /// The command line, without the program. Of two equal flags, the later one applies.
    pub arguments: Vec<String>,
    /// Additional environment variables.
    pub environment: Vec<(String, String)>,
    /// The working directory, if it is not that of the test.
    pub working_directory: Option<PathBuf>,
    /// Its data directory.
    pub data: PathBuf,
    /// Its stdout and stderr, across restarts.
    pub log: Log,
    /// The port for clients, on 127.0.0.1.
    pub client_port: u16,
    /// The port for other members, on 127.0.0.1.
    pub peer_port: u16,
    /// The TLS settings of its clients. `None` if its URLs are plain text.
    pub tls: Option<Tls>,
    disk: Option<SlowDisk>,
    /// The process, and the log from its start on.
    process: Option<(Process, Log)>,
}

impl Member {
    /// A member without flags, whose data and log are in `directory`. Does not start the process.
    pub fn new(name: &str, program: PathBuf, directory: &Path, client_port: u16, peer_port: u16) -> Member {
        Member {
            name: name.to_owned(),
            program,
            arguments: Vec::new(),
            environment: Vec::new(),
            working_directory: None,
            data: directory.join(name),
            log: Log::new(directory.join(format!("{name}.log"))),
            client_port,
            peer_port,
            tls: None,
            disk: None,
            process: None,
        }
    }

    /// The members `m1`, `m2`, … of a new cluster, with the flags for their names, directories, URLs and initial
    /// cluster. Each takes two ports from the start of the block.
    pub fn initial_members(programs: Vec<PathBuf>, directory: &Path, ports: &Ports, tls: Option<&Tls>) -> Vec<Member> {
        let member = |(number, program): (u16, PathBuf)| {
            let (client_port, peer_port) = (ports.port(2 * number), ports.port(2 * number + 1));
            let mut member = Member::new(&format!("m{}", number + 1), program, directory, client_port, peer_port);
            member.tls = tls.cloned();
            member.add_address_flags();
            member
        };
        let mut members: Vec<Member> = (0..).zip(programs).map(member).collect();
        let pairs = members.iter().map(Member::pair).collect::<Vec<_>>().join(",");
        members.iter_mut().for_each(|member| member.flags(&["--initial-cluster", &pairs]));
        members
    }

    /// The proxy `etcd COMMAND start` for these endpoints, in place of a member. Does not start the process.
    pub fn proxy(command: &str, program: PathBuf, directory: &Path, port: u16, endpoints: &[String]) -> Member {
        let mut proxy = Member::new(&format!("{command}-{port}"), program, directory, port, 0);
        let address = proxy.endpoint();
        proxy.flags(&[command, "start", "--listen-addr", &address, "--endpoints", &endpoints.join(",")]);
        if command == "grpc-proxy" {
            proxy.flags(&["--advertise-client-url", &address]);
        }
        proxy
    }

    /// The address of its client port, without a scheme.
    pub fn endpoint(&self) -> String {
        format!("127.0.0.1:{}", self.client_port)
    }

    /// The URL of its client port.
    pub fn client_url(&self) -> String {
        format!("{}://{}", self.scheme(), self.endpoint())
    }

    /// The URL of its peer port.
    pub fn peer_url(&self) -> String {
        format!("{}://127.0.0.1:{}", self.scheme(), self.peer_port)
    }

    fn scheme(&self) -> &'static str {
        if self.tls.is_some() { "https" } else { "http" }
    }

    /// Its entry in `--initial-cluster`.
    pub fn pair(&self) -> String {
        format!("{}={}", self.name, self.peer_url())
    }

    fn add_address_flags(&mut self) {
        let (client, peer) = (self.client_url(), self.peer_url());
        let data = self.data.display().to_string();
        self.flags(&["--name", &self.name.clone(), "--data-dir", &data]);
        self.flags(&["--listen-client-urls", &client, "--advertise-client-urls", &client]);
        self.flags(&["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
    }

    /// Adds the flags for its name, data directory and URLs, and [`Member::disable_syncs`].
    pub fn add_identity_flags(&mut self) {
        self.add_address_flags();
        self.disable_syncs();
    }

    /// Adds the flags for TLS on the client and peer ports, which then require a certificate from `authority`.
    pub fn add_mutual_tls_flags(&mut self, authority: &Path, pair: &Pair) {
        for side in ["", "peer-"] {
            self.arguments.extend([
                format!("--{side}cert-file={}", pair.certificate.display()),
                format!("--{side}key-file={}", pair.key.display()),
                format!("--{side}trusted-ca-file={}", authority.display()),
                format!("--{side}client-cert-auth"),
            ]);
        }
    }

    /// On a busy disk, a sync can exceed the request timeout. `cargo x chaos` runs with syncs.
    pub fn disable_syncs(&mut self) {
        self.flags(&["--unsafe-no-fsync"]);
    }

    /// Returns the control of its disk, and undoes [`Member::disable_syncs`]. Both apply from its next start on.
    pub fn slow_disk(&mut self) -> SlowDisk {
        self.arguments.retain(|flag| flag != "--unsafe-no-fsync");
        self.disk.get_or_insert_default().clone()
    }

    /// Appends to its command line.
    pub fn flags(&mut self, flags: &[&str]) {
        self.arguments.extend(flags.iter().map(|&flag| flag.to_owned()));
    }

    /// The command that starts it.
    pub fn command(&self) -> Command {
        let mut command = command::new(&self.program);
        command.args(&self.arguments).envs(self.environment.iter().cloned());
        if let Some(directory) = &self.working_directory {
            command.current_dir(directory);
        }
        command
    }

    /// Starts the process, without waiting until it serves.
    ///
    /// # Errors
    /// If the log cannot be opened, or the program cannot be started.
    pub fn try_start(&mut self) -> io::Result<()> {
        assert!(self.process.is_none(), "{} is already running", self.name);
        // This reads the log, which would block forever in the thread that a slow disk intercepts.
        let log = open_log(self.log.path())?;
        let run = self.log.rest();

        let spawn = || Process::spawn_into(&mut self.command(), log);
        let process = match &self.disk {
            Some(disk) => disk.attach(spawn)??,
            None => spawn()?,
        };
        self.process = Some((process, run));
        Ok(())
    }

    /// Like [`Member::try_start`], but panics on an error.
    pub fn start(&mut self) {
        self.try_start().expect("the program starts");
    }

    /// Whether it was started, and neither killed nor waited for.
    pub fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// The status of a process that has exited by itself.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.process.as_mut()?.0.exit_status()
    }

    /// If the process has exited by itself: its status, the first line about a panic, and the end of its log.
    pub fn describe_exit(&mut self) -> Option<String> {
        let (process, log) = self.process.as_mut()?;
        let status = process.exit_status()?;
        let stopped = log.wait_for_exit(process);

        // Go prints many lines after the reason.
        let panic = stopped.log.lines().find(|line| line.contains("panic")).unwrap_or_default();
        let (name, program) = (&self.name, self.program.display());
        Some(format!("{name} ({program}) exited with {status}: {panic}\n{}", stopped.tail(EXIT_LINES)))
    }

    fn process(&self) -> &Process {
        &self.process.as_ref().expect("the process is running").0
    }

    /// The id of its running process.
    pub fn pid(&self) -> u32 {
        self.process().pid()
    }

    /// A memory counter from /proc/PID/status, such as `VmRSS` or `VmHWM`, in bytes.
    pub fn memory_bytes(&self, counter: &str) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid())).expect("the process runs");
        let counted = |line: &str| line.strip_prefix(counter)?.strip_prefix(':').map(str::to_owned);
        let counted = status.lines().find_map(counted).expect("the kernel counts it");
        let kib: u64 = counted.trim().trim_end_matches("kB").trim().parse().expect("a number");
        kib << 10
    }

    /// Sends SIGKILL at once, and waits for the exit.
    ///
    /// Queued log lines are lost, and the files may lack all that the member writes in the background. A test that
    /// depends on their contents calls [`Member::kill_when_durable`].
    pub fn crash(&mut self) {
        self.process = None;
    }

    /// Like [`Member::crash`], once both logs and `member/progress` have all that the cluster has committed, and
    /// `member/reserve` exists. Of etcd, it only awaits that it has applied those entries.
    ///
    /// The member must be a running voter with a quorum, and accept [`Member::client`].
    pub async fn kill_when_durable(&mut self) {
        assert!(self.is_running(), "{} is not running", self.name);
        durable::wait(&self.name, &self.data, &self.client()).await;
        self.crash();
    }

    /// Sends a signal without waiting for the process.
    pub fn signal(&self, signal: Signal) {
        self.process().signal(signal);
    }

    /// Sends SIGSTOP and waits until it has taken effect. Until then, the member may still respond.
    pub fn pause(&self) {
        self.process().pause();
    }

    /// Blocks until the process exits.
    pub fn wait(&mut self) -> Stopped {
        let (mut process, log) = self.process.take().expect("the process is running");
        log.wait_for_exit(&mut process)
    }

    /// Waits for the process to exit.
    pub async fn ended(&mut self) -> Stopped {
        let (mut process, log) = self.process.take().expect("the process is running");
        tokio::task::spawn_blocking(move || log.wait_for_exit(&mut process)).await.expect("the process exits in time")
    }

    /// Sends SIGTERM, and waits for the exit. A paused member is resumed, but a hung disk must be released first.
    pub async fn terminate(&mut self) -> Stopped {
        self.signal(Signal::TERM);
        self.signal(Signal::CONT);
        self.ended().await
    }

    /// Waits for the first line of its log that contains `text`, and returns it. [`Log`] has the other waits.
    pub async fn logged(&self, text: &str) -> String {
        self.log.line(text).await
    }

    /// Discards the log of the earlier runs.
    pub fn clear_log(&mut self) {
        assert!(!self.is_running(), "{} is running", self.name);
        std::fs::write(self.log.path(), "").expect("the log can be written");
        self.log = Log::new(self.log.path());
    }

    /// A client of this member alone.
    pub fn client(&self) -> Client {
        let mut config = Config::to([self.endpoint()]);
        config.timeout = Some(TIMEOUT);
        config.tls = self.tls.clone();
        Client::new(config).expect("the endpoint is well-formed")
    }

    /// Its status, if it responds within five seconds.
    pub async fn status(&self) -> Option<StatusResponse> {
        let client = self.client().with_timeout(Some(Duration::from_secs(5)));
        client.status().await.ok()
    }
}
