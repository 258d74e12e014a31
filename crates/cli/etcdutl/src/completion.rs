//! `completion`: generates shell completion scripts.

use clap::ArgMatches;
use clap_complete::Shell;
use cmdline::cli::Program;
use cmdline::fail::Result;
use cmdline::out;
use cmdline::spec::{CommandSpec, arguments};
use syntax::go::quote;

use crate::args::usage_error;

/// The command.
pub const COMMAND: CommandSpec =
    CommandSpec::new("completion [bash|zsh|fish|powershell]", "Generate completion script");

/// Runs the command.
pub fn run(program: &Program, path: &[&'static CommandSpec], matches: &ArgMatches) -> Result<()> {
    let arguments = arguments(matches);
    let [shell] = arguments.as_slice() else {
        return Err(usage_error(program, path, &format!("accepts 1 arg(s), received {}", arguments.len())));
    };
    let shell = match shell.as_slice() {
        b"bash" => Shell::Bash,
        b"zsh" => Shell::Zsh,
        b"fish" => Shell::Fish,
        b"powershell" => Shell::PowerShell,
        other => {
            return Err(usage_error(
                program,
                path,
                &format!("invalid argument {} for \"etcdutl completion\"", quote(other)),
            ));
        }
    };
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut program.tree(), program.name, &mut script);
    out::write(&script)
}
