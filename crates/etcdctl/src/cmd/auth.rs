//! `auth`: enables and disables authentication, and shows its status.

use clap::ArgMatches;

use crate::fail::{Failure, Result};
use crate::global::Session;
use crate::out;
use crate::print::Answer;
use crate::verb::{Verb, arguments};

/// The commands.
pub const VERB: Verb = Verb::new("auth <enable or disable>", "Enable or disable authentication").verbs(&[
    Verb::new("enable", "Enables authentication"),
    Verb::new("disable", "Disables authentication"),
    Verb::new("status", "Returns authentication status"),
]);

/// `auth enable`: creates and grants the role `root` if the user `root` lacks it.
pub async fn enable(matches: &ArgMatches) -> Result<()> {
    let client = open(matches, "enable").await?.timed();
    match client.auth_enable().await {
        Err(error) if error.says("etcdserver: root user does not have root role") => {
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

async fn open(matches: &ArgMatches, verb: &str) -> Result<Session> {
    if !arguments(matches).is_empty() {
        return Err(Failure::arguments(format!("auth {verb} command does not accept any arguments")));
    }
    Session::open(matches).await
}
