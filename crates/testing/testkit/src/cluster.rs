//! A cluster of processes for one test.
//!
//! Processes are killed when their [`Cluster`] is dropped. If the test panics, the ends of all logs are printed and the
//! directories are kept.

use crate::durable;
use crate::log::{Search, Stopped};
use crate::member::Member;
use crate::paths::new_directory;
use crate::ports::Ports;
use crate::programs::our_program;
use crate::wait::{TIMEOUT, until};
use proto::etcdserverpb::MemberListRequest;
use quorate_client::{Client, Config, Tls};
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// The timing of clusters with several members. Their leader outlasts a stall of the machine.
pub const STABLE: [&str; 4] = ["--heartbeat-interval", "100", "--election-timeout", "5000"];
/// The election timeout in [`STABLE`].
pub const STABLE_ELECTION: Duration = Duration::from_secs(5);
/// The timing of single members, and of tests that wait for an election or a lease. It is etcd's default. On a busy
/// machine, the leader of several such members can change at any time.
pub const ELECTIONS: [&str; 4] = ["--heartbeat-interval", "100", "--election-timeout", "1000"];
/// The election timeout in [`ELECTIONS`].
pub const ELECTION: Duration = Duration::from_secs(1);
/// An etcd member deletes compacted revisions within this time.
const COMPACTED_WITHIN: Duration = Duration::from_secs(20);
/// Lines of a log that are printed when a test fails.
const LOG_LINES_SHOWN: usize = 60;

/// Members that form one cluster.
pub struct Cluster {
    /// Holds the data directories and logs.
    pub directory: PathBuf,
    /// The members, whether they run or not.
    pub members: Vec<Member>,
    /// The block from which each founding member has taken two ports.
    pub ports: Ports,
}

impl Cluster {
    /// A cluster of `count` members that has not been started. `flags` apply to every member.
    pub fn plan(title: &str, count: u16, flags: &[&str]) -> Cluster {
        let programs = vec![our_program(); usize::from(count)];
        Cluster::plan_of(title, programs, flags)
    }

    /// A cluster whose members may be different programs.
    pub fn plan_of(title: &str, programs: Vec<PathBuf>, flags: &[&str]) -> Cluster {
        let timing = if programs.len() == 1 { ELECTIONS } else { STABLE };
        let mut cluster = Cluster::with_defaults(programs, new_directory(title), None);
        for member in &mut cluster.members {
            member.disable_syncs();
            member.flags(&["--initial-cluster-token", title]);
            member.flags(&timing);
            member.flags(flags);
        }
        cluster
    }

    /// A cluster in this directory, whose members have only the flags for their names and addresses.
    pub fn with_defaults(programs: Vec<PathBuf>, directory: PathBuf, tls: Option<&Tls>) -> Cluster {
        let ports = Ports::reserve();
        let members = Member::initial_members(programs, &directory, &ports, tls);
        Cluster { directory, members, ports }
    }

    /// Describes a member that has exited by itself.
    pub fn describe_exit(&mut self) -> Option<String> {
        self.members.iter_mut().find_map(Member::describe_exit)
    }

    /// Starts a cluster and waits until all members agree on a leader.
    pub async fn start(title: &str, count: u16, flags: &[&str]) -> Cluster {
        let mut cluster = Cluster::plan(title, count, flags);
        cluster.start_all();
        cluster.leader().await;
        cluster
    }

    /// Starts the first `count` members as a cluster of their own, and waits for a leader. The others are configured to
    /// join it.
    pub async fn start_first(&mut self, count: usize) {
        let (initial_members, others) = self.members.split_at_mut(count);
        let pairs = initial_members.iter().map(Member::pair).collect::<Vec<_>>().join(",");
        for member in initial_members {
            member.flags(&["--initial-cluster", &pairs]);
            member.start();
        }
        others.iter_mut().for_each(|member| member.flags(&["--initial-cluster-state", "existing"]));
        self.leader().await;
    }

    /// Starts the members that are not running.
    pub fn start_all(&mut self) {
        self.members.iter_mut().filter(|member| !member.is_running()).for_each(Member::start);
    }

    /// Calls [`Member::crash`] for all members.
    pub fn crash_all(&mut self) {
        self.members.iter_mut().for_each(Member::crash);
    }

