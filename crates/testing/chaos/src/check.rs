//! Checks of a history, one file per guarantee.
//!
//! A witness is a watch of all keys on one member. The witnesses receive every change with its revision, so the commit
//! order is known and needs no search. It is replayed on the simulator's model, every response is compared with the
//! model, and the order must agree with real time. This checks linearizability in O(n log n).

pub mod activity;
mod committed;
mod leases;
mod monotonic;
mod order;
mod owners;
mod replay;
mod watches;

#[cfg(test)]
mod tests;

use crate::history::History;
use committed::Committed;
use owners::Owners;
use sim::model::Model;

/// The maximum number of violations reported in full.
const REPORTED_MAX: usize = 12;

/// The result of checking a history.
#[derive(Debug, Default)]
pub struct Verdict {
    /// The violations, with the requests concerned.
    pub violations: Vec<String>,
    /// Acknowledged writes that are missing.
    pub lost: usize,
    /// The last revision.
    pub revisions: i64,
    /// The total number of events that watches received.
    pub events: usize,
    /// Reads that were compared with the model.
    pub reads: usize,
    /// The state at every revision, as far as the history could be replayed.
    pub model: Model,
}

/// Checks everything.
pub fn check(history: &History) -> Verdict {
    let mut violations = Vec::new();
    let committed = Committed::of(history, &mut violations);
    let (mut owners, lost) = Owners::of(history, &committed, &mut violations);
    let replayed = replay::replay(history, &committed, &mut owners, &mut violations);
    order::check(history, &committed, &owners, &mut violations);
    watches::check(history, &replayed.model, committed.last(), &mut violations);
    leases::check(history, &committed, &replayed, &mut violations);
    monotonic::check(history, &committed, &mut violations);
    if violations.len() > REPORTED_MAX {
        let more = violations.len() - REPORTED_MAX;
        violations.truncate(REPORTED_MAX);
        violations.push(format!("… and {more} more"));
    }
    let responses = history.watches.iter().flat_map(|watch| &watch.responses);
    Verdict {
        violations,
        lost,
        revisions: committed.last(),
        events: responses.map(|(_, response)| response.events.len()).sum(),
        reads: replayed.reads,
        model: replayed.model,
    }
}
