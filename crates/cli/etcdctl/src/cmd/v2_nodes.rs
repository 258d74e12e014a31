//! Finds the changes that clients of API version 2 would not see as intended.
//!
//! A missing directory only causes a warning. `revert` and `load` write no key that the user has not named.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use cmdline::fail::Result;
use past::Change;
use proto::etcdserverpb::{RangeRequest, RangeResponse};
use proto::mvccpb::KeyValue;
use quorate_client::{Client, Code};
use syntax::shell_operand;
use v2keys::{Path, Record};

use crate::print::keys::name;

/// Keeps ended TTLs out of changes in the order of their keys, and returns the number of affected nodes. Such a TTL
/// would delete the node at once, with all nodes below it.
///
/// A single node keeps its current TTL. One below a prefix is skipped, as is the content of a directory that thus stays
/// missing.
pub fn drop_ended_ttls(changes: &mut Vec<Change>, is_prefix: bool) -> u64 {
    let (mut nodes, mut missing) = (0, BTreeSet::new());
    changes.retain_mut(|change| {
        let (Some(path), Some(old)) = (Path::of_key(change.key()), &mut change.after) else { return true };
        let ended = Record::decode(&old.value).filter(has_expired);
        if ended.is_none() && !path.parent().is_some_and(|parent| missing.contains(&parent)) {
            return true;
        }
        nodes += 1;
        let current = change.before.as_ref();
        if let Some(record) = ended.filter(|_| !is_prefix) {
            let expires = current.and_then(|kv| Record::decode(&kv.value)?.expires);
            old.value = Record { expires, ..record }.encode();
            return current.is_none_or(|kv| (&kv.value, kv.lease) != (&old.value, old.lease));
        }
        if !current.is_some_and(is_dir) {
            missing.insert(path);
        }
        false
    });
    nodes
}

/// The warnings for changes in the order of their keys.
pub async fn warnings(client: &Client, changes: &[Change]) -> Result<Vec<String>> {
    let position = |key: &Bytes| changes.binary_search_by(|change| change.key().cmp(key));
    let (mut warnings, mut parents) = (Vec::new(), BTreeSet::new());
    for change in changes {
        let Some(path) = Path::of_key(change.key()) else { continue };
        if change.before.is_none() {
            parents.extend(path.parent().filter(|parent| !parent.is_root() && position(parent.key()).is_err()));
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
        warnings.extend(missing_directory(client, &parent).await?);
    }
    Ok(warnings)
}

/// The warning for the directory of a written node, unless it exists.
async fn missing_directory(client: &Client, directory: &Path) -> Result<Option<String>> {
    let etcdctl = crate::advice::version_2();
    let (mut state, mut remedy) = ("does not exist", "Run".to_owned());
    for path in std::iter::successors(Some(directory.clone()), Path::parent).filter(|path| !path.is_root()) {
        let found = read(client, RangeRequest { key: path.key().clone(), ..Default::default() }).await?;
        match found.map(|found| found.kvs.first().map(is_dir)) {
            Some(None) => continue,
            Some(Some(false)) => {
                let (file, word) = (name(path.text()), shell_operand(path.text()));
                remedy = format!("{file} is a key. To replace it, run `{etcdctl} rm {word}`, then");
            }
            _ if path != *directory => {}
            Some(Some(true)) => return Ok(None),
            None => (state, remedy) = ("cannot be read by this user", "If it is missing, run".to_owned()),
        }
        break;
    }
    Ok(Some(format!(
        "the v2 directory {} {state}. Without it, the written nodes are not listed. {remedy} \
         `{etcdctl} mkdir {}`",
        name(directory.text()),
        shell_operand(directory.text()),
    )))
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

fn has_expired(record: &Record) -> bool {
    record.expires.is_some_and(|expires| UNIX_EPOCH + Duration::from_nanos(expires) <= SystemTime::now())
}
