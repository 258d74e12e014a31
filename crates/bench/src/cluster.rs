//! A cluster of real processes on loopback, in fresh directories.
//!
//! Quorate and etcd are started with identical flags. Only the path of the program differs.

use std::fs::{self, File};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use proto::etcdserverpb::{RangeResponse, StatusRequest, StatusResponse};
use proto::methods::path;

use crate::load::{self, endpoint::Endpoint};
use crate::request::revision_request;
use crate::security::Security;
use crate::{auth, machine, started};

/// How long a cluster may take to elect a leader and answer.
const START_TIMEOUT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(50);

/// How much of a failed member's log is shown.
const LOG_TAIL_BYTES: usize = 2000;

/// The polling interval for a restarted member.
const RESTART_POLL: Duration = Duration::from_millis(1);

/// One running member.
struct Member {
    pid: u32,
    /// The client endpoint.
    endpoint: Endpoint,
    log: PathBuf,
    program: PathBuf,
    arguments: Vec<String>,
}

impl Member {
    /// Starts a member process and returns its pid.
    fn spawn(program: &Path, arguments: &[String], log: &Path) -> Result<u32> {
        let output = File::options().create(true).append(true).open(log).context("creating a log file")?;
        let mut command = Command::new(program);
        command.args(arguments).stdin(Stdio::null());
        command.stdout(output.try_clone().context("sharing a log file")?).stderr(output);
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("ETCD_")) {
            command.env_remove(name);
        }
        started::spawn(&mut command)
    }
}

/// The size and security of a cluster.
pub struct Shape {
    pub members: usize,
    /// Whether all connections use mutual TLS.
    pub is_secured: bool,
}

/// Running members. Dropping the cluster kills them and removes their data.
pub struct Cluster {
    members: Vec<Member>,
    directory: PathBuf,
    /// The command line of each member.
    pub commands: Vec<String>,
}

impl Cluster {
    /// Starts the members of a new cluster in `directory`, which must not
    /// exist, and waits until every one of them answers a linearizable range.
    pub fn start(program: &Path, shape: &Shape, directory: &Path, extra: &[String]) -> Result<Self> {
        ensure!(!directory.exists(), "{} already exists", directory.display());
        started::make_directory(directory)?;
        let mut cluster = Self { members: Vec::new(), directory: directory.to_owned(), commands: Vec::new() };
        let security = if shape.is_secured { Some(Security::new(directory)?) } else { None };
        let tls = security.as_ref().map(Security::client).transpose()?;
        let ports = free_ports(shape.members * 3)?;
        let (clients, others) = ports.split_at(shape.members);
        let (pages, peers) = others.split_at(shape.members);
        for (index, client) in clients.iter().enumerate() {
            let arguments = arguments(index, *client, pages[index], peers, directory, security.as_ref(), extra);
            let log = directory.join(format!("m{index}.log"));
            let pid = Member::spawn(program, &arguments, &log)?;
            cluster.commands.push(format!("{} {}", program.display(), arguments.join(" ")));
            let endpoint = Endpoint::new(format!("127.0.0.1:{client}"), tls.clone());
            cluster.members.push(Member { pid, endpoint, log, program: program.to_owned(), arguments });
        }
        cluster.wait_until_ready()?;
        Ok(cluster)
    }

    fn wait_until_ready(&self) -> Result<()> {
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            self.check_alive()?;
            let ready = || {
                self.leader()?;
                self.members.iter().try_for_each(|member| revision(&member.endpoint).map(drop))
            };
            let Err(error) = ready() else { return Ok(()) };
            if Instant::now() >= deadline {
                return Err(error.context(format!("no ready cluster after {START_TIMEOUT:?}\n{}", self.log_tail(0))));
            }
            thread::sleep(POLL);
        }
    }

    /// Enables authentication. From then on, the endpoints carry the token of a user who is not root.
    pub fn enable_auth(&mut self) -> Result<()> {
        let token = auth::enable(self.endpoint(self.leader()?)).context("enabling authentication")?;
        self.members.iter_mut().for_each(|member| member.endpoint.token = Some(token.clone()));
        self.wait_until_ready()
    }

    /// Kills a member, restarts it on its data, and calls `probe` until it succeeds. Returns the time since the restart
    /// and the response.
    pub fn restart<T>(&mut self, index: usize, probe: impl Fn(&Endpoint) -> Result<T>) -> Result<(Duration, T)> {
        started::end(self.members[index].pid);
        let began = Instant::now();
        let member = &mut self.members[index];
        member.pid = Member::spawn(&member.program, &member.arguments, &member.log)?;
        loop {
            match probe(&self.members[index].endpoint) {
                Ok(answer) => return Ok((began.elapsed(), answer)),
                Err(error) if began.elapsed() > START_TIMEOUT => {
                    return Err(error.context(format!("no response after {START_TIMEOUT:?}\n{}", self.log_tail(index))));
                }
                Err(_) => self.check_alive()?,
            }
            // There is no notification when the port opens, so poll.
            thread::sleep(RESTART_POLL);
        }
    }

    /// # Errors
    /// When a member has exited. The error includes the end of its log.
    pub fn check_alive(&self) -> Result<()> {
        for (index, member) in self.members.iter().enumerate() {
            if let Some(status) = started::ended(member.pid) {
                bail!("member m{index} exited ({status})\n{}", self.log_tail(index));
            }
        }
        Ok(())
    }

    fn log_tail(&self, index: usize) -> String {
        let text = fs::read(&self.members[index].log).unwrap_or_default();
        String::from_utf8_lossy(&text[text.len().saturating_sub(LOG_TAIL_BYTES)..]).into_owned()
    }

    /// The index of the leader. Fails unless all members agree.
    pub fn leader(&self) -> Result<usize> {
        let status = |member: &Member| -> Result<StatusResponse> {
            load::call(&member.endpoint, path::STATUS, &StatusRequest {})
        };
        let statuses = self.members.iter().map(status).collect::<Result<Vec<_>>>()?;
        let leader = statuses[0].leader;
        ensure!(leader != 0 && statuses.iter().all(|status| status.leader == leader), "no leader yet");
        let leads = |status: &StatusResponse| status.header.as_ref().is_some_and(|header| header.member_id == leader);
        statuses.iter().position(leads).context("the leader is not one of the members")
    }

    /// The pid of a member.
    pub fn pid(&self, index: usize) -> u32 {
        self.members[index].pid
    }

    /// The client endpoint of a member.
    pub fn endpoint(&self, index: usize) -> &Endpoint {
        &self.members[index].endpoint
    }

    /// Resident bytes of each member.
    pub fn resident_bytes(&self) -> Vec<u64> {
        self.members.iter().filter_map(|member| machine::resident_bytes(member.pid)).collect()
    }

    /// Bytes all members have written to disk.
    pub fn written_bytes(&self) -> u64 {
        self.members.iter().filter_map(|member| machine::written_bytes(member.pid)).sum()
    }

    /// The CPU time of all members, in seconds.
    pub fn process_seconds(&self) -> f64 {
        self.members.iter().filter_map(|member| machine::process_seconds(member.pid)).sum()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.members.iter().for_each(|member| started::end(member.pid));
        started::remove_directory(&self.directory);
    }
}

