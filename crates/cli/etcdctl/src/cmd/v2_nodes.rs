//! Finds the changes that clients of API version 2 would not see as intended.
//!
//! A missing directory only causes a warning. `revert` and `load` write no key that the user has not named.

use std::collections::BTreeSet;

use bytes::Bytes;
use changes::{Change, is_directory};
use cmdline::fail::Result;
use proto::etcdserverpb::{RangeRequest, RangeResponse};
use quorate_client::{Client, Code};
use syntax::shell_operand;
use v2keys::Path;

use crate::print::keys::name;

/// The warnings for changes in the order of their keys.
pub async fn warnings(client: &Client, changes: &[Change]) -> Result<Vec<String>> {
    let position = |key: &Bytes| changes.binary_search_by(|change| change.key().cmp(key));
    let (mut warnings, mut parents) = (Vec::new(), BTreeSet::new());
    for change in changes {
        let Some(path) = Path::of_key(change.key()) else { continue };
        if change.before.is_none() {
            parents.extend(path.parent().filter(|parent| !parent.is_root() && position(parent.key()).is_err()));
        }
        if change.before.as_ref().is_some_and(is_directory) && !change.after.as_ref().is_some_and(is_directory) {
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
        match found.map(|found| found.kvs.first().map(is_directory)) {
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
