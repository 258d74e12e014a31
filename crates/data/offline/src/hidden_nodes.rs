//! Finds the hidden nodes of API version 2 in the data directory of an etcd member. Changes nothing.

use std::path::Path;

use member::migration::{self, HiddenNodes, WAL};

use crate::location::open_for_etcd;
use crate::{Error, has_etcd_log};

/// Reads the files without a lock, because etcd is running. `wal_dir` is etcd's `--wal-dir`.
///
/// # Errors
/// If the directory holds no etcd member, or its files cannot be read.
pub fn hidden_v2_nodes(dir: &Path, wal_dir: Option<&Path>) -> Result<HiddenNodes, Error> {
    let disk = open_for_etcd(dir, wal_dir)?;

    let log = wal_dir.map_or_else(|| dir.join(WAL), Path::to_owned);
    log.read_dir().map_err(Error::file("open", &log))?;
    if !has_etcd_log(&log) {
        return Err(Error::Refused(format!("{} has no log of etcd", log.display())));
    }
    Ok(migration::hidden_v2_nodes(&disk)?)
}
