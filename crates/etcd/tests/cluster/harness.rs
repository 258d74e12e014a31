//! Runs `etcd` processes for tests: ports, directories, start, signals, exit, and waiting for conditions.
//!
//! Processes are killed when their [`Cluster`] is dropped. If the test panics, the tails of all logs are printed and
//! the directories are kept.

// Other test programs include this file by its path.
#[path = "ports.rs"]
mod ports;

use bytes::Bytes;
use client::range::prefix_end;
use client::{Client, Config, Tls};
pub use ports::Ports;
use proto::etcdserverpb::{MemberListRequest, RangeRequest, StatusResponse, WatchCreateRequest};
use proto::mvccpb::KeyValue;
use proto::mvccpb::event::EventType;
use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};

/// The default election timeout of test clusters.
pub const ELECTION: Duration = Duration::from_millis(500);
/// The matching heartbeat interval.
pub const HEARTBEAT: Duration = Duration::from_millis(50);
/// The timeout for operations whose duration is not under test.
pub const TIMEOUT: Duration = Duration::from_secs(30);
/// The interval at which conditions are polled.
pub const POLL: Duration = Duration::from_millis(10);
/// An etcd member deletes compacted revisions within this time.
const COMPACTED_WITHIN: Duration = Duration::from_secs(20);
/// Lines of a log that are printed when a test fails.
const LOG_LINES_SHOWN: usize = 60;

static TEST_LOCK: LazyLock<RwLock<()>> = LazyLock::new(RwLock::default);

/// Lets the test run concurrently with others.
pub async fn shared_lock() -> RwLockReadGuard<'static, ()> {
    TEST_LOCK.read().await
}

/// Excludes the other tests of this program. For tests that measure time.
pub async fn exclusive_lock() -> RwLockWriteGuard<'static, ()> {
    TEST_LOCK.write().await
}

/// Polls until `poll` returns a value.
pub async fn until<T>(what: &str, mut poll: impl AsyncFnMut() -> Option<T>) -> T {
    within(what, TIMEOUT, &mut poll).await
}

/// Like [`until`], with a custom timeout.
pub async fn within<T>(what: &str, timeout: Duration, poll: &mut impl AsyncFnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + timeout;
    loop {
        if let Some(found) = poll().await {
            return found;
        }
        assert!(Instant::now() < deadline, "timed out after {timeout:?} waiting until {what}");
        tokio::time::sleep(POLL).await;
    }
}

/// Asserts an upper bound on a duration. A busy machine can exceed any bound, so the failure is reported as a timeout.
#[track_caller]
pub fn assert_in_time(what: &str, took: Duration, bound: Duration) {
    assert!(took <= bound, "timed out after {bound:?} waiting for {what}, which took {took:?}");
}

/// Reads a range and watches it until it has `count` keys. Returns them in key order.
pub async fn keys(client: &Client, key: &str, range_end: Bytes, count: usize) -> Vec<KeyValue> {
    let range = RangeRequest { key: key.to_owned().into(), range_end: range_end.clone(), ..RangeRequest::default() };
    let found = client.range(range.clone()).await.expect("a range");
    let start_revision = found.header.expect("a header").revision + 1;
    let mut keys: BTreeMap<Bytes, KeyValue> = found.kvs.into_iter().map(|kv| (kv.key.clone(), kv)).collect();
    let create =
        WatchCreateRequest { key: key.to_owned().into(), range_end, start_revision, ..WatchCreateRequest::default() };
    let mut watcher = client.watch(create);
    let listen = async {
        while keys.len() != count {
            for event in watcher.next().await.expect("the watch succeeds").expect("the watch is open").events {
                let is_put = event.r#type() == EventType::Put;
                let kv = event.kv.expect("an event has a key");
                if is_put {
                    keys.insert(kv.key.clone(), kv);
                } else {
                    keys.remove(&kv.key);
                }
            }
        }
    };
    if tokio::time::timeout(TIMEOUT, listen).await.is_err() {
        let stored = client.range(range).await.expect("a range").kvs;
        assert_ne!(
            stored.len(),
            count,
            "the watch of {key} has not sent all events: {keys:?}, the store has {stored:?}"
        );
        panic!("timed out after {TIMEOUT:?} waiting until there are {count} keys at {key}: {stored:?}");
    }
    keys.into_values().collect()
}

/// Like [`keys`], for a prefix.
pub async fn keys_below(client: &Client, prefix: &str, count: usize) -> Vec<KeyValue> {
    keys(client, prefix, prefix_end(prefix.as_bytes()), count).await
}

