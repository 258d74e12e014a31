//! `move-leader`: transfers leadership.

use clap::ArgMatches;
use cmdline::fail::{Failure, Result};
use cmdline::spec::{CommandSpec, arguments};

use super::member::lookup::{ID_OR_NAME, id_of};
use crate::global::Session;
use crate::print::Answer;

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: ID_OR_NAME,
    ..CommandSpec::new("move-leader <transferee-member-id>", "Transfers leadership to another etcd cluster member.")
};

/// Finds the leader among the endpoints and sends it the request.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let arguments = arguments(matches);
    let [target] = arguments.as_slice() else {
        return Err(Failure::arguments("move-leader command needs 1 argument"));
    };
    let session = Session::open(matches).await?;
    let target = id_of(&session, target, Failure::arguments).await?;
    let endpoints = session.client.endpoints();
    let mut unanswered = None;
    for endpoint in endpoints {
        let client = session.timed().at(endpoint)?;
        let status = match client.status().await {
            Ok(status) => status,
            Err(error) => {
                unanswered.get_or_insert(error);
                continue;
            }
        };
        let member = status.header.unwrap_or_default().member_id;
        if member == status.leader {
            let response = client.move_leader(target).await?;
            let answer = Answer::MoveLeader(member, target, response);
            return session.style.show(&answer);
        }
    }
    if let Some(error) = unanswered {
        return Err(error.into());
    }
    let endpoints = endpoints.join(" ");
    Err(Failure::arguments(format!("no leader endpoint given at [{endpoints}]")))
}
