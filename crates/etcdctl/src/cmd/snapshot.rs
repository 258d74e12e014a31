//! `snapshot`: the data of a member as a file.

mod checksum;
pub mod legacy;
pub mod save;

use crate::verb::Verb;

/// The commands.
pub const VERB: Verb = Verb::new("snapshot <subcommand>", "Manages etcd node snapshots").verbs(&[
    save::VERB,
    legacy::STATUS,
    legacy::RESTORE,
]);
