//! Checks that keys can be read as they were at a revision of the command line.

use bytes::Bytes;
use client::range::range_of;
use client::{COMPACTED, Client, FUTURE_REVISION};
use proto::etcdserverpb::RangeRequest;

use crate::fail::{Exit, Failure, Result};
use crate::flag::Flag;
use crate::print::keys::argument;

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
            format!("has been compacted. The oldest usable one is --{} {usable}; backups may have others", flag.name)
        }
        Err(error) => return Err(error.into()),
    };
    Err(Failure::new(Exit::Error, format!("revision {revision} {problem}. {history} lists the revisions")))
}

/// The command that lists the revisions of a key or a prefix, for a message.
pub fn history_command(key: &[u8], is_prefix: bool) -> String {
    let command = crate::advice::command(if is_prefix { "etcdctl history --prefix" } else { "etcdctl history" });
    format!("`{command} {}`", argument(key))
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
