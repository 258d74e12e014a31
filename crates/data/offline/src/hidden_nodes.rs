//! Finds the hidden nodes of API version 2 in the data directory of an etcd member. Changes nothing.

use std::path::Path;

use member::migration::{self, HiddenNodes, WAL};

use crate::location::{Location, open_for_etcd};
use crate::{Error, has_etcd_log};

/// Reads the files without a lock, because etcd is running. `wal_dir` is etcd's `--wal-dir`.
///
/// # Errors
/// If the directory holds no etcd member, or its files cannot be read.
pub fn hidden_v2_nodes(dir: &Path, wal_dir: Option<&Path>) -> Result<HiddenNodes, Error> {
    let disk = open_for_etcd(dir, wal_dir)?;

    let log = wal_dir.map_or_else(|| dir.join(WAL), Path::to_owned);
    if !has_etcd_log(&log) {
        let remedy = match Location::of(dir) {
            Location::Member(_) => "a Quorate member keeps hidden nodes as keys, which `etcdctl make-mirror` copies",
            _ if dir.join("member").is_dir() => "if that etcd has --wal-dir, give it as --from-wal-dir",
            _ => "give the directory that contains `member`",
        };
        return Err(Error::Refused(format!("{} has no log of etcd: {remedy}", log.display())));
    }
    Ok(migration::hidden_v2_nodes(&disk)?)
}
