//! `compare`: which of several data directories has the newest state. etcd has no such command.

use std::path::PathBuf;

use clap::ArgMatches;
use cmdline::cli::Program;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::format::Format;
use cmdline::out;
use cmdline::spec::CommandSpec;
use offline::Survivor;
use serde_json::json;

use crate::args::{WRITE_OUT, lock_timeout, paths, usage_error};
use crate::failure;
use crate::salvage::warn_of_defects;
use crate::show::{format, table};

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "Compares the surviving data directories of a cluster and lists the one with the newest state first. Use \
           that directory to restore a cluster that has lost its quorum.\n\n\
           If the directories have different histories, none is the newest. They are then listed by history, and the \
           exit code is 1.\n",
    ..CommandSpec::new("compare <data-dir> [data-dir]...", "Finds the data directory with the newest state")
};

const TITLES: [&str; 7] = ["data dir", "member", "last term", "last index", "applied index", "revision", "newest"];

/// Runs the command. The default output format is a table.
pub fn run(program: &Program, path: &[&'static CommandSpec], matches: &ArgMatches) -> Result<()> {
    let dirs: Vec<PathBuf> = paths(matches);
    if dirs.is_empty() {
        return Err(usage_error(program, path, "requires at least 1 arg(s), only received 0"));
    }
    let format = if WRITE_OUT.is_given(matches) { format(matches)? } else { Format::Table };
    let found = offline::freshest(&dirs, lock_timeout(matches)).map_err(failure::of_offline)?;
    found.iter().for_each(|one| warn_of_defects(&one.dir, &one.defects));
    let position = |one: &Survivor| (one.last_term, one.last_index);
    let histories = found.last().map_or(1, |last| last.history);
    let is_newest = |one: &Survivor| histories == 1 && position(one) == position(&found[0]);
    let titles: Vec<&str> = TITLES.into_iter().chain((histories > 1).then_some("history")).collect();
    let row = |one: &Survivor| {
        let cells = [
            one.dir.display().to_string(),
            format!("{:x}", one.identity.member_id),
            one.last_term.to_string(),
            one.last_index.to_string(),
            one.applied.to_string(),
            one.revision.to_string(),
            is_newest(one).to_string(),
            one.history.to_string(),
        ];
        cells[..titles.len()].to_vec()
    };
    let rows: Vec<Vec<String>> = found.iter().map(row).collect();
    match format {
        Format::Table => out::line(&table(&titles, &rows)),
        Format::Simple => out::line(&rows.iter().map(|row| row.join(", ")).collect::<Vec<_>>().join("\n")),
        Format::Json => {
            let object = |one: &Survivor| {
                let mut object = json!({
                    "dataDir": one.dir.display().to_string(), "memberID": one.identity.member_id, "lastTerm": one.last_term,
                    "lastIndex": one.last_index, "appliedIndex": one.applied, "revision": one.revision,
                    "newest": is_newest(one),
                });
                if histories > 1 {
                    (object["history"], object["sharedRevision"]) = (json!(one.history), json!(one.shared_revision));
                }
                object
            };
            out::line(&json!(found.iter().map(object).collect::<Vec<_>>()).to_string())
        }
        Format::Fields | Format::Protobuf => {
            Err(Failure::new(Exit::BadFeature, "compare supports only the output formats simple, json and table"))
        }
    }?;
    if histories == 1 {
        return Ok(());
    }
    // A directory that precedes the fork has no shared revision, and is never the first of its history.
    let firsts = found.chunk_by(|one, other| one.history == other.history).map(|history| history[0].shared_revision);
    let text = format!(
        "these directories have {} histories, so none is the newest. {}. Each history is listed with its newest \
         directory first. Keep all of them, and choose one history (docs/guides/repair.md, \"Two histories\")",
        if histories == 2 { "two".to_owned() } else { histories.to_string() },
        offline::describe_shared(firsts.min().flatten())
    );
    Err(Failure::new(Exit::Error, text))
}
