//! Makes the changes that `load`, `revert` or `edit` has planned, and finds the command that undoes exactly those.

use std::io;
use std::ops::RangeInclusive;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use changes::guards::{Refusal, ends_inside_name};
use changes::{Change, Line, Reach, Region, Rehearsal, Risk, Scope, WriteError, Writer};
use clap::ArgMatches;
use cmdline::confirm::DRY_RUN;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::out;
use cmdline::progress::Progress;
use etcdutl::failure;
use quorate_client::Client;
use syntax::{shell_bytes, shell_operand};

use super::confirm::interrupted;
use super::journal::Journal;
use crate::advice;

/// See [`changes::guards::check_name`].
pub const PARTIAL_NAME: Flag =
    Flag::switch("partial-name", "Let a prefix that ends inside a name, such as /app, also reach /app-dev/");

/// See [`changes::ObjectCheck`].
pub const IGNORE_CONTROLLERS: Flag =
    Flag::switch("ignore-controllers", "Also change objects of Kubernetes if its controllers may then delete objects");

/// A dry run tries every txn that the real one would send.
pub fn rehearsal(matches: &ArgMatches) -> Rehearsal {
    if DRY_RUN.is_on(matches) { Rehearsal::All } else { Rehearsal::Samples }
}

/// Fails if the real run must not begin, or would be refused. `again` is the advice after a conflict.
pub async fn rehearse(
    writer: &mut Writer,
    changes: impl DoubleEndedIterator<Item = Change> + Clone,
    objects: std::result::Result<(), Risk>,
    again: &str,
    matches: &ArgMatches,
) -> Result<()> {
    if !IGNORE_CONTROLLERS.is_on(matches)
        && let Err(risk) = objects
    {
        let remedy = "If that does no harm, or no API server uses these keys, add --ignore-controllers. A deleted \
                      namespace returns with `etcdctl restore-namespace`";
        return Err(Failure::new(Exit::Error, format!("{risk}; nothing was changed. {remedy}")));
    }

    writer.rehearse(changes.clone(), rehearsal(matches)).await.map_err(|error| interrupted(&error, again))?;
    if !writer.is_atomic(changes) {
        Journal::rehearse().map_err(unrecorded)?;
    }
    Ok(())
}

fn unrecorded(error: io::Error) -> Failure {
    Failure::new(Exit::Error, format!("nothing was changed: {error}"))
}

/// The writes of one command.
pub struct Run {
    client: Client,
    pub writer: Writer,
    journal: Journal,
    /// Empty before the first txn.
    regions: Vec<Region>,
    creates_keys: bool,
    is_uncertain: bool,
}

impl Run {
    /// Precedes the question. A repetition of the command has the same `identity`, and its undo includes this run.
    pub async fn begin(client: Client, writer: Writer, identity: u64) -> Run {
        let journal = Journal::open(&client, identity).await;
        if journal.is_continued {
            out::error_line(format_args!("This continues an interrupted run, which its undo therefore includes."));
        }
        Run { client, writer, journal, regions: Vec::new(), creates_keys: false, is_uncertain: false }
    }

    /// The outer error precedes the first txn.
    pub async fn write(
        &mut self,
        changes: impl Iterator<Item = Change> + Clone,
    ) -> Result<std::result::Result<(), WriteError>> {
        let Run { client, writer, journal, .. } = self;
        let reach =
            Reach::of(client, changes.clone().map(|change| change.key().clone())).await.map_err(failure::of_changes)?;
        reach.lines().try_for_each(|line| journal.add(line)).map_err(unrecorded)?;
        if !writer.is_atomic(changes.clone()) {
            // The process may be killed before it can report anything.
            let path = journal.save().map_err(unrecorded)?;
            out::error_line(format_args!("If this is interrupted, repeat it, or undo it with `{}`.", by_record(path)));
        }

        let progress = Progress::new("writing");
        let mut rest = changes.clone().peekable();
        let mut result = Ok(());
        while result.is_ok() && rest.peek().is_some() {
            let batch = writer.batch(&mut rest);
            result = writer.write(&batch, &|text| progress.set(text), &mut |line| journal.add(line)).await;
        }

        self.regions = reach.regions;
        self.creates_keys = changes.clone().any(|change| change.before.is_none());
        self.is_uncertain = matches!(result, Err(WriteError::Uncertain { .. }));
        Ok(result)
    }

    /// Returns the undo. There is none if nothing was written, or if it needs a record that cannot be saved.
    pub fn end(&mut self, is_complete: bool) -> Option<String> {
        let revisions = self.writer.revisions();
        if is_complete {
            // Without this line, a repetition within an hour shares the undo.
            drop(self.journal.add(Line::Complete));
        } else if revisions.is_some() {
            // The repetition continues it.
            drop(self.journal.save());
        }

        let is_exact = !self.journal.is_continued && !self.is_uncertain && self.writer.was_alone();
        let by_revisions =
            |it: RangeInclusive<i64>| by_revisions(&self.regions, it.start() - 1, *it.end(), self.creates_keys);
        match (is_exact, revisions) {
            (false, _) => self.journal.save().inspect_err(|error| out::warning(&error.to_string())).ok().map(by_record),
            // Each region would need a command of its own.
            (true, Some(revisions)) if self.regions.len() > 1 => {
                Some(self.journal.save().map_or_else(|_| by_revisions(revisions), by_record))
            }
            (true, revisions) => revisions.map(by_revisions),
        }
    }
}

/// Prints the undo, if there is one.
pub fn print_undo(undo: Option<&str>) -> Result<()> {
    undo.map_or(Ok(()), |command| out::line(&format!("To undo it, run `{command}`.")))
}

fn by_record(path: &Path) -> String {
    format!("{} --record {}", advice::command("etcdctl revert"), shell_bytes(path.as_os_str().as_bytes()))
}

/// This needs no file. It is exact only if no other client has written between these revisions.
fn by_revisions(regions: &[Region], before: i64, last: i64, deletes: bool) -> String {
    let delete_new = if deletes { " --delete-new" } else { "" };
    let revert = |Region { name, scope }: &Region| {
        // An argument cannot contain a zero byte.
        let length = name.iter().take_while(|byte| **byte != 0).count();
        let prefix = match scope {
            Scope::Key if length == name.len() => "",
            _ if ends_inside_name(&name[..length]) => " --prefix --partial-name",
            _ => " --prefix",
        };
        let command = advice::command(&format!("etcdctl revert --rev {before} --until-rev {last}{prefix}{delete_new}"));
        format!("{command} {}", shell_operand(&name[..length]))
    };
    regions.iter().map(revert).collect::<Vec<_>>().join(" && ")
}

/// Converts the refusal of a guard, with the remedy on the command line.
pub fn refused(refusal: Refusal) -> Failure {
    let remedy = match &refusal {
        Refusal::Neighbour { .. } => ". End it with a slash, or add --partial-name if such keys are meant",
        Refusal::Slash { .. } => ". Correct the prefix, or add --partial-name if that is meant",
        Refusal::NotText(_) => ". Edit the file of `etcdctl dump`, which has escapes, and `load` it",
        Refusal::Kubernetes(_) | Refusal::Base64(_) => "",
    };
    Failure::new(Exit::Error, format!("{refusal}{remedy}"))
}
