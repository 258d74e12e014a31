//! The confirmation of previewed changes, and the advice after an interruption.

use changes::WriteError;
use clap::ArgMatches;
use cmdline::confirm::ask;
use cmdline::fail::{Exit, Failure, Result};
use inspect::words::{count, grouped};

use super::past_flags::TIME;

/// The number of entries in a list of the preview, except in a dry run.
pub const PREVIEW_MAX: usize = 20;

/// How to complete changes that a repetition plans in the same way.
pub const REPEAT: &str = "Run the command again, and check the new preview";

/// A list of the preview. Each entry ends with a line break.
pub fn excerpt(entries: impl ExactSizeIterator<Item = String>, is_dry: bool) -> String {
    let (all, shown) = (entries.len(), if is_dry { usize::MAX } else { PREVIEW_MAX });
    entries.take(shown).chain(not_shown(all.saturating_sub(shown))).collect()
}

/// The line that ends a list from which so many entries were left out.
pub fn not_shown(entries: usize) -> Option<String> {
    (entries > 0).then(|| format!("Not shown: {} more. --dry-run shows all.\n", grouped(entries as u64)))
}

/// Succeeds with `--yes`, or if the user at a terminal agrees.
pub fn confirm(matches: &ArgMatches, is_json: bool, keys: usize) -> Result<()> {
    ask(matches, (!is_json).then_some(&format!("Change {}?", count(keys as u64, "key"))))
}

/// How to complete the changes that lead to `revision`.
pub fn again(matches: &ArgMatches, revision: i64) -> String {
    let instead = if TIME.is_given(matches) { " in place of --time" } else { "" };
    format!("Run the command again with --rev {revision}{instead}, and check the new preview")
}

/// Converts the error. It gets the advice `again` unless a repetition would be refused too.
pub fn interrupted(error: &WriteError, again: &str) -> Failure {
    match error {
        WriteError::Conflict { .. } => Failure::new(Exit::Error, format!("{error}. {again}")),
        WriteError::Refused { .. } | WriteError::Quota { .. } | WriteError::Unrecorded { .. } => {
            Failure::new(Exit::Error, error)
        }
        WriteError::Rehearsal { source, .. } => Failure::new(Exit::Error, error).caused_by(source),
        WriteError::Uncertain { source, .. } => {
            Failure::new(Exit::Error, format!("{error}. {again}")).caused_by(source)
        }
    }
}
