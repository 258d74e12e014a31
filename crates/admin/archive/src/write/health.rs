//! The failures of an archiver that last.

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, Instant};

/// An election, or the restart of a server, takes less.
const LASTING: Duration = Duration::from_secs(10);

/// What can fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    Store,
    Snapshot,
    Cluster,
    Retention,
}

impl Source {
    pub const ALL: [Source; 4] = [Source::Store, Source::Snapshot, Source::Cluster, Source::Retention];

    /// The value of the label `source`.
    pub fn label(self) -> &'static str {
        ["store", "snapshot", "cluster", "retention"][self as usize]
    }
}

/// For each source that fails, since when it does, and the last error.
#[derive(Default)]
pub struct Failures(BTreeMap<Source, (Instant, String)>);

impl Failures {
    pub fn add(&mut self, source: Source, error: &str) {
        self.0.entry(source).or_insert_with(|| (Instant::now(), String::new())).1 =
            format!("{}: {error}", source.label());
    }

    pub fn end(&mut self, source: Source) {
        self.0.remove(&source);
    }

    pub fn lasting(&self, source: Source) -> Option<String> {
        self.0.get(&source).filter(|(since, _)| since.elapsed() >= LASTING).map(|(_, error)| error.clone())
    }
}

/// Whether an archiver backs the cluster up. That of a member prints it as a line, so that another can take over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Health {
    /// Its first snapshot is on its way.
    Starting,
    /// Recent writes can be restored.
    Working,
    /// It does not, for this reason.
    Blocked(String),
}

impl Health {
    /// Reads a line that was printed.
    pub fn parse(line: &str) -> Health {
        match line {
            "starting" => Health::Starting,
            "working" => Health::Working,
            cause => Health::Blocked(cause.to_owned()),
        }
    }
}

impl fmt::Display for Health {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Health::Starting => out.write_str("starting"),
            Health::Working => out.write_str("working"),
            Health::Blocked(cause) => out.write_str(&cause.replace('\n', " ")),
        }
    }
}
