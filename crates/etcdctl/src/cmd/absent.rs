//! Commands of etcdctl that do not work yet. They have their names here so that
//! nobody has to guess whether a word was misspelt.

use crate::fail::{Exit, Failure, Result};
use crate::verb::{Rest, Verb};

/// A command that does not work yet, whatever follows.
pub const fn absent(usage: &'static str, short: &'static str) -> Verb {
    Verb { rest: Rest::Anything, ..Verb::new(usage, short) }
}

/// `user`
pub const USER: Verb = Verb::new("user <subcommand>", "User related commands").verbs(&[
    absent("add <user name or user:password> [options]", "Adds a new user"),
    absent("delete <user name>", "Deletes a user"),
    absent("get <user name> [options]", "Gets detailed information of a user"),
    absent("list", "Lists all users"),
    absent("passwd <user name> [options]", "Changes password of user"),
    absent("grant-role <user name> <role name>", "Grants a role to a user"),
    absent("revoke-role <user name> <role name>", "Revokes a role from a user"),
]);
/// `role`
pub const ROLE: Verb = Verb::new("role <subcommand>", "Role related commands").verbs(&[
    absent("add <role name>", "Adds a new role"),
    absent("delete <role name>", "Deletes a role"),
    absent("get <role name>", "Gets detailed information of a role"),
    absent("list", "Lists all roles"),
    absent("grant-permission [options] <role name> <permission type> <key> [endkey]", "Grants a key to a role"),
    absent("revoke-permission <role name> <key> [endkey]", "Revokes a key from a role"),
]);

/// Says so.
pub fn run(names: &[&str]) -> Result<()> {
    let name = names.join(" ");
    let text = format!("etcdctl {name} is not implemented yet");
    Err(Failure::new(Exit::Error, text))
}
