//! `du`: sizes by prefix in a backup. `etcdctl du` has the same flags.

use clap::ArgMatches;
use proto::quoratepb::UsageRequest;

use crate::cli::Program;
use crate::fail::{Failure, Result};
use crate::flag::{Flag, Kind};
use crate::out;
use crate::print::usage;
use crate::spec::{CommandSpec, arguments};
use crate::utl::args::{lock_timeout, paths, usage_error};
use crate::utl::show::format;

/// The number of levels.
pub const DEPTH: Flag =
    Flag::new("depth", Kind::Int, "1", "Number of levels below the prefix to list; 0 lists single keys");
/// The number of rows.
pub const LIMIT: Flag = Flag::new("limit", Kind::Int, "20", "Maximum number of rows; 0 means 10,000, the most");

/// The description of both commands.
pub const LONG: &str = "\
Lists the prefixes and keys below a prefix, largest first. Each / ends a level. The size is that of the current keys and
values, with about 15 bytes of metadata each. The versions count the puts since each key was created.

A second table has the history: the overwritten and deleted versions, which take space until a compaction. etcd and
older builds do not report it; `etcdutl du` shows it from their backups.
";

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: LONG,
    ..CommandSpec::new("du <filename> [prefix]", "Shows which prefixes fill a backup or a data directory")
        .flags(&[DEPTH, LIMIT])
};

/// The request for a prefix, with the flags.
pub fn request(matches: &ArgMatches, prefix: Option<&Vec<u8>>) -> Result<UsageRequest> {
    let number = |flag: &Flag| match flag.number(matches) {
        ..0 => Err(Failure::arguments(format!("--{} must not be negative", flag.name))),
        number => Ok(u32::try_from(number).unwrap_or(u32::MAX)),
    };
    let prefix = prefix.cloned().unwrap_or_default().into();
    Ok(UsageRequest {
        prefix,
        depth: number(&DEPTH)?,
        limit: number(&LIMIT)?,
        largest_first: true,
        ..Default::default()
    })
}

/// Runs the command.
pub fn run(program: &Program, path: &[&'static CommandSpec], matches: &ArgMatches) -> Result<()> {
    let words = paths(matches);
    let ([file] | [file, _]) = words.as_slice() else {
        return Err(usage_error(program, path, &format!("accepts 1 or 2 arg(s), received {}", words.len())));
    };
    let format = format(matches)?;
    format.require_text_or_json()?;
    let [current, history] = offline::usage(file, request(matches, arguments(matches).get(1))?, lock_timeout(matches))?;
    out::write(usage::text(&current, Some(&history), format).as_bytes())
}
