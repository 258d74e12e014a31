//! `alarm`: lists and disarms alarms.

use clap::ArgMatches;
use cmdline::fail::{Failure, Result};
use cmdline::spec::{CommandSpec, arguments};
use proto::etcdserverpb::alarm_request::AlarmAction;
use proto::etcdserverpb::{AlarmRequest, AlarmResponse};

use crate::global::Session;
use crate::print::Answer;

/// The commands.
pub const COMMAND: CommandSpec = CommandSpec::new("alarm <subcommand>", "Alarm related commands")
    .subcommands(&[CommandSpec::new("disarm", "Disarms all alarms"), CommandSpec::new("list", "Lists all alarms")]);

/// `alarm list`
pub async fn list(matches: &ArgMatches) -> Result<()> {
    no_arguments(matches, "list")?;
    let session = Session::open(matches).await?;
    let response = session.timed().alarm_list().await?;
    session.style.show(&Answer::Alarms(response))
}

/// `alarm disarm`: disarms the alarms one by one, as etcd's client does. The output merges the responses and has no
/// header.
pub async fn disarm(matches: &ArgMatches) -> Result<()> {
    no_arguments(matches, "disarm")?;
    let session = Session::open(matches).await?;
    let client = session.timed();
    let mut disarmed = AlarmResponse::default();
    for raised in client.alarm_list().await?.alarms {
        let action = AlarmAction::Deactivate.into();
        let request = AlarmRequest { action, member_id: raised.member_id, alarm: raised.alarm };
        disarmed.alarms.extend(client.alarm(request).await?.alarms);
    }
    session.style.show(&Answer::Alarms(disarmed))
}

fn no_arguments(matches: &ArgMatches, action: &str) -> Result<()> {
    match arguments(matches).is_empty() {
        true => Ok(()),
        false => Err(Failure::arguments(format!("alarm {action} command accepts no arguments"))),
    }
}
