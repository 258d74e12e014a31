//! `defrag`: defragments the given endpoints.

use std::time::Instant;

use clap::ArgMatches;
use cmdline::fail::{Exit, Failure, Result, troubles};
use cmdline::flag::Flag;
use cmdline::progress::Progress;
use cmdline::spec::CommandSpec;
use cmdline::{log, out};
use syntax::go;

use super::deprecated::{LOCK_TIMEOUT, print_deprecation};
use super::endpoint::{CLUSTER, USE_ENDPOINTS, endpoints, open};

/// A flag of etcdctl 3.5, kept for maintenance scripts.
const DATA_DIR: Flag =
    Flag::text("data-dir", "", "[deprecated] Defragments a data directory not in use by etcd, and no endpoints");

/// The command.
pub const COMMAND: CommandSpec =
    CommandSpec::new("defrag", "Defragments the storage of the etcd members with given endpoints")
        .flags(&[CLUSTER, DATA_DIR])
        .reading(0, USE_ENDPOINTS);

/// Defragments one member at a time, because a member may not serve requests meanwhile.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let dir = DATA_DIR.value(matches);
    if !dir.is_empty() {
        print_deprecation("defrag");
        return etcdutl::defragment(&dir, LOCK_TIMEOUT);
    }
    let session = open(matches, &[]).await?;
    let mut has_failed = false;
    for endpoint in endpoints(&session, matches).await? {
        let started = Instant::now();
        let _progress = Progress::new(format!("defragmenting {endpoint}"));
        let done = async { session.timed().at(&endpoint)?.defragment().await }.await;
        let took = go::Duration::from(started.elapsed());
        match done {
            Ok(_) => out::line(&format!("Finished defragmenting etcd member[{endpoint}]. took {took}"))?,
            Err(error) => {
                log::troubles(troubles(&error));
                out::error_line(format_args!("Failed to defragment etcd member[{endpoint}]. took {took}. ({error})"));
                has_failed = true;
            }
        }
    }
    if has_failed { Err(Failure::silent(Exit::Error)) } else { Ok(()) }
}
