//! A cluster of real processes on loopback, in fresh directories.
//!
//! Quorate and etcd are started with identical flags. Only the path of the program differs.

use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use proto::etcdserverpb::{MemberAddRequest, MemberAddResponse, RangeResponse, StatusRequest, StatusResponse};
use proto::methods::path;
use proto::quoratepb::AddReplicaRequest;
use testkit::Ports;
use testkit::certificates::client_tls;

use crate::delay::{Relays, Route};
use crate::load::{self, endpoint::Endpoint};
use crate::request::revision_request;
use crate::security::Security;
use crate::threads::Reading;
use crate::{auth, machine, started};

/// How long a cluster may take to elect a leader and answer.
const START_TIMEOUT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(50);

/// Lines of a failed member's log that are shown.
const LOG_LINES_SHOWN: usize = 10;

/// A member has a port for gRPC, one for HTTP and one for peers.
const PORTS_PER_MEMBER: usize = 3;

/// The polling interval for a restarted member.
const RESTART_POLL: Duration = Duration::from_millis(1);

/// How long a restarted member may take to answer.
const RESTART_TIMEOUT: Duration = Duration::from_secs(600);

/// A cluster is idle if it uses at most this many cores for one interval. Waiting for that ends after the timeout.
const IDLE_CORES_MAX: f64 = 0.15;
const IDLE_INTERVAL: Duration = Duration::from_millis(200);
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);

/// One running member.
struct Member {
    pid: u32,
    /// The client endpoint.
    endpoint: Endpoint,
    /// Its command line and log. The process is in [`started`], where a signal handler can kill it.
    planned: testkit::Member,
}

/// The size and security of a cluster.
pub struct Shape {
    pub members: usize,
    /// Whether all connections use mutual TLS.
    pub is_secured: bool,
}

/// What lies between the members, and below them.
#[derive(Default)]
pub struct Placement {
    /// Each peer port is behind a relay that adds this in both directions.
    pub delay: Option<Duration>,
    /// The members' data directories, if they are not in that of the cluster.
    pub data_directories: Vec<PathBuf>,
}

/// Running members. Dropping the cluster kills them and removes their data.
pub struct Cluster {
    members: Vec<Member>,
    pub directory: PathBuf,
    relays: Option<Relays>,
    ports: Vec<Ports>,
    /// The command line of each member.
    pub commands: Vec<String>,
}

impl Cluster {
    /// Starts the members of a new cluster in `directory`, which must not
    /// exist, and waits until every one of them answers a linearizable range.
    pub fn start(program: &Path, shape: &Shape, directory: &Path, extra: &[String]) -> Result<Self> {
        Self::start_placed(program, shape, directory, extra, &Placement::default())
    }

    /// As [`Cluster::start`], with distant members or disks of their own.
    pub fn start_placed(
        program: &Path,
        shape: &Shape,
        directory: &Path,
        extra: &[String],
        placement: &Placement,
    ) -> Result<Self> {
        ensure!(!directory.exists(), "{} already exists", directory.display());
        let relays = placement.delay.map(Relays::new).transpose()?;
        let direct = shape.members * PORTS_PER_MEMBER;
        let relayed = if relays.is_some() { shape.members } else { 0 };
        let ports = Ports::reserve_at_least(u16::try_from(direct + relayed).context("too many members")?);
        started::make_directory(directory)?;
        let mut cluster = Self {
            members: Vec::new(),
            directory: directory.to_owned(),
            relays,
            ports: vec![ports],
            commands: Vec::new(),
        };
        let security = if shape.is_secured { Some(Security::new(directory)?) } else { None };
        let tls = security.as_ref().map(Security::client).transpose()?;
        for mut planned in plan(program, shape.members, directory, &cluster.ports[0], security.as_ref(), extra) {
            if let Some(relays) = &cluster.relays {
                let port = cluster.ports[0].port(u16::try_from(direct + cluster.members.len())?);
                relays.add(planned.peer_port, port)?;
                let url = planned.peer_url().replace(&format!(":{}", planned.peer_port), &format!(":{port}"));
                planned.flags(&["--listen-peer-urls", &url]);
            }
            if let Some(data) = placement.data_directories.get(cluster.members.len()) {
                planned.flags(&["--data-dir", &data.to_string_lossy()]);
            }
            cluster.spawn(Endpoint::new(planned.endpoint(), tls.clone()), planned)?;
        }
        cluster.wait_until_ready()?;
        Ok(cluster)
    }

    fn spawn(&mut self, endpoint: Endpoint, planned: testkit::Member) -> Result<()> {
        let pid = started::spawn(&mut planned.command(), &planned.log)?;
        self.commands.push(format!("{} {}", planned.program.display(), planned.arguments.join(" ")));
        self.members.push(Member { pid, endpoint, planned });
        Ok(())
    }

