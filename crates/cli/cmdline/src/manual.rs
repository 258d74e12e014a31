//! Describes the commands and flags for man pages.

use clap::{Arg, ArgAction, Command};

use crate::cli::Program;
use crate::flag::{Flag, Kind};
use crate::spec::CommandSpec;

/// A program with all its commands. The value is for documentation, not for parsing.
pub fn program(program: &Program, about: &'static str) -> Command {
    let commands = program.below(&[]).filter(|spec| spec.name() != crate::cli::HELP.name());
    Command::new(program.name)
        .about(about)
        .disable_help_subcommand(true)
        .args(program.global.iter().map(argument))
        .subcommands(commands.map(|spec| command(program.name, spec)))
}

fn command(parents: &str, spec: &CommandSpec) -> Command {
    let path = format!("{parents} {}", spec.name());
    Command::new(spec.name())
        .about(spec.short)
        .long_about(if spec.long.is_empty() { spec.short } else { spec.long })
        .override_usage(format!("{parents} {}", spec.usage))
        .args(spec.flags.iter().map(argument))
        .args(spec.shared.iter().map(|flag| argument(flag).global(true)))
        .subcommands(spec.subcommands.iter().map(|below| command(&path, below)))
}

fn argument(flag: &Flag) -> Arg {
    let argument = Arg::new(flag.name).long(flag.name).short(flag.short).help(flag.help);
    match (flag.kind, flag.kind.is_zero(flag.default)) {
        (Kind::Bool, true) => argument.action(ArgAction::SetTrue),
        (Kind::Bool, false) => argument.value_name("bool").require_equals(true).default_value(flag.default),
        (kind, true) => argument.value_name(kind.name()),
        (kind, false) => argument.value_name(kind.name()).default_value(flag.default),
    }
}
