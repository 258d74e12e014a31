//! `history`: the versions of a key. A watch reads them, because only a watch reports deletions.

use std::collections::VecDeque;
use std::time::Duration;

use archive::Time;
use archive::read::{Point, Source, Target};
use bytes::Bytes;
use clap::ArgMatches;
use client::range::range_of;
use client::{Client, Watcher};
use inspect::words::count;
use k8s::{Decoded, View};
use proto::etcdserverpb::{RangeRequest, WatchCreateRequest};
use proto::mvccpb::KeyValue;
use serde_json::{Value, json};
use syntax::Version;
use tokio::time::timeout;

use super::decoding::{self, SHOW_MANAGED_FIELDS, SHOW_SECRETS};
use super::past;
use crate::archive_flags::{ARCHIVE, CLOUD_CREDENTIALS, IDENTITY, TEMP_DIR, TIMELINE, describe};
use crate::fail::{Exit, Failure, Result};
use crate::flag::{Flag, Kind};
use crate::global::Session;
use crate::go::size::si;
use crate::out;
use crate::print::keys::Change;
use crate::print::{Format, Style, Table, cut, keys};
use crate::progress::Progress;
use crate::spec::{CommandSpec, arguments};

const PREFIX: Flag = Flag::switch("prefix", "List the changes of all keys with this prefix");
const LIMIT: Flag = Flag::new("limit", Kind::Int, "20", "Maximum number of versions; 0 means all");
const TO: Flag = Flag::text("to", "", "With --archive: the last revision or time to list");

/// A watch that is silent for this long is asked for its progress. Servers ignore that while it is catching up.
const SILENCE: Duration = Duration::from_millis(100);
/// Older releases of etcd report progress too early. They get a longer silence.
const EXACT_PROGRESS: Version = Version { major: 3, minor: 5, patch: 13 };
const SILENCE_OF_OLD_ETCD: Duration = Duration::from_secs(2);
/// How long a watch may be silent, unless `--command-timeout` is longer. etcd reads the history of all keys.
const SILENCE_MAX: Duration = Duration::from_secs(60);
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

/// What is left of the history of a key.
pub struct History {
    /// Newest first. A deletion has the version 0.
    pub versions: VecDeque<KeyValue>,
    /// The number of older versions beyond the limit. An archive counts only the first.
    omitted: u64,
    /// From an archive: when each version arrived, and whether that was long after it was written.
    times: Option<Vec<(Option<Time>, bool)>>,
    /// The newest state of an archive, if it was read up to there. The cluster may have later versions.
    end: Option<Point>,
    /// The revision at which it was read.
    revision: i64,
    /// The revision of the last compaction, or 0.
    compacted: i64,
}

