//! Three members that require a password, and the means of each column's fault.

use crate::arguments::Arguments;
use crate::columns::Column;
use crate::effect::EffectCounter;
use crate::member::Member;
use crate::network::{self, Action, Rule};
use crate::retry::retry;
use crate::rows::MEMBERS;
use crate::setup::Setup;
use crate::{endpoints, run};
use anyhow::{Context, Result, ensure};
use proto::etcdserverpb::{LeaseTimeToLiveRequest, MemberListRequest};
use quorate_client::{Client, Config, Credentials};
use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;
use testkit::{SlowDisk, certificates};

/// With TLS the drivers use this port. The harness always uses the port in plain text.
const TLS_PORT: u16 = 2378;
const USER: &str = "root";
const PASSWORD: &str = "secret";
/// The limit for each step of the operator.
const TIMEOUT: Duration = Duration::from_secs(20);
/// The time from an open client port until a member without a quorum would answer. etcd never does, so no event marks
/// it. A client that connects earlier moves on to the next member, and never meets the victim.
const START_DURATION: Duration = Duration::from_secs(2);

/// The cluster of one column.
pub struct Cluster {
    /// The variables that tell a driver how to connect.
    pub variables: Vec<(&'static str, String)>,
    /// The id of the victim before the fault.
    pub victim_id: u64,
    setup: Setup,
    column: Column,
    victim: usize,
    leader: usize,
    term: u64,
    /// A client of the leader.
    operator: Client,
    has_auto_rejoin: bool,
    disks: [SlowDisk; MEMBERS],
    effects: EffectCounter,
}

impl Cluster {
    /// Starts the members, enables authentication, and chooses a follower as the victim.
    pub fn start(arguments: &Arguments, column: Column) -> Result<Cluster> {
        let mut setup = Setup::new(MEMBERS, 0, &arguments.etcd, &arguments.directory)?;
        let has_auto_rejoin = column == Column::Rejoining && has_flag(&arguments.etcd, "--auto-rejoin")?;
        let mut flags = password_flags(&arguments.directory)?;
        flags.extend(has_auto_rejoin.then(|| "--auto-rejoin".to_owned()));
        let mut variables = Vec::new();
        if arguments.tls {
            let authority = certificates::authority(&arguments.directory);
            let addresses = [0, 1, 2].map(|number| network::address(number, MEMBERS).to_string());
            let hosts: Vec<&str> = addresses.iter().map(String::as_str).chain(["etcd"]).collect();
            flags.extend(certificates::flags("", &certificates::sign(&authority, "member", &hosts)));
            variables.push(("COMPAT_CACERT", authority.certificate().display().to_string()));
        }
        let disks = <[SlowDisk; MEMBERS]>::default();
        for (member, disk) in setup.members.iter_mut().zip(&disks) {
            // libfaketime would slow down only Quorate.
            member.clock = None;
            member.command.extend(flags.clone());
            if arguments.tls {
                let urls = [true, false].map(|has_tls| url(member.number, has_tls));
                member.set("--listen-client-urls", &urls.join(","));
                member.set("--advertise-client-urls", &urls[0]);
            }
            if column == Column::HungDisk {
                // If its data hung too, etcd would block all reads or none, depending on the phase of its commits.
                let directory = member.disk.mount_point().join("wal");
                member.command.extend(["--wal-dir".to_owned(), directory.display().to_string()]);
                disk.attach(|| member.start())??;
            } else {
                member.start()?;
            }
        }
        let runtime = setup.runtime.clone();
        runtime.block_on(run::wait_until_serving(&mut setup))?;
        let leader = setup.query_leader().context("the cluster has no leader")?;
        let victim = (leader + 1) % MEMBERS;
        let status = runtime.block_on(endpoints::client(&[victim], MEMBERS, TIMEOUT)?.status())?;
        let victim_id = status.header.context("the status has no header")?.member_id;
        let operator = runtime.block_on(enable_authentication(leader))?;
        let urls = [0, 1, 2].map(|offset| url((victim + offset) % MEMBERS, arguments.tls));
        variables.push(("COMPAT_ENDPOINTS", urls.join(",")));
        let effects = EffectCounter::default();
        Ok(Cluster {
            variables,
            victim_id,
            setup,
            column,
            victim,
            leader,
            term: status.raft_term,
            operator,
            has_auto_rejoin,
            disks,
            effects,
        })
    }

    /// Begins the fault.
    pub fn inject(&mut self) -> Result<()> {
        self.check_term()?;
        match self.column {
            Column::Killed => self.kill(&[self.victim])?,
            Column::Paused => drop(self.victim().freeze().context("the victim is not running")?),
            Column::CutOff => self.cut_off(),
            Column::Restarted => {
                self.kill(&[self.victim])?;
                self.cut_off();
                self.start_victim()?;
                let endpoint = endpoints::endpoint(self.victim, MEMBERS);
                let connect = async || Ok(TcpStream::connect(&endpoint)?);
                self.setup.runtime.block_on(retry("connect to the victim", TIMEOUT, connect))?;
                std::thread::sleep(START_DURATION);
            }
            Column::HungDisk => {
                self.disks[self.victim].hang(self.setup.members[self.victim].value("--wal-dir").as_ref())
            }
            Column::Rejoining => self.wipe_and_rejoin()?,
            Column::MajorityLost => self.kill(&[0, 1, 2])?,
            Column::ShortLoss => self.kill(&[self.leader, (self.victim + 1) % MEMBERS])?,
        }
        Ok(())
    }

