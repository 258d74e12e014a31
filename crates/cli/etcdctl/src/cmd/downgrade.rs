//! `downgrade`: downgrades the cluster to the previous minor version.

use clap::ArgMatches;
use cmdline::fail::{Failure, Result};
use cmdline::spec::{CommandSpec, arguments};

use crate::global::Session;
use crate::print::Answer;

/// The commands.
pub const COMMAND: CommandSpec =
    CommandSpec::new("downgrade <subcommand>", "Downgrade related commands").subcommands(&[
        CommandSpec::new("validate <TARGET_VERSION>", "Validate downgrade capability before starting downgrade"),
        CommandSpec::new("enable <TARGET_VERSION>", "Start a downgrade action to cluster"),
        CommandSpec::new("cancel", "Cancel the ongoing downgrade action to cluster").without_arguments(),
    ]);

/// `downgrade validate`
pub async fn validate(matches: &ArgMatches) -> Result<()> {
    let version = version(matches)?;
    let session = Session::open(matches).await?;
    let response = session.timed().downgrade_validate(&version).await?;
    session.style.show(&Answer::Downgrade("validate", response))
}

/// `downgrade enable`
pub async fn enable(matches: &ArgMatches) -> Result<()> {
    let version = version(matches)?;
    let session = Session::open(matches).await?;
    let response = session.timed().downgrade_enable(&version).await?;
    session.style.show(&Answer::Downgrade("enable", response))
}

/// `downgrade cancel`. As in etcdctl, arguments are ignored.
pub async fn cancel(matches: &ArgMatches) -> Result<()> {
    let session = Session::open(matches).await?;
    let response = session.timed().downgrade_cancel().await?;
    session.style.show(&Answer::Downgrade("cancel", response))
}

fn version(matches: &ArgMatches) -> Result<String> {
    match arguments(matches).as_slice() {
        [] => Err(Failure::arguments("TARGET_VERSION not provided")),
        [version] if version.is_empty() => Err(Failure::arguments("target version not provided")),
        [version] => Ok(String::from_utf8_lossy(version).into_owned()),
        _ => Err(Failure::arguments("too many arguments")),
    }
}
