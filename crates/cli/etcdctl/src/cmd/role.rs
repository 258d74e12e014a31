//! `role`: roles and their permissions. As in etcd's etcdctl, `--command-timeout` does not apply.

use bytes::Bytes;
use clap::ArgMatches;
use cmdline::fail::{Failure, Result};
use cmdline::flag::Flag;
use cmdline::spec::{CommandSpec, arguments};
use cmdline::text::{names, utf8};
use proto::authpb::{Permission, permission};
use quorate_client::internal::widen;
use quorate_client::range::FROM_KEY as SMALLEST_KEY;

use crate::global::Session;
use crate::print::{Answer, AuthChange};

const PREFIX: Flag = Flag::switch("prefix", "grant a prefix permission");
const FROM_KEY: Flag = Flag::switch(
    "from-key",
    "grant a permission of keys that are greater than or equal to the given key using byte compare",
);

const ONE_RANGE: &str = "Two keys are the start and the end of a range; use one command for each key";

/// The commands.
pub const COMMAND: CommandSpec = CommandSpec::new("role <subcommand>", "Role related commands").subcommands(&[
    CommandSpec::new("add <role name>", "Adds a new role"),
    CommandSpec::new("delete <role name>", "Deletes a role"),
    CommandSpec::new("get <role name>", "Gets detailed information of a role"),
    CommandSpec::new("list", "Lists all roles"),
    CommandSpec::new(
        "grant-permission [options] <role name> <permission type> <key> [endkey]",
        "Grants a key to a role",
    )
    .flags(&[PREFIX, FROM_KEY])
    .reading(4, ONE_RANGE),
    CommandSpec::new("revoke-permission <role name> <key> [endkey]", "Revokes a key from a role")
        .flags(&[
            Flag { help: "revoke a prefix permission", ..PREFIX },
            Flag {
                help: "revoke a permission of keys that are greater than or equal to the given key using byte compare",
                ..FROM_KEY
            },
        ])
        .reading(3, ONE_RANGE),
]);

/// `role add`
pub async fn add(matches: &ArgMatches) -> Result<()> {
    let [role] = names(matches, "role add command requires role name as its argument")?;
    let session = Session::open(matches).await?;
    let response = session.client.role_add(&role).await?;
    session.style.show(&Answer::AuthChange(AuthChange::RoleAdded(role), response.header))
}

/// `role delete`
pub async fn delete(matches: &ArgMatches) -> Result<()> {
    let [role] = names(matches, "role delete command requires role name as its argument")?;
    let session = Session::open(matches).await?;
    let response = session.client.role_delete(&role).await?;
    session.style.show(&Answer::AuthChange(AuthChange::RoleDeleted(role), response.header))
}

/// `role get`
pub async fn get(matches: &ArgMatches) -> Result<()> {
    let [role] = names(matches, "role get command requires role name as its argument")?;
    let session = Session::open(matches).await?;
    let response = session.client.role_get(&role).await?;
    session.style.show(&Answer::Role(role, response))
}

/// `role list`
pub async fn list(matches: &ArgMatches) -> Result<()> {
    let [] = names(matches, "role list command requires no arguments")?;
    let session = Session::open(matches).await?;
    session.style.show(&Answer::Roles(session.client.role_list().await?))
}

/// `role grant-permission`
pub async fn grant_permission(matches: &ArgMatches) -> Result<()> {
    let arguments = arguments(matches);
    let [role, kind, key, rest @ ..] = arguments.as_slice() else {
        let text = "role grant command requires role name, permission type, and key [endkey] as its argument";
        return Err(Failure::arguments(text));
    };
    let kind = String::from_utf8_lossy(kind);
    let Some(kind) = permission::Type::from_str_name(&kind.to_uppercase()) else {
        return Err(Failure::arguments(format!("invalid permission type: {kind}")));
    };
    let (key, range_end) = range(matches, key, rest)?;
    let role = utf8(role.clone())?;
    let session = Session::open(matches).await?;
    let permission = Permission { perm_type: kind.into(), key, range_end };
    let response = session.client.role_grant_permission(&role, permission).await?;
    session.style.show(&Answer::AuthChange(AuthChange::PermissionGranted(role), response.header))
}

/// `role revoke-permission`
pub async fn revoke_permission(matches: &ArgMatches) -> Result<()> {
    let arguments = arguments(matches);
    let [role, typed, rest @ ..] = arguments.as_slice() else {
        let text = "role revoke-permission command requires role name and key [endkey] as its argument";
        return Err(Failure::arguments(text));
    };
    let (key, range_end) = range(matches, typed, rest)?;
    let role = utf8(role.clone())?;
    let session = Session::open(matches).await?;
    let response = session.client.role_revoke_permission(&role, key, range_end.clone()).await?;
    let change = AuthChange::PermissionRevoked { role, key: typed.clone().into(), range_end };
    session.style.show(&Answer::AuthChange(change, response.header))
}

/// The key and range end of a permission.
fn range(matches: &ArgMatches, key: &[u8], rest: &[Vec<u8>]) -> Result<(Bytes, Bytes)> {
    let (prefix, from_key) = (PREFIX.is_on(matches), FROM_KEY.is_on(matches));
    if key.is_empty() && !rest.is_empty() {
        return Err(Failure::arguments("an endkey needs a key that is not empty. Give the first key of the range"));
    }
    let mut range_end = match rest.first() {
        Some(_) if prefix => return Err(Failure::arguments("unexpected endkey argument with --prefix flag")),
        Some(_) if from_key => return Err(Failure::arguments("unexpected endkey argument with --from-key flag")),
        None if prefix && from_key => {
            return Err(Failure::arguments("--from-key and --prefix flags are mutually exclusive"));
        }
        end => end.cloned().unwrap_or_default().into(),
    };
    let mut key = Bytes::copy_from_slice(key);
    widen(&mut key, &mut range_end, prefix, from_key);
    Ok((if key.is_empty() { SMALLEST_KEY } else { key }, range_end))
}
