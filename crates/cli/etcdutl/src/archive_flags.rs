//! The flags of the commands that use an archive, in etcdctl and in etcdutl.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crate::failure;
use archive::read::Options;
use archive::{Credentials, Identities, Retain};
use clap::ArgMatches;
use syntax::shell_word;

use cmdline::fail::{Failure, Result};
use cmdline::flag::{Flag, Kind};
use cmdline::progress::Progress;
use cmdline::spec::arguments;

/// The archive or snapshot file to read in place of the cluster.
pub const ARCHIVE: Flag =
    Flag::text("archive", "", "Read from this archive (a directory or a bucket) or snapshot file");
/// The keys that decrypt an archive.
pub const IDENTITY: Flag =
    Flag::new("identity", Kind::Texts, "", "The files with the secret age keys of an encrypted archive");
/// Selects one of several histories.
pub const TIMELINE: Flag = Flag::text("timeline", "", "Use only the timeline or the cluster whose id begins with this");
/// See [`temp_dir`].
pub const TEMP_DIR: Flag =
    Flag::text("temp-dir", "", "The directory for a temporary copy of a snapshot (default: $TMPDIR, or /var/tmp)");
/// See [`credentials`].
pub const CLOUD_CREDENTIALS: Flag =
    Flag::switch("cloud-credentials", "Get the keys of a bucket from the instance, the container or a web identity");
/// See [`recipients`].
pub const RECIPIENT: Flag = Flag::new("recipient", Kind::Texts, "", "Encrypt for these public keys of age (age1...)");
/// See [`retain`].
pub const RETAIN: Flag = Flag::text(
    "retain",
    "",
    "How far back every state stays restorable, or `forever` (default: as recorded, or 7d for a new archive)",
);

/// A member passes its pid to its archiver in this variable. That archiver prints its health on standard output.
pub const PARENT_PID_VARIABLE: &str = "QUORATE_ARCHIVER_PARENT_PID";
/// The endpoint at which a member serves its archiver without credentials. It overrides the flags.
pub const PARENT_ENDPOINT_VARIABLE: &str = "QUORATE_ARCHIVER_PARENT_ENDPOINT";
/// Why the member's settings leave the retention in doubt.
pub const AMBIGUITY_VARIABLE: &str = "QUORATE_ARCHIVER_AMBIGUITY";

/// The flags of all commands that read an archive.
pub const READING: [Flag; 4] = [IDENTITY, TIMELINE, TEMP_DIR, CLOUD_CREDENTIALS];

/// See [`recorded`].
static RECORDED: OnceLock<String> = OnceLock::new();

/// The only argument of a command.
pub fn location(command: &str, matches: &ArgMatches) -> Result<String> {
    let only = <[Vec<u8>; 1]>::try_from(arguments(matches)).ok().and_then(|[text]| String::from_utf8(text).ok());
    only.filter(|text| !text.is_empty()).ok_or_else(|| {
        Failure::arguments(format!(
            "archive {command} needs 1 argument: a directory, or s3://bucket/prefix. Quote a value that has spaces"
        ))
    })
}

/// Where the keys of a bucket come from.
pub fn credentials(matches: &ArgMatches) -> Credentials {
    if CLOUD_CREDENTIALS.is_on(matches) { Credentials::Cloud } else { Credentials::Environment }
}

/// The retention, if it is given.
pub fn retain(matches: &ArgMatches) -> Result<Option<Retain>> {
    refuse_ambiguity(&RETAIN, matches)?;
    longest_retain(matches)
}

/// Like [`retain`], but an ambiguous unit counts as months.
pub fn longest_retain(matches: &ArgMatches) -> Result<Option<Retain>> {
    let Some(text) = given(&RETAIN, matches) else { return Ok(None) };
    if text.eq_ignore_ascii_case("forever") {
        return Ok(Some(Retain::Forever));
    }

    let months = period::long_with_months(&text).and_then(|text| period::parse(&text));
    let invalid =
        || Failure::arguments(format!("--retain {text:?} is not a period: give one such as 12h, 7d, 6mo or forever"));
    Ok(Some(Retain::For(months.or_else(|| period::parse(&text)).ok_or_else(invalid)?)))
}

/// A message, if the long period of a flag may mean minutes or months.
pub fn ambiguity(flag: &Flag, matches: &ArgMatches) -> Option<String> {
    let text = flag.value(matches);
    let months = period::long_with_months(&text)?;
    let minutes = months.replacen("mo", "min", 1);
    Some(format!("--{} {text} is ambiguous: write {months} for months, or {minutes} for minutes", flag.name))
}

/// Fails with that message.
pub fn refuse_ambiguity(flag: &Flag, matches: &ArgMatches) -> Result<()> {
    ambiguity(flag, matches).map_or(Ok(()), |text| Err(Failure::arguments(text)))
}

/// The value of a flag that takes a period.
pub fn period(flag: &Flag, matches: &ArgMatches) -> Result<Duration> {
    let text = flag.value(matches);
    period::parse(&text).ok_or_else(|| {
        Failure::arguments(format!("--{} {text:?} is not a period: give one such as 30s, 12h or 7d", flag.name))
    })
}

/// The keys of [`RECIPIENT`]. An unset variable must not turn encryption off, so an empty list is refused.
pub fn recipients(matches: &ArgMatches) -> Result<Vec<String>> {
    let keys = RECIPIENT.list(matches);
    if keys.is_empty() && RECIPIENT.is_given(matches) {
        return Err(Failure::arguments("--recipient is empty: give a public key of age, or omit the flag"));
    }
    Ok(keys)
}

/// The directory for temporary copies of snapshots.
pub fn temp_dir(matches: &ArgMatches) -> PathBuf {
    given(&TEMP_DIR, matches).map_or_else(archive::default_temp_dir, PathBuf::from)
}

/// The options for reading an archive. This reads the files of [`IDENTITY`].
pub fn options(matches: &ArgMatches, progress: &Progress) -> Result<Options> {
    let add = |all: Identities, file: &String| Identities::read(file.as_ref()).map(|keys| all.and(keys));
    Ok(Options {
        identities: IDENTITY.list(matches).iter().try_fold(Identities::default(), add).map_err(failure::of_archive)?,
        timeline: given(&TIMELINE, matches),
        temp_dir: temp_dir(matches),
        progress: progress.setter(),
        warn: Arc::new(|text| cmdline::out::warning(&text)),
    })
}

/// The value of a text flag, if it is on the command line.
pub fn given(flag: &Flag, matches: &ArgMatches) -> Option<String> {
    flag.is_given(matches).then(|| flag.value(matches))
}

/// Sets [`recorded`].
pub fn record(matches: &ArgMatches) {
    let word = |flag: &Flag| match flag.kind {
        Kind::Bool => format!(" --{}={}", flag.name, flag.is_on(matches)),
        Kind::Texts => format!(" --{}={}", flag.name, shell_word(&flag.list(matches).join(","))),
        _ => format!(" --{}={}", flag.name, shell_word(&flag.value(matches))),
    };
    RECORDED.get_or_init(|| [ARCHIVE].iter().chain(&READING).filter(|flag| flag.is_given(matches)).map(word).collect());
}

/// The flags with which an advised command reads the same archive.
pub fn recorded() -> &'static str {
    RECORDED.get().map_or("", String::as_str)
}
