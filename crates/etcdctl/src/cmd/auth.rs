//! `auth`: the authentication status. Enabling and disabling are not implemented yet.

use clap::ArgMatches;

use crate::cmd::stub::stub;
use crate::fail::{Failure, Result};
use crate::global::Session;
use crate::print::Answer;
use crate::verb::{Verb, arguments};

/// The commands.
pub const VERB: Verb = Verb::new("auth <enable or disable>", "Enable or disable authentication").verbs(&[
    stub("enable", "Enables authentication"),
    stub("disable", "Disables authentication"),
    Verb::new("status", "Returns authentication status"),
]);

/// `auth status`
pub async fn status(matches: &ArgMatches) -> Result<()> {
    if !arguments(matches).is_empty() {
        return Err(Failure::arguments("auth status command does not accept any arguments"));
    }
    let session = Session::open(matches).await?;
    let response = session.timed().auth_status().await?;
    session.style.show(&Answer::Auth(response))
}
