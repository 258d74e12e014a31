//! `hashkv`

use clap::ArgMatches;
use cmdline::cli::Program;
use cmdline::fail::Result;
use cmdline::flag::Flag;
use cmdline::spec::CommandSpec;

use crate::args::{lock_timeout, paths, usage_error};
use crate::failure;
use crate::show::{Report, format, show};

const REV: Flag = Flag::int("rev", "maximum revision to hash (default: latest revision)");

/// The command.
pub const COMMAND: CommandSpec =
    CommandSpec::new("hashkv <filename>", "Prints the KV history hash of a given file").flags(&[REV]);

/// Runs the command.
pub fn run(program: &Program, path: &[&'static CommandSpec], matches: &ArgMatches) -> Result<()> {
    let files = paths(matches);
    let [file] = files.as_slice() else {
        return Err(usage_error(program, path, &format!("accepts 1 arg(s), received {}", files.len())));
    };
    let format = format(matches)?;
    let hash = offline::hash_kv(file, REV.number(matches), lock_timeout(matches)).map_err(failure::of_offline)?;
    show(format, &Report::HashKv(hash))
}
