//! Finds the changes that clients of API version 2 would not see as intended.
//!
//! It only warns. A revert writes no key that the command line does not name.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use client::{Client, Code};
use inspect::words::count;
use proto::etcdserverpb::{RangeRequest, RangeResponse};
use proto::mvccpb::KeyValue;
use v2keys::{Path, Record};

use crate::fail::Result;
use crate::print::keys::{Change, argument, name};

/// The warnings for changes in the order of their keys.
pub async fn warnings(client: &Client, changes: &[Change]) -> Result<Vec<String>> {
    let position = |key: &Bytes| changes.binary_search_by(|change| change.key().cmp(key));
    let (mut warnings, mut parents, mut expired) = (Vec::new(), BTreeSet::new(), Vec::new());
    for change in changes {
        let Some(path) = Path::of_key(change.key()) else { continue };
        if change.before.is_none() {
            parents.extend(path.parent().filter(|parent| !parent.is_root() && position(parent.key()).is_err()));
        }
        if change.after.as_ref().is_some_and(has_expired) {
            expired.push(name(path.text()));
        }
        if change.before.as_ref().is_some_and(is_dir) && !change.after.as_ref().is_some_and(is_dir) {
            let (key, range_end) = path.descendants();
            let [first, end] = [&key, &range_end].map(|key| position(key).unwrap_or_else(|next| next));
            let deleted = changes[first..end].iter().filter(|change| change.after.is_none()).count();
            let below = read(client, RangeRequest { key, range_end, count_only: true, ..Default::default() }).await?;
            if below.is_none_or(|below| below.count > deleted as i64) {
                let path = name(path.text());
                warnings
                    .push(format!("this removes the v2 directory {path}; the nodes in it stay, and are not listed"));
            }
        }
    }
    for parent in parents {
        let found = read(client, RangeRequest { key: parent.key().clone(), ..Default::default() }).await?;
        let (state, remedy) = match found.as_ref().map(|found| found.kvs.first()) {
            Some(Some(kv)) if is_dir(kv) => continue,
            Some(Some(_)) => ("has been replaced by a key", "Remove that key, and run"),
            Some(None) => ("does not exist", "Run"),
            None => ("cannot be read by this user", "If it is missing, run"),
        };
        warnings.push(format!(
            "the v2 directory {} {state}. Without it, the reverted nodes are not listed. {remedy} \
             `ETCDCTL_API=2 etcdctl mkdir {}`",
            name(parent.text()),
            argument(parent.text()),
        ));
    }
    warnings.extend(expired.first().map(|first| {
        let nodes = count(expired.len() as u64, "v2 node");
        format!(
            "the old TTL of {nodes} has ended, such as {first}. Such a node expires at once, with all nodes below it"
        )
    }));
    Ok(warnings)
}

/// `None` if the user may not read the range.
async fn read(client: &Client, request: RangeRequest) -> Result<Option<RangeResponse>> {
    match client.range(request).await {
        Err(error) if error.code() == Some(Code::PermissionDenied) => Ok(None),
        response => Ok(Some(response?)),
    }
}

fn is_dir(kv: &KeyValue) -> bool {
    Record::decode(&kv.value).is_some_and(|record| record.is_dir)
}

fn has_expired(kv: &KeyValue) -> bool {
    let expires = Record::decode(&kv.value).and_then(|record| record.expires);
    expires.is_some_and(|expires| UNIX_EPOCH + Duration::from_nanos(expires) <= SystemTime::now())
}
