//! `history`: the versions of a key.

use std::collections::VecDeque;

use archive::Time;
use archive::read::Target;
use clap::ArgMatches;
use cmdline::fail::{Failure, Result};
use cmdline::flag::{Flag, Kind};
use cmdline::format::Format;
use cmdline::out;
use cmdline::progress::Progress;
use cmdline::spec::{CommandSpec, arguments};
use cmdline::table::{Names, Table, cut, listing};
use etcdutl::archive_flags::{ARCHIVE, CLOUD_CREDENTIALS, IDENTITY, TEMP_DIR, TIMELINE};
use etcdutl::failure;
use inspect::words::count;
use k8s::{Decoded, View};
use past::{Change, History, describe};
use proto::mvccpb::KeyValue;
use serde_json::{Value, json};
use syntax::go::size::si;

use super::decoding::{self, SHOW_MANAGED_FIELDS, SHOW_SECRETS};
use super::past_flags::{self, warn};
use crate::global::Session;
use crate::print::{Style, keys};

const PREFIX: Flag = Flag::switch("prefix", "List the changes of all keys with this prefix");
const LIMIT: Flag = Flag::new("limit", Kind::Int, "20", "Maximum number of versions; 0 means all");
const TO: Flag = Flag::text("to", "", "With --archive: the last revision or time to list");

/// How much of a value is shown.
const VALUE_CHARACTERS_MAX: usize = 200;

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "\
Lists the versions and deletions of a key since the last compaction, newest first. Long values are cut;
`get KEY --rev REVISION` prints one whole, and so does -w json. For a Kubernetes object, the changes of each version
follow as YAML.

With --archive it lists the versions in an archive with their times, or those in a snapshot file. It then needs no
cluster.
",
    ..CommandSpec::new("history [options] <key>", "Lists the versions of a key").flags(&[
        PREFIX,
        LIMIT,
        SHOW_SECRETS,
        SHOW_MANAGED_FIELDS,
        ARCHIVE,
        TO,
        IDENTITY,
        TIMELINE,
        TEMP_DIR,
        CLOUD_CREDENTIALS,
    ])
};

/// Runs the command.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let Ok([key]) = <[Vec<u8>; 1]>::try_from(arguments(matches)) else {
        return Err(Failure::arguments("history command needs 1 argument, the key"));
    };
    let limit =
        usize::try_from(LIMIT.number(matches)).map_err(|_| Failure::arguments("--limit must not be negative"))?;
    let (limit, to) = (if limit == 0 { usize::MAX } else { limit }, past_flags::target(&TO, matches)?);
    let is_archived = ARCHIVE.is_given(matches);
    if to.is_some() && !is_archived {
        return Err(Failure::arguments("--to needs --archive"));
    }
    let session =
        if is_archived { Session::without_login(matches, &[]).await? } else { Session::open(matches).await? };
    let (format, range) = (session.style.format, past_flags::scope(&PREFIX, matches).range(&key));
    format.require_text_or_json()?;
    let progress = Progress::new("reading the history");
    let history = match past_flags::source(matches, &progress).await? {
        Some(mut source) => History::read_archive(&mut source, &range, to.unwrap_or(Target::Newest), limit, &warn)
            .await
            .map_err(failure::of_past)?,
        None => {
            History::read(&session.client, session.command_timeout, range, limit).await.map_err(failure::of_past)?
        }
    };
    drop(progress);
    if format == Format::Json {
        let version = |(at, kv): (usize, &KeyValue)| {
            let mut version = json!({ "type": if kv.version == 0 { "DELETE" } else { "PUT" }, "kv": keys::json(kv) });
            if let Some((time, is_late)) = history.times.as_ref().map(|times| times[at]) {
                (version["time"], version["late"]) = (time.map(Time::rfc_3339).into(), is_late.into());
            }
            version
        };
        let versions: Value = history.versions.iter().enumerate().map(version).collect();
        let History { omitted, revision, compacted, .. } = history;
        let all = json!({ "revision": revision, "compacted": compacted, "versions": versions, "omitted": omitted });
        return out::line(&all.to_string());
    }
    let end = history.end.as_ref().map(|end| format!("The archive ends at revision {}.\n", describe(end)));
    let (is_prefix, view) = (PREFIX.is_on(matches), decoding::view(matches));
    out::write((text(&history, session.style, is_prefix, view) + &end.unwrap_or_default()).as_bytes())?;
    if is_prefix || session.style.hex { Ok(()) } else { write_objects(&history.versions, view) }
}

/// Prints what each version of a Kubernetes object has changed. One without a listed predecessor is printed whole.
fn write_objects(versions: &VecDeque<KeyValue>, view: View) -> Result<()> {
    for (at, kv) in versions.iter().enumerate() {
        if matches!(k8s::decode(&kv.value), Decoded::Object(_)) {
            let before = versions.get(at + 1).filter(|earlier| earlier.version > 0).cloned();
            let note = if before.is_none() && kv.version > 1 { " (the version before it is not listed)" } else { "" };
            let lines = keys::changed_lines(&Change { before, after: Some(kv.clone()) }, view);
            out::write(format!("\nrevision {}{note}\n{lines}", kv.mod_revision).as_bytes())?;
        }
    }
    Ok(())
}

/// The last column has the keys of a prefix, or the values of a key.
fn text(history: &History, style: Style, is_prefix: bool, view: View) -> String {
    let times = history.times.as_ref().filter(|times| times.iter().any(|(time, _)| time.is_some()));
    let row = |(at, kv): (usize, &KeyValue)| {
        let last = match keys::text(&kv.value) {
            _ if is_prefix => keys::name(&kv.key),
            _ if style.hex => kv.value.iter().take(VALUE_CHARACTERS_MAX).map(|byte| format!("\\x{byte:02x}")).collect(),
            _ if let Some(summary) = k8s::decode(&kv.value).summary(view.secrets) => summary,
            Some(text) => keys::name(cut(text, VALUE_CHARACTERS_MAX).as_bytes()),
            None => keys::binary(&kv.value),
        };
        let [version, size] = match kv.version {
            0 => ["deleted", "-"].map(str::to_owned),
            version => [version.to_string(), si(kv.value.len() as u64)],
        };
        let time = times.map(|times| match times[at] {
            (None, _) => "-".to_owned(),
            (Some(time), true) => format!("before {}", time.ceil()),
            // A restore to the time that is shown does not have the change.
            (Some(time), false) => Time(time.0 - 1).floor().to_string(),
        });
        [kv.mod_revision.to_string()]
            .into_iter()
            .chain(time)
            .chain([version, size, cut(&last, VALUE_CHARACTERS_MAX)])
            .collect()
    };
    let mut titles = vec!["revision", "time", "version", "size", if is_prefix { "key" } else { "value" }];
    titles.retain(|title| *title != "time" || times.is_some());
    let mut text = match history.versions.is_empty() {
        true if is_prefix => "No key with this prefix has changed.\n".to_owned(),
        true => "The key has no history. For all keys with a prefix, add --prefix.\n".to_owned(),
        false => listing(
            style.format,
            Table { titles, rows: history.versions.iter().enumerate().map(row).collect() },
            Names::Last,
        ),
    };
    if history.omitted > 0 && history.times.is_some() {
        text += "There are older versions. --limit sets the number.\n";
    } else if history.omitted > 0 {
        text += &format!("Not shown: {}. --limit sets the number.\n", count(history.omitted, "older version"));
    } else if history.compacted > 0 {
        text += &format!("The history before revision {} has been compacted.\n", history.compacted);
    }
    text
}