    /// Starts the victim after it was killed.
    pub fn start_victim(&mut self) -> Result<()> {
        self.victim().start()
    }

    /// Ends the fault. Fails if it has had no effect.
    pub fn heal(&mut self) -> Result<()> {
        let had_effect = match self.column {
            // `kill` has checked that the processes were running.
            Column::Killed | Column::MajorityLost | Column::ShortLoss => true,
            Column::Paused => is_stopped(self.victim())?,
            Column::CutOff | Column::Restarted => self.effects.count() > 0,
            Column::HungDisk => self.disks[self.victim].affected_calls() > 0,
            Column::Rejoining => self.has_rejoined()?,
        };
        ensure!(had_effect, "the fault had no effect");
        if self.column.has_healthy_majority() {
            self.check_term()?;
        }
        self.setup.network.clear_rules();
        self.disks.iter().for_each(SlowDisk::release);
        for member in &mut self.setup.members {
            member.thaw(member.starts.len());
            member.restart()?;
        }
        Ok(())
    }

    /// Whether a lease has expired.
    pub fn has_expired(&self, id: i64) -> Result<bool> {
        let request = LeaseTimeToLiveRequest { id, keys: false };
        Ok(self.setup.runtime.block_on(self.operator.lease_time_to_live(request))?.ttl < 0)
    }

    /// Describes the members that have exited by themselves.
    pub fn exits(&mut self) -> Vec<String> {
        self.setup.members.iter_mut().filter_map(|member| member.exited()?.err()).collect()
    }

    /// No fault of a follower needs an election. One shows that the machine is too busy, or that the victim may lead.
    fn check_term(&self) -> Result<()> {
        let term = self.setup.runtime.block_on(self.operator.status())?.raft_term;
        ensure!(term == self.term, "there was an election");
        Ok(())
    }

    fn victim(&mut self) -> &mut Member {
        &mut self.setup.members[self.victim]
    }

    fn kill(&mut self, numbers: &[usize]) -> Result<()> {
        for &number in numbers {
            let member = &mut self.setup.members[number];
            ensure!(member.exited().is_none() && member.kill(), "m{} was not running", number + 1);
        }
        Ok(())
    }

    fn cut_off(&self) {
        let links = (0..MEMBERS).flat_map(|peer| [(self.victim, peer), (peer, self.victim)]).collect();
        self.setup.network.add_rule(Rule { links, action: Action::Cut, effects: self.effects.clone() });
    }

    fn wipe_and_rejoin(&mut self) -> Result<()> {
        self.kill(&[self.victim])?;
        self.victim().disk.clear()?;
        self.victim().set("--initial-cluster-state", "existing");
        if !self.has_auto_rejoin {
            let urls = vec![self.victim().value("--initial-advertise-peer-urls").to_owned()];
            // etcd refuses both until its peers have been connected for five seconds.
            let remove = async || Ok(self.operator.member_remove(self.victim_id).await?);
            self.setup.runtime.block_on(retry("remove the victim", TIMEOUT, remove))?;
            let add = async || Ok(self.operator.member_add(urls.clone()).await?);
            self.setup.runtime.block_on(retry("add its successor", TIMEOUT, add))?;
        }
        self.start_victim()
    }

    /// Whether a new voter has taken the place of the victim, and has started.
    fn has_rejoined(&self) -> Result<bool> {
        let list = self.setup.runtime.block_on(self.operator.member_list(MemberListRequest::default()))?;
        let voters = list.members.iter().filter(|member| !member.is_learner && !member.client_urls.is_empty());
        Ok(voters.filter(|member| member.id != self.victim_id).count() == MEMBERS)
    }
}

fn url(number: usize, has_tls: bool) -> String {
    if has_tls {
        format!("https://{}:{TLS_PORT}", network::address(number, MEMBERS))
    } else {
        format!("http://{}", endpoints::endpoint(number, MEMBERS))
    }
}

fn has_flag(program: &Path, flag: &str) -> Result<bool> {
    let help = testkit::command::new(program).arg("--help").output()?;
    Ok(String::from_utf8_lossy(&help.stdout).contains(flag))
}

/// Tokens are signed, because etcd forgets its default tokens in a restart. Those failures would hide the others.
fn password_flags(directory: &Path) -> Result<Vec<String>> {
    let key = directory.join("token.key");
    std::fs::write(&key, "the key that signs the tokens of one test cluster")?;
    let token = format!("--auth-token=jwt,sign-method=HS256,priv-key={}", key.display());
    Ok(vec![token, "--bcrypt-cost=4".to_owned()])
}

/// Returns a client of the leader that has the password.
async fn enable_authentication(leader: usize) -> Result<Client> {
    let anonymous = endpoints::client(&[leader], MEMBERS, TIMEOUT)?;
    anonymous.user_add(USER, PASSWORD).await?;
    anonymous.user_grant_role(USER, "root").await?;
    anonymous.auth_enable().await?;
    let config = Config::to([url(leader, false)]).with_timeout(TIMEOUT);
    Ok(Client::new(config.with_credentials(Credentials::user(USER, PASSWORD)))?)
}

fn is_stopped(member: &Member) -> Result<bool> {
    let pid = member.pid().context("the victim is not running")?;
    Ok(std::fs::read_to_string(format!("/proc/{pid}/status"))?.contains("State:\tT"))
}
