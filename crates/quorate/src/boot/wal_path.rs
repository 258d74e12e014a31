//! Where the write-ahead log is.

use config::Config;
use member::boot::dirs;
use std::path::PathBuf;

/// The absolute path of `--wal-dir`.
pub fn dir(config: &Config) -> Option<PathBuf> {
    let dir = config.wal_dir.as_ref()?;
    Some(std::path::absolute(dir).unwrap_or_else(|_| dir.clone()))
}

/// The path of the log, which may not exist yet.
pub fn log(config: &Config) -> PathBuf {
    dir(config).map_or_else(|| config.data_dir.join(dirs::LOG), |dir| dir.join("log"))
}
