//! The machines, and the loop that runs them until nothing changes any more.

use super::machine::{Directory, Exit, Machine, TICK, key};
use super::options::{Mutant, Options};
use super::process::{Awaited, Process};
use super::record::Record;
use super::trail::{Trail, hash_of};
use fastrand::Rng;
use member::core::{Input, Proposal};
use member::start::{Driver, Wait};
use proto::etcdserverpb::{InternalRaftRequest, LeaseGrantRequest, PutRequest};
use raft::Message;
use std::collections::VecDeque;
use std::fmt::Arguments;
use std::time::Duration;

pub const MACHINES_MAX: usize = 7;
/// Open connections are checked once in this many rounds. A round has one tick.
const RECHECK_ROUNDS: u32 = 3;
/// Without a leader, a phase ends after this many rounds without a change. They contain two elections of each member.
const LEADERLESS_ROUNDS: u32 = 16;
/// A phase ends here even if members keep restarting.
const ROUNDS_MAX: u32 = 200;
/// The writes that each leader takes in a round. A member that misses them needs a snapshot.
const WRITES: usize = 3;

/// What two members have decided about each other. Both log a refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Link {
    Open,
    OtherCluster,
    Removed,
    Apart,
    /// One is the only voter of its cluster, and does not know the other.
    Unknown,
}

/// Everything that remains when all processes are killed.
#[derive(Clone)]
pub struct State {
    pub options: Options,
    pub rng: Rng,
    /// How many machines `--initial-cluster` names on those that begin the cluster. A resize changes it.
    pub founders: usize,
    /// Whether the write-ahead logs keep all entries, before and after a restore. Otherwise they keep almost none.
    pub keeps_log: [bool; 2],
    /// In how many rounds of a phase each leader takes writes.
    pub load_rounds: u8,
    pub machines: Vec<Machine>,
    pub record: Record,
}

/// A member that waits before it opens its data. It answers no peer. Its files are those in its directory.
pub struct Waiting {
    pub driver: Driver,
    pub wait: Wait,
}

pub struct World {
    pub state: State,
    pub processes: Vec<Option<Box<Process>>>,
    /// The members that have begun their start, and have no process yet.
    pub waiting: [Option<Waiting>; MACHINES_MAX],
    pub now: Duration,
    /// By the lower and the higher machine. `None` until the two connect.
    pub links: [[Option<Link>; MACHINES_MAX]; MACHINES_MAX],
    /// The messages in flight, with their senders.
    pub network: VecDeque<(usize, Message)>,
    /// The machines whose write was acknowledged in the last phase.
    pub serving: Vec<usize>,
}

/// What clients do while the members settle.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Load {
    Idle,
    Writes,
}

/// What happens to connections that are already open when members connect.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OpenLinks {
    Keep,
    Recheck,
}

impl World {
    pub fn new(state: State) -> World {
        let processes = state.machines.iter().map(|_| None).collect();
        World {
            state,
            processes,
            waiting: Default::default(),
            now: Duration::ZERO,
            links: Default::default(),
            network: VecDeque::new(),
            serving: Vec::new(),
        }
    }

    pub fn machines(&self) -> std::ops::Range<usize> {
        0..self.processes.len()
    }

    pub fn process(&self, at: usize) -> Option<&Process> {
        self.processes[at].as_deref()
    }

    /// The member at `at`, which must be running.
    pub fn running(&mut self, at: usize) -> &mut Process {
        self.processes[at].as_deref_mut().expect("the member is running")
    }

    pub fn directory(&self, at: usize) -> &Directory {
        &self.state.machines[at].directory
    }

    /// The trail of a snapshot of the member at `at`. A restart may have put its store behind the trail of its directory.
    pub fn applied_trail(&mut self, at: usize) -> Trail {
        let applied = self.running(at).view.applied();
        self.directory(at).trail.until(applied)
    }

    pub fn has_mutant(&self, mutant: Mutant) -> bool {
        self.state.options.mutant == Some(mutant)
    }

