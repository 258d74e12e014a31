//! Runs every order of a few [mistakes](Event::mistakes) on three members.
//!
//! The cases form a tree. Each continues from a copy of its parent's disks, so all members restart between two events.
//! Of the orders that differ only in the numbering of the machines, one is run.

use super::event::Event;
use super::machine::Flags;
use super::operator::{Origin, Past};
use super::options::Options;
use super::record::Counts;
use super::trail::hash_of;
use super::world::{Load, State, World};
use crate::failure::{Failure, catch};
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::panic::AssertUnwindSafe;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

const MACHINES: usize = 3;
/// The machine that is off in [`Schedule::Absent`], and that lags in [`Schedule::Outage`].
const LAST: usize = MACHINES - 1;
/// The subtrees from this depth on are divided among the threads.
const SHARED_DEPTH: usize = 2;

/// When the members run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Schedule {
    /// All run, and take writes between the events.
    Rolling,
    /// The last one is off and untouched, and returns after the events. The others take writes between them.
    Absent,
    /// The last one lags, and all are off during the events. Then they start together, or any one of them late.
    Outage,
}

/// The circumstances of a tree of cases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Setting {
    /// When the members run.
    pub schedule: Schedule,
    /// How the cluster has come about. Unless it was founded, it has kept its whole log.
    pub past: Past,
    /// Whether the mistakes are those [with flags](Event::mistakes_with_flags).
    pub changes_flags: bool,
}

impl Setting {
    /// Every setting.
    pub fn all() -> impl Iterator<Item = Setting> {
        let schedules = [Schedule::Rolling, Schedule::Absent, Schedule::Outage];
        [
            (Past::Founded, false),
            (Past::Grown, false),
            (Past::Imported, false),
            (Past::Founded, true),
            (Past::Grown, true),
        ]
        .into_iter()
        .flat_map(move |(past, changes_flags)| schedules.map(|schedule| Setting { schedule, past, changes_flags }))
    }

    /// The events that can occur.
    pub fn events(self) -> Vec<Event> {
        let is_possible = |event: &Event| self.schedule != Schedule::Absent || event.machines()[0] != Some(LAST);
        let all = if self.changes_flags { Event::mistakes_with_flags(MACHINES) } else { Event::mistakes(MACHINES) };
        all.into_iter().filter(is_possible).collect()
    }

    /// The machines that have the same role.
    fn interchangeable(self) -> Range<usize> {
        if self.changes_flags {
            return 0..0;
        }
        usize::from(self.past != Past::Founded)..if self.schedule == Schedule::Rolling { MACHINES } else { LAST }
    }

    fn root(self, options: Options) -> State {
        let Setting { schedule, past, .. } = self;
        let is_grown = past != Past::Founded;
        let origin =
            Origin { seed: 1, machines: MACHINES, past, keeps_log: [is_grown, !is_grown], flags: Flags::default() };
        let mut world = World::established(origin, options);
        if schedule != Schedule::Rolling {
            world.apply(Event::Stop(LAST));
        }
        if schedule == Schedule::Outage {
            world.run_phase();
        }
        world.state.record.counts = Counts::default();
        world.state
    }

    /// Returns the world after an event and the phase that follows it, unless the event has no effect.
    fn advance(self, state: &State, event: Event) -> Option<World> {
        let mut world = World::new(state.clone());
        if self.schedule != Schedule::Outage && matches!(event, Event::Rollback(_)) {
            // Only a leader that has had an acknowledgement from the member can detect its rollback.
            world.settle(Load::Idle);
            world.save();
            world.check_kept();
        }
        if !world.apply(event) {
            return None;
        }
        if self.schedule != Schedule::Outage {
            world.run_phase();
        }
        Some(world)
    }

    /// Lets all members meet.
    fn finish(self, mut world: World) -> Counts {
        match self.schedule {
            Schedule::Rolling => world.check_meeting(),
            Schedule::Absent => world.meet(),
            Schedule::Outage => {
                let mut counts = Counts::default();
                for late in (0..MACHINES).map(Some).chain([None]) {
                    let mut world = World::new(world.state.clone());
                    world.note(format_args!("the start, with {late:?} late"));
                    world.machines().for_each(|at| world.state.machines[at].is_on = Some(at) != late);
                    if late.is_some() {
                        world.run_phase();
                    } else {
                        // A new history overtakes the old one before the connections are checked again.
                        world.state.load_rounds = 3;
                    }
                    world.meet();
                    counts.add(world.state.record.counts);
                }
                return counts;
            }
        }
        world.state.record.counts
    }
}