/// Runs the command.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let Ok([key]) = <[Vec<u8>; 1]>::try_from(arguments(matches)) else {
        return Err(Failure::arguments("history command needs 1 argument, the key"));
    };
    let limit =
        usize::try_from(LIMIT.number(matches)).map_err(|_| Failure::arguments("--limit must not be negative"))?;
    let (limit, to) = (if limit == 0 { usize::MAX } else { limit }, past::target(&TO, matches)?);
    let is_archived = ARCHIVE.is_given(matches);
    if to.is_some() && !is_archived {
        return Err(Failure::arguments("--to needs --archive"));
    }
    let session =
        if is_archived { Session::without_login(matches, &[]).await? } else { Session::open(matches).await? };
    let (format, range) = (session.style.format, range_of(&key, PREFIX.is_on(matches)));
    format.require_text_or_json()?;
    let progress = Progress::new("reading the history");
    let history = match past::source(matches, &progress).await? {
        Some(mut source) => read_archive(&mut source, &range, to.unwrap_or(Target::Newest), limit).await?,
        None => read(&session, range, limit).await?,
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
            let lines = Change { before, after: Some(kv.clone()) }.lines(view);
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
        false => keys::listing(
            style.format,
            Table { titles, rows: history.versions.iter().enumerate().map(row).collect() },
            false,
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

/// Like [`read`], from an archive or a snapshot file.
pub async fn read_archive(source: &mut Source, range: &(Bytes, Bytes), to: Target, limit: usize) -> Result<History> {
    let (found, point) = source.versions(range, to, limit).await?;
    point.warnings.iter().for_each(|warning| out::warning(warning));
    let (versions, times) = found.versions.into_iter().map(|it| (it.kv, (it.time, it.is_late))).unzip();
    let compacted = if found.oldest_revision > 1 && !found.has_more { found.oldest_revision } else { 0 };
    let (revision, end) = (point.revision, Some(point).filter(|_| to == Target::Newest && !source.is_file()));
    Ok(History { versions, omitted: found.has_more.into(), times: Some(times), end, revision, compacted })
}

/// Reads the newest `limit` versions of a key or a range.
pub async fn read(session: &Session, (key, range_end): (Bytes, Bytes), limit: usize) -> Result<History> {
    let client = session.timed();
    let is_range = !range_end.is_empty();
    let at = |revision| RangeRequest {
        key: key.clone(),
        range_end: range_end.clone(),
        revision,
        count_only: is_range,
        ..Default::default()
    };
    let current = client.range(at(0)).await?;
    let revision = current.header.unwrap_or_default().revision;
    // The last change of a key that exists is known. That of a deleted key or a range is not.
    let last = current.kvs.first().map_or(revision, |kv| kv.mod_revision);
    let silence = if current.kvs.is_empty() { silence(&client).await } else { SILENCE };
    let mut history = History { versions: VecDeque::new(), omitted: 0, times: None, end: None, revision, compacted: 0 };
    let watch = async |start_revision| {
        let create =
            WatchCreateRequest { key: key.clone(), range_end: range_end.clone(), start_revision, ..Default::default() };
        timeout(session.command_timeout, client.watch_stream(create))
            .await
            .unwrap_or_else(|_| Err(client::Error::Deadline { troubles: client.troubles() }))
    };
    let mut watcher = watch(1).await?;
    let mut silent = Duration::ZERO;
    while history.versions.front().map_or(0, |kv| kv.mod_revision).max(history.compacted) < last {
        let Ok(response) = timeout(silence, watcher.next()).await else {
            silent += silence;
            if silent > SILENCE_MAX.max(session.command_timeout) {
                return Err(client::Error::Deadline { troubles: client.troubles() }.into());
            }
            if current.kvs.is_empty() {
                watcher.request_progress().await;
            }
            continue;
        };
        let response = response?.ok_or_else(|| Failure::new(Exit::Interrupted, "the watch has ended early"))?;
        silent = Duration::ZERO;
        if response.compact_revision > history.compacted {
            // The version that was current at the compaction remains.
            let revision = response.compact_revision;
            let oldest = client.range(at(revision)).await?;
            history = History { versions: oldest.kvs.into(), omitted: 0, compacted: revision, ..history };
            watcher = watch(revision + 1).await?;
        } else if let Some(error) = Watcher::cancellation(&response) {
            return Err(error.into());
        } else if response.events.is_empty()
            && !response.created
            && current.kvs.is_empty()
            && response.header.unwrap_or_default().revision >= last
        {
            break;
        }
        for kv in response.events.into_iter().filter_map(|event| event.kv) {
            history.versions.push_front(kv);
            history.omitted += u64::from(history.versions.len() > limit);
            history.versions.truncate(limit);
        }
    }
    Ok(history)
}

/// The silence after which a report of progress can be trusted.
async fn silence(client: &Client) -> Duration {
    let version = client.status().await.ok().and_then(|status| Version::parse(&status.version));
    if version.is_some_and(|version| version >= EXACT_PROGRESS) { SILENCE } else { SILENCE_OF_OLD_ETCD }
}