/// The current revision, read linearizably through this member.
pub fn revision(endpoint: &Endpoint) -> Result<i64> {
    let reply: RangeResponse = load::call(endpoint, path::RANGE, &revision_request())?;
    Ok(reply.header.context("a reply without a header")?.revision)
}

/// The version that the member reports.
pub fn version(endpoint: &Endpoint) -> Result<String> {
    let status: StatusResponse = load::call(endpoint, path::STATUS, &StatusRequest {})?;
    Ok(status.version)
}

/// Distinct unused ports.
fn free_ports(count: usize) -> Result<Vec<u16>> {
    // Keep all listeners open until the end, or the kernel might return a port twice.
    let listeners = (0..count).map(|_| TcpListener::bind("127.0.0.1:0")).collect::<Result<Vec<_>, _>>();
    let listeners = listeners.context("binding a loopback port")?;
    listeners.iter().map(|listener| Ok(listener.local_addr().context("reading the bound port")?.port())).collect()
}

fn arguments(
    index: usize,
    client: u16,
    http: u16,
    peers: &[u16],
    directory: &Path,
    security: Option<&Security>,
    extra: &[String],
) -> Vec<String> {
    let scheme = if security.is_some() { "https" } else { "http" };
    let url = |port: u16| format!("{scheme}://127.0.0.1:{port}");
    let initial_cluster: Vec<_> =
        peers.iter().enumerate().map(|(index, port)| format!("m{index}={}", url(*port))).collect();
    let flags = [
        ("--name", format!("m{index}")),
        ("--data-dir", directory.join(format!("m{index}.data")).display().to_string()),
        ("--listen-client-urls", url(client)),
        ("--advertise-client-urls", url(client)),
        // etcd recommends a port of its own for HTTP. On a shared TLS port, it serves gRPC through a slower HTTP server.
        ("--listen-client-http-urls", url(http)),
        ("--listen-peer-urls", url(peers[index])),
        ("--initial-advertise-peer-urls", url(peers[index])),
        ("--initial-cluster", initial_cluster.join(",")),
        ("--initial-cluster-token", "bench".to_owned()),
        ("--initial-cluster-state", "new".to_owned()),
    ];
    let flags = flags.into_iter().flat_map(|(name, value)| [name.to_owned(), value]);
    flags.chain(security.into_iter().flat_map(Security::flags)).chain(extra.iter().cloned()).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn ports_differ() {
        let ports: BTreeSet<u16> = free_ports(8).unwrap().into_iter().collect();
        assert_eq!(ports.len(), 8);
    }

    #[test]
    fn the_initial_cluster_lists_all_members() {
        let extra = ["--log-level=warn".to_owned()];
        let line = arguments(1, 10, 11, &[21, 22], Path::new("d"), None, &extra).join(" ");
        assert_eq!(
            line,
            "--name m1 --data-dir d/m1.data --listen-client-urls http://127.0.0.1:10 --advertise-client-urls \
             http://127.0.0.1:10 --listen-client-http-urls http://127.0.0.1:11 \
             --listen-peer-urls http://127.0.0.1:22 --initial-advertise-peer-urls http://127.0.0.1:22 \
             --initial-cluster m0=http://127.0.0.1:21,m1=http://127.0.0.1:22 \
             --initial-cluster-token bench --initial-cluster-state new --log-level=warn"
        );
    }

    #[test]
    fn a_tls_member_has_https_urls_and_tls_flags() {
        let directory = tempfile::tempdir().unwrap();
        let security = Security::new(directory.path()).unwrap();
        let [plain, secured] = [None, Some(&security)]
            .map(|security| arguments(0, 10, 11, &[21], Path::new("d"), security, &[]).join(" "));
        assert_eq!(secured, format!("{} {}", plain.replace("http:", "https:"), security.flags().join(" ")));
    }

    #[test]
    fn a_program_that_exits_at_once_is_reported() {
        let directory = std::env::temp_dir().join(format!("bench-cluster-{}", std::process::id()));
        for is_secured in [false, true] {
            let shape = Shape { members: 1, is_secured };
            let error = Cluster::start(Path::new("false"), &shape, &directory, &[]).err().unwrap();
            assert!(error.to_string().contains("member m0 exited"), "{error:#}");
            assert!(!directory.exists());
        }
    }
}