    pub fn note(&self, line: Arguments<'_>) {
        if self.state.options.verbose {
            println!("{line}");
        }
    }

    /// Copies the files of the running members into the state.
    pub fn save(&mut self) {
        for (machine, process) in self.state.machines.iter_mut().zip(&self.processes) {
            process.iter().for_each(|process| machine.directory.read_from(&process.disk));
        }
    }

    pub fn kill(&mut self, at: usize) {
        if let Some(process) = self.processes[at].take() {
            self.state.machines[at].directory.read_from(&process.disk);
        }
        self.waiting[at] = None;
        self.disconnect(at);
    }

    pub fn exit(&mut self, at: usize, exit: Exit) {
        if self.state.machines[at].exit.as_ref() != Some(&exit) {
            self.note(format_args!("  m{at} exits: {exit:?}"));
        }
        self.kill(at);
        self.state.machines[at].exit = Some(exit);
    }

    /// Gives an input to a member, and queues the messages that result.
    pub fn step(&mut self, at: usize, input: Input) {
        let Some(process) = &mut self.processes[at] else { return };
        process.core.step(input);
        let mut sent = Vec::new();
        let worked = process.work(&mut self.state.machines[at].directory.trail, &mut self.state.record, &mut sent);
        self.network.extend(sent.into_iter().map(|message| (at, message)));
        match worked {
            Ok(()) => {}
            Err(member::Fault::RolledBack { .. }) => self.exit(at, Exit::Failed("it was rolled back".to_owned())),
            Err(fault) => self.exit(at, Exit::Failed(fault.to_string())),
        }
    }

    /// Makes a request with a new id, and delivers all messages. Returns whether it has succeeded.
    pub fn call(&mut self, at: usize, request: impl FnOnce(u64) -> Input) -> bool {
        let Some(process) = self.processes[at].as_mut().filter(|process| process.has_leader()) else { return false };
        let id = process.ids.next_id();
        process.awaited = Awaited { id, has_succeeded: false };
        self.step(at, request(id));
        self.deliver_all();
        self.process(at).is_some_and(|process| process.awaited.has_succeeded)
    }

    pub fn propose(&mut self, at: usize, request: InternalRaftRequest) -> bool {
        self.call(at, |id| Input::Propose(Proposal::new(id, request, None)))
    }

    fn write(&mut self, at: usize) -> bool {
        let write = self.state.record.next_write();
        let put = PutRequest { key: key(write).into(), value: vec![b'v'; 40].into(), ..PutRequest::default() };
        let is_acknowledged = self.propose(at, InternalRaftRequest { put: Some(put), ..Default::default() });
        if is_acknowledged {
            self.note(format_args!("  m{at} acknowledges write {write}"));
            self.state.record.acknowledge(write);
        }
        is_acknowledged
    }

    /// The load of one leader. Its lease asks for less than the minimum, which follows from the election timeout.
    fn load(&mut self, at: usize) {
        if (0..WRITES).all(|_| self.write(at)) {
            let is_final = !self.has_mutant(Mutant::AppliesOwnLimits);
            let ttl = if is_final { self.state.machines[at].flags.lease_seconds_min() } else { 1 };
            let grant = LeaseGrantRequest { id: self.state.record.next_write().into(), ttl };
            let request = InternalRaftRequest { lease_grant: Some(grant), ..Default::default() };
            self.propose_flagged(at, request, is_final);
        }
    }

    /// Proposes a request, with or without [Quorate's flag](store::with_flag).
    pub fn propose_flagged(&mut self, at: usize, request: InternalRaftRequest, has_flag: bool) {
        self.call(at, |id| {
            let plain = Proposal::new(id, request, None);
            Input::Propose(if has_flag { Proposal { data: store::with_flag(&plain.data), ..plain } } else { plain })
        });
    }

