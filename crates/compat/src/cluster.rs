//! A cluster of Quorate and etcd processes. Dropping it kills them and removes their directory.

use crate::lane::Limits;
use crate::release::Release;
use anyhow::{Context, Result, bail};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU16, AtomicU32, Ordering};

/// The paths of the two programs.
#[derive(Clone, Debug)]
pub struct Programs {
    /// Quorate.
    pub ours: PathBuf,
    /// The real etcd.
    pub real: PathBuf,
    /// The release of the real etcd.
    pub release: Release,
}

struct Member {
    command: Vec<String>,
    log: PathBuf,
    child: Option<Child>,
    url: String,
}

/// Members that form one cluster.
pub struct Cluster {
    members: Vec<Member>,
    directory: PathBuf,
    _reserved: TcpListener,
}

/// The number of ports in a block. The first port only reserves the block. All are below the ephemeral range.
const BLOCK: u16 = 24;

fn reserve() -> Result<(TcpListener, u16)> {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    let blocks = (31_992 - 12_000) / BLOCK;
    for _ in 0..blocks {
        let turn = NEXT.fetch_add(1, Ordering::Relaxed);
        let first = 12_000 + ((std::process::id() as u16).wrapping_mul(37).wrapping_add(turn) % blocks) * BLOCK;
        let Ok(reserved) = TcpListener::bind(("127.0.0.1", first)) else { continue };
        if (first + 1..first + BLOCK).all(|port| TcpListener::bind(("127.0.0.1", port)).is_ok()) {
            return Ok((reserved, first + 1));
        }
    }
    bail!("no block of free ports on loopback")
}

impl Cluster {
    /// Starts a cluster. `ours` selects the members that run Quorate.
    pub fn start(programs: &Programs, scratch: &Path, ours: &[bool], limits: Limits) -> Result<Cluster> {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let (reserved, port) = reserve()?;
        let number = COUNT.fetch_add(1, Ordering::Relaxed);
        let directory = scratch.join(format!("quorate-compat-{}-{number}", std::process::id()));
        std::fs::create_dir_all(&directory)?;
        let url = |at: usize| format!("http://127.0.0.1:{}", port + at as u16);
        let pairs: Vec<String> = (0..ours.len()).map(|at| format!("m{at}={}", url(2 * at + 1))).collect();
        let members = ours.iter().enumerate().map(|(at, &ours)| {
            let program = if ours { &programs.ours } else { &programs.real };
            let (client, peer) = (url(2 * at), url(2 * at + 1));
            let data = directory.join(format!("m{at}"));
            let mut command = vec![program.display().to_string(), "--data-dir".to_owned(), data.display().to_string()];
            let mut flags = |flags: &[&str]| command.extend(flags.iter().map(|&flag| flag.to_owned()));
            flags(&["--name", &format!("m{at}"), "--initial-cluster", &pairs.join(",")]);
            flags(&["--listen-client-urls", &client, "--advertise-client-urls", &client]);
            flags(&["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
            flags(&["--log-level", "warn", "--initial-cluster-token", &format!("compat-{port}")]);
            flags(&["--max-request-bytes", &limits.request_bytes.to_string()]);
            flags(&["--max-txn-ops", &limits.txn_ops.to_string()]);
            if !ours {
                flags(&["--unsafe-no-fsync"]);
            }
            Member { command, log: directory.join(format!("m{at}.log")), child: None, url: client }
        });
        let members = members.collect();
        let mut cluster = Cluster { members, directory, _reserved: reserved };
        cluster.restart()?;
        Ok(cluster)
    }

    /// Starts all members that are not running.
    pub fn restart(&mut self) -> Result<()> {
        for member in self.members.iter_mut().filter(|member| member.child.is_none()) {
            let log = std::fs::File::options().create(true).append(true).open(&member.log)?;
            let mut command = Command::new(&member.command[0]);
            command.args(&member.command[1..]).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
            member.child = Some(command.spawn().with_context(|| format!("cannot start {}", member.command[0]))?);
        }
        Ok(())
    }

    /// Sends SIGKILL and waits for the exit.
    pub fn kill(&mut self, at: usize) {
        if let Some(mut child) = self.members[at].child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// The number of members.
    pub fn len(&self) -> usize {
        self.members.len()
    }

    /// Whether a member was started and not killed.
    pub fn is_running(&self, at: usize) -> bool {
        self.members[at].child.is_some()
    }

    /// The client URL of a member.
    pub fn url(&self, at: usize) -> &str {
        &self.members[at].url
    }

    /// Describes a member that has exited unexpectedly, with the end of its log.
    pub fn ended(&mut self) -> Option<String> {
        for (at, member) in self.members.iter_mut().enumerate() {
            let Some(child) = &mut member.child else { continue };
            if let Ok(Some(status)) = child.try_wait() {
                let log = std::fs::read_to_string(&member.log).unwrap_or_default();
                let lines: Vec<&str> = log.lines().collect();
                let why = lines.iter().find(|line| line.contains("panic")).unwrap_or(&"");
                let last = lines[lines.len().saturating_sub(8)..].join("\n");
                return Some(format!("member {at} ({}) exited with {status}: {why}\n{last}", member.command[0]));
            }
        }
        None
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        (0..self.members.len()).for_each(|at| self.kill(at));
        let _ = std::fs::remove_dir_all(&self.directory);
    }
}
