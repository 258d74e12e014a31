//! `archive list`, `verify`, `restore` and `prune`. etcd has no such commands.

mod prune;

use std::path::{Path, PathBuf};

use crate::archive_flags::{self, CLOUD_CREDENTIALS, IDENTITY, READING, TEMP_DIR, TIMELINE, given};
use crate::failure;
use archive::read::{Archive, Listing, Range, Restored, Target, Verified};
use archive::{Location, Time};
use clap::ArgMatches;
use cmdline::cancellation::Cancellation;
use cmdline::dispatch::block_on;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::format::Format;
use cmdline::out;
use cmdline::progress::Progress;
use cmdline::spec::CommandSpec;
use cmdline::table::{Names, Table, listing};
use inspect::words::{count, duration};
use past::describe;
use serde_json::{Value, json};
use syntax::go::size::si;

use crate::show::format;

const OUTPUT: Flag = Flag::text("output", "", "Required. The snapshot file to write. It must not exist.");
pub const TIME: Flag = Flag::text("time", "", "Restore this time, such as '2026-12-28 14:05' or '10m ago'");
pub const REV: Flag = Flag::int("rev", "Restore this revision");
/// Its default also applies to `etcd --initial-restore-from`.
pub const FALLBACK_TTL: Flag = Flag::text("fallback-ttl", "5m", "The TTL of a lease whose own was not recorded");

/// The most problems that are printed as text.
const PROBLEMS_MAX: usize = 20;

const LIST: CommandSpec = CommandSpec {
    long: "Lists the times and revisions that can be restored, and the gaps between them. It reads only the names of the \
           objects, so it needs no key.\n",
    ..CommandSpec::new("list <location>", "Lists what can be restored").flags(&READING)
};
const VERIFY: CommandSpec = CommandSpec {
    long: "Reads every object, rebuilds the data of each snapshot with its changes, and compares it with a hash that the \
           cluster has computed. It exits with 1 if there is a problem.\n",
    ..CommandSpec::new("verify <location>", "Checks that an archive can be restored").flags(&READING)
};
const RESTORE: CommandSpec = CommandSpec {
    long: "Writes the state at a time or a revision, or else the newest, as an ordinary snapshot file. `snapshot restore` \
           then makes data directories from it.\n",
    ..CommandSpec::new("restore <location> --output <file> [options]", "Writes a snapshot of any time or revision")
        .flags(&[OUTPUT, TIME, REV, FALLBACK_TTL, IDENTITY, TIMELINE, TEMP_DIR, CLOUD_CREDENTIALS])
};

/// The commands.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "Reads what `etcdctl archive run` has stored in a directory or a bucket (s3://, gs:// or az://).\n",
    ..CommandSpec::new("archive <subcommand>", "Lists, verifies and restores continuous backups").subcommands(&[
        LIST,
        VERIFY,
        RESTORE,
        prune::COMMAND,
    ])
};

/// Runs one of the commands. A signal removes an incomplete output.
pub fn run(command: &str, matches: &ArgMatches) -> Result<()> {
    let (location, format) = (archive_flags::location(command, matches)?, format(matches)?);
    format.require_text_or_json()?;
    if Path::new(&location).is_file() {
        let text = format!("{location} is a file, not an archive: for a snapshot file, use `etcdutl snapshot`");
        return Err(Failure::new(Exit::Error, text));
    }
    if command == "prune" {
        return block_on(prune::run(&location, matches, format));
    }
    let open = async |progress: &Progress| {
        let options = archive_flags::options(matches, progress)?;
        let location = Location::open(&location, archive_flags::credentials(matches)).map_err(failure::of_archive)?;
        Ok::<_, Failure>(if command == "verify" {
            Archive::open_thoroughly(location, options).await.map_err(failure::of_archive)?
        } else {
            Archive::open(location, options).await.map_err(failure::of_archive)?
        })
    };
    let work = async {
        let progress = Progress::new("listing the archive");
        match command {
            "list" => list(&open(&progress).await?.list(), format),
            "verify" => verified(&open(&progress).await?.verify().await.map_err(failure::of_archive)?, format),
            _ => {
                let (output, (target, fallback_ttl)) = (output(matches)?, restore_flags(matches)?);
                restored(
                    &open(&progress)
                        .await?
                        .restore(target, &output, fallback_ttl)
                        .await
                        .map_err(failure::of_archive)?,
                    &output,
                    format,
                )
            }
        }
    };
    block_on(async { Cancellation::new(None)?.or(Box::pin(work)).await.map_err(|cancelled| cancelled.failure(""))? })
}

fn output(matches: &ArgMatches) -> Result<PathBuf> {
    let output = given(&OUTPUT, matches).filter(|output| !output.is_empty() && output != "-");
    output.map(PathBuf::from).ok_or_else(|| Failure::arguments("give the snapshot file to write with --output FILE"))
}

/// The state to restore, and the fallback TTL.
pub fn restore_flags(matches: &ArgMatches) -> Result<(Target, std::time::Duration)> {
    let target = match (given(&TIME, matches), REV.is_given(matches).then(|| REV.number(matches))) {
        (Some(_), Some(_)) => return Err(Failure::arguments("give either --rev or --time")),
        (Some(time), None) => Target::Time(Time::parse(&time).map_err(failure::of_archive)?),
        (None, Some(..1)) => return Err(Failure::arguments("--rev must be 1 or more; omit it for the newest state")),
        (None, Some(revision)) => Target::Revision(revision),
        (None, None) => Target::Newest,
    };
    Ok((target, fallback_ttl(matches)?))
}

