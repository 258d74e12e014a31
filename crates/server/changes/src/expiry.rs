//! Keeps leases and TTLs that have ended out of the changes that put earlier values back.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use proto::etcdserverpb::LeaseTimeToLiveRequest;
use proto::mvccpb::KeyValue;
use quorate_client::Client;
use v2keys::{Path, Record};

use crate::change::Change;
use crate::error::Result;

/// Returns the number of keys whose lease has ended. A single key keeps its current lease. One below a prefix is
/// skipped, because it would otherwise never expire.
pub async fn drop_ended_leases(client: &Client, changes: &mut Vec<Change>, is_prefix: bool) -> Result<u64> {
    let mut has_ended = BTreeMap::from([(0, false)]);
    for id in changes.iter().filter_map(|change| Some(change.after.as_ref()?.lease)).collect::<BTreeSet<_>>() {
        if id != 0 {
            let lease = client.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: false }).await?;
            has_ended.insert(id, lease.ttl < 0);
        }
    }

    let mut keys = 0;
    changes.retain_mut(|change| {
        let Some(old) = change.after.as_mut().filter(|old| has_ended[&old.lease]) else { return true };
        old.lease = change.before.as_ref().map_or(0, |current| current.lease);
        if change.before.as_ref().is_some_and(|current| current.value == old.value) {
            return false;
        }
        keys += 1;
        !is_prefix
    });
    Ok(keys)
}

/// Keeps ended TTLs out of changes in the order of their keys, and returns the number of affected nodes. Such a TTL
/// would delete the node at once, with all nodes below it.
///
/// A single node keeps its current TTL. One below a prefix is skipped, as is the content of a directory that thus stays
/// missing.
pub fn drop_ended_ttls(changes: &mut Vec<Change>, is_prefix: bool) -> u64 {
    let mut nodes = 0;
    let mut missing = BTreeSet::new();
    changes.retain_mut(|change| {
        let (Some(path), Some(old)) = (Path::of_key(change.key()), &mut change.after) else { return true };
        let ended = Record::decode(&old.value).filter(has_expired);
        if ended.is_none() && !path.parent().is_some_and(|parent| missing.contains(&parent)) {
            return true;
        }
        nodes += 1;
        let current = change.before.as_ref();
        if !is_prefix && let Some(record) = ended {
            let expires = current.and_then(|kv| Record::decode(&kv.value)?.expires);
            old.value = Record { expires, ..record }.encode();
            return current.is_none_or(|kv| (&kv.value, kv.lease) != (&old.value, old.lease));
        }
        if !current.is_some_and(is_directory) {
            missing.insert(path);
        }
        false
    });
    nodes
}

/// Whether the key holds a directory of API version 2.
pub fn is_directory(kv: &KeyValue) -> bool {
    Record::decode(&kv.value).is_some_and(|record| record.is_dir)
}

fn has_expired(record: &Record) -> bool {
    record.expires.is_some_and(|expires| UNIX_EPOCH + Duration::from_nanos(expires) <= SystemTime::now())
}
