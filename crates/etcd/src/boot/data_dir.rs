//! Opens and locks the data directory.

use super::errors::unusable;
use super::wal_dir;
use crate::config::Config;
use disk::{DirectoryLock, OsDisk};

/// Opens the data directory, and creates it if it is missing.
pub fn open(config: &Config) -> Result<OsDisk, String> {
    let disk = OsDisk::new(&config.data_dir).map_err(|error| unusable(config, &error))?;
    let disk = wal_dir::place(config, disk);
    Ok(if config.unsafe_no_fsync { disk.without_sync() } else { disk })
}

/// Locks the data directory against other processes.
pub fn lock(config: &Config) -> Result<DirectoryLock, String> {
    OsDisk::lock(&config.data_dir).map_err(|error| unusable(config, &error))
}
