//! `user`: users, their passwords and their roles. As in etcd's etcdctl, `--command-timeout` does not apply.

use clap::ArgMatches;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::{Flag, Kind};
use cmdline::out;
use cmdline::spec::CommandSpec;
use cmdline::text::names;
use quorate_client::ErrorKind;

use crate::global::Session;
use crate::password;
use crate::print::{Answer, AuthChange};

const INTERACTIVE: Flag =
    Flag::new("interactive", Kind::Bool, "true", "Ask for the password twice; if false, read one word from stdin");
const NEW_USER_PASSWORD: Flag = Flag::text("new-user-password", "", "Supply password from the command line flag");
const NO_PASSWORD: Flag = Flag::switch("no-password", "Create a user without password (CN based auth only)");
const DETAIL: Flag = Flag::switch("detail", "Show permissions of roles granted to the user");

/// The commands.
pub const COMMAND: CommandSpec = CommandSpec::new("user <subcommand>", "User related commands").subcommands(&[
    CommandSpec::new("add <user name or user:password> [options]", "Adds a new user").flags(&[
        INTERACTIVE,
        NEW_USER_PASSWORD,
        NO_PASSWORD,
    ]),
    CommandSpec::new("delete <user name>", "Deletes a user"),
    CommandSpec::new("get <user name> [options]", "Gets detailed information of a user").flags(&[DETAIL]),
    CommandSpec::new("list", "Lists all users"),
    CommandSpec::new("passwd <user name> [options]", "Changes password of user").flags(&[INTERACTIVE]),
    CommandSpec::new("grant-role <user name> <role name>", "Grants a role to a user"),
    CommandSpec::new("revoke-role <user name> <role name>", "Revokes a role from a user"),
]);

/// `user add`. A colon separates name and password only if no flag determines the password.
pub async fn add(matches: &ArgMatches) -> Result<()> {
    let [argument] = names(matches, "user add command requires user name as its argument")?;
    let given = NEW_USER_PASSWORD.value(matches);
    if NO_PASSWORD.is_on(matches) && !given.is_empty() {
        return Err(Failure::arguments("give either --new-user-password or --no-password"));
    }
    let (user, password) = match argument.split_once(':') {
        _ if NO_PASSWORD.is_on(matches) => (argument.as_str(), None),
        _ if !given.is_empty() => (argument.as_str(), Some(given)),
        Some(("", _)) => return Err(Failure::arguments("empty user name is not allowed")),
        Some((user, password)) => (user, Some(password.to_owned())),
        None => (argument.as_str(), Some(new_password(matches, &argument)?)),
    };
    password::warn_about(password.as_deref().unwrap_or_default());
    let session = Session::open(matches).await?;
    let response = match password {
        Some(password) => session.client.user_add(user, &password).await?,
        None => session.client.user_add_without_password(user).await?,
    };
    session.style.show(&Answer::AuthChange(AuthChange::UserAdded(user.to_owned()), response.header))
}

/// `user delete`
pub async fn delete(matches: &ArgMatches) -> Result<()> {
    let [user] = names(matches, "user delete command requires user name as its argument")?;
    let session = Session::open(matches).await?;
    let response = session.client.user_delete(&user).await;
    // A missing user may have been deleted by a command that was interrupted here.
    let is_gone = response.as_ref().err().is_none_or(|error| error.kind() == ErrorKind::UserNotFound);
    let recorded = match is_gone {
        true => crate::folder::record_revocations(session.certificate.as_ref(), &session.client).await,
        false => Ok(()),
    };
    recorded.map_err(|error| {
        let text = "the user is deleted, but the admin folder may lack revocations that a restore needs";
        Failure::new(Exit::Error, format!("{text} ({error}); repeat this command"))
    })?;

    session.style.show(&Answer::AuthChange(AuthChange::UserDeleted(user), response?.header))
}

/// `user get`
pub async fn get(matches: &ArgMatches) -> Result<()> {
    let [user] = names(matches, "user get command requires user name as its argument")?;
    let session = Session::open(matches).await?;
    let response = session.client.user_get(&user).await?;
    if !DETAIL.is_on(matches) {
        return session.style.show(&Answer::User(user, response));
    }
    out::line(&format!("User: {user}"))?;
    for role in response.roles {
        out::line("")?;
        let permissions = session.client.role_get(&role).await?;
        session.style.show(&Answer::Role(role, permissions))?;
    }
    Ok(())
}

/// `user list`
pub async fn list(matches: &ArgMatches) -> Result<()> {
    let [] = names(matches, "user list command requires no arguments")?;
    let session = Session::open(matches).await?;
    session.style.show(&Answer::Users(session.client.user_list().await?))
}

/// `user passwd`
pub async fn change_password(matches: &ArgMatches) -> Result<()> {
    let [user] = names(matches, "user passwd command requires user name as its argument")?;
    let password = new_password(matches, &user)?;
    password::warn_about(&password);
    let session = Session::open(matches).await?;
    let response = session.client.user_change_password(&user, &password).await?;

    // As in etcd, the member accepts the request and ignores the password. Only a login shows that.
    if session.client.authenticate(&user, &password).await.is_err_and(|error| error.is_user_without_password()) {
        let text = format!(
            "the user {} was added without a password, and cannot get one. Add another user with the same roles",
            syntax::shell_word(&user)
        );
        return Err(Failure::new(Exit::Error, text));
    }
    session.style.show(&Answer::AuthChange(AuthChange::PasswordChanged, response.header))
}

/// `user grant-role`
pub async fn grant_role(matches: &ArgMatches) -> Result<()> {
    let [user, role] = names(matches, "user grant command requires user name and role name as its argument")?;
    let session = Session::open(matches).await?;
    let response = session.client.user_grant_role(&user, &role).await?;
    session.style.show(&Answer::AuthChange(AuthChange::RoleGranted { user, role }, response.header))
}

/// `user revoke-role`
pub async fn revoke_role(matches: &ArgMatches) -> Result<()> {
    let [user, role] = names(matches, "user revoke-role requires user name and role name as its argument")?;
    let session = Session::open(matches).await?;
    let response = session.client.user_revoke_role(&user, &role).await?;
    session.style.show(&Answer::AuthChange(AuthChange::RoleRevoked { user, role }, response.header))
}

fn new_password(matches: &ArgMatches, user: &str) -> Result<String> {
    if !INTERACTIVE.is_on(matches) {
        return password::read_word();
    }
    let password = password::ask(&format!("Password of {user}: "))?;
    if password.is_empty() {
        return Err(Failure::arguments("empty password"));
    }
    if password != password::ask(&format!("Type password of {user} again for confirmation: "))? {
        return Err(Failure::arguments("given passwords are different"));
    }
    Ok(password)
}
