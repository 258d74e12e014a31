//! Runs the driver of [`member::start`] on a simulated machine, and opens the data. Nothing is decided here.
//!
//! A start that waits keeps what it has learned, and asks its peers again in each round.

use super::machine::{Exit, TICK};
use super::options::Mutant;
use super::process::Process;
use super::record::{Rule, require};
use super::steps::{Ended, Steps};
use super::trail::Trail;
use super::world::{OpenLinks, Waiting, World};
use disk::{Disk as _, Overlay, SimDisk};
use member::Fault;
use member::boot::{self, Opened, Start, dirs};
use member::core::{Config, Input, Timing};
use member::history::unconfirmed;
use member::ids::MemberId;
use member::log::Log;
use member::rejoin;
use member::start::{Driver, Flags, GRACE_MAX, Outcome, Plan};
use std::task::{Context, Poll, Waker};

/// A segment of the write-ahead log holds a few entries.
const SEGMENT_BYTES: u64 = 512;

/// The result of a future whose steps are all simulated.
fn at_once<T>(future: impl Future<Output = T>) -> T {
    match std::pin::pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => unreachable!("a simulated step takes no time"),
    }
}

impl Steps<'_> {
    /// Begins a start, or continues one that waits. Returns `None` if the member runs.
    fn run(&mut self, earlier: Option<Waiting>) -> Result<Option<Waiting>, Ended> {
        let mut driver = match earlier {
            Some(waiting) => waiting.driver,
            None => {
                let omitted = self.world.state.options.mutant.and_then(Mutant::omitted_guard);
                let election_timeout = TICK * self.world.state.machines[self.at].flags.election_ticks();
                Driver::new(self.world.start_flags(self.at), election_timeout, self)?.without(omitted)
            }
        };

        loop {
            let plan = match at_once(driver.advance(self))? {
                Outcome::Open(plan) => *plan,
                Outcome::Wait(wait) => return Ok(Some(Waiting { driver, wait })),
                Outcome::Refuse(refusal) => return Err(Ended::Refused(format!("{refusal:?}"))),
            };

            self.world.set_aside(self.at, &self.disk, &plan)?;
            match self.world.open(self.at, &self.disk, &self.answered, driver.flags(), plan) {
                Ok(()) => return Ok(None),
                Err(fault) => driver.recover(self, fault.into())?,
            }
        }
    }
}

impl World {
    /// Starts the members that are on, and continues those that wait.
    pub fn start_all(&mut self) {
        self.start_each(self.machines().filter(|&at| self.is_due(at)).collect());
    }

    /// Continues only the members that wait. One that has exited would exit again while nothing has changed.
    pub fn continue_waits(&mut self) {
        self.start_each(self.machines().filter(|&at| self.waiting[at].is_some()).collect());
    }

    /// Begins with any of them.
    fn start_each(&mut self, mut due: Vec<usize>) {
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

    /// Lets the grace of the members at a final obstacle end. Returns whether one of them runs now.
    pub fn pass_grace(&mut self) -> bool {
        let is_final = |world: &World, at: usize| world.waiting[at].as_ref().is_some_and(|it| it.wait.is_final());
        let due: Vec<usize> = self.machines().filter(|&at| is_final(self, at)).collect();
        self.now += GRACE_MAX;

        for &at in &due {
            self.start(at);
            require(Rule::Reported, !is_final(self, at), format_args!("m{at} waits for an operator without an end"));
            self.state.record.counts.abandoned_waits += u64::from(self.state.machines[at].exit.is_some());
        }
        due.iter().any(|&at| self.processes[at].is_some())
    }

    fn start(&mut self, at: usize) {
        let earlier = self.waiting[at].take();
        let earlier_wait = earlier.as_ref().map(|it| it.wait.clone());
        let disk = self.directory(at).to_disk();

        let mut steps = Steps { world: self, at, disk, answered: Vec::new() };
        let result = steps.run(earlier);
        let disk = steps.disk;
        if self.processes[at].is_none() {
            self.state.machines[at].directory.read_from(&disk);
        }

        match result {
            Ok(None) => {
                self.state.record.counts.completed_waits += u64::from(earlier_wait.is_some());
                self.step(at, Input::SendCommits);
            }
            Ok(Some(waiting)) => {
                if earlier_wait.as_ref() != Some(&waiting.wait) {
                    self.note(format_args!("  m{at} is {}", waiting.wait));
                }
                self.state.machines[at].exit = None;
                self.waiting[at] = Some(waiting);
            }
            Err(Ended::Fault(fault)) => self.exit(at, Exit::Failed(fault.to_string())),
            Err(Ended::Refused(reason)) => self.exit(at, Exit::Failed(reason.chars().take(160).collect())),
        }
    }

    /// Gives up the files of the old id, if the plan has a new one.
    fn set_aside(&mut self, at: usize, disk: &SimDisk, plan: &Plan) -> Result<(), Fault> {
        if plan.replacement.is_none() {
            return Ok(());
        }

        if plan.set_aside(disk)?.is_some() {
            self.check_replacement(at);
            if self.has_mutant(Mutant::DeletesOldFiles) {
                let files = crate::damage::copy(disk, "member");
                files.iter().for_each(|file| disk.remove(&file.path).expect("the disk is healthy"));
            }
        }

        let id = plan.identity.member_id;
        self.note(format_args!("  m{at} joins as {id:x}"));
        self.state.record.counts.rejoins += u64::from(rejoin::is_successor(id));

        let directory = &mut self.state.machines[at].directory;
        directory.trail = Trail::default();
        directory.was_told = false;
        Ok(())
    }

    fn open(&mut self, at: usize, disk: &SimDisk, answered: &[usize], given: &Flags, plan: Plan) -> Result<(), Fault> {
        let flags = self.state.machines[at].flags;
        self.check_plan(at, answered, &plan);

        let is_strict = given.is_strict && !self.has_mutant(Mutant::IgnoresStrictStart);
        let first_start = plan.prepare(disk, &Flags { is_strict, ..given.clone() })?;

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
            self.check_address(at, answered, &process);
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
        let election_ticks = self.state.machines[at].flags.election_ticks();
        let timing = Timing { tick: TICK, election_ticks, request_timeout: 10 * TICK };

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