/// Waits until this key exists.
pub async fn appears(client: &Client, key: &str) -> KeyValue {
    keys(client, key, Bytes::new(), 1).await.remove(0)
}

/// Waits until this key does not exist.
pub async fn disappears(client: &Client, key: &str) {
    keys(client, key, Bytes::new(), 0).await;
}

/// A directory for one test.
pub fn new_directory(title: &str) -> PathBuf {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    let number = COUNT.fetch_add(1, Ordering::Relaxed);
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{title}-{}-{number}", std::process::id()));
    std::fs::create_dir_all(&path).expect("the target directory can be written");
    path
}

/// The write end of a pipe without a reader.
pub fn closed_pipe() -> std::io::PipeWriter {
    let (reader, mut writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    // A child that another thread is starting has a copy of the reader until `exec`.
    while std::io::Write::write_all(&mut writer, b"-").is_ok() {}
    writer
}

/// The program under test.
pub fn our_program() -> PathBuf {
    PathBuf::from(env!("CARGO_BIN_EXE_etcd"))
}

/// The real etcd to compare with.
#[cfg(feature = "real-etcd")]
pub fn real_program() -> PathBuf {
    let directory = std::env::var("QUORATE_ETCD_BIN");
    let directory = directory.expect("QUORATE_ETCD_BIN names the directory with a real etcd; it is not set");
    let program = PathBuf::from(&directory).join("etcd");
    assert!(program.is_file(), "QUORATE_ETCD_BIN={directory}, but there is no {}", program.display());
    program
}

/// The real etcd 3.7.4. None where `cargo x check` could not build it.
#[cfg(feature = "real-etcd")]
pub fn newest_program() -> Option<PathBuf> {
    Some(PathBuf::from(std::env::var_os("QUORATE_ETCD_37_BIN")?).join("etcd"))
}

/// Waits for a process to exit. After the timeout, kills it and returns `None`.
pub fn wait_for_exit(mut child: Child) -> Option<ExitStatus> {
    let pid = rustix::process::Pid::from_child(&child);
    let (sender, ended) = std::sync::mpsc::channel();
    // The thread ends when the child exits.
    std::thread::spawn(move || sender.send(child.wait()));
    let status = ended.recv_timeout(TIMEOUT).ok().map(|status| status.expect("a child can be waited for"));
    if status.is_none() {
        rustix::process::kill_process(pid, rustix::process::Signal::KILL).expect("a child can be signalled");
        let _killed = ended.recv();
    }
    status
}

/// One member: its flags, and its process while it runs.
pub struct Member {
    pub name: String,
    pub program: PathBuf,
    pub arguments: Vec<String>,
    pub data: PathBuf,
    pub log: PathBuf,
    pub client_port: u16,
    pub peer_port: u16,
    /// The TLS settings of its clients. `None` if its URLs are plain text.
    pub tls: Option<Tls>,
    child: Option<Child>,
}

impl Member {
    /// Does not start the process.
    pub fn new(name: &str, program: PathBuf, directory: &Path, client_port: u16, peer_port: u16) -> Member {
        Member {
            name: name.to_owned(),
            program,
            arguments: Vec::new(),
            data: directory.join(name),
            log: directory.join(format!("{name}.log")),
            client_port,
            peer_port,
            tls: None,
            child: None,
        }
    }

    pub fn client_url(&self) -> String {
        format!("{}://127.0.0.1:{}", self.scheme(), self.client_port)
    }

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

    /// Adds the flags for its name, data directory and URLs.
    pub fn add_identity_flags(&mut self) {
        let (client, peer) = (self.client_url(), self.peer_url());
        let data = self.data.display().to_string();
        self.flags(&["--name", &self.name.clone(), "--data-dir", &data]);
        self.flags(&["--listen-client-urls", &client, "--advertise-client-urls", &client]);
        self.flags(&["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
        // On a busy disk, a sync can exceed the request timeout. `cargo x chaos` runs with syncs.
        self.flags(&["--unsafe-no-fsync"]);
    }

    pub fn flags(&mut self, flags: &[&str]) {
        self.arguments.extend(flags.iter().map(|&flag| flag.to_owned()));
    }

    fn command(&self) -> Command {
        let log = File::options().create(true).append(true).open(&self.log).expect("a log can be written");
        let mut command = Command::new(&self.program);
        command.args(&self.arguments).stdin(Stdio::null());
        command.stdout(log.try_clone().expect("a handle can be cloned")).stderr(log);
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("ETCD_")) {
            command.env_remove(name);
        }
        command
    }

    pub fn start(&mut self) {
        assert!(self.child.is_none(), "{} is already running", self.name);
        self.child = Some(self.command().spawn().expect("the program starts"));
    }

    /// A memory counter from /proc/PID/status, such as `VmRSS` or `VmHWM`, in bytes.
    #[allow(dead_code, reason = "only some test programs measure memory")]
    pub fn memory_bytes(&self, counter: &str) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid())).expect("the process runs");
        let counted = |line: &str| line.strip_prefix(counter)?.strip_prefix(':').map(str::to_owned);
        let counted = status.lines().find_map(counted).expect("the kernel counts it");
        let kib: u64 = counted.trim().trim_end_matches("kB").trim().parse().expect("a number");
        kib << 10
    }

    pub fn is_running(&self) -> bool {
        self.child.is_some()
    }

    /// The id of its running process.
    #[allow(dead_code, reason = "only some test programs inspect processes")]
    pub fn pid(&self) -> u32 {
        self.child.as_ref().expect("the process is running").id()
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Sends a signal without waiting for the process.
    pub fn signal(&self, signal: rustix::process::Signal) {
        let child = self.child.as_ref().expect("the process is running");
        let pid = rustix::process::Pid::from_child(child);
        rustix::process::kill_process(pid, signal).expect("a child can be signalled");
    }

    /// Sends SIGSTOP and waits until it has taken effect. Until then, the member may still respond.
    pub fn pause(&self) {
        use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, waitid};
        self.signal(Signal::STOP);
        let pid = Pid::from_child(self.child.as_ref().expect("the process is running"));
        let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        rustix::io::retry_on_intr(|| waitid(WaitId::Pid(pid), options)).expect("a child can be waited for");
    }

    /// Waits for the process to exit.
    pub async fn ended(&mut self) -> ExitStatus {
        let child = self.child.take().expect("the process is running");
        let ended = tokio::task::spawn_blocking(move || wait_for_exit(child)).await.expect("waiting does not panic");
        ended.unwrap_or_else(|| panic!("timed out after {TIMEOUT:?} waiting until {} ended", self.name))
    }

    /// Its stdout and stderr so far, across restarts.
    pub fn output(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// A client of this member alone.
    pub fn client(&self) -> Client {
        let mut config = Config::to([format!("127.0.0.1:{}", self.client_port)]);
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

/// Members that form one cluster.
pub struct Cluster {
    pub directory: PathBuf,
    pub members: Vec<Member>,
    _ports: Ports,
}

impl Cluster {
    /// A cluster of `count` members that has not been started. `flags` apply to every member.
    pub fn plan(title: &str, count: u16, flags: &[&str]) -> Cluster {
        let programs = vec![our_program(); usize::from(count)];
        Cluster::plan_of(title, programs, flags)
    }

    /// A cluster whose members may be different programs.
    pub fn plan_of(title: &str, programs: Vec<PathBuf>, flags: &[&str]) -> Cluster {
        let ports = Ports::reserve();
        let directory = new_directory(title);
        let mut members: Vec<Member> = (0..)
            .zip(programs)
            .map(|(number, program)| {
                let (client_port, peer_port) = (ports.port(2 * number), ports.port(2 * number + 1));
                Member::new(&format!("m{}", number + 1), program, &directory, client_port, peer_port)
            })
            .collect();
        let pairs: Vec<String> = members.iter().map(Member::pair).collect();
        let pairs = pairs.join(",");
        let (heartbeat, election) = (HEARTBEAT.as_millis().to_string(), ELECTION.as_millis().to_string());
        for member in &mut members {
            member.add_identity_flags();
            member.flags(&["--initial-cluster", &pairs, "--initial-cluster-token", title]);
            member.flags(&["--heartbeat-interval", &heartbeat, "--election-timeout", &election]);
            member.flags(flags);
        }
        Cluster { directory, members, _ports: ports }
    }

    /// Starts a cluster and waits until all members agree on a leader.
    pub async fn start(title: &str, count: u16, flags: &[&str]) -> Cluster {
        let mut cluster = Cluster::plan(title, count, flags);
        cluster.start_all();
        cluster.leader().await;
        cluster
    }

    /// Starts the members that are not running.
    pub fn start_all(&mut self) {
        self.members.iter_mut().filter(|member| !member.is_running()).for_each(Member::start);
    }

    pub fn kill_all(&mut self) {
        self.members.iter_mut().for_each(Member::kill);
    }

    /// A client of all members.
    pub fn client(&self) -> Client {
        self.client_of(&(0..self.members.len()).collect::<Vec<_>>())
    }

    /// A client of these members.
    pub fn client_of(&self, which: &[usize]) -> Client {
        let endpoints = which.iter().map(|&number| format!("127.0.0.1:{}", self.members[number].client_port));
        let mut config = Config::to(endpoints);
        config.timeout = Some(TIMEOUT);
        Client::new(config).expect("the endpoints are well-formed")
    }

    /// Waits until all running members serve and agree on a running leader. Returns its index.
    pub async fn leader(&self) -> usize {
        until("all running members agree on a leader", async || {
            let mut leader = None;
            let mut led = None;
            for (number, member) in self.members.iter().enumerate().filter(|(_, member)| member.is_running()) {
                let status = member.status().await?;
                let id = status.header.as_ref()?.member_id;
                if status.leader == 0 || *led.get_or_insert(status.leader) != status.leader {
                    return None;
                }
                if status.leader == id {
                    leader = Some(number);
                }
            }
            leader
        })
        .await
    }

    /// Transfers leadership to this member. Raft abandons a transfer after one election timeout, so it is repeated.
    pub async fn make_leader(&self, number: usize) {
        let id = self.id(number).await;
        until("leadership has moved", async || {
            let leader = self.leader().await;
            // After an abandoned transfer, etcd waits until the deadline of the call.
            let client = self.members[leader].client().with_timeout(Some(Duration::from_secs(4)));
            if leader != number
                && let Err(error) = client.move_leader(id).await
            {
                let is_interrupted = matches!(error, client::Error::Deadline { .. })
                    || error.says("etcdserver: not leader")
                    || error.says("etcdserver: request timed out, leader transfer took too long");
                assert!(is_interrupted, "leadership moves: {error:?}");
            }
            (leader == number).then_some(())
        })
        .await;
    }

    /// The id of a running member.
    pub async fn id(&self, number: usize) -> u64 {
        let member = &self.members[number];
        until("a member reports its id", async || Some(member.status().await?.header?.member_id)).await
    }

    /// Waits until all running members have applied the committed membership changes. They must all be voters.
    ///
    /// A member that starts without data checks their local member lists, which may lag.
    pub async fn wait_for_membership(&self) {
        for member in self.members.iter().filter(|member| member.is_running()) {
            let list = async || member.client().member_list(MemberListRequest { linearizable: true }).await.ok();
            until("a member has the current member list", list).await;
        }
    }

    /// The indexes of all other members.
    pub fn others(&self, number: usize) -> Vec<usize> {
        (0..self.members.len()).filter(|&other| other != number).collect()
    }

    /// Waits until all running members have the same revision and the same hash of their history. The cluster must not
    /// be written to meanwhile.
    pub async fn wait_until_consistent(&self) {
        let mut differed = None;
        until("all members have applied the same entries", async || {
            let mut answers = Vec::new();
            for member in self.members.iter().filter(|member| member.is_running()) {
                let client = member.client().with_timeout(Some(Duration::from_secs(5)));
                let answer = client.hash_kv(0).await.ok()?;
                answers.push(((answer.header?.revision, answer.compact_revision), answer.hash));
            }
            if answers.iter().any(|(applied, _)| *applied != answers[0].0) {
                return None;
            }
            if answers.iter().all(|(_, hash)| *hash == answers[0].1) {
                return Some(());
            }
            let since = *differed.get_or_insert_with(Instant::now);
            assert!(since.elapsed() < COMPACTED_WITHIN, "members differ ((revision, compacted), hash): {answers:?}");
            None
        })
        .await;
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for member in self.members.iter_mut().filter(|_| std::thread::panicking()) {
            // `cargo x check` recognizes a crash by this text.
            if let Some(Ok(Some(status))) = member.child.as_mut().map(Child::try_wait) {
                println!("{} exited unexpectedly: {status}", member.name);
            }
        }
        self.kill_all();
        if !std::thread::panicking() {
            let _ = std::fs::remove_dir_all(&self.directory);
            return;
        }
        for member in &self.members {
            let output = member.output();
            let lines: Vec<&str> = output.lines().collect();
            println!("\n--- the end of the log of {} ({})", member.name, member.log.display());
            lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..].iter().for_each(|line| println!("{line}"));
        }
    }
}