    /// Waits as [`Member::kill_when_durable`] does, for all running members, and leaves them running.
    pub async fn wait_until_durable(&self) {
        for member in self.members.iter().filter(|member| member.is_running()) {
            durable::wait(&member.name, &member.data, &member.client()).await;
        }
    }

    /// Like [`Member::kill_when_durable`]. No member is killed before the data of all is durable.
    pub async fn kill_all_when_durable(&mut self) {
        self.wait_until_durable().await;
        self.crash_all();
    }

    /// Calls [`Member::terminate`] for one running member after the other.
    pub async fn terminate_all(&mut self) -> Vec<Stopped> {
        let mut stopped = Vec::new();
        for member in self.members.iter_mut().filter(|member| member.is_running()) {
            stopped.push(member.terminate().await);
        }
        stopped
    }

    /// Waits until any member logs a line that `accept` accepts.
    pub async fn any_logged(&self, what: &str, mut accept: impl FnMut(&str) -> bool) {
        let mut searches: Vec<Search> = self.members.iter().map(|member| Search::new(&member.log, what)).collect();
        until(what, async || searches.iter_mut().find_map(|search| search.advance(&mut accept))).await;
    }

    /// A client of all members.
    pub fn client(&self) -> Client {
        self.client_of(&(0..self.members.len()).collect::<Vec<_>>())
    }

    /// A client of these members.
    pub fn client_of(&self, which: &[usize]) -> Client {
        let endpoints = which.iter().map(|&number| self.members[number].endpoint());
        let mut config = Config::to(endpoints);
        config.timeout = Some(TIMEOUT);
        config.tls = which.first().and_then(|&number| self.members[number].tls.clone());
        Client::new(config).expect("the endpoints are well-formed")
    }

    /// Waits until all running members serve and agree on a running leader. Returns its index.
    ///
    /// A new cluster usually has a leader at once. After a split vote, a restart of all members or the silence of
    /// the leader, an election takes one to two election timeouts.
    pub async fn leader(&self) -> usize {
        until("all running members agree on a leader", async || {
            let mut leader = None;
            let mut led = None;
            for (number, member) in self.members.iter().enumerate().filter(|(_, member)| member.is_running()) {
                let status = member.status().await?;
                let id = status.header.as_ref()?.member_id;
                let is_starting = status.errors.iter().any(|error| error == proto::status::STARTING);
                if is_starting || status.leader == 0 || *led.get_or_insert(status.leader) != status.leader {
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
        until("leadership has moved", async || {
            let leader = self.leader().await;
            let id = self.id(number).await;
            // After an abandoned transfer, etcd waits until the deadline of the call.
            let client = self.members[leader].client().with_timeout(Some(Duration::from_secs(4)));
            if leader != number
                && let Err(error) = client.move_leader(id).await
            {
                let is_interrupted = matches!(error, quorate_client::Error::Deadline { .. })
                    || error.has_message("etcdserver: not leader")
                    || error.has_message("etcdserver: request timed out, leader transfer took too long");
                assert!(is_interrupted, "leadership moves: {error:?}");
            }
            (leader == number).then_some(())
        })
        .await;
    }

    /// Kills a follower of three members, and makes the other follower the leader. A new leader retains no entries for
    /// a member that is down, so it will send a snapshot. Returns the new leader.
    pub async fn kill_for_snapshot(&mut self, number: usize) -> usize {
        self.members[number].crash();
        let successor = 3 - number - self.leader().await;
        self.make_leader(successor).await;
        successor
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
                let client = member.client().with_timeout(Some(Duration::from_secs(20)));
                let answer = client.hash_kv(0).await.ok()?;
                answers.push(((answer.header?.revision, answer.compact_revision), answer.hash));
            }
            assert!(!answers.is_empty(), "no member is running");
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
        if !std::thread::panicking() {
            self.crash_all();
            let _ = std::fs::remove_dir_all(&self.directory);
            return;
        }
        for member in &mut self.members {
            println!("\n--- the end of the log of {} ({})", member.name, member.log);
            println!("{}", member.log.tail(LOG_LINES_SHOWN));
            if let Some(status) = member.exit_status() {
                println!("{} exited unexpectedly: {status}", member.name);
            }
        }
    }
}
