//! Carries out the decisions of [`member::start`] on a simulated machine. Nothing is decided here.
//!
//! A start that would wait for its peers exits, and is repeated when anything has changed.

use super::machine::{Directory, Exit};
use super::options::Mutant;
use super::process::Process;
use super::trail::Trail;
use super::world::{OpenLinks, World};
use disk::{Disk as _, Overlay, SimDisk};
use member::Fault;
use member::boot::repair::{self, Options};
use member::boot::{self, Opened, Start, dirs};
use member::core::{Config, Input, Timing};
use member::history::unconfirmed;
use member::ids::{Index, MemberId};
use member::log::{Identity, Log};
use member::rejoin::{self, Leader, Request};
use member::start::{self, Action, Decision, Flags, LocalState, Plan, Reply, Stage, Survey};
use std::time::Duration;
use store::AlarmKind;

/// A segment of the write-ahead log holds a few entries.
const SEGMENT_BYTES: u64 = 512;
/// A rejoin takes a removal, an addition and the answer.
const DECISIONS_MAX: usize = 3;
/// A start with two repairs and a rejoin takes fewer steps than this.
const STEPS_MAX: usize = 16;

/// A start in progress.
struct Starting {
    at: usize,
    disk: SimDisk,
    flags: Flags,
    local: LocalState,
    survey: Survey,
    /// The machines that have answered in the last round.
    answered: Vec<usize>,
}

/// Why a start has not led to a running member.
struct Ended(String);

impl From<Fault> for Ended {
    fn from(fault: Fault) -> Ended {
        Ended(fault.to_string())
    }
}

impl Starting {
    fn read(&mut self) -> Result<(), Ended> {
        match LocalState::read(&self.disk, None) {
            Ok(local) => self.local = local,
            Err(fault) => self.recover(fault)?,
        }

        if self.local.is_empty() && self.flags.initial.is_none() {
            return Err(Ended("--initial-cluster lacks its name".to_owned()));
        }
        Ok(())
    }

    fn recover(&mut self, fault: Fault) -> Result<(), Ended> {
        if !repair::is_needed_after(&fault) {
            return Err(fault.into());
        }
        self.local = LocalState::damaged(&self.disk, true)?;
        Ok(())
    }
}

impl World {
    /// Starts the members that are on, beginning with any of them.
    pub fn start_all(&mut self) {
        let mut due: Vec<usize> = self.machines().filter(|&at| self.is_due(at)).collect();
        self.state.rng.shuffle(&mut due);
        due.iter().for_each(|&at| self.start(at));

        if due.iter().any(|&at| self.processes[at].is_some()) {
            self.connect_all(OpenLinks::Keep);
            self.machines().for_each(|at| self.exit_if_removed(at));
            for at in due {
                self.step(at, Input::Campaign);
                self.deliver_all();
            }
        }
    }

    fn is_due(&self, at: usize) -> bool {
        let machine = &self.state.machines[at];
        machine.is_on && self.processes[at].is_none() && machine.exit != Some(Exit::Removed)
    }

    fn start(&mut self, at: usize) {
        let mut starting = Starting {
            at,
            disk: self.directory(at).to_disk(),
            flags: self.start_flags(at),
            local: LocalState::default(),
            survey: Survey::default(),
            answered: Vec::new(),
        };

        match self.run_start(&mut starting) {
            Ok(()) => self.step(at, Input::SendCommits),
            Err(Ended(reason)) => {
                self.state.machines[at].directory.read_from(&starting.disk);
                self.exit(at, Exit::Failed(reason.chars().take(160).collect()));
            }
        }
    }

    fn run_start(&mut self, it: &mut Starting) -> Result<(), Ended> {
        let omitted = self.state.options.mutant.and_then(Mutant::omitted_guard);
        it.read()?;
        self.ask_peers(it, Survey::default());
        self.note_warnings(it.at, &it.answered);

        for _ in 0..STEPS_MAX {
            match start::decide_without(omitted, &it.flags, &it.local, &it.survey) {
                Decision::Act(action) => self.act(it, action)?,
                Decision::Wait(wait) => return Err(Ended(wait.to_string())),
                Decision::Refuse(refusal) => return Err(Ended(format!("{refusal:?}"))),
            }
            if self.processes[it.at].is_some() {
                return Ok(());
            }
        }
        panic!("the start of m{} makes no progress", it.at)
    }