/// The value of [`FALLBACK_TTL`].
pub fn fallback_ttl(matches: &ArgMatches) -> Result<std::time::Duration> {
    let ttl = period::parse(&FALLBACK_TTL.value(matches)).filter(|ttl| ttl.as_secs() < 9_000_000_000);
    ttl.ok_or_else(|| Failure::arguments("--fallback-ttl needs a period such as 5m"))
}

fn list(Listing { ranges, gaps, problems }: &Listing, format: Format) -> Result<()> {
    if format == Format::Json {
        let range = |range: &Range| {
            json!({
                "cluster": format!("{:x}", range.cluster), "timeline": range.timeline, "from": range.from.rfc_3339(),
                "to": range.to.rfc_3339(), "firstRevision": range.first_revision, "lastRevision": range.last_revision,
                "oldestRevision": range.oldest_revision, "snapshots": range.snapshots, "bytes": range.bytes,
                "encrypted": range.is_encrypted,
            })
        };
        let gaps: Value =
            gaps.iter().map(|(from, to)| json!({ "from": from.rfc_3339(), "to": to.rfc_3339() })).collect();
        let ranges: Value = ranges.iter().map(range).collect();
        return out::line(&json!({ "ranges": ranges, "gaps": gaps, "problems": problems }).to_string());
    }
    let row = |range: &Range| {
        // Whole seconds within the range, if it has any.
        let (from, to) =
            Some((range.from.ceil(), range.to.floor())).filter(|it| it.0 <= it.1).unwrap_or((range.from, range.to));
        let revisions = format!("{} to {}", range.oldest_revision, range.last_revision);
        let size = format!("{}{}", si(range.bytes), if range.is_encrypted { ", encrypted" } else { "" });
        vec![from.to_string(), to.to_string(), revisions, size, format!("{:x}", range.cluster), range.timeline.clone()]
    };
    let titles = vec!["from", "to", "revisions", "size", "cluster", "timeline"];
    let mut text = match ranges.iter().map(|range| range.to).max() {
        None => "Nothing can be restored: the archive has no complete snapshot.\n".to_owned(),
        Some(end) => {
            let table = listing(format, Table { titles, rows: ranges.iter().map(row).collect() }, Names::Last);
            format!("{table}The last restorable time was {} ago.\n", duration(Time::now().since(end).as_secs_f64()))
        }
    };
    for (from, to) in gaps {
        text += &format!("Gap: no time between {from} and {to} can be restored.\n");
    }
    out::write((text + &lines(problems)).as_bytes())
}

fn lines(problems: &[String]) -> String {
    let mut text: String = problems.iter().take(PROBLEMS_MAX).map(|problem| format!("Problem: {problem}.\n")).collect();
    if problems.len() > PROBLEMS_MAX {
        text += &format!("-w json lists {} more.\n", problems.len() - PROBLEMS_MAX);
    }
    text
}

fn verified(verified: &Verified, format: Format) -> Result<()> {
    let Verified { snapshots, objects, hashes, hashed_revision, last_revision, problems } = verified;
    if format == Format::Json {
        let all = json!({
            "snapshots": snapshots, "objects": objects, "hashes": hashes, "hashedRevision": hashed_revision,
            "lastRevision": last_revision, "problems": problems,
        });
        out::line(&all.to_string())?;
    } else {
        let compared = match hashes {
            0 => "No hash of the cluster could be compared; the objects match their checksums.".to_owned(),
            _ => format!(
                "The data matches the cluster's hash at {}, last at {hashed_revision}.",
                count(*hashes, "revision")
            ),
        };
        let (rebuilt, objects) = (count(*snapshots, "snapshot"), count(*objects, "object"));
        let summary =
            format!("Rebuilt {rebuilt} with the changes up to revision {last_revision} ({objects}).\n{compared}\n");
        out::write((if *snapshots > 0 { summary } else { String::new() } + &lines(problems)).as_bytes())?;
    }
    match problems.len() {
        0 => Ok(()),
        found => Err(Failure::new(Exit::Error, format!("the archive has {}", count(found as u64, "problem")))),
    }
}

fn restored(
    Restored { point, parent, keys, leases, bump_revision, .. }: &Restored,
    output: &Path,
    format: Format,
) -> Result<()> {
    let (cluster, timeline) = point.origin.clone().unwrap_or_default();
    let token = parent.new_token();
    if format == Format::Json {
        let all = json!({
            "output": output.display().to_string(), "revision": point.revision, "time": point.time.map(Time::rfc_3339),
            "keys": keys, "leases": leases, "cluster": format!("{cluster:x}"), "timeline": timeline,
            "bumpRevision": bump_revision, "token": token, "warnings": point.warnings,
        });
        return out::line(&all.to_string());
    }
    point.warnings.iter().for_each(|warning| out::warning(warning));
    let (state, keys, leases) = (describe(point), count(*keys, "key"), count(*leases, "lease"));
    out::line(&format!("Restored revision {state} of the cluster {cluster:x}, with {keys} and {leases}."))?;
    out::line(&format!("With the token {token}, the archive knows where the new cluster comes from."))?;
    out::line(&super::salvage::next_step(output, Some(*bump_revision)))
}
