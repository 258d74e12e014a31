//! `snapshot save`: downloads a member's snapshot to a file.
//!
//! The download goes to a `.part` file, which is renamed once it is complete, verified and synced. It is removed on any
//! failure.

mod freshness;
mod part;
mod source;

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::time::{Duration, Instant};

use clap::ArgMatches;
use cmdline::cancellation::Cancellation;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::progress::Progress;
use cmdline::spec::{CommandSpec, arguments};
use cmdline::{log, out};
use proto::status::CODE_NAMES;
use syntax::go;
use syntax::go::size::si;

use self::freshness::{Doubt, Kind};
use self::part::Part;
use super::checksum::{Checksum, Mismatch};
use crate::global::Session;

const ALLOW_STALE: Flag = Flag::switch("allow-stale", "Succeed even if the snapshot may lack acknowledged writes");

/// The command.
pub const COMMAND: CommandSpec = CommandSpec {
    long: "\
Stores an etcd node backend snapshot to a given file

The file appears under its name when it is complete and matches its checksum. An existing file is replaced.
If the member has restarted without a quorum, or another has later writes, the file is saved, but the command fails.

Examples:
  # Save the data of the member at the default endpoint
  etcdctl snapshot save /backup/etcd-snapshot.db

  # Save the data of another member, in a file named by date and time
  etcdctl --endpoints=10.0.0.2:2379 snapshot save /backup/etcd-$(date +%Y%m%d-%H%M%S).db
",
    ..CommandSpec::new("save <filename>", "Stores an etcd node backend snapshot to a given file").flags(&[ALLOW_STALE])
};

/// Runs the command. There is no timeout by default.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let arguments = arguments(matches);
    let [path] = arguments.as_slice() else {
        return Err(Failure::arguments("snapshot save expects one argument <filename>"));
    };
    let shown = String::from_utf8_lossy(path).into_owned();
    if path == b"-" {
        return Err(Failure::arguments("a snapshot cannot be written to standard output: give the name of a file"));
    }
    let session = Session::open(matches).await.map_err(|failure| match failure.exit {
        Exit::BadConnection => failure.exiting(Exit::Interrupted),
        _ => failure,
    })?;
    let session = source::choose(session).await?;
    let endpoint = &session.client.endpoints()[0];
    let mut cancellation = Cancellation::new(None)?;
    let mut part = Part::create(OsString::from_vec(path.clone()).into()).await?;
    log::line("info", "created temporary db file", &[("path", &part.shown())]);

    let checked = cancellation.or(check(&session, ALLOW_STALE.is_on(matches))).await;
    let (doubt, is_accepted) = checked.map_err(|cancelled| cancelled.failure(""))?;

    cancellation.set_timeout(session.given_timeout(matches));
    let version = download(&session, endpoint, &mut part, &mut cancellation).await?;
    let kept = doubt.as_ref().map(|doubt| part.keep_better_target(doubt.kind == Kind::LearnerOfEtcd));
    let kept = kept.transpose()?.flatten().map(|path| path.display().to_string());
    if let Some(path) = &kept {
        log::line("warn", "the existing file may have later changes, and is kept", &[("path", path)]);
    }
    part.finish()?;
    log::line("info", "saved", &[("path", &shown)]);

    if let Some(Doubt { cause, .. }) = doubt {
        // After a lost quorum or beside another history, this file can be the only copy.
        let text = format!(
            "the snapshot may be stale: {endpoint} {cause}. Keep it, because it may have writes that no other member \
             has. If there is a healthy voter, save its snapshot under another name"
        );
        if !is_accepted {
            let earlier = kept.map(|path| format!(", and the earlier file is now {path}")).unwrap_or_default();
            let text = format!("{text}. It is saved at {shown}{earlier}. To accept it, give --allow-stale");
            return Err(Failure::new(Exit::Error, text));
        }
        log::line("warn", &text, &[]);
    }

    out::line(&format!("Snapshot saved at {shown}"))?;
    match version.as_str() {
        "" => Ok(()),
        version => out::line(&format!("Server version {version}")),
    }
}

