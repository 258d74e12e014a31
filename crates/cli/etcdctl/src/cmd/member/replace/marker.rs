//! Progress markers in the cluster. They record that a replacement has begun, and which new member replaces which old
//! one.
//!
//! The member list is not enough. Once the old member is removed or the new one promoted, an interrupted replacement
//! looks the same as a wrong name or URL.
//!
//! A marker is a lease without keys, so reads and watches do not see it, and it expires automatically. Its id is a hash
//! of its content, so the same command finds it from any machine.

use proto::etcdserverpb::{LeaseGrantRequest, LeaseTimeToLiveRequest, Member};
use quorate_client::{Client, Error};
use sha2::{Digest, Sha256};
use syntax::go::number::parse_uint;

use super::plan::normalize_all;

/// How long a replacement can be resumed, in seconds.
const TTL: i64 = 30 * 24 * 60 * 60;
/// The error of lease requests during a CORRUPT alarm.
const CORRUPT: &str = "etcdserver: corrupt cluster";

/// Whether the replacement of this member has begun. `old` is its id or name.
pub async fn has_begun(client: &Client, old: &str, urls: &[String]) -> quorate_client::Result<bool> {
    exists(client, begun(old, urls)).await
}

/// Marks the replacement as begun, under both the id and the name of the old member. Returns false if an alarm prevents
/// it.
pub async fn write_begun(client: &Client, old: &Member, urls: &[String]) -> quorate_client::Result<bool> {
    Ok(grant(client, begun(&format!("{:x}", old.id), urls)).await? && grant(client, begun(&old.name, urls)).await?)
}

/// Whether `new` was added to replace `old`. Member ids are never reused.
pub async fn is_pair(client: &Client, old: u64, new: u64) -> quorate_client::Result<bool> {
    exists(client, pair(old, new)).await
}

/// Records that `new` replaces `old`. Returns false if an alarm prevents it.
pub async fn write_pair(client: &Client, old: u64, new: u64) -> quorate_client::Result<bool> {
    grant(client, pair(old, new)).await
}

async fn exists(client: &Client, id: i64) -> quorate_client::Result<bool> {
    match client.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: false }).await {
        Err(error) if error.has_message(CORRUPT) => Ok(false),
        answer => Ok(answer?.ttl > 0),
    }
}

async fn grant(client: &Client, id: i64) -> quorate_client::Result<bool> {
    match client.lease_grant(LeaseGrantRequest { id, ttl: TTL }).await {
        Err(error) if error.has_message("etcdserver: lease already exists") => Ok(true),
        Err(error) if is_alarm(&error) => Ok(false),
        answer => answer.map(|_| true),
    }
}

/// Whether an alarm refused the lease. Replacing a member must still work, because it may be the remedy for the alarm.
/// An interrupted replacement then cannot be resumed, and the error explains how to complete it.
fn is_alarm(error: &Error) -> bool {
    error.has_message("etcdserver: mvcc: database space exceeded") || error.has_message(CORRUPT)
}

fn begun(old: &str, urls: &[String]) -> i64 {
    // An id may be typed in several ways.
    let old = parse_uint(old.as_bytes(), 16).map_or_else(|_| old.to_owned(), |id| format!("{id:x}"));
    lease_id(&format!("etcdctl member replace {old} {}", normalize_all(urls).join(",")))
}

fn pair(old: u64, new: u64) -> i64 {
    lease_id(&format!("etcdctl member replace {old:x} by {new:x}"))
}

fn lease_id(text: &str) -> i64 {
    let hash = Sha256::digest(text);
    let first = hash.first_chunk().expect("a hash has 32 bytes");
    // Leases have positive ids.
    i64::from_be_bytes(*first) & i64::MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_replacement_has_the_same_marker() {
        let id = |old: &str, urls: &[&str]| begun(old, &urls.iter().map(|url| (*url).to_owned()).collect::<Vec<_>>());
        let first = id("ab", &["http://a:1", "http://b:1"]);
        assert!(first > 0);
        assert_eq!(id("0AB", &["http://B:1", "http://a:1"]), first);
        assert_ne!(id("ac", &["http://a:1", "http://b:1"]), first);
        assert_ne!(id("ab", &["http://a:1"]), first);
        assert_ne!(id("m1", &["http://a:1"]), id("M1", &["http://a:1"]), "names are case-sensitive");
    }
}
