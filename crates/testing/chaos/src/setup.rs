//! The test setup that faults act on: the members and the network between them.

use crate::clock::Clock;
use crate::disk::Disk;
use crate::endpoints::{PEER_PORTS, endpoint, peer_url};
use crate::isolation::Isolation;
use crate::member::Member;
use crate::membership::{Action, Membership};
use crate::netns::{self, Netns};
use crate::network::Network;
use crate::prerequisites;
use anyhow::{Context, Result};
use fastrand::Rng;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::task::JoinSet;

/// Timeout for finding the leader, which delays the start of a fault.
const STATUS_TIMEOUT: Duration = Duration::from_millis(300);

/// The maximum number of unexpected exits recorded.
const VIOLATIONS_MAX: usize = 20;

/// The cluster under test and its network.
pub struct Setup {
    /// All members.
    pub members: Vec<Member>,
    /// An additional member that joins temporarily, at the address of the clients.
    pub spare: Member,
    /// Pending membership changes.
    pub membership: Membership,
    /// The network between members and clients.
    pub network: Network,
    /// The index of the last known leader.
    pub leader: Arc<AtomicUsize>,
    /// Leaders that are currently isolated.
    pub isolation: Isolation,
    /// Unexpected exits, and errors of the harness.
    pub violations: Vec<String>,
    /// Starts that were refused for a full disk or a pending join.
    pub expected_exits: Vec<String>,
    /// Runs the asynchronous parts of faults.
    pub runtime: tokio::runtime::Handle,
}

impl Setup {
    /// Creates the namespaces, disks and command lines of all members, under `directory`.
    pub fn new(members: usize, seed: u64, program: &Path, directory: &Path) -> Result<Setup> {
        let network = Network::new(members, seed)?;
        let images = directory.join("images");
        std::fs::create_dir_all(&images)?;
        // A tmpfs spares the machine's disks and leaves nothing behind. /dev/shm needs one too: libfaketime keeps locks
        // there by pid, and the lock of a killed process would block the next process with that pid.
        for path in [&images, Path::new("/dev/shm")] {
            netns::run(std::process::Command::new("mount").args(["-t", "tmpfs", "tmpfs"]).arg(path))?;
        }
        let pairs: Vec<String> = (0..members)
            .map(|number| format!("m{}={}", number + 1, peer_url(number, members, PEER_PORTS[0])))
            .collect();
        let mut all = Vec::new();
        for number in 0..=members {
            let is_spare = number == members;
            let name = format!("m{}", number + 1);
            let netns = if is_spare { Netns::of_clients() } else { Netns::new(number, members)? };
            let disk = Disk::new(&images, &directory.join(&name), !is_spare)?;
            let client = format!("http://{}", endpoint(number, members));
            let peers = PEER_PORTS.map(|port| peer_url(number, members, port));
            let mut command = vec![program.display().to_string()];
            let mut flags = |flags: &[&str]| command.extend(flags.iter().map(|&flag| flag.to_owned()));
            flags(&["--name", &name, "--data-dir", &disk.mount_point().join("data").display().to_string()]);
            flags(&["--listen-client-urls", &client, "--advertise-client-urls", &client]);
            flags(&["--listen-peer-urls", &peers.join(","), "--initial-advertise-peer-urls", &peers[0]]);
            flags(&["--initial-cluster", &pairs.join(","), "--initial-cluster-token", &format!("chaos-{seed}")]);
            flags(&["--initial-cluster-state", "new"]);
            let offset = images.join(format!("{name}.clock"));
            let clock = if is_spare { None } else { Some(Clock::new(offset, &prerequisites::clock_library()?)?) };
            all.push(Member::new(number, netns, disk, clock, command, directory.join(format!("{name}.log"))));
        }
        netns::clients(members)?;
        let mut spare = all.pop().context("there is a spare member")?;
        spare.kill_and_keep_down();
        Ok(Setup {
            members: all,
            spare,
            membership: Membership::new(members),
            network,
            leader: Arc::new(AtomicUsize::new(0)),
            isolation: Isolation::new(members),
            violations: Vec::new(),
            expected_exits: Vec::new(),
            runtime: tokio::runtime::Handle::current(),
        })
    }

    /// Starts all members.
    pub fn start(&mut self) -> Result<()> {
        self.members.iter_mut().try_for_each(Member::start)
    }

    /// The last known leader.
    pub fn leader(&self) -> usize {
        self.leader.load(Ordering::Relaxed) % self.members.len()
    }

    /// Queries all members. Of those that claim to lead, returns the one with the highest term.
    pub fn query_leader(&self) -> Option<usize> {
        let mut requests = JoinSet::new();
        for number in 0..self.members.len() {
            let client = crate::endpoints::client(&[number], self.members.len(), STATUS_TIMEOUT).ok()?;
            requests.spawn_on(async move { (number, client.status().await) }, &self.runtime);
        }
        let responses = self.runtime.block_on(requests.join_all());
        let leaders = responses.into_iter().filter_map(|(number, response)| {
            let status = response.ok()?;
            (status.header?.member_id == status.leader).then_some((status.raft_term, number))
        });
        leaders.max().map(|(_, number)| number)
    }

    /// A random member.
    pub fn any(&self, rng: &mut Rng) -> usize {
        rng.usize(0..self.members.len())
    }

    /// `count` random members, in random order.
    pub fn some(&self, count: usize, rng: &mut Rng) -> Vec<usize> {
        let mut all: Vec<usize> = (0..self.members.len()).collect();
        rng.shuffle(&mut all);
        all.truncate(count);
        all
    }

    /// The size of a majority.
    pub fn majority(&self) -> usize {
        self.members.len() / 2 + 1
    }

    /// Runs a membership plan after the earlier ones.
    pub fn plan(&mut self, plan: impl Future<Output = ()> + Send + 'static) {
        self.membership.add_plan(&self.runtime, plan);
    }

    /// Kills a member, or the spare, and deletes its data. It stays down until it joins.
    fn lose_data(&mut self, number: usize) {
        let member = self.or_spare(number);
        member.end_join();
        member.kill_and_keep_down();
        let cleared = member.disk.clear();
        self.record_error("cannot delete the data", cleared);
    }

    /// Starts a member with an empty directory, to join the others.
    fn join(&mut self, number: usize, cluster: &str) {
        let member = self.or_spare(number);
        member.begin_join(cluster);
        let started = member.release();
        self.record_error("cannot start a member", started);
    }

    fn or_spare(&mut self, number: usize) -> &mut Member {
        self.members.get_mut(number).unwrap_or(&mut self.spare)
    }

    /// Runs the queued actions of membership plans. Records exits and restarts those members.
    pub fn supervise(&mut self) -> Result<()> {
        while let Some((action, done)) = self.membership.next() {
            match action {
                Action::LoseData(number) => self.lose_data(number),
                Action::Join(number, cluster) => self.join(number, &cluster),
                Action::EndJoin(number) => self.members[number].end_join(),
            }
            // The plan may have timed out.
            let _ = done.send(());
        }
        for member in self.members.iter_mut().chain([&mut self.spare]) {
            match member.exited() {
                Some(Ok(message)) => self.expected_exits.push(message),
                Some(Err(message)) if self.violations.len() < VIOLATIONS_MAX => self.violations.push(message),
                Some(Err(_)) | None => {}
            }
            member.restart()?;
        }
        Ok(())
    }

    /// Records an error of fault injection.
    pub fn record_error(&mut self, what: &str, result: Result<()>) {
        if let Err(error) = result.with_context(|| what.to_owned()) {
            self.violations.push(format!("harness error: {error:#}"));
        }
    }
}
