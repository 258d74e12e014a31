//! The cluster of one run: its members, its load and its expected state. Starts and stops members, and repeats
//! requests.

use super::load::Load;
use super::node::{Node, PASSWORD, Program};
use super::plan::Settings;
use super::state::Objects;
use super::tally::Tally;
use anyhow::{Context, Result, anyhow, bail, ensure};
use fastrand::Rng;
use proto::etcdserverpb::{PutRequest, RangeRequest};
use quorate_client::Client;
use rustix::process::Signal;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::time::Duration;
use testkit::{Member, Ports, Release};

/// Enough for the longest plan, in which each step of the history creates three members.
const PORTS: u16 = 66;
/// The timeout of every wait.
const TIMEOUT: Duration = Duration::from_secs(40);

/// Dropping the cluster kills its members and ends its load.
pub struct Cluster {
    pub settings: Settings,
    /// Holds the data directories and logs.
    pub directory: PathBuf,
    /// The current membership.
    pub nodes: Vec<Node>,
    /// The program of members that are added.
    pub program: Program,
    pub load: Load,
    /// The expected leases, users and roles.
    pub objects: Objects,
    /// The revision of the last compaction.
    pub compacted: Option<i64>,
    pub tally: Tally,
    ports: Ports,
    ports_used: u16,
    nodes_created: u32,
}

impl Cluster {
    /// A cluster without members.
    pub fn new(settings: Settings, directory: PathBuf) -> Cluster {
        Cluster {
            settings,
            directory,
            nodes: Vec::new(),
            program: Program::Etcd,
            load: Load::start(),
            objects: Objects::default(),
            compacted: None,
            tally: Tally::default(),
            ports: Ports::reserve_at_least(PORTS),
            ports_used: 0,
            nodes_created: 0,
        }
    }

    /// A port that no member has used.
    pub fn new_port(&mut self) -> u16 {
        self.ports_used += 1;
        self.ports.port(self.ports_used - 1)
    }

    /// Appends a member with a new name and new ports to [`Cluster::nodes`], and returns its index.
    pub fn new_node(&mut self) -> usize {
        self.nodes_created += 1;
        let (name, client_port, peer_port) = (format!("m{}", self.nodes_created), self.new_port(), self.new_port());
        let member = Member::new(&name, PathBuf::new(), &self.directory, client_port, peer_port);
        self.nodes.push(Node::new(member, self.settings));
        self.nodes.len() - 1
    }

    /// The flag `--initial-cluster` for the current membership.
    pub fn initial_cluster_flag(&self) -> String {
        let pairs: Vec<String> = self.nodes.iter().map(|node| node.member.pair()).collect();
        format!("--initial-cluster={}", pairs.join(","))
    }

    /// The flag with which `etcdctl` logs in, if it must.
    pub fn user_flag(&self) -> Option<String> {
        self.objects.is_auth_enabled.then(|| format!("--user=root:{PASSWORD}"))
    }

    /// The indexes of the members that run this program.
    pub fn running(&self, program: Program) -> Vec<usize> {
        (0..self.nodes.len()).filter(|&index| self.nodes[index].program == Some(program)).collect()
    }

    /// The client of a voter that serves.
    pub fn client(&self, index: usize) -> Option<Client> {
        self.load.shared().clients.get(self.nodes[index].name()).cloned()
    }

    /// Repeats `attempt` until it succeeds. Fails at once if a member has exited or the watch has failed.
    pub async fn retry<T>(&mut self, what: &str, mut attempt: impl AsyncFnMut(&Cluster) -> Result<T>) -> Result<T> {
        // The outer error is repeated, and the inner one is final.
        let checked = async || {
            let result = attempt(self).await;
            let exit = self.nodes.iter_mut().find_map(|node| node.member.describe_exit());
            match (self.load.check(), exit) {
                (Err(violation), _) => Ok(Err(violation)),
                (Ok(()), Some(exit)) => Ok(Err(anyhow!("while waiting for {what}: {exit}"))),
                (Ok(()), None) => result.map(Ok),
            }
        };
        crate::retry::retry(&format!("finish waiting for {what}"), TIMEOUT, checked).await?
    }

    /// The index and the client of the member that reports itself as the leader.
    pub async fn leader(&self) -> Result<(usize, Client)> {
        for (index, client) in (0..self.nodes.len()).filter_map(|index| Some((index, self.client(index)?))) {
            if client.status().await.is_ok_and(|status| status.leader == self.nodes[index].id) {
                return Ok((index, client));
            }
        }
        bail!("there is no leader")
    }