/// Returns why the member may lack writes, and whether the command succeeds.
async fn check(session: &Session, allows_stale: bool) -> (Option<Doubt>, bool) {
    let Err(doubt) = freshness::check(session).await else { return (None, true) };
    let is_accepted = allows_stale || doubt.is_tolerable(session).await;
    (Some(doubt), is_accepted)
}

/// Unlike other commands of etcd's etcdctl, this one prints the code of every refusal.
fn refused(error: quorate_client::Error) -> Failure {
    let kind = error.kind();
    let failure = match error {
        quorate_client::Error::Status(quorate_client::Status { code, message, .. }) => {
            failed(format!("rpc error: code = {} desc = {message}", CODE_NAMES[code as usize]))
        }
        error => failed(error),
    };
    failure.of_kind(kind)
}

/// Downloads into the file. Returns the storage version.
async fn download(
    session: &Session,
    endpoint: &str,
    part: &mut Part,
    cancellation: &mut Cancellation,
) -> Result<String> {
    let started = Instant::now();
    let opened = cancellation.or(session.client.snapshot()).await;
    let opened =
        opened.map_err(|cancelled| Failure { troubles: session.client.troubles(), ..cancelled.failure("") })?;
    let mut snapshot = opened.map_err(refused)?;
    log::line("info", "opened snapshot stream; downloading", &[]);
    log::line("info", "fetching snapshot", &[("endpoint", endpoint)]);

    let mut version = String::new();
    let mut checksum = Checksum::default();
    let line = Progress::new("waiting for the snapshot");
    let copied = async {
        while let Some(chunk) = snapshot.recv().await.map_err(|error| not_written(&error).of_kind(error.kind()))? {
            part.write(&chunk.blob).await.map_err(not_written)?;
            checksum.update(&chunk.blob);
            line.set(progress_line(checksum.size(), chunk.remaining_bytes, started.elapsed()));
            version = chunk.version;
        }
        Ok::<(), Failure>(())
    };
    let copied = cancellation.or(copied).await;
    drop(line);
    copied.map_err(|cancelled| cancelled.failure("could not write snapshot: "))??;
    log::line("info", "completed snapshot read; closing", &[]);

    let size = checksum.size();
    checksum.check().map_err(|mismatch| failed(explain(&mismatch)))?;
    cancellation.or(part.sync()).await.map_err(|cancelled| cancelled.failure("could not fsync snapshot: "))??;
    let took = go::Duration::from(started.elapsed()).to_string();
    let fields = [("endpoint", endpoint), ("size", &si(size)), ("took", &took), ("etcd-version", &version)];
    log::line("info", "fetched snapshot", &fields);
    Ok(version)
}

fn explain(mismatch: &Mismatch) -> String {
    match mismatch {
        Mismatch::Absent(size) => format!("sha256 checksum not found [bytes: {size}]"),
        Mismatch::Different { expected, found } => format!(
            "the snapshot was corrupted in transit and was not saved: its sha256 checksum is {expected}, but its data hashes to \
             {found}; try again, or use another endpoint"
        ),
    }
}

fn failed(why: impl std::fmt::Display) -> Failure {
    Failure::new(Exit::Interrupted, why)
}

fn not_written(why: impl std::fmt::Display) -> Failure {
    failed(format!("could not write snapshot: {why}"))
}

/// The line for the bytes received and remaining.
fn progress_line(done: u64, remaining: u64, elapsed: Duration) -> String {
    let rate = done as f64 / elapsed.as_secs_f64().max(f64::EPSILON);
    let left = Duration::from_secs((remaining as f64 / rate.max(1.0)).ceil() as u64);
    format!("{} saved, {}/s, {} left, about {}", si(done), si(rate as u64), si(remaining), go::Duration::from(left))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_line_format() {
        let text_of = |done, remaining, seconds| progress_line(done, remaining, Duration::from_secs(seconds));
        assert_eq!(text_of(300_000_000, 6_500_000_000, 3), "300 MB saved, 100 MB/s, 6.5 GB left, about 1m5s");
        assert_eq!(text_of(300_000_000, 0, 3), "300 MB saved, 100 MB/s, 0 B left, about 0s");
        assert_eq!(text_of(0, 5, 0), "0 B saved, 0 B/s, 5 B left, about 5s");
    }
}