    /// Adds a learner to a cluster without TLS and starts it, without waiting for it. Returns its member id.
    pub fn add_learner(&mut self, program: &Path, extra: &[String]) -> Result<u64> {
        let planned = self.plan_addition(program, extra)?;
        let request = MemberAddRequest { peer_urls: vec![planned.peer_url()], is_learner: true };
        let added: MemberAddResponse = load::call(self.endpoint(0), path::MEMBER_ADD, &request)?;

        self.spawn(Endpoint::new(planned.endpoint(), None), planned)?;
        Ok(added.member.context("a reply without the added member")?.id)
    }

    /// Adds a replica to a cluster with relays, and waits until it serves. Returns its index.
    pub fn add_replica(&mut self, program: &Path, route: Route) -> Result<usize> {
        let mut planned = self.plan_addition(program, &[])?;
        let request = AddReplicaRequest { peer_urls: vec![planned.peer_url()] };
        let added: MemberAddResponse = load::call(self.endpoint(0), path::REPLICA_ADD, &request)?;
        let id = added.member.context("a reply without the added member")?.id;

        let relays = self.relays.as_ref().context("the cluster has no relays")?;
        let port = self.ports.last().expect("the replica has its own").port(PORTS_PER_MEMBER as u16);
        relays.add_with(planned.peer_port, port, route)?;
        relays.add_caller(format!("x-server-from: {id:x}"), route);
        planned.flags(&["--listen-peer-urls", &format!("http://127.0.0.1:{port}")]);

        self.spawn(Endpoint::new(planned.endpoint(), None), planned)?;
        self.wait_until_ready().map(|()| self.members.len() - 1)
    }

    /// A further member, with a block of ports of its own.
    fn plan_addition(&mut self, program: &Path, extra: &[String]) -> Result<testkit::Member> {
        let name = format!("m{}", self.members.len() + 1);
        let (directory, ports) = (self.directory.join(&name), Ports::reserve());
        std::fs::create_dir(&directory).with_context(|| format!("creating {}", directory.display()))?;
        let mut planned = plan(program, 1, &directory, &ports, None, extra).remove(0);
        self.ports.push(ports);

        planned.name.clone_from(&name);
        let all = self.members.iter().map(|member| &member.planned).chain([&planned]);
        let pairs = all.map(testkit::Member::pair).collect::<Vec<_>>().join(",");
        planned.flags(&["--name", &name, "--initial-cluster", &pairs, "--initial-cluster-state", "existing"]);
        Ok(planned)
    }

