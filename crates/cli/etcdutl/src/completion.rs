//! `completion`: generates shell completion scripts.

use clap::ArgMatches;
use cmdline::cli::Program;
use cmdline::fail::Result;
use cmdline::out;
use cmdline::spec::CommandSpec;

use crate::args::usage_error;

/// The command.
pub const COMMAND: CommandSpec =
    CommandSpec::new("completion [bash|zsh|fish|powershell]", "Generate completion script");

/// Runs the command.
pub fn run(program: &Program, path: &[&'static CommandSpec], matches: &ArgMatches) -> Result<()> {
    let script = program.completion(matches).map_err(|text| usage_error(program, path, &text))?;
    out::write(&script)
}