    /// Runs the members until nothing changes. With [`Load::Writes`], each leader takes writes as soon as it can,
    /// and so before open connections are checked again.
    pub fn settle(&mut self, load: Load) {
        let mut loads = [if load == Load::Writes { self.state.load_rounds } else { 0 }; MACHINES_MAX];
        let mut last = None;
        let mut quiet = 0;
        for round in 1..=ROUNDS_MAX {
            let is_recheck = round % RECHECK_ROUNDS == 0;
            if quiet == 0 {
                self.start_all();
            } else {
                self.continue_waits();
            }
            self.connect_all(if is_recheck { OpenLinks::Recheck } else { OpenLinks::Keep });
            for at in self.machines() {
                self.run_tasks(at);
            }
            for at in self.machines() {
                if loads[at] > 0 && self.process(at).is_some_and(|it| it.leads() && it.has_published()) {
                    loads[at] -= 1;
                    self.load(at);
                }
            }
            for at in self.machines() {
                self.step(at, Input::Tick);
                self.deliver_all();
            }
            self.now += TICK;
            let fingerprint = Some(self.fingerprint());
            quiet = if fingerprint == last { quiet + 1 } else { 0 };
            last = fingerprint;
            if quiet >= LEADERLESS_ROUNDS || quiet > 0 && is_recheck && self.has_leaders() {
                return;
            }
        }
        self.note(format_args!("  the members do not settle"));
    }

    /// Whether each running member has a leader that has a quorum.
    fn has_leaders(&self) -> bool {
        let follows = |at: usize, leader: usize| {
            let Some((own, its)) = self.process(at).zip(self.process(leader)) else { return false };
            its.leads() && own.core.status().leader == its.id() && (at == leader || self.is_open(at, leader))
        };
        let has_quorum = |leader: usize| {
            let voters = self.process(leader).map_or(0, |it| it.core.conf_state().voters.len());
            self.machines().filter(|&at| follows(at, leader)).count() > voters / 2
        };
        let is_led = |at| self.machines().any(|leader| follows(at, leader) && has_quorum(leader));
        self.machines().all(|at| self.processes[at].is_none() || is_led(at))
    }

    fn fingerprint(&self) -> u64 {
        let of = |process: &Process| {
            let status = process.core.status();
            (status.id, status.term, status.leader, status.applied, process.first_start.is_some())
        };
        let processes: [_; MACHINES_MAX] = std::array::from_fn(|at| self.processes.get(at)?.as_deref().map(of));
        hash_of((processes, self.links))
    }

    /// Runs the members under load, finds out which of them serve, and checks that no write is lost.
    pub fn run_phase(&mut self) {
        self.state.machines.iter_mut().for_each(|machine| machine.exit = None);
        self.settle(Load::Writes);
        if self.pass_grace() {
            self.settle(Load::Writes);
        }
        self.serving.clear();
        for at in self.machines() {
            if self.process(at).is_some_and(|it| it.leads() && it.has_published()) && self.write(at) {
                self.serving.push(at);
            }
        }
        // A commit index is written at the next tick.
        for at in self.machines() {
            self.step(at, Input::Tick);
            self.deliver_all();
        }
        self.connect_all(OpenLinks::Recheck);
        self.save();
        self.check_kept();
        if self.state.options.verbose {
            self.machines().for_each(|at| println!("  = m{at}: {}", self.describe(at)));
        }
    }

    fn describe(&self, at: usize) -> String {
        let Machine { directory, exit, .. } = &self.state.machines[at];
        if let Some(waiting) = &self.waiting[at] {
            return format!("{}, holds {:?}", waiting.wait.subject(), directory.writes);
        }
        let Some(process) = self.process(at) else { return format!("down ({exit:?}), holds {:?}", directory.writes) };
        let id = process.id();
        let status = process.core.status();
        let members = process.core.conf_state();
        let term = status.term;
        let leader = status.leader;
        let lineage = process.lineage();
        format!("{id:x} in term {term} of {leader:x}, {:x?}, {lineage}, holds {:?}", members.voters, directory.writes)
    }
}
