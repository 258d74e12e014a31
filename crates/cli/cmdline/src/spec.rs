//! The declaration of a command: name, flags and help.
//!
//! Each command has a [`CommandSpec`]. Both the parser and the help are derived from the resulting tree.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;

use clap::{Arg, ArgMatches, Command, value_parser};

use crate::flag::Flag;

/// A command, or a group of commands.
#[derive(Clone, Copy, Debug)]
pub struct CommandSpec {
    /// The usage line. Its first word is the name.
    pub usage: &'static str,
    /// One sentence, without a full stop.
    pub short: &'static str,
    /// The long description, which may be empty.
    pub long: &'static str,
    /// Flags of this command only.
    pub flags: &'static [Flag],
    /// Flags that subcommands inherit.
    pub shared: &'static [Flag],
    /// Subcommands.
    pub subcommands: &'static [CommandSpec],
    /// What may follow the flags.
    pub rest: Rest,
    /// How many arguments are read, and advice for a caller who gives more. `None` if no argument is ignored.
    pub reads: Option<(usize, &'static str)>,
}

/// What may follow the flags of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rest {
    /// Arguments; `--` only ends the flags.
    Arguments,
    /// Arguments, and after `--` another program's command line.
    Program,
}

const ARGUMENTS: &str = "args";
const PROGRAM: &str = "program";

impl CommandSpec {
    /// A command without flags.
    pub const fn new(usage: &'static str, short: &'static str) -> Self {
        Self { usage, short, long: "", flags: &[], shared: &[], subcommands: &[], rest: Rest::Arguments, reads: None }
    }

    /// Sets the flags.
    pub const fn flags(mut self, flags: &'static [Flag]) -> Self {
        self.flags = flags;
        self
    }

    /// Declares that arguments after the first `count` are not read. The message about them has the advice.
    pub const fn reading(mut self, count: usize, advice: &'static str) -> Self {
        self.reads = Some((count, advice));
        self
    }

    /// Declares that all arguments are ignored.
    pub const fn without_arguments(self) -> Self {
        self.reading(0, "Use flags; --help lists them")
    }

    /// Sets the subcommands.
    pub const fn subcommands(mut self, subcommands: &'static [CommandSpec]) -> Self {
        self.subcommands = subcommands;
        self
    }

    /// The name.
    pub fn name(&self) -> &'static str {
        let end = self.usage.find(' ').unwrap_or(self.usage.len());
        &self.usage[..end]
    }

    /// The clap command with its subcommands, for shell completion.
    pub fn tree(&self) -> Command {
        self.command().subcommands(self.subcommands.iter().map(CommandSpec::tree))
    }

    /// The clap command without subcommands.
    pub fn command(&self) -> Command {
        let mut command = Command::new(self.name())
            .about(self.short)
            .disable_help_flag(true)
            .disable_help_subcommand(true)
            .args_override_self(true)
            .args(self.flags.iter().map(Flag::arg))
            .args(self.shared.iter().map(|flag| flag.arg().global(true)));
        let arguments = Arg::new(ARGUMENTS).num_args(0..).value_parser(value_parser!(OsString));
        command = match self.rest {
            Rest::Arguments => command.arg(arguments),
            Rest::Program => command
                .arg(arguments)
                .arg(Arg::new(PROGRAM).num_args(0..).last(true).value_parser(value_parser!(OsString))),
        };
        command
    }
}

/// The positional arguments, as bytes because keys need not be UTF-8.
pub fn arguments(matches: &ArgMatches) -> Vec<Vec<u8>> {
    bytes(matches, ARGUMENTS)
}

/// The arguments after `--`, for a command with [`Rest::Program`].
pub fn program(matches: &ArgMatches) -> Vec<Vec<u8>> {
    bytes(matches, PROGRAM)
}

fn bytes(matches: &ArgMatches, id: &str) -> Vec<Vec<u8>> {
    let values = matches.get_many::<OsString>(id).unwrap_or_default();
    values.map(|value| value.clone().into_vec()).collect()
}
