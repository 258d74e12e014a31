//! Changes the size of a cluster as the Helm chart does (`docs/decisions/032-size.md`). The machines are its pods.
//!
//! The hook stands for `etcdctl member resize --previous`. It omits the checks of `--strict-reconfig-check`.

use super::event::Event;
use super::machine::{Flags, Machine, is_at, key};
use super::options::Options;
use super::process::Process;
use super::record::{Counts, Record, Rule, require};
use super::world::{Load, MACHINES_MAX, State, World};
use fastrand::Rng;
use member::ids::MemberId;
use store::AlarmKind;
use store::roster::Member;

/// The values of `replicaCount`. Small ones are more frequent, because their new members are a majority more often.
const SIZES: [usize; 8] = [1, 1, 3, 3, 3, 5, 5, 7];
const STEPS: usize = 16;
/// Kubernetes restarts each pod once in a phase, at least. A cluster must recover within this many.
const PHASES_MAX: usize = 3;

/// What happens to a release.
#[derive(Clone, Copy, Debug)]
pub enum Step {
    /// `helm upgrade` to this size. If the hook passes, the list and the pods change.
    Upgrade(usize),
    /// The hook for this size fails after at most so many changes. The list and the pods stay.
    Interrupt(usize, usize),
    /// The list and the pods grow to this size, and no member is added.
    Early(usize),
    /// `kubectl scale`, which changes only the pods.
    Scale(usize),
    /// A fault, or a change of the flags.
    Event(Event),
    /// The members run and take writes.
    Run,
    /// The faults end, the pods are scaled back, and the upgrade is repeated. An interrupted growth is completed.
    Recover,
}

struct Release {
    world: World,
    /// The size of the list, or a larger one for which an interrupted hook may have added members.
    wanted: usize,
    /// Whether the cluster has lost only data that it can replace by itself.
    must_recover: bool,
}

/// Runs one seed. Odd ones lose any number of volumes, and even ones only those that the cluster can replace.
///
/// # Panics
/// If the run breaks a rule.
pub fn run(seed: u64, options: Options) -> Counts {
    let rng = &mut Rng::with_seed(seed);
    let draw_size = |rng: &mut Rng| SIZES[rng.usize(..SIZES.len())];
    let mut release = Release::install(seed, draw_size(rng), MACHINES_MAX, options);
    for _ in 0..STEPS {
        let size = draw_size(rng);
        let at = rng.usize(..MACHINES_MAX.min(release.wanted + 1));
        let step = match rng.u8(..20) {
            0..=4 => Step::Upgrade(size),
            5 | 6 => Step::Interrupt(size, rng.usize(1..=4)),
            7 => Step::Early(size),
            8 => Step::Scale(0),
            9 => Step::Scale(rng.usize(1..=MACHINES_MAX)),
            10 => Step::Event(Event::Stop(at)),
            11 => Step::Event(Event::Start(at)),
            12 => Step::Event(Event::Split(rng.usize(..1 << MACHINES_MAX))),
            13 | 14 => Step::Recover,
            _ if seed.is_multiple_of(2) && !release.world.tolerates_loss_of(at) => continue,
            15 => Step::Event(Event::Damage(at)),
            _ => Step::Event(Event::Wipe(at)),
        };
        release.take(step);
        if rng.u8(..3) > 0 {
            release.take(Step::Run);
        }
    }
    release.finish()
}

/// Installs `size` members, takes the steps, and recovers. The seed decides the timing and the length of the logs.
///
/// # Panics
/// If the run breaks a rule.
pub fn run_steps(seed: u64, size: usize, steps: &[Step]) -> Counts {
    run_pending(seed, size, size, steps)
}

/// Like [`run_steps`], but only so many `pods` start at the installation.
///
/// # Panics
/// If the run breaks a rule.
pub fn run_pending(seed: u64, size: usize, pods: usize, steps: &[Step]) -> Counts {
    let mut release = Release::install(seed, size, pods, Options::default());
    steps.iter().for_each(|&step| release.take(step));
    release.finish()
}

impl Release {
    fn install(seed: u64, size: usize, pods: usize, options: Options) -> Release {
        let flags = Flags { is_strict: true, auto_rejoin: true, is_pod: true, ..Flags::default() };
        let mut world = World::new(State {
            options,
            rng: Rng::with_seed(seed),
            founders: size,
            keeps_log: [seed % 4 < 2; 2],
            load_rounds: 1,
            machines: (0..MACHINES_MAX)
                .map(|at| Machine { flags, is_on: at < size.min(pods), ..Machine::default() })
                .collect(),
            record: Record::default(),
        });
        world.run_phase();
        Release { world, wanted: size, must_recover: true }
    }

