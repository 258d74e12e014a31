//! Commands that are not implemented yet. They are declared so that users do not suspect a typo.

use crate::fail::{Exit, Failure, Result};
use crate::verb::{Rest, Verb};

/// Declares an unimplemented command that accepts any arguments.
pub const fn stub(usage: &'static str, short: &'static str) -> Verb {
    Verb { rest: Rest::Anything, ..Verb::new(usage, short) }
}

/// `user`
pub const USER: Verb = Verb::new("user <subcommand>", "User related commands").verbs(&[
    stub("add <user name or user:password> [options]", "Adds a new user"),
    stub("delete <user name>", "Deletes a user"),
    stub("get <user name> [options]", "Gets detailed information of a user"),
    stub("list", "Lists all users"),
    stub("passwd <user name> [options]", "Changes password of user"),
    stub("grant-role <user name> <role name>", "Grants a role to a user"),
    stub("revoke-role <user name> <role name>", "Revokes a role from a user"),
]);
/// `role`
pub const ROLE: Verb = Verb::new("role <subcommand>", "Role related commands").verbs(&[
    stub("add <role name>", "Adds a new role"),
    stub("delete <role name>", "Deletes a role"),
    stub("get <role name>", "Gets detailed information of a role"),
    stub("list", "Lists all roles"),
    stub("grant-permission [options] <role name> <permission type> <key> [endkey]", "Grants a key to a role"),
    stub("revoke-permission <role name> <key> [endkey]", "Revokes a key from a role"),
]);

/// Reports that the command is not implemented.
pub fn run(names: &[&str]) -> Result<()> {
    let name = names.join(" ");
    let text = format!("etcdctl {name} is not implemented yet");
    Err(Failure::new(Exit::Error, text))
}
