//! `du`: sizes by prefix in a backup. `etcdctl du` has the same flags.

use clap::ArgMatches;
use cmdline::cli::Program;
use cmdline::fail::Result;
use cmdline::out;
use cmdline::spec::{CommandSpec, arguments};
use cmdline::usage::{self, DEPTH, LIMIT, LONG, request};

use crate::args::{lock_timeout, paths, usage_error};
use crate::failure;
use crate::show::format;

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: LONG,
    ..CommandSpec::new("du <filename> [prefix]", "Shows which prefixes fill a backup or a data directory")
        .flags(&[DEPTH, LIMIT])
};

/// Runs the command.
pub fn run(program: &Program, path: &[&'static CommandSpec], matches: &ArgMatches) -> Result<()> {
    let words = paths(matches);
    let ([file] | [file, _]) = words.as_slice() else {
        return Err(usage_error(program, path, &format!("accepts 1 or 2 arg(s), received {}", words.len())));
    };
    let format = format(matches)?;
    format.require_text_or_json()?;
    let [current, history] = offline::usage(file, request(matches, arguments(matches).get(1))?, lock_timeout(matches))
        .map_err(failure::of_offline)?;
    out::write(usage::text(&current, Some(&history), format).as_bytes())
}
