//! `archive run`: continuous backup. The crate `archive` does the work, and this file logs it.

use std::ffi::OsString;
use std::io::Write;
use std::time::Duration;

use archive::write::{Event, Health, Settings};
use archive::{Location, Recipients, Retain};
use clap::ArgMatches;
use cmdline::cancellation::Cancellation;
use cmdline::cli::{self, Parsed, Program};
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::log;
use cmdline::progress::Progress;
use cmdline::spec::CommandSpec;
use etcdutl::archive_flags::{
    self, AMBIGUITY_VARIABLE, CLOUD_CREDENTIALS, PARENT_PID_VARIABLE, RECIPIENT, RETAIN, TEMP_DIR, given, period,
};
use etcdutl::failure;
use inspect::words::duration;
use parking_lot::Mutex;
use serde_json::Value;
use syntax::go::size::si;
use tokio::net::TcpListener;

use crate::global::Session;

const INTERVAL: Flag = Flag::text("interval", "3s", "The longest time for which a change waits before its upload");
const SNAPSHOT_INTERVAL: Flag =
    Flag::text("snapshot-interval", "6h", "The time between snapshots of a cluster that changes");
const RECIPIENTS_FILE: Flag = Flag::text("recipients-file", "", "Encrypt for the public keys in this file");
const UNENCRYPTED: Flag =
    Flag::switch("unencrypted", "Go on without encryption at a location that has encrypted objects");
const LISTEN_METRICS: Flag = Flag::text("listen-metrics", "", "Serve /metrics and /health at this HOST:PORT");

const INTERVAL_MIN: Duration = Duration::from_millis(10);
const INTERVAL_MAX: Duration = Duration::from_secs(60 * 60);

const RUN: CommandSpec = CommandSpec {
    long: "\
Stores a snapshot, then all changes, until it is stopped. The location is a directory or s3://bucket/prefix. S3 needs
the variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and AWS_REGION or AWS_ENDPOINT_URL. gs:// needs
GOOGLE_APPLICATION_CREDENTIALS, and az:// needs AZURE_STORAGE_ACCOUNT_NAME and AZURE_STORAGE_ACCOUNT_KEY.

Give the endpoints of all members, and a user with the role root if authentication is enabled. `etcdutl archive` lists,
verifies and restores an archive.

Examples:
  etcdctl archive run /backup/etcd
  etcdctl archive run s3://backups/etcd --retain 30d --recipient age1...
",
    ..CommandSpec::new("run [options] <location>", "Backs up the cluster continuously").flags(&[
        INTERVAL,
        SNAPSHOT_INTERVAL,
        RETAIN,
        RECIPIENT,
        RECIPIENTS_FILE,
        UNENCRYPTED,
        LISTEN_METRICS,
        TEMP_DIR,
        CLOUD_CREDENTIALS,
    ])
};

/// The commands.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "Continuous backup. To list, verify or restore an archive, use `etcdutl archive`.\n",
    ..CommandSpec::new("archive <subcommand>", "Backs up the cluster continuously").subcommands(&[RUN])
};

/// Runs the command.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    archive(matches)
        .await
        .inspect_err(|failure| tell_member(&Health::Blocked(failure.text.clone().unwrap_or_default())))
}

/// Tells a member why its `--archive-args` cannot be parsed.
pub fn report_usage_error(program: &Program, line: &[OsString]) {
    if std::env::var_os(PARENT_PID_VARIABLE).is_some()
        && let Parsed::UsageError(_, text) = cli::parse(program, line)
    {
        tell_member(&Health::Blocked(format!("--archive-args is invalid: {text}")));
    }
}

/// A member that has exited cannot read this. Its archiver must still store the last changes.
fn tell_member(health: &Health) {
    if std::env::var_os(PARENT_PID_VARIABLE).is_some() {
        drop(writeln!(std::io::stdout(), "{health}"));
    }
}

/// The keys of all flags. Only the last file must be usable, so that a forgotten earlier one stops no backup.
fn recipients(matches: &ArgMatches) -> Result<Recipients> {
    let keys = archive_flags::recipients(matches)?;
    let files = RECIPIENTS_FILE.values(matches);
    match Recipients::new(keys.clone(), &files) {
        Err(error) if files.len() > 1 => {
            let recipients = Recipients::new(keys, &files[files.len() - 1..]).map_err(failure::of_archive)?;
            log::line("warn", &format!("only the last --recipients-file is used: {error}"), &[]);
            Ok(recipients)
        }
        result => Ok(result.map_err(failure::of_archive)?),
    }
}

