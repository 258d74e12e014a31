//! `migration`: checks a cluster that moves from etcd to Quorate, and ends the move.
//!
//! For `status`, `survey` asks the members, `verdict` judges their answers and `report` prints both.

mod hashes;
mod report;
mod survey;
mod verdict;

use clap::ArgMatches;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::format::{Format, unsupported};
use cmdline::out;
use cmdline::progress::Progress;
use cmdline::spec::CommandSpec;
use syntax::version::FINISH_MIGRATION;

use crate::global::Session;

/// The commands.
pub const COMMAND: CommandSpec = CommandSpec::new("migration <subcommand>", "Commands for moving from etcd to Quorate")
    .subcommands(&[
        CommandSpec {
            long: "\
Asks every member of the cluster at its client URLs. The members may run etcd or Quorate. Prints the name, id, role,
program, version, lag and hash of each, and the next step. The lag is the number of committed entries that a member
has not applied within two seconds. With authentication, the hashes need the role root.

The exit code is 0 if it is safe to stop one more member, and 1 if it is not.
",
            ..CommandSpec::new("status", "Checks whether it is safe to switch the next member").without_arguments()
        },
        CommandSpec {
            long: "\
Raises the cluster version to 3.7. Quorate keeps a version of 3.5 or 3.6 until then, so that etcd of that version can
rejoin the cluster and restore its backups. This command ends that. It is refused while a member is older or
unreachable, the members have different keys, or a downgrade is in progress. With authentication, it needs the role
root.
",
            ..CommandSpec::new("finish", "Raises the cluster version to 3.7").without_arguments()
        },
    ]);

/// `migration status`
pub async fn status(matches: &ArgMatches) -> Result<()> {
    let session = Session::open(matches).await?;
    check_format(&session)?;
    let _progress = Progress::new("asking the members for their hashes");
    let survey = survey::survey(&session.timed(), session.given_timeout(matches)).await?;
    let verdict = verdict::judge(&survey);
    out::write(report::text(&survey, &verdict, session.style.format).as_bytes())?;
    if verdict.problems.is_empty() { Ok(()) } else { Err(Failure::silent(Exit::Error)) }
}

/// `migration finish`
pub async fn finish(matches: &ArgMatches) -> Result<()> {
    let session = Session::open(matches).await?;
    check_format(&session)?;
    // The members compare their keys first.
    let timeout = session.given_timeout(matches).unwrap_or(survey::HASH_TIMEOUT);
    let version = match session.timed().with_timeout(Some(timeout)).downgrade_enable(FINISH_MIGRATION).await {
        Ok(response) => response.version,
        Err(error) if error.has_message("etcdserver: wrong downgrade target version format") => {
            let text = "the endpoint runs etcd, or a build of Quorate without this command; nothing was changed. \
                        Name a Quorate member with --endpoints; `etcdctl migration status` lists the members";
            return Err(Failure::new(Exit::Error, text));
        }
        Err(ref error @ quorate_client::Error::Status(ref status)) => {
            return Err(Failure::new(Exit::Error, &status.message).of_kind(error.kind()));
        }
        Err(error) => return Err(error.into()),
    };
    match session.style.format {
        Format::Json => out::line(&serde_json::json!({ "cluster_version": version }).to_string()),
        _ => out::line(&format!("The migration is finished. The cluster version is {version}.")),
    }
}

/// Refuses other formats before any request has an effect.
fn check_format(session: &Session) -> Result<()> {
    match session.style.format {
        Format::Simple | Format::Table | Format::Json => Ok(()),
        Format::Fields => Err(unsupported("fields")),
        Format::Protobuf => Err(unsupported("protobuf")),
    }
}
