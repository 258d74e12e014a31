//! Makes the changes that `load`, `revert` or `edit` has planned, and finds the command that undoes exactly those.

use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use changes::guards::Refusal;
use changes::{Change, Line, Reach, Region, Rehearsal, Scope, WriteError, Writer};
use clap::ArgMatches;
use cmdline::confirm::DRY_RUN;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::out;
use cmdline::progress::Progress;
use quorate_client::Client;
use syntax::{shell_bytes, shell_operand};

use super::journal::Journal;
use crate::advice;

/// See [`changes::guards::check_name`].
pub const PARTIAL_NAME: Flag =
    Flag::switch("partial-name", "Let a prefix that ends inside a name, such as /app, also reach /app-dev/");

/// What a run has done.
pub struct Applied {
    pub result: std::result::Result<(), WriteError>,
    /// Absent if nothing was written, or if the record is needed and could not be saved.
    pub undo: Option<String>,
}

/// A dry run fails wherever the real one would.
pub fn rehearsal(matches: &ArgMatches) -> Rehearsal {
    if DRY_RUN.is_on(matches) { Rehearsal::All } else { Rehearsal::Samples }
}

/// Writes changes. A repetition of the command has the same `identity`, and its undo includes this run.
pub async fn apply(
    client: &Client,
    writer: &mut Writer,
    changes: impl Iterator<Item = Change> + Clone,
    identity: u64,
) -> Result<Applied> {
    let reach = Reach::of(client, changes.clone().map(|change| change.key().clone())).await?;
    let mut journal = Journal::begin(client, &reach, identity).await;
    if journal.is_continued {
        out::error_line(format_args!("This continues an interrupted run, which its undo therefore includes."));
    }
    if !writer.is_atomic(changes.clone())
        && let Some(path) = journal.save()
    {
        // The process may be killed before it can report anything.
        out::error_line(format_args!("If this is interrupted, repeat it, or undo it with `{}`.", by_record(path)));
    }

    let progress = Progress::new("writing");
    let mut rest = changes.clone().peekable();
    let mut result = Ok(());
    while result.is_ok() && rest.peek().is_some() {
        let batch = writer.batch(&mut rest);
        result = writer.write(&batch, &|text| progress.set(text), &mut |line| journal.add(line)).await;
    }
    drop(progress);

    if result.is_ok() {
        journal.add(Line::Complete);
    }
    let needs_record =
        journal.is_continued || !writer.was_alone() || matches!(result, Err(WriteError::Uncertain { .. }));
    let undo = match writer.revisions() {
        _ if needs_record => journal.save().map(by_record),
        Some(revisions) => {
            let deletes = changes.clone().any(|change| change.before.is_none());
            Some(by_revisions(&reach.regions, revisions.start() - 1, *revisions.end(), deletes))
        }
        None => None,
    };
    Ok(Applied { result, undo })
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
        let prefix = if *scope == Scope::Key && length == name.len() { "" } else { " --prefix" };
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