async fn archive(matches: &ArgMatches) -> Result<()> {
    let location = archive_flags::location("run", matches)?;
    let interval = period(&INTERVAL, matches)?;
    if !(INTERVAL_MIN..=INTERVAL_MAX).contains(&interval) {
        return Err(Failure::arguments("--interval must be between 10ms and 1h"));
    }
    let snapshot_interval = period(&SNAPSHOT_INTERVAL, matches)?;
    if period::with_months(&SNAPSHOT_INTERVAL.value(matches)).is_some()
        && let Some(text) = archive_flags::ambiguity(&SNAPSHOT_INTERVAL, matches)
    {
        log::line("warn", &format!("{text}. It counts as minutes"), &[]);
    }

    let (retain, ambiguity) = retention(matches)?;
    let recipients = recipients(matches)?;
    let session = Session::without_login(matches, &[]).await?;
    let (temp_dir, request_timeout) = (archive_flags::temp_dir(matches), session.command_timeout);
    let (may_stop_encrypting, kept) = (
        UNENCRYPTED.is_on(matches),
        retain.map(|it| it.period().map_or(it.to_string(), |it| duration(it.as_secs_f64()))),
    );
    let started = [
        ("location", Value::from(&*location)),
        ("retain", kept.as_deref().unwrap_or("as recorded").into()),
        ("encrypted", (!recipients.is_empty()).into()),
    ];
    let settings = Settings {
        interval,
        snapshot_interval,
        retain,
        ambiguity,
        recipients,
        may_stop_encrypting,
        temp_dir,
        request_timeout,
    };
    let listener = match given(&LISTEN_METRICS, matches).filter(|address| !address.is_empty()) {
        Some(address) => Some(listen(&address).await?),
        None => None,
    };
    let location = Location::create(&location, archive_flags::credentials(matches)).map_err(failure::of_archive)?;
    let mut cancellation = Cancellation::new(None)?;
    let stop = futures_util::FutureExt::map(cancellation.or(std::future::pending::<()>()), |_signal| ());
    let progress = Mutex::new(None);
    let report = move |event| report(event, &started, &mut progress.lock());
    archive::write::run(&session.client, location, settings, listener, report, stop).await.map_err(failure::of_archive)
}

/// The retention, and why it is in doubt. A refusal would leave a member without a backup.
fn retention(matches: &ArgMatches) -> Result<(Option<Retain>, Option<String>)> {
    let (retain, doubt) = match archive_flags::longest_retain(matches) {
        Ok(retain) => (retain, archive_flags::ambiguity(&RETAIN, matches).or(std::env::var(AMBIGUITY_VARIABLE).ok())),
        Err(failure) if std::env::var_os(PARENT_PID_VARIABLE).is_some() => (None, failure.text),
        Err(failure) => return Err(failure),
    };
    Ok((retain, doubt.map(|text| format!("{text}. Nothing expires until then"))))
}

async fn listen(given: &str) -> Result<TcpListener> {
    let address = given.strip_prefix("http://").unwrap_or(given);
    let address = if address.starts_with(':') { format!("0.0.0.0{address}") } else { address.to_owned() };
    let failed = |error| {
        Failure::new(Exit::Error, format!("cannot listen at --listen-metrics {given}: {error}. Give a free HOST:PORT"))
    };
    TcpListener::bind(address).await.map_err(failed)
}

fn report(event: Event, started: &[(&str, Value)], progress: &mut Option<Progress>) {
    match event {
        Event::Started => log::info("archiving", started.iter().cloned()),
        Event::Progress(None) => *progress = None,
        Event::Progress(Some((step, done, total))) => {
            let text = format!("{step} a snapshot: {} of {}", si(done), si(total));
            progress.get_or_insert_with(|| Progress::new("")).set(text);
        }
        Event::Began { timeline, revision, reason } => {
            let fields = [("timeline", timeline.into()), ("revision", revision.into()), ("reason", reason.into())];
            log::info("began a timeline", fields);
        }
        Event::Ended { reason } => log::line("warn", "the timeline has ended", &[("reason", &reason)]),
        Event::Following { endpoint } => log::line("info", "following a member", &[("endpoint", &endpoint)]),
        Event::MemberFailed { endpoint, error } => {
            log::line("warn", "cannot follow a member", &[("endpoint", &endpoint), ("error", &error)]);
        }
        Event::SnapshotStored { revision, bytes } => {
            log::info("stored a snapshot", [("revision", revision.into()), ("size", si(bytes).into())]);
        }
        Event::SnapshotFailed { error } => log::line("warn", "cannot take a snapshot", &[("error", &error)]),
        Event::StoreFailed { error } => log::line("warn", "the store has failed", &[("error", &error)]),
        Event::StoreRecovered => log::line("info", "the store works again", &[]),
        Event::Vanished => log::line("warn", "objects have vanished from the store; taking a new snapshot", &[]),
        Event::Health(health) => tell_member(&health),
        Event::Retaining { retain } => log::info("applying the retention", [("retain", retain.to_string().into())]),
        Event::OtherHistory { timeline, retain } => {
            let advice = format!(
                "to keep less of it, run `etcdutl archive prune LOCATION --timeline {timeline} --retain PERIOD`"
            );
            log::line(
                "info",
                "another history keeps its own retention",
                &[("retain", &retain.to_string()), ("advice", &advice)],
            );
        }
        Event::Expired { objects } => log::info("removed expired objects", [("objects", objects.into())]),
        Event::RetentionFailed { error } => log::line("warn", "cannot remove expired objects", &[("error", &error)]),
        Event::Asking { question } => log::line("warn", "the archive needs a decision", &[("advice", &question)]),
        Event::Stopped { revision } => log::info("stopped", [("revision", revision.into())]),
    }
}
