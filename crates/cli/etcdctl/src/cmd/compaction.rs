//! `compaction`: discards history.

use clap::ArgMatches;
use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::out;
use cmdline::progress::Progress;
use cmdline::spec::{CommandSpec, arguments};
use proto::etcdserverpb::CompactionRequest;
use syntax::go::number::parse_int;

use crate::global::Session;

const PHYSICAL: Flag = Flag::switch("physical", "'true' to wait for compaction to physically remove all old revisions");

/// The command.
pub const COMMAND: CommandSpec =
    CommandSpec::new("compaction [options] <revision>", "Compacts the event history in etcd").flags(&[PHYSICAL]);

/// Runs the command.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let arguments = arguments(matches);
    let [revision] = arguments.as_slice() else {
        return Err(Failure::arguments("compaction command needs 1 argument"));
    };
    let bad = |error| Failure::new(Exit::Error, error);
    let revision = parse_int(revision, 10).map_err(bad)?;
    let session = Session::open(matches).await?;
    let request = CompactionRequest { revision, physical: PHYSICAL.is_on(matches) };
    let _progress = Progress::new("compacting");
    session.timed().compact(request).await?;
    out::line(&format!("compacted revision {revision}"))
}
