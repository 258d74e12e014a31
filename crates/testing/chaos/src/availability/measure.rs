//! One row for one program: starts a cluster with default flags, injects the fault under load, and ends it.

use super::probes::Probes;
use super::proxies::Proxies;
use super::table::Measurement;
use super::unread::{self, LogReader};
use crate::arguments::Arguments;
use crate::effect::EffectCounter;
use crate::member::Member;
use crate::network::{Action, Rule};
use crate::rows::{Fault, MEMBERS, Row};
use crate::setup::Setup;
use crate::{endpoints, run};
use anyhow::{Context, Result};
use quorate_client::Client;
use std::process::ExitCode;
use std::thread::sleep;
use std::time::{Duration, Instant};
use testkit::SlowDisk;

/// The name of the file with the [`Measurement`].
pub const RESULT_FILE: &str = "measurement.json";

/// It ends halfway between two probes. A fault that begins during a put can leave one follower without a committed
/// entry. Reads must then wait there, and the two programs would not have met the same fault.
const WARM_UP: Duration = Duration::from_millis(1050);
/// Three times the TTL of the leases.
const FAULT_DURATION: Duration = Duration::from_secs(15);
/// The load continues after the fault, because a member that resumes may revoke leases.
const COOL_DOWN: Duration = Duration::from_secs(2);

/// Measures a row in the current namespaces, and writes the result to a file.
pub fn measure(arguments: &Arguments, row: &Row) -> Result<ExitCode> {
    run::end_with_parent()?;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let _inside = runtime.enter();
    let mut cluster = Cluster::start(arguments, row.fault)?;
    runtime.block_on(run::wait_until_serving(&mut cluster.setup))?;
    let leader = cluster.setup.query_leader().context("the cluster has no leader")?;
    let victims: Vec<usize> = row.victims.clone().map(|offset| (leader + offset) % MEMBERS).collect();
    let used = (0..MEMBERS).filter(|number| !row.has_healthy_majority() || !victims.contains(number));
    let clients =
        used.map(|number| endpoints::client(&[number], MEMBERS, FAULT_DURATION)).collect::<Result<Vec<_>>>()?;
    let first_term = runtime.block_on(term(&clients))?;
    let probes = runtime.block_on(Probes::start(clients.clone()))?;
    sleep(WARM_UP);

    let is_same_leader = cluster.setup.query_leader() == Some(leader);
    let begun = Instant::now();
    cluster.inject(&victims)?;
    sleep(FAULT_DURATION.saturating_sub(begun.elapsed()));
    let (waits, had_effect) = (probes.longest_waits(), is_same_leader && cluster.had_effect(&victims));
    cluster.heal();
    sleep(COOL_DOWN);

    let measurement = Measurement {
        waits,
        had_effect,
        leases_lost: runtime.block_on(probes.leases_lost())?,
        elections: runtime.block_on(term(&clients))? - first_term,
        exits: cluster.setup.members.iter_mut().filter_map(|member| member.exited()?.err()).collect(),
    };
    std::fs::write(arguments.directory.join(RESULT_FILE), serde_json::to_vec(&measurement)?)?;
    Ok(ExitCode::SUCCESS)
}

/// The highest term of these members.
async fn term(clients: &[Client]) -> Result<u64> {
    let mut term = 0;
    for client in clients {
        term = term.max(client.status().await?.raft_term);
    }
    Ok(term)
}

/// The members, and the means of one fault.
struct Cluster {
    setup: Setup,
    fault: Fault,
    disks: [SlowDisk; MEMBERS],
    readers: Vec<LogReader>,
    proxies: Proxies,
    effects: EffectCounter,
}

impl Cluster {
    fn start(arguments: &Arguments, fault: Fault) -> Result<Cluster> {
        let mut setup = Setup::new(MEMBERS, 0, &arguments.etcd, &arguments.directory)?;
        let (disks, mut readers, mut proxies) = (<[SlowDisk; MEMBERS]>::default(), Vec::new(), Proxies::default());
        if fault == Fault::ProxyRestarts {
            setup.runtime.block_on(proxies.attach(&mut setup.members))?;
        }
        for (member, disk) in setup.members.iter_mut().zip(&disks) {
            // libfaketime would slow down only Quorate.
            member.clock = None;
            if let Fault::HungDirectory(_) = fault {
                let directory = member.disk.mount_point().join("wal");
                member.command.extend(["--wal-dir".to_owned(), directory.display().to_string()]);
            }
            match fault {
                Fault::UnreadLog => readers.push(LogReader::start(member)?),
                _ => disk.attach(|| member.start())??,
            }
        }
        Ok(Cluster { setup, fault, disks, readers, proxies, effects: EffectCounter::default() })
    }

    fn inject(&mut self, victims: &[usize]) -> Result<()> {
        self.readers.iter().try_for_each(LogReader::pause)?;
        if self.fault == Fault::ProxyRestarts {
            self.effects.add(self.setup.runtime.block_on(self.proxies.restart_repeatedly())?.into());
        }
        for &victim in victims {
            let (member, disk) = (&mut self.setup.members[victim], &self.disks[victim]);
            let add_rule = |action| {
                let links = (0..MEMBERS).map(|to| (victim, to)).collect();
                self.setup.network.add_rule(Rule { links, action, effects: self.effects.clone() });
            };
            match self.fault {
                Fault::None | Fault::ProxyRestarts => {}
                Fault::Kill | Fault::UnreadLog => self.effects.add(member.kill().into()),
                Fault::FullDisk => member.disk.fill()?,
                Fault::HungDisk => disk.hang(member.disk.mount_point()),
                Fault::HungDirectory(flag) => disk.hang(member.value(flag).as_ref()),
                Fault::SlowSyncs(delay) => disk.delay_syncs(member.disk.mount_point(), delay),
                Fault::DroppedAbove(bytes) => add_rule(Action::LostAbove(bytes)),
                Fault::Delayed(base) => add_rule(Action::Delay { base, jitter: Duration::ZERO }),
            }
        }
        Ok(())
    }

    fn had_effect(&self, victims: &[usize]) -> bool {
        match self.fault {
            Fault::None => true,
            Fault::Kill | Fault::DroppedAbove(_) | Fault::Delayed(_) | Fault::ProxyRestarts => self.effects.count() > 0,
            Fault::FullDisk => victims.iter().all(|&victim| self.setup.members[victim].logged_no_space_since(0)),
            Fault::HungDisk | Fault::HungDirectory(_) | Fault::SlowSyncs(_) => {
                victims.iter().all(|&victim| self.disks[victim].affected_calls() > 0)
            }
            Fault::UnreadLog => self.setup.members.iter().filter_map(Member::pid).all(unread::is_blocked),
        }
    }

    /// Ends the fault. No process is restarted.
    fn heal(&mut self) {
        self.setup.network.clear_rules();
        self.setup.members.iter_mut().for_each(|member| member.disk.free());
        self.disks.iter().for_each(SlowDisk::release);
        self.readers.iter().for_each(LogReader::resume);
    }
}
