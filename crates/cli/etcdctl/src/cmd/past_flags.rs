//! The flags that name an earlier state, in the cluster or in `--archive`, and the advice if it cannot be read.

use archive::Time;
use archive::read::{Source, Target};
use clap::ArgMatches;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::out;
use cmdline::progress::Progress;
use etcdutl::archive_flags::{self, ARCHIVE, READING};
use etcdutl::failure;
use past::{Keys, Scope, Warning};
use syntax::go;
use syntax::shell_operand;

use crate::global::Session;

pub const TIME: Flag = Flag::text("time", "", "With --archive: the time to return to, in place of --rev");
pub const READ_REV: Flag = Flag::int("rev", "The revision to read (default: the newest one)");
pub const READ_TIME: Flag = Flag { help: "With --archive: the time to read, in place of --rev", ..TIME };

/// The value of a flag that takes a revision, or with `--archive` also a time.
pub fn target(flag: &Flag, matches: &ArgMatches) -> Result<Option<Target>> {
    let text = flag.value(matches);
    match go::number::parse_int(text.as_bytes(), 0) {
        _ if !flag.is_given(matches) => Ok(None),
        Ok(revision) => Ok(Some(Target::Revision(revision))),
        Err(_) if ARCHIVE.is_given(matches) => Ok(Some(Target::Time(Time::parse(&text).map_err(failure::of_archive)?))),
        Err(_) if Time::parse(&text).is_ok() => {
            Err(Failure::arguments(format!("a time in --{} needs --archive: a cluster records no times", flag.name)))
        }
        Err(error) => {
            let text = go::quote(text.as_bytes());
            Err(Failure::new(Exit::Error, format!("invalid argument {text} for \"--{}\" flag: {error}", flag.name)))
        }
    }
}

/// The state that `--rev` or [`TIME`] names.
pub fn revision_or_time(revision: &Flag, matches: &ArgMatches) -> Result<Option<Target>> {
    match (revision.is_given(matches), TIME.is_given(matches)) {
        (true, true) => Err(Failure::arguments("give either --rev or --time")),
        (_, true) if !ARCHIVE.is_given(matches) => {
            Err(Failure::arguments("--time needs --archive: a cluster records no times"))
        }
        (_, true) => Ok(Some(Target::Time(Time::parse(&TIME.value(matches)).map_err(failure::of_archive)?))),
        (is_given, _) => Ok(is_given.then(|| Target::Revision(revision.number(matches)))),
    }
}

/// Whether `--archive` names a snapshot file.
pub fn is_file(matches: &ArgMatches) -> bool {
    offline::is_snapshot(std::path::Path::new(&ARCHIVE.value(matches)))
}

/// Opens `--archive`, if it is given.
pub async fn source(matches: &ArgMatches, progress: &Progress) -> Result<Option<Source>> {
    if !ARCHIVE.is_given(matches) {
        return match READING.iter().find(|flag| flag.is_given(matches)) {
            Some(flag) => Err(Failure::arguments(format!("--{} needs --archive", flag.name))),
            None => Ok(None),
        };
    }
    let (location, options) = (ARCHIVE.value(matches), archive_flags::options(matches, progress)?);
    archive_flags::record(matches);
    Ok(Some(Source::open(&location, archive_flags::credentials(matches), options).await.map_err(failure::of_archive)?))
}

/// A session that logs in unless all is read from `--archive`.
pub async fn reading_session(matches: &ArgMatches) -> Result<Session> {
    if ARCHIVE.is_given(matches) { Session::without_login(matches, &[]).await } else { Session::open(matches).await }
}

/// The keys with a prefix, in the state that [`READ_REV`], [`READ_TIME`] and `--archive` name.
pub async fn read_prefix(session: &Session, matches: &ArgMatches, prefix: &[u8], progress: &Progress) -> Result<Keys> {
    let target = revision_or_time(&READ_REV, matches)?.filter(|target| *target != Target::Revision(0));
    if matches!(target, Some(Target::Revision(..0))) {
        return Err(Failure::arguments("--rev must not be negative"));
    }

    let client = session.timed();
    let range = Scope::Prefix.range(prefix);
    let keys = match (source(matches, progress).await?, target) {
        (Some(mut source), _) => Keys::archived(&mut source, &range, target.unwrap_or(Target::Newest), &warn).await,
        (None, Some(Target::Revision(revision))) => {
            let readable = past::readable(&client, prefix, Scope::Prefix, revision).await;
            readable.map_err(|error| unreadable(error, prefix, Scope::Prefix, &READ_REV))?;
            Keys::list(&client, &range, revision).await
        }
        (None, _) => Keys::list(&client, &range, 0).await,
    };
    keys.map_err(failure::of_past)
}

/// [`Scope::Prefix`] if the switch is on.
pub fn scope(prefix: &Flag, matches: &ArgMatches) -> Scope {
    if prefix.is_on(matches) { Scope::Prefix } else { Scope::Key }
}

/// Prints a warning.
pub fn warn(warning: Warning) {
    out::warning(&warning.to_string());
}

/// Converts an error of reading `key` at the revision that `flag` gives, with advice on other revisions.
pub fn unreadable(error: past::Error, key: &[u8], scope: Scope, flag: &Flag) -> Failure {
    let instead = match error {
        past::Error::FutureRevision { .. } => String::new(),
        past::Error::Compacted { oldest, .. } => {
            format!(". The oldest usable one is --{} {oldest}; --archive reads older ones from a backup", flag.name)
        }
        _ => return failure::of_past(error),
    };
    Failure::new(Exit::Error, format!("{error}{instead}. {} lists the revisions", history_command(key, scope)))
}

/// The command that lists the revisions of a key or a prefix, for a message.
pub fn history_command(key: &[u8], scope: Scope) -> String {
    let command = crate::advice::command(match scope {
        Scope::Key => "etcdctl history",
        Scope::Prefix => "etcdctl history --prefix",
    });
    format!("`{command}{} {}`", archive_flags::recorded(), shell_operand(key))
}
