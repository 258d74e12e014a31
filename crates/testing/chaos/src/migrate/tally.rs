//! Counts how often each kind of event has happened.

use std::collections::BTreeMap;
use std::fmt;

/// The counts, by the description of the event.
#[derive(Default)]
pub struct Tally(BTreeMap<String, usize>);

impl Tally {
    pub fn count(&mut self, event: impl Into<String>) {
        self.add(event, 1);
    }

    pub fn add(&mut self, event: impl Into<String>, times: usize) {
        *self.0.entry(event.into()).or_default() += times;
    }

    pub fn merge(&mut self, other: Tally) {
        other.0.into_iter().for_each(|(event, times)| self.add(event, times));
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(event, times)| writeln!(out, "{times:>8}  {event}"))
    }
}
