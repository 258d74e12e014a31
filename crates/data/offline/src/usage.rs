//! The sizes by prefix of a backup or a stopped member.

use std::collections::BTreeMap;
use std::path::Path;

use inspect::Usage;
use proto::etcdserverpb::ResponseHeader;
use proto::quoratepb::{UsageRequest, UsageResponse};
use store::View;
use store::keys::KeyRange;

use crate::copy::{self, TornEnd};
use crate::location::{Location, LockTimeout, read_member};
use crate::status::{Row, each_pair};
use crate::{Error, foreign};

/// Adds up the current keys and their history, in this order, as the RPC `Usage` does. For a backup, the keys below the
/// prefix are held in memory.
///
/// # Errors
/// [`Error::Damaged`] if the data is truncated or corrupt.
pub fn usage(path: &Path, request: UsageRequest, lock_timeout: LockTimeout) -> Result<[UsageResponse; 2], Error> {
    read(path, request, lock_timeout).map_err(|error| foreign::explain(path, error))
}

fn read(path: &Path, request: UsageRequest, lock_timeout: LockTimeout) -> Result<[UsageResponse; 2], Error> {
    let prefix = request.prefix.clone();
    let [mut usage, mut history] = [false, true].map(|history| Usage::new(UsageRequest { history, ..request.clone() }));
    let mut revision = 0;
    let mut add_view = |view: View| {
        view.each_size(KeyRange::From(&prefix), |key, bytes, version| usage.add(key, bytes, version));
        view.each_history_size(KeyRange::From(&prefix), usize::MAX, |key, bytes, old| history.add(key, bytes, old));
        revision = view.revision();
    };
    match Location::of(path) {
        Location::Member(dir) => {
            let view = read_member(&dir, lock_timeout)?.store.view();
            add_view(view);
        }
        Location::Copy(path) => add_view(copy::open(&path, TornEnd::Refused)?.view()),
        Location::Image(file) => {
            let (mut live, mut old) = (BTreeMap::<Vec<u8>, (u64, i64)>::new(), BTreeMap::new());
            each_pair(&file, lock_timeout, |bucket, pair| {
                let (b"key", Some((key, value))) = (bucket, pair) else { return Ok(()) };
                let row = Row::decode(key, value)?;
                revision = row.revision;
                if let Some((key, (bytes, _))) = live.remove_entry(&row.kv.key[..]) {
                    let sums: &mut (u64, i64) = old.entry(key).or_default();
                    *sums = (sums.0 + bytes, sums.1 + 1);
                }
                if !row.is_tombstone && row.kv.key.starts_with(&prefix) {
                    live.insert(row.kv.key.to_vec(), (value.len() as u64, row.kv.version));
                }
                Ok(())
            })?;
            live.into_iter().for_each(|(key, (bytes, version))| usage.add(&key, bytes, version));
            old.into_iter().for_each(|(key, (bytes, versions))| history.add(&key, bytes, versions));
        }
    }
    let header = Some(ResponseHeader { revision, ..ResponseHeader::default() });
    Ok([usage, history].map(|usage| UsageResponse { header, ..usage.finish() }))
}
