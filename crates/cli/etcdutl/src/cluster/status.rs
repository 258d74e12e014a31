//! `cluster status`: the hosts, the applications, the backup, and what is not applied.

use archive::Time;
use clap::ArgMatches;
use cmdline::fail::{Failure, Result};
use cmdline::format::Format;
use cmdline::out;
use cmdline::progress::Progress;
use cmdline::spec::CommandSpec;
use cmdline::table::{Names, Table, listing};
use inspect::words::{duration, replica_lag};
use rollout::{Application, Decisions, HostStatus, Options, Rollout, Status};
use serde_json::{Value, json};

use super::apply::{self, EXIT_CODE, failure};
use super::flags::{self, ADMIN, PROGRAM, SSH};
use super::report::{self, warn};
use crate::show::format;

pub const COMMAND: CommandSpec = CommandSpec {
    long: "Asks the hosts over ssh, and changes nothing. It lists them with their builds, the applications, the ends \
           of their certificates, the age of the backup, and what apply would do.\n",
    ..CommandSpec::new("status [<dir>] [options]", "Shows the hosts, and what is not applied")
        .flags(&[ADMIN, SSH, PROGRAM, EXIT_CODE])
};

pub fn run(matches: &ArgMatches) -> Result<()> {
    let format = format(matches)?;
    format.require_text_or_json()?;
    let (admin, rest) = flags::admin_of_directory(matches)?;
    if !rest.is_empty() {
        return Err(Failure::arguments("status takes one directory"));
    }

    let progress = Progress::paused();
    let options = Options {
        decisions: &Decisions { program: flags::non_empty(&PROGRAM, matches)?.map(Into::into), ..Decisions::default() },
        ssh: &SSH.list(matches),
        locks: false,
        progress: &|text| progress.set(text.to_owned()),
        warn: &warn,
    };
    let status = Rollout::connect(&admin, options).and_then(|mut rollout| rollout.status()).map_err(failure)?;
    progress.pause();

    if format == Format::Json {
        out::line(&object(&status).to_string())?;
    } else {
        show(format, &status)?;
    }
    apply::exit_code(&status.plan, matches)
}

fn date(seconds: i64) -> String {
    Time(seconds.saturating_mul(1000)).to_string().split(' ').next().unwrap_or_default().to_owned()
}

fn show(format: Format, status: &Status) -> Result<()> {
    let known = |cell: Option<String>| cell.unwrap_or_else(|| "-".to_owned());
    let host = |it: &HostStatus| {
        vec![
            it.name.clone(),
            it.address.clone(),
            it.lag.map_or(it.state.clone(), |lag| format!("{} (lag: {})", it.state, replica_lag(lag))),
            known(it.build.clone()),
            known(it.certificate_end.map(date)),
        ]
    };
    let hosts = Table {
        titles: vec!["member", "host", "state", "build", "certificate ends"],
        rows: status.hosts.iter().map(host).collect(),
    };
    let client = |it: &Application| {
        let end = if it.is_revoked { "revoked".to_owned() } else { known(it.certificate_end.map(date)) };
        let roles = it.roles.as_ref().map(|roles| syntax::go::escaped(roles.join(" ")).to_string());
        vec![syntax::go::escaped(&it.name).to_string(), known(roles), end]
    };
    let clients = Table {
        titles: vec!["application", "roles", "certificate ends"],
        rows: status.applications.iter().map(client).collect(),
    };

    let backup = status
        .backup_age
        .map_or("no member knows of one".to_owned(), |age| format!("its newest state is {} old", duration(age)));
    let failure = status.backup_failure.as_ref().map(|it| format!(", and an archiver fails: {it}")).unwrap_or_default();
    out::prose(&format!("Cluster: {}.\nBackup: {backup}{failure}.\n", status.summary))?;
    out::line(&[hosts, clients].map(|table| listing(format, table, Names::First)).join("\n"))?;

    let plan = &status.plan;
    plan.notes.iter().for_each(|note| out::warning(note));
    match [&plan.obstacles[..], &plan.steps, &plan.gaps].concat() {
        pending if pending.is_empty() => out::line("All is applied."),
        pending => out::prose(&format!("Not applied:\n{}", report::items(&pending))),
    }
}

fn object(status: &Status) -> Value {
    let host = |it: &HostStatus| {
        json!({
            "name": it.name, "address": it.address, "state": it.state, "build": it.build,
            "certificateEnd": it.certificate_end,
            "lag": it.lag.map(|lag| json!({ "revisions": lag.revisions, "seconds": lag.seconds })),
        })
    };
    let client = |it: &Application| json!({ "name": it.name, "roles": it.roles, "isRevoked": it.is_revoked, "certificateEnd": it.certificate_end });

    let mut object = apply::object(&status.plan);
    object["summary"] = json!(status.summary);
    object["backupAge"] = json!(status.backup_age);
    object["backupFailure"] = json!(status.backup_failure);
    object["hosts"] = status.hosts.iter().map(host).collect();
    object["applications"] = status.applications.iter().map(client).collect();
    object
}
