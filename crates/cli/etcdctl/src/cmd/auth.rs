//! `auth`: enables and disables authentication, and shows its status.

use clap::ArgMatches;
use cmdline::fail::{Failure, Result};
use cmdline::out;
use cmdline::spec::{CommandSpec, arguments};

use crate::global::Session;
use crate::print::Answer;

/// The commands.
pub const COMMAND: CommandSpec =
    CommandSpec::new("auth <subcommand>", "Enable or disable authentication").subcommands(&[
        CommandSpec::new("enable", "Enables authentication"),
        CommandSpec::new("disable", "Disables authentication"),
        CommandSpec::new("status", "Returns authentication status"),
    ]);

/// `auth enable`: creates and grants the role `root` if the user `root` lacks it.
pub async fn enable(matches: &ArgMatches) -> Result<()> {
    let client = open(matches, "enable").await?.timed();
    match client.auth_enable().await {
        Err(error) if error.has_message("etcdserver: root user does not have root role") => {
            client.role_add("root").await?;
            client.user_grant_role("root", "root").await?;
            client.auth_enable().await?
        }
        result => result?,
    };
    out::line("Authentication Enabled")
}

/// `auth disable`
pub async fn disable(matches: &ArgMatches) -> Result<()> {
    open(matches, "disable").await?.timed().auth_disable().await?;
    out::line("Authentication Disabled")
}

/// `auth status`
pub async fn status(matches: &ArgMatches) -> Result<()> {
    let session = open(matches, "status").await?;
    let response = session.timed().auth_status().await?;
    session.style.show(&Answer::Auth(response))
}

async fn open(matches: &ArgMatches, action: &str) -> Result<Session> {
    if !arguments(matches).is_empty() {
        return Err(Failure::arguments(format!("auth {action} command does not accept any arguments")));
    }
    Session::open(matches).await
}
