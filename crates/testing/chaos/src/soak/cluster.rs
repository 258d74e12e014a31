//! Three members with mutual TLS and users. The first is never restarted, because a restart hides a leak.

use super::keys::REGISTRY;
use super::plan::{Plan, TIMEOUT, every};
use super::progress::Progress;
use anyhow::{Context, Result, anyhow, bail, ensure};
use proto::authpb::{Permission, permission};
use proto::etcdserverpb::RangeRequest;
use quorate_client::range::prefix_end;
use quorate_client::{Client, Config, Credentials};
use rustix::process::Signal;
use std::cell::{Cell, RefCell, RefMut};
use std::path::{Path, PathBuf};
use std::time::Duration;
use testkit::{Member, certificates};

/// The user and the role of the load.
const USER: &str = "apiserver";
const PASSWORD: &str = "soak";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// The members and their clients.
pub struct Cluster {
    /// The parameters of the run.
    pub plan: Plan,
    /// What has succeeded.
    pub progress: Progress,
    /// Holds certificates, data, logs and samples.
    pub directory: PathBuf,
    /// No borrow may span an `await`.
    pub processes: RefCell<testkit::Cluster>,
    /// The member that is stopping, down or starting.
    pub restarting: Cell<Option<usize>>,
    /// The settings of a client of all members that may use the keys below [`REGISTRY`].
    pub config: Config,
    /// A client of each member, with the certificate of the user root.
    pub roots: Vec<Client>,
}

impl Cluster {
    /// Writes the certificates. Starts no process.
    pub fn new(program: &Path, directory: PathBuf, plan: Plan) -> Result<Cluster> {
        let authority = certificates::authority(&directory);
        let pair = certificates::sign(&authority, "member", &["127.0.0.1"]);
        let tls = |pair| certificates::client_tls(authority.certificate(), pair);
        let mut processes = testkit::Cluster::with_defaults(vec![program.to_owned(); 3], directory, Some(&tls(&pair)));
        // The logs and the samples outlast the processes.
        let directory = std::mem::take(&mut processes.directory);
        for member in &mut processes.members {
            member.add_mutual_tls_flags(&authority.certificate(), &pair);
            // At the default cost, logins would use more CPU time than all other load.
            member.flags(&["--bcrypt-cost=4", "--watch-progress-notify-interval=5s"]);
            member.flags(&["--snapshot-count", &plan.snapshot_count().to_string()]);
            member.flags(&["--snapshot-catchup-entries", &(plan.snapshot_count() / 2).to_string()]);
        }
        let config = |pair, members: &[Member]| {
            let mut config = Config::to(members.iter().map(Member::client_url));
            config.connect_timeout = REQUEST_TIMEOUT;
            config.with_tls(tls(pair)).with_timeout(REQUEST_TIMEOUT)
        };
        let root = certificates::sign(&authority, "root", &["127.0.0.1"]);
        let members = &processes.members;
        let roots = members.chunks(1).map(|one| Client::new(config(&root, one))).collect::<Result<_, _>>()?;
        let config = config(&pair, members).with_credentials(Credentials::user(USER, PASSWORD));
        let progress = Progress::new(plan);
        Ok(Cluster {
            plan,
            progress,
            directory,
            processes: processes.into(),
            restarting: Cell::new(None),
            config,
            roots,
        })
    }