    fn act(&mut self, it: &mut Starting, action: Action) -> Result<(), Ended> {
        let at = it.at;
        let settings =
            self.state.machines[at].flags.store_settings(Identity { member_id: MemberId::NONE, cluster_id: 0 });
        let options = it.flags.repair_options(settings);

        match action {
            Action::RecordRun(id) => {
                self.remember_run(&it.disk, id);
                it.local.note_run(id);
                return Ok(());
            }
            Action::AskLeader { request, cluster_id, .. } => {
                self.check_request(at, &it.answered, cluster_id);
                let reply = self.ask_leader(&it.answered, cluster_id, &request);
                let is_granted = matches!(reply, Reply::Granted(_));
                it.survey.reply = Some(reply);
                if is_granted {
                    let next = start::next_round(&it.flags, &it.local, &it.survey);
                    self.ask_peers(it, next);
                }
                return Ok(());
            }
            Action::ReadLogs => it.local.read_logs(&it.disk, options.store)?,
            Action::Repair => {
                if it.local.damage_mut().expect("the files are damaged").repair(&it.disk, &options)?.is_some() {
                    self.repaired(it)?;
                }
            }
            Action::FetchImage { identity, index_min, urls } => {
                let peers = self.answering(at, &urls);
                match self.fetch_image(it, &options, (identity, index_min), &peers) {
                    None => self.repaired(it)?,
                    Some(stage) => it.local.damage_mut().expect("the files are damaged").stage = stage,
                }
            }
            Action::AbandonBootstrap => {
                self.note(format_args!("  m{at} repeats its first start"));
                self.check_abandoned(at);
                rejoin::abandon_bootstrap(&it.disk)?;
                self.state.machines[at].directory.trail = Trail::default();
                it.read()?;
            }
            Action::Restore => {
                self.note(format_args!("  m{at} restores the backup"));
                self.check_initial_restore(at);
                let machine = &mut self.state.machines[at];
                machine.directory = Directory::clone(&machine.restored);
                it.disk = machine.directory.to_disk();
                self.accept_disks();
                it.read()?;
            }
            Action::Open(plan) => {
                self.set_aside(it, &plan)?;
                match self.open(it, *plan) {
                    Ok(()) => return Ok(()),
                    Err(fault) => it.recover(fault)?,
                }
            }
        }

        self.ask_peers(it, Survey::default());
        Ok(())
    }

    fn ask_peers(&mut self, it: &mut Starting, mut survey: Survey) {
        let questions = start::questions(&it.flags, &it.local, &survey);
        it.answered = self.answer(it.at, &questions, &mut survey);
        it.survey = survey;
    }

    fn repaired(&mut self, it: &mut Starting) -> Result<(), Ended> {
        self.note(format_args!("  m{} is repaired", it.at));
        self.state.record.counts.repairs += 1;
        it.read()
    }

