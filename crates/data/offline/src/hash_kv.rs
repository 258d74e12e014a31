//! HashKV of a stopped member.

use std::path::Path;

use store::{HashKv, ReadError, snapshot};

use crate::copy::{self, TornEnd};
use crate::location::{Location, LockTimeout, open_image, read_member};
use crate::{Error, foreign};

/// The hash of the history up to a main revision (0: the latest), as the HashKV RPC returns it.
///
/// # Errors
/// If the revision is compacted or in the future, or the data is corrupt.
pub fn hash_kv(path: &Path, revision: i64, lock_timeout: LockTimeout) -> Result<HashKv, Error> {
    let hashed = match Location::of(path) {
        Location::Member(dir) => read_member(&dir, lock_timeout)?.store.view().hash_kv(revision),
        Location::Copy(path) => copy::open(&path, TornEnd::Refused)?.view().hash_kv(revision),
        Location::Image(file) => snapshot::hash_kv(&open_image(&file, lock_timeout)?, revision),
    };
    hashed.map_err(|error| match error {
        ReadError::Fault(fault) => foreign::explain(path, fault.into()),
        ReadError::Refusal(refusal) => {
            let text = refusal.to_string();
            // Only gRPC errors have this prefix.
            Error::Refused(text.strip_prefix("etcdserver: ").unwrap_or(&text).to_owned())
        }
    })
}
