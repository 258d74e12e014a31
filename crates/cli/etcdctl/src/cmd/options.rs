//! `options`: the flags that every command has.

use cmdline::fail::Result;
use cmdline::flag::Flag;
use cmdline::spec::CommandSpec;
use cmdline::{help, out};

use crate::global::GLOBAL;

/// The command.
pub const COMMAND: CommandSpec = CommandSpec::new("options", "Show the global command-line flags");

/// Runs the command.
pub fn run() -> Result<()> {
    let flags: Vec<(Flag, &str)> = GLOBAL.iter().map(|flag| (*flag, flag.help)).collect();
    let mut text = "The following options can be passed to any command:\n\n".to_owned();
    help::flags(&mut text, flags);
    out::write(text.as_bytes())
}