    /// Lets the leader among `peers` decide, as the crate `node` does.
    fn ask_leader(&mut self, peers: &[usize], cluster_id: u64, request: &Request) -> Reply {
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

    /// Installs the image of the first of `peers` that provides a usable one. Otherwise returns the next stage.
    fn fetch_image(
        &mut self,
        it: &Starting,
        options: &Options,
        (own, index_min): (Identity, Index),
        peers: &[usize],
    ) -> Option<Stage> {
        let mut is_removed = false;

        for &from in peers {
            let peer = self.running(from);
            if peer.identity.cluster_id != own.cluster_id {
                continue;
            }
            is_removed |= peer.roster().is_removed(own.member_id);
            if peer.view.applied() < index_min || peer.roster().get(own.member_id).is_none() {
                continue;
            }

            let (meta, content) = peer.snapshot();
            content.store(&it.disk, meta.index).expect("the disk is healthy");
            if repair::install_image(&it.disk, options, meta.index, meta.term).is_ok() {
                self.check_image(from, it.at);
                if meta.index > self.directory(it.at).trail.end() {
                    self.state.machines[it.at].directory.trail = self.applied_trail(from);
                }
                return None;
            }
        }
        Some(Stage::NoImage { reasons: Vec::new(), is_removed })
    }

    /// Gives up the files of the old id, if the plan has a new one.
    fn set_aside(&mut self, it: &Starting, plan: &Plan) -> Result<(), Fault> {
        if plan.replacement.is_none() {
            return Ok(());
        }

        if plan.set_aside(&it.disk)?.is_some() {
            self.check_replacement(it.at);
            if self.has_mutant(Mutant::DeletesOldFiles) {
                let files = crate::damage::copy(&it.disk, "member");
                files.iter().for_each(|file| it.disk.remove(&file.path).expect("the disk is healthy"));
            }
        }

        let id = plan.identity.member_id;
        self.note(format_args!("  m{} joins as {id:x}", it.at));
        self.state.record.counts.rejoins += u64::from(rejoin::is_successor(id));

        let directory = &mut self.state.machines[it.at].directory;
        directory.trail = Trail::default();
        directory.was_told = false;
        Ok(())
    }

    fn open(&mut self, it: &Starting, plan: Plan) -> Result<(), Fault> {
        let Starting { at, ref disk, .. } = *it;
        let flags = self.state.machines[at].flags;
        self.check_plan(at, &it.answered, &plan);

        let is_strict = it.flags.is_strict && !self.has_mutant(Mutant::IgnoresStrictStart);
        let first_start = plan.prepare(disk, &Flags { is_strict, ..it.flags.clone() })?;

        let Plan { identity, start, is_restored, mut join_members, accepted_members, .. } = plan;
        let is_forced = matches!(start, Start::ForceNewCluster);
        let config = self.core_config(at, identity.member_id);
        let incarnation = config.incarnation;
        let settings = store::Settings { accepted_members, ..flags.store_settings(identity) };
        let opened = boot::try_open(disk, identity, start, config, settings, SEGMENT_BYTES)?;
        boot::record_forced(disk, flags.is_forced)?;
        self.follow_start(at, disk, &opened)?;

        join_members.sort_by_key(|member| member.id);
        join_members.dedup_by_key(|member| member.id);

        let mut process = Process::new(at, disk.clone(), opened, incarnation);
        process.first_start = first_start;
        process.is_unconfirmed = unconfirmed::minutes(disk)?.is_some();
        process.is_restored = is_restored;
        process.join_members = join_members;
        if !is_forced {
            self.check_address(at, &it.answered, &process);
        }
        self.processes[at] = Some(Box::new(process));

        let machine = &mut self.state.machines[at];
        machine.directory.trail.is_established |= is_forced;
        machine.directory.has_regrown = false;
        machine.flags.is_forced = false;
        machine.exit = None;
        Ok(())
    }

    fn core_config(&mut self, at: usize, id: MemberId) -> Config {
        let tick = Duration::from_millis(100);
        let election_ticks = self.state.machines[at].flags.election_ticks();
        let timing = Timing { tick, election_ticks, request_timeout: 10 * tick };

        let seed = self.state.rng.u64(..);
        let incarnation = self.state.rng.u64(..);
        let keeps_log = self.state.keeps_log[usize::from(self.directory(at).trail.is_restored)];
        let mut config = Config::new(id, seed, incarnation, timing, if keeps_log { 5_000 } else { 1 });
        config.bounds.retained_bytes = 0;
        config
    }

    /// Adds the entries to the trail that a repair or a forced start has applied.
    fn follow_start(&mut self, at: usize, disk: &SimDisk, opened: &Opened) -> Result<(), Fault> {
        let view = opened.store.view();
        let trail = &mut self.state.machines[at].directory.trail;

        if view.applied() > trail.end() {
            let (_, recovered) = Log::open(&Overlay::new(disk), dirs::LOG, 0)?;
            for entry in recovered.entries.iter().filter(|entry| entry.index <= view.applied()) {
                trail.push(entry.index, entry.term, entry.kind == raft::EntryKind::Normal, &entry.data);
            }
            trail.note_members(view.roster());
        }
        self.state.record.check_result(trail, &view);
        Ok(())
    }
}
