//! `snapshot`: the data of a member as a file.

mod checksum;
pub mod legacy;
pub mod save;

use cmdline::spec::CommandSpec;

/// The commands.
pub const COMMAND: CommandSpec = CommandSpec::new("snapshot <subcommand>", "Manages etcd node snapshots")
    .subcommands(&[save::COMMAND, legacy::STATUS, legacy::RESTORE]);