    fn take(&mut self, step: Step) {
        let listed = self.world.state.founders;
        let world = &mut self.world;
        world.note(format_args!("{step:?}, with a list of {listed}"));
        match step {
            Step::Upgrade(size) => {
                let has_passed = world.run_hook(size, 2 * MACHINES_MAX);
                if has_passed {
                    world.deploy(size);
                }
                self.wanted = if has_passed && self.wanted == listed { size } else { self.wanted.max(size) };
            }
            Step::Interrupt(size, changes) => {
                world.run_hook(size, changes);
                self.wanted = self.wanted.max(size);
            }
            Step::Early(size) => {
                world.deploy(listed.max(size));
                self.wanted = self.wanted.max(size);
            }
            Step::Scale(pods) => world.scale(pods),
            Step::Event(event) => {
                if let Event::Wipe(at) | Event::Damage(at) = event {
                    self.must_recover &= world.tolerates_loss_of(at);
                }
                world.save();
                world.check_kept();
                world.apply(event);
            }
            Step::Run => world.run_phase(),
            Step::Recover => self.recover(),
        }
    }

    fn recover(&mut self) {
        self.take(Step::Event(Event::Split(0)));
        self.world.deploy(self.wanted);
        self.run_until(World::serves_all_writes, "does not serve all writes after scaling back");
        self.take(Step::Upgrade(self.wanted));
        self.run_until(|world| world.serves_all_writes() && world.matches_list(), "does not reach its size");
        self.world.check_meeting();
    }

    fn run_until(&mut self, holds: fn(&World) -> bool, violation: &str) {
        let has_held = (0..PHASES_MAX).any(|_| {
            self.world.run_phase();
            holds(&self.world)
        });
        require(Rule::NoOutage, has_held || !self.must_recover, format_args!("the release {violation}"));
    }

    fn finish(mut self) -> Counts {
        self.take(Step::Recover);
        Counts { cases: 1, ..self.world.state.record.counts }
    }
}

impl World {
    /// Running pods keep the old list until they restart.
    fn deploy(&mut self, size: usize) {
        self.state.founders = size;
        self.scale(size);
    }

    fn scale(&mut self, pods: usize) {
        self.machines().for_each(|at| self.state.machines[at].is_on = at < pods);
        self.machines().skip(pods).for_each(|at| self.kill(at));
    }

    /// Returns whether the upgrade may go on. The members take writes between the changes.
    fn run_hook(&mut self, size: usize, changes_max: usize) -> bool {
        let listed = self.state.founders;
        for change in 0..changes_max {
            let Some(leader) = self.leader() else { return change == 0 && size >= listed };
            let roster = self.running(leader).roster();
            let members: Vec<Member> = roster.members().chain(roster.successors()).cloned().collect();
            let find = |at| members.iter().find(|member| is_at(member, at));
            let (leaving, staying): (Vec<&Member>, Vec<&Member>) =
                members.iter().partition(|member| (size..listed).any(|at| is_at(member, at)));
            let all_vote = (0..size).all(|at| find(at).is_some_and(|it| !it.is_learner));
            if !all_vote && leaving.iter().any(|it| !it.is_learner) {
                return false;
            }
            if let Some(member) = leaving.iter().min_by_key(|it| (!it.is_learner, self.is_healthy(it.id))) {
                if !member.is_learner && !staying.iter().all(|it| it.is_learner || self.is_healthy(it.id)) {
                    return false;
                }
                self.note(format_args!("  the hook removes {:x} at {:?}", member.id, member.peer_urls));
                self.state.record.counts.removals += u64::from(self.remove(leader, member.id));
            } else if let Some(at) = (0..size).find(|&at| find(at).is_none()) {
                self.note(format_args!("  the hook adds m{at}"));
                self.add_learner(leader, at);
            } else {
                return true;
            }
            self.settle(Load::Writes);
        }
        false
    }

    fn leader(&mut self) -> Option<usize> {
        self.machines().find(|&at| self.process(at).is_some_and(|it| it.leads() && it.has_published()) && self.read(at))
    }

    fn is_healthy(&mut self, id: MemberId) -> bool {
        let is_ready = |it: &Process| it.id() == id && it.has_published() && !it.view.alarms().any(AlarmKind::CORRUPT);
        self.machines().any(|at| self.process(at).is_some_and(is_ready) && self.read(at))
    }

    /// Whether the healthy voters elsewhere are a majority, and the list names a peer.
    fn tolerates_loss_of(&mut self, at: usize) -> bool {
        let Some(leader) = self.leader() else { return false };
        if at == 0 && self.state.founders <= 1 {
            return false;
        }
        let voters: Vec<Member> = self.running(leader).list().into_iter().filter(|it| !it.is_learner).collect();
        voters.iter().filter(|it| !is_at(it, at) && self.is_healthy(it.id)).count() > voters.len() / 2
    }

    fn serves_all_writes(&self) -> bool {
        let writes = &self.state.record.acknowledged;
        let has_all = |it: &Process| writes.iter().all(|&write| it.view.created(key(write).as_bytes()).is_some());
        matches!(self.serving[..], [leader] if self.process(leader).is_some_and(has_all))
    }

    /// Whether the pods of the list are the only members, and all vote.
    fn matches_list(&self) -> bool {
        let size = self.state.founders;
        let is_whole =
            |it: &Process| it.has_leader() && it.list().len() == size && it.core.conf_state().voters.len() == size;
        (0..size).all(|at| self.process(at).is_some_and(|it| it.has_published() && is_whole(it)))
    }
}
