//! The steps of a start, on a simulated machine. The driver of [`member::start`] chooses their order.

use super::machine::Directory;
use super::process::Process;
use super::trail::Trail;
use super::world::World;
use disk::SimDisk;
use member::Fault;
use member::boot::repair;
use member::ids::{Index, MemberId};
use member::log::Identity;
use member::rejoin::{self, Leader, Request};
use member::start::{Damage, Flags, LocalState, Questions, RejoinCall, Reply, Runtime, Stage, Survey};
use std::time::Duration;
use store::AlarmKind;

/// A rejoin takes a removal, an addition and the answer.
const DECISIONS_MAX: usize = 3;

/// The world, as one starting member sees it.
pub struct Steps<'a> {
    pub world: &'a mut World,
    pub at: usize,
    pub disk: SimDisk,
    /// The machines that have answered in the last round.
    pub answered: Vec<usize>,
}

/// Why a start has not led to a running member.
pub enum Ended {
    Fault(Fault),
    Refused(String),
}

impl From<Fault> for Ended {
    fn from(fault: Fault) -> Ended {
        Ended::Fault(fault)
    }
}

impl Steps<'_> {
    /// The settings with which the logs are read before the identity is certain.
    fn settings(&self) -> store::Settings {
        self.world.state.machines[self.at].flags.store_settings(Identity { member_id: MemberId::NONE, cluster_id: 0 })
    }

    fn note_repair(&mut self) {
        self.world.note(format_args!("  m{} is repaired", self.at));
        self.world.state.record.counts.repairs += 1;
    }
}

impl Runtime for Steps<'_> {
    type Error = Ended;

    fn now(&self) -> Duration {
        self.world.now
    }

    fn read(&mut self, flags: &Flags) -> Result<LocalState, Ended> {
        let local = LocalState::read(&self.disk, None)?;
        if local.is_empty() && flags.initial.is_none() {
            return Err(Ended::Refused("--initial-cluster lacks its name".to_owned()));
        }
        Ok(local)
    }

    fn read_damaged(&mut self, error: Ended) -> Result<LocalState, Ended> {
        match error {
            Ended::Fault(fault) if repair::is_needed_after(&fault) => Ok(LocalState::damaged(&self.disk, true)?),
            other => Err(other),
        }
    }

    fn read_logs(&mut self, local: &mut LocalState) -> Result<(), Ended> {
        Ok(local.read_logs(&self.disk, self.settings())?)
    }

    fn record_run(&mut self, id: MemberId) {
        self.world.remember_run(&self.disk, id);
    }

    fn abandon_bootstrap(&mut self) -> Result<(), Ended> {
        self.world.note(format_args!("  m{} repeats its first start", self.at));
        self.world.check_abandoned(self.at);

        rejoin::abandon_bootstrap(&self.disk)?;
        self.world.state.machines[self.at].directory.trail = Trail::default();
        Ok(())
    }

    async fn ask(&mut self, _: &Flags, questions: &Questions, survey: &mut Survey) {
        self.answered = self.world.answer(self.at, questions, survey);
        self.world.note_warnings(self.at, &self.answered);
    }

    async fn ask_leader(&mut self, call: &RejoinCall) -> Result<Reply, Ended> {
        self.world.check_request(self.at, &self.answered, call.cluster_id);
        let peers = self.world.answering(self.at, &call.urls);
        Ok(self.world.reply_of_leader(&peers, call.cluster_id, &call.request))
    }

    async fn repair(&mut self, flags: &Flags, damage: &mut Damage) -> Result<bool, Ended> {
        let is_repaired = damage.repair(&self.disk, &flags.repair_options(self.settings()))?.is_some();
        if is_repaired {
            self.note_repair();
        }
        Ok(is_repaired)
    }

    async fn fetch_image(
        &mut self,
        flags: &Flags,
        damage: &mut Damage,
        (own, index_min): (Identity, Index),
        urls: &[String],
    ) -> Result<bool, Ended> {
        let options = flags.repair_options(self.settings());
        let mut is_removed = false;

        for from in self.world.answering(self.at, urls) {
            let peer = self.world.running(from);
            if peer.identity.cluster_id != own.cluster_id {
                continue;
            }
            is_removed |= peer.roster().is_removed(own.member_id);
            if peer.view.applied() < index_min || peer.roster().get(own.member_id).is_none() {
                continue;
            }

            let (meta, content) = peer.snapshot();
            content.store(&self.disk, meta.index).expect("the disk is healthy");
            if repair::install_image(&self.disk, &options, meta.index, meta.term).is_ok() {
                self.world.check_image(from, self.at);
                if meta.index > self.world.directory(self.at).trail.end() {
                    self.world.state.machines[self.at].directory.trail = self.world.applied_trail(from);
                }
                self.note_repair();
                return Ok(true);
            }
        }

        damage.stage = Stage::NoImage { reasons: Vec::new(), is_removed };
        Ok(false)
    }

    async fn restore(&mut self, _: &Flags) -> Result<(), Ended> {
        self.world.note(format_args!("  m{} restores the backup", self.at));
        self.world.check_initial_restore(self.at);

        let machine = &mut self.world.state.machines[self.at];
        machine.directory = Directory::clone(&machine.restored);
        self.disk = machine.directory.to_disk();
        self.world.accept_disks();
        Ok(())
    }
}

impl World {
    /// Lets the leader among `peers` decide, as the crate `node` does.
    fn reply_of_leader(&mut self, peers: &[usize], cluster_id: u64, request: &Request) -> Reply {
        let no_leader = Reply::Refused { reason: "no leader answers".to_owned(), is_final: false };
        let leads = |peer: &Process| peer.leads() && peer.identity.cluster_id == cluster_id;
        let Some(&to) = peers.iter().find(|&&peer| self.process(peer).is_some_and(leads)) else { return no_leader };

        for _ in 0..DECISIONS_MAX {
            if !self.read(to) {
                break;
            }
            let Some(process) = self.process(to) else { break };

            let flags = self.state.machines[to].flags;
            let connected = self.machines().filter(|&other| other == to || self.is_open(to, other));
            let leader = Leader {
                is_enabled: flags.auto_rejoin,
                connected: connected.filter_map(|other| self.process(other).map(Process::id)).collect(),
                is_corrupt: process.view.alarms().any(AlarmKind::CORRUPT),
                learners_max: flags.learners_max(),
                is_too_soon: false,
            };

            match rejoin::decide(process.roster(), &leader, request) {
                Ok(rejoin::Decision::Join(id)) => return Reply::Granted(id),
                Ok(rejoin::Decision::Propose(change)) => self.propose_change(to, &change),
                Err(refusal) => return Reply::Refused { reason: refusal.to_string(), is_final: refusal.is_final() },
            };
        }
        no_leader
    }
}
