//! Keys as they were at a revision or a time of the command line, from the cluster or from `--archive`.

use std::collections::VecDeque;

use archive::Time;
use archive::read::{Point, Source, Target};
use bytes::Bytes;
use clap::ArgMatches;
use client::range::range_of;
use client::{COMPACTED, Client, FUTURE_REVISION, Listing};
use proto::etcdserverpb::RangeRequest;
use proto::mvccpb::KeyValue;

use crate::archive_flags::{self, ARCHIVE, READING};
use crate::fail::{Exit, Failure, Result, while_listing};
use crate::flag::Flag;
use crate::print::keys::argument;
use crate::progress::Progress;
use crate::{go, out};

pub const TIME: Flag = Flag::text("time", "", "With --archive: the time to return to, in place of --rev");

/// The keys of a range at one revision, in order.
pub enum Keys {
    Cluster(Box<Listing>),
    Archive(VecDeque<KeyValue>, Point),
}

impl Keys {
    /// A revision of 0 is the current one.
    pub async fn list(client: &Client, (key, range_end): &(Bytes, Bytes), revision: i64) -> Result<Keys> {
        let range = RangeRequest { key: key.clone(), range_end: range_end.clone(), revision, ..Default::default() };
        Ok(Keys::Cluster(Box::new(client.list(range).await.map_err(while_listing(revision))?)))
    }

    /// Prints the warnings of the archive.
    pub async fn archived(source: &mut Source, range: &(Bytes, Bytes), target: Target) -> Result<Keys> {
        let (keys, point) = source.keys(range, target).await?;
        point.warnings.iter().for_each(|warning| out::warning(warning));
        Ok(Keys::Archive(keys.into(), point))
    }

    pub fn point(&self) -> Point {
        match self {
            Keys::Cluster(listing) => Point { revision: listing.revision(), ..Point::default() },
            Keys::Archive(_, point) => point.clone(),
        }
    }

    pub async fn peek(&mut self) -> Result<Option<&KeyValue>> {
        match self {
            Keys::Cluster(listing) => {
                let revision = listing.revision();
                listing.peek().await.map_err(while_listing(revision))
            }
            Keys::Archive(keys, _) => Ok(keys.front()),
        }
    }

    /// Takes the key that was peeked at.
    pub async fn next(&mut self) -> Result<Option<KeyValue>> {
        match self {
            Keys::Cluster(listing) => Ok(listing.next().await?),
            Keys::Archive(keys, _) => Ok(keys.pop_front()),
        }
    }
}

/// The value of a flag that takes a revision, or with `--archive` also a time.
pub fn target(flag: &Flag, matches: &ArgMatches) -> Result<Option<Target>> {
    let text = flag.value(matches);
    match go::number::parse_int(text.as_bytes(), 0) {
        _ if !flag.is_given(matches) => Ok(None),
        Ok(revision) => Ok(Some(Target::Revision(revision))),
        Err(_) if ARCHIVE.is_given(matches) => Ok(Some(Target::Time(Time::parse(&text)?))),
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
        (_, true) => Ok(Some(Target::Time(Time::parse(&TIME.value(matches))?))),
        (is_given, _) => Ok(is_given.then(|| Target::Revision(revision.number(matches)))),
    }
}

/// Warns if keys from an archive are about to be written to another cluster.
pub async fn warn_of_other_cluster(client: &Client, point: &Point) -> Result<()> {
    if let Some((archived, _)) = point.origin {
        let running = client.status().await?.header.unwrap_or_default().cluster_id;
        if archived != running {
            out::warning(&format!("the archive is of the cluster {archived:x}, but this is the cluster {running:x}"));
        }
    }
    Ok(())
}

/// Whether `--archive` names a snapshot file.
pub fn is_file(matches: &ArgMatches) -> bool {
    std::path::Path::new(&ARCHIVE.value(matches)).is_file()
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
    Ok(Some(Source::open(&location, archive_flags::credentials(matches), options).await?))
}

/// The revision to read for the `revision` that `flag` gives. They differ only for a single key, if `revision` wrote
/// the version that a compaction has kept. Later compacted revisions are refused: a restore may have skipped them.
pub async fn readable(client: &Client, key: &[u8], is_prefix: bool, flag: &Flag, revision: i64) -> Result<i64> {
    let (first, history) = (range_of(key, is_prefix).0, history_command(key, is_prefix));
    let problem = match client.range(at(&first, revision)).await {
        Ok(_) => return Ok(revision),
        Err(error) if error.has_message(FUTURE_REVISION) => "does not exist yet".to_owned(),
        Err(error) if error.has_message(COMPACTED) => {
            let oldest = oldest_revision(client, &first, revision).await?;
            let kept = if is_prefix { None } else { client.range(at(&first, oldest)).await?.kvs.pop() };
            let usable = kept.map_or(oldest, |kv| kv.mod_revision);
            if usable == revision {
                return Ok(oldest);
            }
            format!(
                "has been compacted. The oldest usable one is --{} {usable}; --archive reads older ones from a backup",
                flag.name
            )
        }
        Err(error) => return Err(error.into()),
    };
    Err(Failure::new(Exit::Error, format!("revision {revision} {problem}. {history} lists the revisions")))
}

/// The command that lists the revisions of a key or a prefix, for a message.
pub fn history_command(key: &[u8], is_prefix: bool) -> String {
    let command = crate::advice::command(if is_prefix { "etcdctl history --prefix" } else { "etcdctl history" });
    format!("`{command}{} {}`", archive_flags::recorded(), argument(key))
}

/// The revision of the last compaction, by bisection. The error for the revision `refused` does not name it.
async fn oldest_revision(client: &Client, key: &Bytes, mut refused: i64) -> Result<i64> {
    let mut served = client.range(at(key, 0)).await?.header.unwrap_or_default().revision;
    while refused + 1 < served {
        let middle = refused + (served - refused) / 2;
        match client.range(at(key, middle)).await {
            Ok(_) => served = middle,
            Err(error) if error.has_message(COMPACTED) => refused = middle,
            Err(error) => return Err(error.into()),
        }
    }
    Ok(served)
}

fn at(key: &Bytes, revision: i64) -> RangeRequest {
    RangeRequest { key: key.clone(), revision, keys_only: true, ..RangeRequest::default() }
}
