//! `import --dry-run`: checks whether the data directory of an etcd member can be imported. etcd has no such command.

use std::path::PathBuf;

use clap::ArgMatches;
use cmdline::cli::Program;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::out;
use cmdline::spec::CommandSpec;
use offline::{DryRun, Rules, Space};
use syntax::go::size::si;

use crate::args::{optional_path, require};
use crate::failure;
use crate::progress::reporter;

const DATA_DIR: Flag =
    Flag::text("data-dir", "", "Required. The data directory of an etcd member, which may be running.");
const WAL_DIR: Flag = Flag::text("wal-dir", "", "The --wal-dir of that member.");
const DRY_RUN: Flag = Flag::switch("dry-run", "Required. Change nothing.");
const DISCARD_V2_KEYS: Flag =
    Flag::switch("discard-v2-keys", "Accept keys of API version 2, as the member does with this flag.");

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "Checks the data directory of an etcd member and the free space, and exits with 1 if the import would fail. \
           The import itself happens when Quorate's etcd starts on the directory.\n",
    ..CommandSpec::new("import", "Checks whether a data directory of etcd can be imported")
        .flags(&[DATA_DIR, WAL_DIR, DRY_RUN, DISCARD_V2_KEYS])
        .without_arguments()
};

/// Runs the command.
pub fn run(program: &Program, path: &[&'static CommandSpec], matches: &ArgMatches) -> Result<()> {
    require(program, path, matches, &[DATA_DIR])?;
    if !DRY_RUN.is_on(matches) {
        return Err(Failure::arguments(
            "give --dry-run to check the directory. To import it, start Quorate's etcd on it with the member's flags",
        ));
    }
    let (dir, wal_dir) = (PathBuf::from(DATA_DIR.value(matches)), optional_path(&WAL_DIR, matches));
    let in_environment = std::env::var("ETCD_DISCARD_V2_KEYS").is_ok_and(|value| value == "true");
    let rules = Rules { discards_v2_keys: DISCARD_V2_KEYS.is_on(matches) || in_environment, ..Rules::default() };
    let found = offline::dry_run(&dir, wal_dir.as_deref(), rules, &reporter()).map_err(failure::of_offline)?;
    out::line(&describe(&found).join("\n"))?;
    match found.problems.is_empty() {
        true => out::line("The directory can be imported. Nothing was changed."),
        false => Err(Failure::new(Exit::Error, found.problems.join("\n"))),
    }
}

fn describe(DryRun { source, is_running, space, .. }: &DryRun) -> Vec<String> {
    let (identity, version) = (source.identity, source.cluster_version.as_deref().unwrap_or("not decided"));
    let mut lines = vec![
        format!("member {:x} of cluster {:x}, cluster version {version}", identity.member_id, identity.cluster_id),
        format!("applied index {}, last index {}", source.applied, source.last()),
    ];
    lines.extend(source.roster.members().map(|member| {
        let kind = if member.is_learner { "learner" } else { "voter" };
        format!("{kind} {:x} {} {}", member.id, member.name, member.peer_urls.join(","))
    }));
    let learners = source.roster.members().filter(|member| member.is_ordinary_learner()).count();
    if learners > 1 {
        lines.push(format!("the member needs --max-learners {learners} or more"));
    }
    if source.has_stale_members {
        lines.push("the member list in etcd's database is stale; the import uses the one above".to_owned());
    }
    lines.push(format!("keys of API version 2: {}", source.v2_keys));
    lines.extend(space.iter().map(|Space { dir, needed_bytes, free_bytes }| {
        let free = free_bytes.map_or_else(|| "unknown".to_owned(), si);
        format!("space in {}: {} needed, {free} free", dir.display(), si(*needed_bytes))
    }));
    if *is_running {
        lines.push("etcd is running, so its keys were not read, and less space may be enough".to_owned());
    }
    lines
}