impl fmt::Display for Setting {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = format!("{:?}-{:?}", self.past, self.schedule).to_lowercase();
        write!(out, "{}{}", if self.changes_flags { "flags-" } else { "" }, name.trim_start_matches("founded-"))
    }
}

/// One order of events. Its text is that of the setting and the events, such as `absent wipe0 wipe1`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Case {
    setting: Setting,
    events: Vec<Event>,
}

impl Case {
    /// Returns `None` if a word is unknown.
    pub fn parse(text: &str) -> Option<Case> {
        let mut words = text.split_whitespace();
        let name = words.next()?;
        let setting = Setting::all().find(|setting| setting.to_string() == name)?;
        Some(Case { setting, events: words.map(Event::parse).collect::<Option<_>>()? })
    }

    /// Runs it as the exploration does.
    ///
    /// # Panics
    /// If it breaks a rule.
    pub fn run(&self, options: Options) -> Counts {
        let mut world = World::new(self.setting.root(options));
        for &event in &self.events {
            world = self.setting.advance(&world.state, event).unwrap_or(world);
        }
        self.setting.finish(world)
    }
}

impl fmt::Display for Case {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}", self.setting)?;
        self.events.iter().try_for_each(|event| write!(out, " {event}"))
    }
}

/// The result of an exploration.
#[derive(Debug, Default)]
pub struct Explored {
    /// What has happened in the cases that passed.
    pub counts: Counts,
    /// The others, shortest first. They were not continued.
    pub failures: Vec<(Case, Failure)>,
}

struct Node {
    state: State,
    events: Vec<Event>,
    /// The interchangeable machines that no event has named yet.
    unnamed: Range<usize>,
}

struct Search {
    setting: Setting,
    depth: usize,
    events: Vec<Event>,
    /// In an outage, many orders leave the same disks and flags. Each such state, with the fewest events that reach it.
    seen: Mutex<BTreeMap<u64, usize>>,
    explored: Mutex<Explored>,
}

/// Runs every order of up to `depth` events.
pub fn explore(setting: Setting, depth: usize, threads: usize, options: Options) -> Explored {
    let search =
        Search { setting, depth, events: setting.events(), seen: Mutex::default(), explored: Mutex::default() };
    // The order in which an outage reaches a state depends on the threads, so its numbering must not matter.
    let unnamed = if setting.schedule == Schedule::Outage { 0..0 } else { setting.interchangeable() };
    let mut level = vec![Node { state: setting.root(options), events: Vec::new(), unnamed }];
    for _ in 1..depth.min(SHARED_DEPTH + 1) {
        level = level.iter().flat_map(|node| search.children(node)).collect();
    }
    let next = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                while let Some(node) = level.get(next.fetch_add(1, Ordering::Relaxed)) {
                    search.descend(node);
                }
            });
        }
    });
    let mut explored = search.explored.into_inner().expect("failures are caught");
    explored.failures.sort_by_cached_key(|(case, _)| (case.events.len(), case.to_string()));
    explored
}

impl Search {
    fn descend(&self, node: &Node) {
        if node.events.len() < self.depth {
            self.children(node).for_each(|child| self.descend(&child));
        }
    }

    fn children(&self, node: &Node) -> impl Iterator<Item = Node> {
        self.events.iter().filter_map(|&event| {
            let mut unnamed = node.unnamed.clone();
            for at in event.machines().into_iter().flatten() {
                if unnamed.contains(&at) && unnamed.next() != Some(at) {
                    return None;
                }
            }
            let events = [&node.events[..], &[event]].concat();
            match catch(AssertUnwindSafe(|| self.run(&node.state, event, events.len()))) {
                Ok(state) => Some(Node { state: state?, events, unnamed }),
                Err(failure) => {
                    let case = Case { setting: self.setting, events };
                    self.explored.lock().expect("failures are caught").failures.push((case, failure));
                    None
                }
            }
        })
    }

    /// Runs one case. Returns the state from which longer ones continue, unless others cover them.
    fn run(&self, parent: &State, event: Event, length: usize) -> Option<State> {
        let world = self.setting.advance(parent, event)?;
        let mut state = world.state.clone();
        state.record.counts = Counts::default();
        if self.setting.schedule == Schedule::Outage {
            let machines: Vec<_> = state.machines.iter().map(|it| (it.flags, &it.directory.files)).collect();
            let key = hash_of(machines);
            let mut seen = self.seen.lock().expect("failures are caught");
            if let Some(shortest) = seen.get_mut(&key) {
                return (length < std::mem::replace(shortest, length.min(*shortest))).then_some(state);
            }
            seen.insert(key, length);
        }
        let counts = self.setting.finish(world);
        self.explored.lock().expect("failures are caught").counts.add(counts);
        Some(state)
    }
}