    fn member(&self, number: usize) -> RefMut<'_, Member> {
        RefMut::map(self.processes.borrow_mut(), |processes| &mut processes.members[number])
    }

    /// A new client of all members.
    pub fn client(&self) -> Result<Client> {
        Ok(Client::new(self.config.clone())?)
    }

    /// Starts the members and enables authentication.
    pub async fn start(&self) -> Result<()> {
        self.processes.borrow_mut().start_all();
        for number in 0..self.roots.len() {
            self.wait_until_serving(number).await?;
        }

        let root = &self.roots[0];
        for name in ["root", USER] {
            retry("add a role", async || or_exists(root.role_add(name).await)).await?;
            retry("add a user", async || or_exists(root.user_add(name, PASSWORD).await)).await?;
            retry("grant a role", async || Ok(root.user_grant_role(name, name).await?)).await?;
        }
        let perm_type = permission::Type::Readwrite.into();
        let permission = Permission { perm_type, key: REGISTRY.into(), range_end: prefix_end(REGISTRY.as_bytes()) };
        retry("grant a permission", async || Ok(root.role_grant_permission(USER, permission.clone()).await?)).await?;
        retry("enable authentication", async || Ok(root.auth_enable().await.map(drop)?)).await
    }

    /// Restarts the second and the third member in turn. Twelve turns cover all combinations of member, signal and
    /// either a leader, a follower, or a follower that then needs a snapshot.
    pub async fn restart_in_turn(&self) -> Result<()> {
        let mut ticks = every(self.plan.period);
        let mut turn = 0;
        while self.plan.tick(&mut ticks).await {
            let number = 1 + turn % 2;
            let (is_killed, is_long, is_leader) = (turn / 2 % 2 == 1, turn % 3 == 0, turn % 3 == 1);
            turn += 1;
            // The first member leads otherwise, so that leaks in sending snapshots show.
            retry("move the leadership", async || self.make_leader(if is_leader { number } else { 0 }).await).await?;

            check_running(&mut self.member(number))?;
            self.restarting.set(Some(number));
            let role = if is_leader { "leader" } else { "follower" };
            let how = if is_killed { "KILL" } else { "TERM" };
            println!("{:>5} s: SIG{how} to {}, a {role}", self.plan.elapsed().as_secs(), self.member(number).name);
            if !is_killed {
                self.member(number).signal(Signal::TERM);
                retry("stop a member", async || self.member(number).exit_status().context("it still runs")).await?;
            }
            self.member(number).crash();

            let missed = if is_long { self.plan.snapshot_count() * 5 / 4 } else { self.plan.rate.into() };
            self.plan.until_over(self.progress.wait_for("txns", missed)).await;

            let log = self.member(number).data.with_extension("log");
            let before = installs(&log)?;
            self.member(number).try_start()?;
            self.wait_until_serving(number).await?;
            self.restarting.set(None);
            self.progress.count("restarts");
            (before..installs(&log)?).for_each(|_| self.progress.count("snapshots installed"));
        }
        Ok(())
    }

    async fn make_leader(&self, number: usize) -> Result<()> {
        let status = self.roots[number].status().await?;
        let id = status.header.unwrap_or_default().member_id;
        if status.leader == id {
            return Ok(());
        }
        // Followers refuse the request.
        let mut errors = Vec::new();
        for root in &self.roots {
            let Err(error) = root.move_leader(id).await else { return Ok(()) };
            errors.push(error.to_string());
        }
        bail!("the members answer {errors:?}")
    }

    async fn wait_until_serving(&self, number: usize) -> Result<()> {
        let what = format!("read from {} after its start", self.member(number).name);
        let check = || check_running(&mut self.member(number));
        retry(&what, async || match check() {
            Ok(()) => revision(&self.roots[number]).await.map(|_| Ok(())),
            exited => Ok(exited),
        })
        .await?
    }

    /// Fails unless all members have the same hash of their history.
    pub async fn compare_hashes(&self) -> Result<()> {
        let hashes = retry("get the hashes of one revision", async || {
            let revision = revision(&self.roots[0]).await?;
            let mut hashes = Vec::new();
            for root in &self.roots {
                hashes.push(root.hash_kv(revision).await.map(|answer| (answer.compact_revision, answer.hash))?);
            }
            ensure!(hashes.iter().all(|hash| hash.0 == hashes[0].0), "a compaction is in progress");
            Ok(hashes)
        });
        let hashes = hashes.await?;
        ensure!(hashes.iter().all(|hash| *hash == hashes[0]), "members differ (compacted revision, hash): {hashes:?}");
        Ok(())
    }

    /// Kills the members and removes their data directories.
    pub fn remove_data(&self) -> Result<()> {
        for member in &mut self.processes.borrow_mut().members {
            check_running(member)?;
            member.crash();
            std::fs::remove_dir_all(&member.data)?;
        }
        Ok(())
    }
}

/// The snapshots that a log reports so far. A line that is still queued is missed.
fn installs(log: &Path) -> Result<usize> {
    Ok(String::from_utf8_lossy(&std::fs::read(log)?).matches("applying snapshot").count())
}

/// Fails if the member has exited by itself.
pub fn check_running(member: &mut Member) -> Result<()> {
    member.describe_exit().map_or(Ok(()), |exit| Err(anyhow!(exit)))
}

/// The current revision, from a linearizable read.
pub async fn revision(client: &Client) -> Result<i64> {
    let found = client.range(RangeRequest { key: REGISTRY.into(), ..RangeRequest::default() }).await?;
    Ok(found.header.unwrap_or_default().revision)
}

/// Repeats `attempt` until it succeeds, for at most [`TIMEOUT`].
pub async fn retry<T>(what: &str, attempt: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    crate::retry::retry(what, TIMEOUT, attempt).await
}

/// An earlier attempt that timed out may have been applied.
fn or_exists<T>(result: quorate_client::Result<T>) -> Result<()> {
    match result {
        Err(error) if !error.to_string().ends_with("already exists") => Err(error.into()),
        _ => Ok(()),
    }
}
