//! `defrag`: each of the endpoints, one after the other.

use std::time::Instant;

use clap::ArgMatches;

use super::deprecated::{PATIENCE_OF_ETCDCTL, advertise};
use super::endpoint::{CLUSTER, endpoints};
use crate::fail::{Exit, Failure, Result, troubles};
use crate::flag::Flag;
use crate::global::Session;
use crate::go;
use crate::log;
use crate::out;
use crate::utl;
use crate::verb::Verb;

/// Only etcdctl 3.5 has it. Scripts for maintenance may use it.
const DATA_DIR: Flag =
    Flag::text("data-dir", "", "[deprecated] Defragments a data directory not in use by etcd, and no endpoints");

/// The command.
pub const VERB: Verb =
    Verb::new("defrag", "Defragments the storage of the etcd members with given endpoints").flags(&[CLUSTER, DATA_DIR]);

/// Runs it. A member may serve nothing meanwhile, so the next one begins when it has ended.
pub async fn run(matches: &ArgMatches) -> Result<()> {
    let dir = DATA_DIR.value(matches);
    if !dir.is_empty() {
        advertise("defrag");
        return utl::defrag::defragment(&dir, PATIENCE_OF_ETCDCTL);
    }
    let session = Session::open(matches).await?;
    let mut has_failed = false;
    for endpoint in endpoints(&session, matches).await? {
        let begun = Instant::now();
        let done = async { session.timed().at(&endpoint)?.defragment().await }.await;
        let took = go::Duration::from(begun.elapsed());
        match done {
            Ok(_) => out::line(&format!("Finished defragmenting etcd member[{endpoint}]. took {took}"))?,
            Err(error) => {
                log::troubles(troubles(&error));
                out::complain(format_args!("Failed to defragment etcd member[{endpoint}]. took {took}. ({error})"));
                has_failed = true;
            }
        }
    }
    if has_failed { Err(Failure::silent(Exit::Error)) } else { Ok(()) }
}