    /// Sends a change to the leader until it succeeds. An earlier attempt may have been applied without a response.
    /// `applied` is the end of the error message in that case.
    pub async fn change<T>(
        &mut self,
        what: &str,
        applied: Option<&str>,
        request: impl AsyncFn(&Client) -> quorate_client::Result<T>,
    ) -> Result<()> {
        let mut is_repeated = false;
        self.retry(what, async |cluster| {
            let result = request(&cluster.leader().await?.1).await;
            let was_repeated = std::mem::replace(&mut is_repeated, true);
            match result {
                Err(error) if !(was_repeated && applied.is_some_and(|end| error.to_string().ends_with(end))) => {
                    Err(error.into())
                }
                _ => Ok(()),
            }
        })
        .await
    }

    /// Writes a key through the leader, and returns the revision.
    pub async fn put(&mut self, put: PutRequest) -> Result<i64> {
        self.retry("a put", async |cluster| cluster.load.put(&cluster.leader().await?.1, put.clone()).await).await
    }

    /// Waits until the load has made this many further writes.
    pub async fn wait_for_writes(&mut self, more: usize) -> Result<()> {
        let wanted = self.load.shared().acknowledged.len() + more;
        let has_written = async |cluster: &Cluster| {
            ensure!(cluster.load.shared().acknowledged.len() >= wanted, "too few are acknowledged");
            Ok(())
        };
        self.retry("writes of the load", has_written).await
    }

    /// Starts a voter, and waits until it serves.
    pub async fn start(&mut self, index: usize, program: Program) -> Result<()> {
        self.nodes[index].start(program, &[])?;
        self.wait_until_serving(index).await
    }

    /// Waits until a voter serves linearizable reads under its old id, and adds it to the load.
    pub async fn wait_until_serving(&mut self, index: usize) -> Result<()> {
        let name = self.nodes[index].name().to_owned();
        let read = async |cluster: &Cluster| {
            // A new client has no token of an earlier process, and no backoff.
            let client = cluster.nodes[index].connect()?;
            let response = client.range(RangeRequest { key: "none".into(), ..RangeRequest::default() }).await?;
            Ok((response.header.unwrap_or_default().member_id, client))
        };
        let (id, client) = self.retry(&format!("{name} to serve"), read).await?;
        let known = std::mem::replace(&mut self.nodes[index].id, id);
        ensure!(known == 0 || known == id, "{name} has the id {id:x} instead of {known:x}");
        self.load.shared().clients.insert(name, client);
        Ok(())
    }

    /// Ends a member with SIGTERM or SIGKILL.
    pub async fn stop_or_kill(&mut self, index: usize, rng: &mut Rng) -> Result<()> {
        let is_etcd = self.nodes[index].program == Some(Program::Etcd);
        let title = if is_etcd { "etcd" } else { "Quorate" };
        if rng.bool() {
            self.tally.count(format!("stop: {title} by SIGTERM"));
            self.nodes[index].member.signal(Signal::TERM);
            self.load.shared().clients.remove(self.nodes[index].name());
            let member = &mut self.nodes[index].member;
            let status = member.ended().await.status;
            let is_clean = status.success() || status.signal() == Some(Signal::TERM.as_raw());
            ensure!(is_clean, "{title} has stopped with {status}: {}", member.log);
            return Ok(());
        }
        // After a kill under load, etcd 3.5.1 can lack a write: its database may record an entry as applied before it
        // has the entry's data. Once Quorate takes part, that would be reported as Quorate's failure.
        let mut _paused = None;
        if is_etcd && self.settings.release == Release::V3_5_1 && self.program == Program::Quorate {
            _paused = Some(self.load.pause().await);
            self.commit_database(index).await?;
        }
        self.tally.count(format!("stop: {title} by SIGKILL"));
        self.kill(index);
        Ok(())
    }

    /// etcd commits its database before it sends a snapshot.
    async fn commit_database(&mut self, index: usize) -> Result<()> {
        let commit = async |cluster: &Cluster| {
            let client = cluster.client(index).context("the member does not serve")?;
            client.range(RangeRequest { key: "none".into(), ..RangeRequest::default() }).await?;
            Ok(client.snapshot().await?.recv().await?)
        };
        self.retry("a commit of the database", commit).await.map(drop)
    }

    /// Ends a member with SIGKILL, possibly during requests of the load.
    pub fn kill(&mut self, index: usize) {
        self.nodes[index].member.crash();
        self.load.shared().clients.remove(self.nodes[index].name());
    }
}