    /// Waits for background work to end, so that its CPU time is not attributed to the next load.
    pub fn settle(&self) {
        let began = Instant::now();
        while began.elapsed() < IDLE_TIMEOUT {
            let before = self.process_seconds();
            thread::sleep(IDLE_INTERVAL);
            if self.process_seconds() - before <= IDLE_CORES_MAX * IDLE_INTERVAL.as_secs_f64() {
                return;
            }
        }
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
        member.pid = started::spawn(&mut member.planned.command(), &member.planned.log)?;
        loop {
            match probe(&self.members[index].endpoint) {
                Ok(answer) => return Ok((began.elapsed(), answer)),
                Err(error) if began.elapsed() > RESTART_TIMEOUT => {
                    return Err(
                        error.context(format!("no response after {RESTART_TIMEOUT:?}\n{}", self.log_tail(index)))
                    );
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
                bail!("member {} exited ({status})\n{}", member.planned.name, self.log_tail(index));
            }
        }
        Ok(())
    }

    fn log_tail(&self, index: usize) -> impl std::fmt::Display {
        self.members[index].planned.log.tail(LOG_LINES_SHOWN)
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

    /// The sum of the samples that contain all these texts, if there are any. The cluster must have no TLS and no
    /// added member.
    pub fn metric(&self, index: usize, texts: &[&str]) -> Result<Option<f64>> {
        load::on_this_thread(self.read_metric(index, texts))
    }

    /// As [`Cluster::metric`], within a runtime.
    pub async fn read_metric(&self, index: usize, texts: &[&str]) -> Result<Option<f64>> {
        let port = self.ports[0].port(u16::try_from(2 * self.members.len() + index)?);
        let page = testkit::http1::try_get(port, "/metrics").await?.text();
        let samples = page.lines().filter(|line| !line.starts_with('#') && texts.iter().all(|it| line.contains(it)));
        Ok(samples.filter_map(|line| line.rsplit(' ').next()?.parse().ok()).reduce(|sum: f64, value| sum + value))
    }

    /// Resident bytes of each member.
    pub fn resident_bytes(&self) -> Vec<u64> {
        self.members.iter().filter_map(|member| machine::resident_bytes(member.pid)).collect()
    }

    /// The highest number of resident bytes of each member since its start.
    pub fn peak_bytes(&self) -> Vec<u64> {
        self.members.iter().filter_map(|member| machine::peak_bytes(member.pid)).collect()
    }

    /// Bytes all members have written to disk.
    pub fn written_bytes(&self) -> u64 {
        self.members.iter().filter_map(|member| machine::written_bytes(member.pid)).sum()
    }

    /// The CPU time of each member, by thread.
    pub fn readings(&self) -> Vec<Reading> {
        self.members.iter().map(|member| Reading::of(member.pid)).collect()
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

/// The members of a new cluster. They have the default timing and sync their writes.
fn plan(
    program: &Path,
    count: usize,
    directory: &Path,
    ports: &Ports,
    security: Option<&Security>,
    extra: &[String],
) -> Vec<testkit::Member> {
    let tls = security.map(|Security { authority, pair }| client_tls(authority, pair));
    let scheme = if tls.is_some() { "https" } else { "http" };
    let mut members = testkit::Member::initial_members(vec![program.to_owned(); count], directory, ports, tls.as_ref());
    for (member, number) in members.iter_mut().zip(2 * count as u16..) {
        // etcd recommends a port of its own for HTTP. On a shared TLS port, it serves gRPC through a slower HTTP server.
        // etcd 3.5.1, which is measured with API version 2, does not have this flag.
        if !extra.iter().any(|flag| flag == testkit::v2::ENABLE) {
            member.flags(&["--listen-client-http-urls", &format!("{scheme}://127.0.0.1:{}", ports.port(number))]);
        }
        member.flags(&["--initial-cluster-token", "bench", "--initial-cluster-state", "new"]);
        if let Some(security) = security {
            member.add_mutual_tls_flags(&security.authority, &security.pair);
        }
        member.arguments.extend_from_slice(extra);
    }
    members
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// The command line of each member.
    fn lines(count: usize, ports: &Ports, security: Option<&Security>, extra: &[String]) -> Vec<String> {
        let members = plan(Path::new("etcd"), count, Path::new("d"), ports, security, extra);
        members.iter().map(|member| member.arguments.join(" ")).collect()
    }

    #[test]
    fn ports_differ() {
        // Nine members need more than one block.
        let lines = lines(9, &Ports::reserve_at_least(27), None, &[]).join(" ");
        let urls: BTreeSet<&str> = lines.split(' ').filter(|word| word.starts_with("http://")).collect();
        assert_eq!(urls.len(), 9 * PORTS_PER_MEMBER);
    }

    #[test]
    fn the_initial_cluster_lists_all_members() {
        let ports = Ports::reserve();
        let [other, client, peer, http] = [1, 2, 3, 5].map(|number| format!("http://127.0.0.1:{}", ports.port(number)));
        assert_eq!(
            lines(2, &ports, None, &["--log-level=warn".to_owned()])[1],
            format!(
                "--name m2 --data-dir d/m2 --listen-client-urls {client} --advertise-client-urls {client} \
                 --listen-peer-urls {peer} --initial-advertise-peer-urls {peer} \
                 --initial-cluster m1={other},m2={peer} --listen-client-http-urls {http} \
                 --initial-cluster-token bench --initial-cluster-state new --log-level=warn"
            )
        );
    }

    #[test]
    fn a_tls_member_has_https_urls_and_tls_flags() {
        let (directory, ports) = (tempfile::tempdir().unwrap(), Ports::reserve());
        let security = Security::new(directory.path()).unwrap();
        let [plain, secured] = [None, Some(&security)].map(|security| lines(1, &ports, security, &[]).remove(0));
        let added = secured.strip_prefix(&plain.replace("http:", "https:"));
        assert!(added.is_some_and(|flags| flags.starts_with(" --cert-file=")), "{plain}\n{secured}");
    }

    #[test]
    fn certificates_are_required_on_both_sides() {
        let directory = tempfile::tempdir().unwrap();
        let security = Security::new(directory.path()).unwrap();
        let path = directory.path().display();
        let wanted = ["", "peer-"].map(|prefix| {
            format!(
                "--{prefix}cert-file={path}/member.pem --{prefix}key-file={path}/member-key.pem \
                 --{prefix}trusted-ca-file={path}/ca.pem --{prefix}client-cert-auth"
            )
        });
        let line = lines(1, &Ports::reserve(), Some(&security), &[]).remove(0);
        assert!(line.ends_with(&format!("--initial-cluster-state new {}", wanted.join(" "))), "{line}");
        assert!(security.client().is_ok());
    }

    #[test]
    fn a_program_that_exits_at_once_is_reported() {
        let parent = tempfile::tempdir().unwrap();
        let directory = parent.path().join("cluster");
        for is_secured in [false, true] {
            let shape = Shape { members: 1, is_secured };
            let error = Cluster::start(Path::new("false"), &shape, &directory, &[]).err().unwrap();
            assert!(error.to_string().contains("member m1 exited"), "{error:#}");
            assert!(!directory.exists());
        }
    }
}
