//! The steps before and after the load of a check: validating the options and cleaning up.

use std::time::Duration;

use cmdline::fail::{Exit, Failure, Result};
use cmdline::flag::Flag;
use cmdline::out;
use proto::etcdserverpb::{CompactionRequest, DeleteRangeRequest, RangeRequest};
use quorate_client::Client;
use quorate_client::range::prefix_end;

pub const AUTO_COMPACT: Flag =
    Flag::switch("auto-compact", "Compact storage with last revision after test is finished.");
pub const AUTO_DEFRAG: Flag = Flag::switch("auto-defrag", "Defragment storage after test is finished.");

/// The timeout of each cleanup request.
pub const CLEANUP_TIMEOUT: Duration = Duration::from_secs(30);

/// Selects one of four workloads, ordered from small to large, by name.
pub fn load_of<T: Copy>(name: &str, loads: [T; 4]) -> Result<T> {
    match name {
        "s" | "small" => Ok(loads[0]),
        "m" | "medium" => Ok(loads[1]),
        "l" | "large" => Ok(loads[2]),
        "xl" | "xLarge" => Ok(loads[3]),
        other => Err(Failure::new(Exit::BadFeature, format!("unknown load option {other}"))),
    }
}

/// Refuses a prefix that has keys, because the cleanup would delete them. `quote` encloses the suggested command in the
/// error.
pub async fn must_be_empty(client: &Client, prefix: &str, quote: &str) -> Result<()> {
    let request = RangeRequest {
        key: prefix.to_owned().into(),
        range_end: prefix_end(prefix.as_bytes()),
        limit: 1,
        ..RangeRequest::default()
    };
    if client.range(request).await?.kvs.is_empty() {
        return Ok(());
    }
    let quoted = syntax::go::quote(prefix.as_bytes());
    let text = format!("prefix {quoted} has keys. Delete with {quote}etcdctl del --prefix {prefix}{quote} first");
    Err(Failure::new(Exit::InvalidInput, text))
}

/// Deletes the keys of the check. Returns the revision of the deletion.
pub async fn delete(client: &Client, prefix: &str) -> quorate_client::Result<i64> {
    let all = DeleteRangeRequest {
        key: prefix.to_owned().into(),
        range_end: prefix_end(prefix.as_bytes()),
        ..DeleteRangeRequest::default()
    };
    Ok(client.delete(all).await?.header.map_or(0, |header| header.revision))
}

/// Deletes the history up to a revision.
pub async fn compact(client: &Client, revision: i64) -> Result<()> {
    out::line(&format!("Compacting with revision {revision}"))?;
    let client = client.clone().with_timeout(Some(CLEANUP_TIMEOUT));
    client.compact(CompactionRequest { revision, physical: true }).await?;
    out::line(&format!("Compacted with revision {revision}"))
}

/// Defragments each endpoint.
pub async fn defragment(client: &Client) -> Result<()> {
    for endpoint in client.endpoints() {
        let quoted = syntax::go::quote(endpoint.as_bytes());
        out::line(&format!("Defragmenting {quoted}"))?;
        client.at(endpoint)?.with_timeout(Some(CLEANUP_TIMEOUT)).defragment().await?;
        out::line(&format!("Defragmented {quoted}"))?;
    }
    Ok(())
}
