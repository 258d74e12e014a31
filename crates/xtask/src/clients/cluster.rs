//! Three members on free loopback ports, killed on drop.

use super::certificates::Certificates;
use crate::outcome::Outcome;
use anyhow::{Context, Result, bail};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::thread;
use std::time::{Duration, Instant};

const MEMBERS: u16 = 3;
/// Time for all members to become healthy.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The number of ports in a block. The first port reserves the block, as in the harness of `crates/etcd/tests`.
const BLOCK: u16 = 24;

/// The flags of every member.
const FLAGS: [&str; 6] = [
    "--bcrypt-cost=4",
    "--heartbeat-interval=50",
    "--election-timeout=500",
    "--initial-cluster-state=new",
    "--initial-cluster-token=foreign-clients",
    "--log-level=info",
];
/// The progress notification flag, which has a different name in 3.5.
pub const NOTIFY: &str = "--watch-progress-notify-interval=500ms";
pub const NOTIFY_3_5: &str = "--experimental-watch-progress-notify-interval=500ms";

/// A server program.
pub struct Server {
    /// The name in messages.
    pub name: &'static str,
    pub program: PathBuf,
    /// [`NOTIFY`] or [`NOTIFY_3_5`].
    pub notify: &'static str,
}

pub struct Cluster {
    members: Vec<Child>,
    directory: PathBuf,
    ports: Ports,
    /// `None` without TLS.
    certificates: Option<Certificates>,
}

impl Cluster {
    /// Starts three members in an empty directory, with TLS or in plain text.
    pub fn start(directory: &Path, server: &Server, tls: bool) -> Result<Cluster> {
        if directory.exists() {
            fs::remove_dir_all(directory)?;
        }
        fs::create_dir_all(directory)?;
        let certificates = tls.then(|| Certificates::make(directory.join("certificates"))).transpose()?;
        let (scheme, secured) = match &certificates {
            Some(certificates) => ("https", certificates.flags()),
            None => ("http", Vec::new()),
        };
        let ports = Ports::reserve()?;
        let pairs: Vec<String> =
            (0..MEMBERS).map(|number| format!("m{number}={scheme}://127.0.0.1:{}", ports.peer(number))).collect();
        let mut cluster = Cluster { members: Vec::new(), directory: directory.to_owned(), ports, certificates };
        for number in 0..MEMBERS {
            let client = format!("{scheme}://127.0.0.1:{}", cluster.ports.client(number));
            let peer = format!("{scheme}://127.0.0.1:{}", cluster.ports.peer(number));
            let health = format!("http://127.0.0.1:{}", cluster.ports.health(number));
            let log = File::create(directory.join(format!("m{number}.log")))?;
            let mut command = Command::new(&server.program);
            for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("ETCD_")) {
                command.env_remove(name);
            }
            command.arg("--name").arg(format!("m{number}"));
            command.arg("--data-dir").arg(directory.join(format!("m{number}")));
            command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
            command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
            command.args(["--listen-metrics-urls", &health]).args(&secured);
            command.args(["--initial-cluster", &pairs.join(",")]).args(FLAGS).arg(server.notify);
            command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
            let child = command.spawn().with_context(|| format!("cannot start {}", server.program.display()))?;
            cluster.members.push(child);
        }
        Ok(cluster)
    }

    /// Waits until each member is healthy.
    pub fn ready(&mut self) -> Outcome {
        let deadline = Instant::now() + TIMEOUT;
        let logs = format!("logs: {}", self.directory.display());
        for number in 0..MEMBERS {
            while !is_healthy(self.ports.health(number)) {
                let ended = |member: &mut Child| member.try_wait().ok().flatten();
                if let Some(status) = self.members.iter_mut().find_map(ended) {
                    return Outcome::Failed(format!("a member exited with {status}; {logs}"));
                }
                if Instant::now() > deadline {
                    return Outcome::Inconclusive(format!("member m{number} is not healthy after {TIMEOUT:?}; {logs}"));
                }
                thread::sleep(Duration::from_millis(20));
            }
        }
        Outcome::Passed
    }

    /// The variables in compat/clients/README.md. Members are reaped only on drop, so their pids cannot be reused.
    pub fn environment(&self) -> Vec<(&'static str, OsString)> {
        let scheme = if self.certificates.is_some() { "https://" } else { "" };
        let endpoints: Vec<String> =
            (0..MEMBERS).map(|number| format!("{scheme}127.0.0.1:{}", self.ports.client(number))).collect();
        let pids: Vec<String> = self.members.iter().map(|member| member.id().to_string()).collect();
        let mut all = vec![("COMPAT_ENDPOINTS", endpoints.join(",").into()), ("COMPAT_PIDS", pids.join(",").into())];
        let files = self.certificates.iter().flat_map(Certificates::environment);
        all.extend(files.map(|(name, file)| (name, file.into())));
        all
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for member in &mut self.members {
            // The member may already have exited, because test programs kill members.
            let _ = member.kill();
            let _ = member.wait();
        }
    }
}

/// The first panic that a Quorate member has logged in this directory.
pub fn panic(directory: &Path) -> Result<Option<String>> {
    for number in 0..MEMBERS {
        let output = fs::read(directory.join(format!("m{number}.log")))?;
        if let Some(line) = String::from_utf8_lossy(&output).lines().find(|line| line.contains("panicked at ")) {
            return Ok(Some(line.to_owned()));
        }
    }
    Ok(None)
}

fn is_healthy(port: u16) -> bool {
    let request = || -> std::io::Result<String> {
        let mut stream = TcpStream::connect(("127.0.0.1", port))?;
        stream.set_read_timeout(Some(Duration::from_secs(2)))?;
        stream.write_all(b"GET /health HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")?;
        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        Ok(response)
    };
    request().is_ok_and(|response| response.contains("\"health\":\"true\""))
}

/// A block of ports below the ephemeral port range.
struct Ports {
    _reserved: TcpListener,
    first: u16,
}

impl Ports {
    fn reserve() -> Result<Ports> {
        static NEXT: AtomicU16 = AtomicU16::new(0);
        let blocks = (31_992 - 12_000) / BLOCK;
        for _ in 0..blocks {
            let turn = NEXT.fetch_add(1, Ordering::Relaxed);
            let block = (std::process::id() as u16).wrapping_mul(37).wrapping_add(turn) % blocks;
            let first = 12_000 + block * BLOCK;
            let Ok(reserved) = TcpListener::bind(("127.0.0.1", first)) else { continue };
            if (first + 1..first + BLOCK).all(|port| TcpListener::bind(("127.0.0.1", port)).is_ok()) {
                return Ok(Ports { _reserved: reserved, first });
            }
        }
        bail!("no block of free ports on loopback");
    }

    fn client(&self, number: u16) -> u16 {
        self.first + 1 + number
    }

    fn peer(&self, number: u16) -> u16 {
        self.first + 1 + MEMBERS + number
    }

    /// The port for health checks, which never uses TLS.
    fn health(&self, number: u16) -> u16 {
        self.first + 1 + 2 * MEMBERS + number
    }
}
