//! One member: its flags, which are the same for etcd and Quorate, and its expected entry in the member list.

use super::plan::Settings;
use anyhow::Result;
use quorate_client::{Client, Config, Credentials};
use std::path::PathBuf;
use std::time::Duration;
use testkit::{Log, Member};

/// The password of every user.
pub const PASSWORD: &str = "secret";
/// The timeout of one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Without the strict check, a membership change need not wait until all members were connected for five seconds.
const FLAGS: [&str; 4] =
    ["--heartbeat-interval=50", "--election-timeout=500", "--strict-reconfig-check=false", "--bcrypt-cost=4"];
/// With these limits, a member that misses [`WRITES_FOR_SNAPSHOT`] writes needs a snapshot.
const SNAPSHOT_COUNT: usize = 30;
const CATCH_UP_ENTRIES: usize = 10;
pub const WRITES_FOR_SNAPSHOT: usize = SNAPSHOT_COUNT + CATCH_UP_ENTRIES + 5;

/// The server that a member runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    Etcd,
    Quorate,
}

/// A member of the cluster, whether it runs or not.
pub struct Node {
    pub member: Member,
    /// 0 until it is known.
    pub id: u64,
    pub is_learner: bool,
    /// The program of its last start.
    pub program: Option<Program>,
    /// The flags that name the initial cluster.
    pub initial_flags: Vec<String>,
    pub settings: Settings,
    logs: u32,
    /// The file of the last process.
    log: PathBuf,
}

impl Node {
    pub fn new(member: Member, settings: Settings) -> Node {
        Node {
            member,
            id: 0,
            is_learner: false,
            program: None,
            initial_flags: Vec::new(),
            settings,
            logs: 0,
            log: PathBuf::new(),
        }
    }

    pub fn name(&self) -> &str {
        &self.member.name
    }

    /// Its `--wal-dir`.
    pub fn wal_dir(&self) -> Option<PathBuf> {
        self.settings.has_wal_dir.then(|| self.member.data.with_extension("wal"))
    }

    /// The flag `--wal-dir`, if it has one.
    pub fn wal_dir_flag(&self) -> Option<String> {
        self.wal_dir().map(|path| format!("--wal-dir={}", path.display()))
    }

    /// Its data directory and its `--wal-dir`.
    pub fn directories(&self) -> Vec<PathBuf> {
        [self.member.data.clone()].into_iter().chain(self.wal_dir()).collect()
    }

    /// A new log file, such as `m1.03-quorate.log`. Each process has one of its own.
    pub fn next_log(&mut self, title: &str) -> PathBuf {
        self.logs += 1;
        self.member.data.with_extension(format!("{:02}-{title}.log", self.logs))
    }

    /// What the last process has logged so far. It steers and classifies kills, which may come at any moment.
    pub fn log_so_far(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.log).unwrap_or_default()).into_owned()
    }

    /// Starts the process, with further flags for this start only. Does not wait until it serves.
    pub fn start(&mut self, program: Program, further: &[&str]) -> Result<()> {
        let Settings { release, has_snapshots, .. } = self.settings;
        (self.member.program, self.log) = match program {
            Program::Etcd => (release.program("etcd"), self.next_log("etcd")),
            Program::Quorate => (testkit::our_program(), self.next_log("quorate")),
        };
        self.member.log = Log::new(&self.log);
        self.program = Some(program);
        self.member.arguments = self.initial_flags.iter().cloned().chain(self.wal_dir_flag()).collect();
        self.member.add_identity_flags();
        self.member.flags(&FLAGS);
        self.member.flags(further);
        if has_snapshots {
            self.member.arguments.push(format!("--snapshot-count={SNAPSHOT_COUNT}"));
            self.member.arguments.extend(release.catch_up_flag().map(|flag| format!("{flag}={CATCH_UP_ENTRIES}")));
        }
        Ok(self.member.try_start()?)
    }

    /// A client of this member alone. It logs in there, because etcd 3.5.1 does not accept Quorate's tokens.
    pub fn connect(&self) -> Result<Client> {
        let mut config = Config::to([self.member.endpoint()]);
        config.timeout = Some(REQUEST_TIMEOUT);
        config.credentials = Some(Credentials::user("root", PASSWORD));
        Ok(Client::new(config)?)
    }

    /// Its expected entry in the member list. A member publishes its name and client URLs at its first start.
    pub fn entry(&self) -> proto::etcdserverpb::Member {
        let mut entry = proto::etcdserverpb::Member {
            id: self.id,
            peer_urls: vec![self.member.peer_url()],
            is_learner: self.is_learner,
            ..Default::default()
        };
        if self.program.is_some() {
            (entry.name, entry.client_urls) = (self.member.name.clone(), vec![self.member.client_url()]);
        }
        entry
    }
}
