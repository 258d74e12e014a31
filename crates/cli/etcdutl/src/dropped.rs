//! `dropped`: prints the writes that a leader has replaced in a member's log. etcd has no such command.

use clap::ArgMatches;
use cmdline::cli::Program;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::out;
use cmdline::spec::CommandSpec;

use crate::args::{paths, usage_error};

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "Prints the requests in the files member/dropped-* of a data directory, one line of JSON for each. Keys and \
           values are in base64. The member may be running.\n\n\
           A member writes such a file before a new leader replaces the end of its log. The requests matter only if \
           another member has lost the end of its log, or was rolled back.\n",
    ..CommandSpec::new("dropped <file> [file]...", "Prints the writes that a leader has replaced in a member's log")
};

/// Runs the command.
pub fn run(program: &Program, path: &[&'static CommandSpec], matches: &ArgMatches) -> Result<()> {
    let files = paths(matches);
    if files.is_empty() {
        return Err(usage_error(program, path, "requires at least 1 arg(s), only received 0"));
    }
    let mut errors = Vec::new();
    for file in files {
        let mut lines = Vec::new();
        let read = offline::dropped(&file, |entry| lines.push(entry.to_string()));
        lines.iter().try_for_each(|line| out::line(line))?;
        errors.extend(read.err().map(|error| error.to_string()));
    }
    if errors.is_empty() { Ok(()) } else { Err(Failure::new(Exit::Error, errors.join("\n"))) }
}
