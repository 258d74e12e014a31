//! Gives the model to stateright, and describes what it finds.

use std::fmt::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};

use raft::{Doubt, Message};
use stateright::{Checker, HasDiscoveries, Model, Path, Property};

use crate::bounds::Bounds;
use crate::rules::Violation;
use crate::step::{self, Step};
use crate::world::{FIRST_TERM, World};

const SAFE: &str = "no rule is broken";
const RECOVERS: &str = "a later leader commits after all faults";

/// The result of a check.
#[derive(Debug)]
pub struct Report {
    /// The number of different states that were visited.
    pub states: usize,
    /// The first broken rule, and the steps that lead to it.
    pub violation: Option<(Violation, String)>,
    /// Whether some path spends the whole budget, and ends with a working cluster. Otherwise the bounds prove little.
    pub recovers: bool,
}

struct Cluster {
    bounds: Bounds,
    /// The only violation to report.
    wanted: Option<Violation>,
}

impl Model for Cluster {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        vec![World::new(&self.bounds)]
    }

    fn actions(&self, world: &World, steps: &mut Vec<Step>) {
        step::possible(world, &self.bounds, steps);
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        let mut next = world.clone();
        let taken = catch_unwind(AssertUnwindSafe(|| step::take(&mut next, &self.bounds, step)));
        next.violation = taken.unwrap_or(Err(Violation::Panic)).err();
        Some(next)
    }

    fn within_boundary(&self, world: &World) -> bool {
        world.members().all(|member| member.raft.term().0 <= FIRST_TERM.0 + self.bounds.terms)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(SAFE, |cluster: &Cluster, world: &World| {
                world.violation.is_none_or(|found| cluster.wanted.is_some_and(|wanted| wanted != found))
            }),
            Property::sometimes(RECOVERS, |_, world: &World| {
                world.budget.is_spent()
                    && world.committed.last_term() > FIRST_TERM
                    && world.members().all(|member| member.raft.doubt() == Doubt::Settled && member.reads.is_empty())
            }),
        ]
    }
}

/// Visits every state within `bounds`, and stops at the first violation.
pub fn check(bounds: Bounds, threads: usize) -> Report {
    // A search in depth keeps few states in memory, but its paths take detours.
    let checker = Cluster { bounds, wanted: None }.checker().threads(threads);
    let checker = checker.finish_when(HasDiscoveries::AnyFailures).spawn_dfs().join();

    match checker.discovery(SAFE).and_then(|path| path.last_state().violation) {
        Some(violation) => find(bounds, violation),
        None => report(&checker),
    }
}

/// Looks for the shortest path to this violation.
pub fn find(bounds: Bounds, wanted: Violation) -> Report {
    let checker = Cluster { bounds, wanted: Some(wanted) }.checker();
    report(&checker.finish_when(HasDiscoveries::AnyFailures).spawn_bfs().join())
}

fn report(checker: &impl Checker<Cluster>) -> Report {
    let violation = checker.discovery(SAFE).and_then(|path| Some((path.last_state().violation?, describe(path))));
    Report { states: checker.unique_state_count(), violation, recovers: checker.discovery(RECOVERS).is_some() }
}

/// One line for each step, with the state of the members before it.
fn describe(path: Path<World, Step>) -> String {
    let mut text = String::new();
    for (world, step) in path.into_vec() {
        let members = world.members().map(|member| {
            let raft = &member.raft;
            let last = member.raft.last_index();
            let end = raft.term_of(last).unwrap_or_default();
            format!("{:?} in {}, {last}@{end} commit {}", raft.role(), raft.term(), raft.commit())
        });
        let step = match step {
            None => String::new(),
            Some(Step::At(id, event)) => format!("{id:x}: {event:?}"),
            Some(Step::DeliverLate(position)) => format!("DeliverLate {}", summary(&world.late[position])),
            Some(Step::Relay(position, to)) => format!("Relay to {to:x} {}", summary(&world.late[position])),
            Some(step @ (Step::Deliver(position) | Step::Delay(position) | Step::Repeat(position))) => {
                format!("{step:?} {}", summary(&world.network[position]))
            }
            Some(Step::Cut) => "Cut".to_owned(),
        };
        let _infallible = writeln!(text, "{step:<72} [{}]", members.collect::<Vec<_>>().join(" | "));
    }
    text
}

fn summary(message: &Message) -> String {
    let Message { kind, from, to, term, index, log_term, commit, .. } = message;
    let end = if message.reject { " refused".to_owned() } else { format!(" +{}", message.entries.len()) };
    format!("{kind:?} {from:x}>{to:x} in {term}, {index}@{log_term} commit {commit}{end}")
}
