//! The sizes by prefix of a backup or a stopped member.

use std::collections::BTreeMap;
use std::path::Path;

use inspect::Usage;
use proto::etcdserverpb::ResponseHeader;
use proto::quoratepb::{UsageRequest, UsageResponse};
use store::keys::KeyRange;

use crate::location::{Location, LockTimeout, read_member};
use crate::status::{Row, each_pair};
use crate::{Error, foreign};

/// Adds up the current keys, as the RPC `Usage` does. For a backup, the keys below the prefix are held in memory.
///
/// # Errors
/// [`Error::Damaged`] if the data is truncated or corrupt.
pub fn usage(path: &Path, request: UsageRequest, lock_timeout: LockTimeout) -> Result<UsageResponse, Error> {
    read(path, request, lock_timeout).map_err(|error| foreign::explain(path, error))
}

fn read(path: &Path, request: UsageRequest, lock_timeout: LockTimeout) -> Result<UsageResponse, Error> {
    let prefix = request.prefix.clone();
    let mut usage = Usage::new(request);
    let mut revision = 0;
    match Location::of(path) {
        Location::Member(dir) => {
            let view = read_member(&dir, lock_timeout)?.store.view();
            view.each_size(KeyRange::From(&prefix), |key, bytes, version| usage.add(key, bytes, version));
            revision = view.revision();
        }
        Location::Image(file) => {
            let mut live = BTreeMap::new();
            each_pair(&file, lock_timeout, |bucket, pair| {
                let (b"key", Some((key, value))) = (bucket, pair) else { return Ok(()) };
                let row = Row::decode(key, value)?;
                revision = row.revision;
                if row.is_tombstone {
                    live.remove(&row.kv.key[..]);
                } else if row.kv.key.starts_with(&prefix) {
                    live.insert(row.kv.key.to_vec(), (value.len() as u64, row.kv.version));
                }
                Ok(())
            })?;
            live.into_iter().for_each(|(key, (bytes, version))| usage.add(&key, bytes, version));
        }
    }
    Ok(UsageResponse { header: Some(ResponseHeader { revision, ..ResponseHeader::default() }), ..usage.finish() })
}
