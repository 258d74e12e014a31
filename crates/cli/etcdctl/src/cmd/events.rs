//! `events`: what has happened in a cluster. The crate `inspect` merges the records, and finds the causes.

use archive::Time;
use clap::ArgMatches;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::out;
use cmdline::progress::Progress;
use cmdline::spec::CommandSpec;
use inspect::words::list;
use proto::quoratepb::{Event, EventList};
use serde_json::{Value, json};

use super::diff::is_json;
use super::doctor;
use crate::global::Session;
use crate::print::keys::name;

const SINCE: Flag = Flag::text("since", "24h", "How far to go back, such as 30m, 12h or 7d, or a time such as 02:00");

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "\
Merges the records of all members into one list: starts and stops, changes of leader, lost peers, slow disks, pauses,
changes of members, alarms, repairs and failures of the backup. A change of leader has its cause and the evidence.

It needs no quorum, and the same permissions as doctor. A member that runs etcd has no record.
",
    ..CommandSpec::new("events [options]", "Shows what has happened, and why the leader has changed")
        .flags(&[SINCE])
        .reading(0, "Give the period with --since")
};

/// Runs the command.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let seconds = seconds(&SINCE.value(matches))?;
    let session = Session::without_login(matches, &[]).await?;
    let is_json = is_json(&session)?;

    let progress = Progress::new("asking the members");
    let mut surveyor = doctor::begin(&session).await?.with_events(seconds);
    surveyor.survey().await;
    let EventList { events, missing } = surveyor.events().await;
    drop(progress);

    if missing.len() >= surveyor.members.len() {
        return Err(Failure::new(Exit::Error, NO_RECORD));
    }
    if is_json {
        let events: Value = events.iter().map(event_json).collect();
        return out::line(&json!({ "events": events, "missing": missing }).to_string());
    }

    let text: String = events.iter().map(event_text).collect();
    out::write(if events.is_empty() { "No events in that time.\n" } else { &text }.as_bytes())?;
    if !missing.is_empty() {
        let missing = name(list(&missing).as_bytes());
        out::warning(&format!("no record from {missing}; a member must be reachable, and run this version of Quorate"));
    }
    Ok(())
}

const NO_RECORD: &str = "no member has given its record. With authentication, give --user or the certificate of a \
                         user. etcd and older versions of Quorate keep no record, so read their logs";

/// The length of the span that `--since` names.
fn seconds(text: &str) -> Result<u32> {
    let invalid = |cause: &str| Failure::arguments(format!("--since {text:?} {cause}"));
    if let Some(months) = period::with_months(text) {
        return Err(invalid(&format!("is ambiguous: write m for minutes, or {months} for months")));
    }

    let span = match (period::parse(text), Time::parse(text)) {
        (Some(span), _) => span,
        (None, Ok(time)) if time < Time::now() => Time::now().since(time),
        (None, Ok(time)) => return Err(invalid(&format!("means {time}, which is in the future. Add a date"))),
        (None, Err(error)) => return Err(invalid(&format!("is not a period such as 30m, 12h or 7d, and {error}"))),
    };
    Ok(span.as_secs_f64().ceil() as u32)
}

fn time(event: &Event) -> Time {
    Time((event.time * 1000.0).round() as i64)
}

fn event_text(event: &Event) -> String {
    let time = time(event).floor().to_string();
    let mut text = format!("{time}  {}\n", name(event.summary.as_bytes()));
    if !event.evidence.is_empty() {
        text += &format!("{}  Evidence: {}\n", " ".repeat(time.len()), name(event.evidence.as_bytes()));
    }
    text
}

fn event_json(event: &Event) -> Value {
    let mut object = json!({
        "time": time(event).rfc_3339(), "kind": event.kind, "severity": event.severity().as_str_name().to_lowercase(),
        "member": event.member, "summary": event.summary,
    });
    if !event.cause.is_empty() {
        object["cause"] = json!(event.cause);
        object["evidence"] = json!(event.evidence);
    }
    if !event.leader.is_empty() {
        object["leader"] = json!(event.leader);
        object["term"] = json!(event.term);
    }
    object
}
