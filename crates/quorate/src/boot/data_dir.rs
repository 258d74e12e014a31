//! Opens and locks the data directory.

use super::errors::unusable;
use super::wal_dir;
use crate::StartError;
use config::Config;
use disk::{DirectoryLock, Disk, OsDisk};
use member::boot::dirs;
use offline::{links, stray};
use std::io::{self, ErrorKind};

/// Opens the data directory, and creates it if it is missing.
pub fn open(config: &Config) -> Result<OsDisk, StartError> {
    let disk = OsDisk::new(&config.data_dir).map_err(|error| unusable(config, error))?;
    let disk = wal_dir::place(config, disk).with_mirror(offline::MIRROR);
    Ok(if config.unsafe_no_fsync { disk.without_sync() } else { disk })
}

/// Locks the data directory against other processes.
pub fn lock(config: &Config) -> Result<DirectoryLock, StartError> {
    OsDisk::lock(&config.data_dir).map_err(|error| lock_error(config, "", error))
}

/// Locks the directory of `disk`, and its parts that are elsewhere, because a copy links to the same ones.
pub fn lock_parts(config: &Config, disk: &OsDisk) -> Result<Vec<DirectoryLock>, StartError> {
    let mut locks = vec![disk.lock_directory("").map_err(|error| lock_error(config, "", error))?];
    for part in outside(config) {
        locks.push(disk.lock_directory(part).map_err(|error| lock_error(config, part, error))?);
    }
    Ok(locks)
}

/// Like [`lock_parts`], and links to the log in `--wal-dir` if there is no link yet.
pub fn lock_all(config: &Config, disk: &OsDisk) -> Result<Vec<DirectoryLock>, StartError> {
    let locks = lock_parts(config, disk)?;
    // An existing link is replaced only when the log in `--wal-dir` has been found to match the data.
    if !config.data_dir.join(dirs::LOG).is_symlink() {
        link_log(config, disk)?;
    }
    Ok(locks)
}

/// The error for a `part` of the data directory that cannot be locked.
fn lock_error(config: &Config, part: &str, error: io::Error) -> StartError {
    let is_held = error.kind() == ErrorKind::ResourceBusy;
    let error = if part == dirs::LOG { wal_dir::unusable(config, error) } else { unusable(config, error) };
    match error {
        StartError::Directory { path, message, .. } if is_held => StartError::Locked { path, message },
        other => other,
    }
}

fn link_log(config: &Config, disk: &OsDisk) -> Result<(), StartError> {
    if config.wal_dir.is_none() {
        return Ok(());
    }
    let inside = config.data_dir.join(dirs::LOG);
    match disk.link_directory(dirs::LOG) {
        Err(error) if error.kind() == ErrorKind::DirectoryNotEmpty && stray::entries(&inside).next().is_none() => {
            stray::move_aside(&inside).and_then(|_| disk.link_directory(dirs::LOG))
        }
        linked => linked,
    }
    .map_err(|error| unusable(config, error))
}

/// Holds the parts of an opened data directory, and records it as the owner of those that are elsewhere.
pub fn claim(config: &Config, disk: &OsDisk) -> Result<(), StartError> {
    link_log(config, disk)?;
    links::PARTS.iter().try_for_each(|part| disk.hold(part)).map_err(|error| unusable(config, error))?;
    // Errors of the next steps are only logged, because a member must be able to start on a full disk.
    for dir in dirs::EXPECTED {
        if let Err(error) = OsDisk::new(&config.data_dir).and_then(|without_wal_dir| without_wal_dir.create_dir(dir)) {
            tracing::warn!(%error, "cannot create {dir}");
        }
    }
    for part in outside(config) {
        if let Err(error) = links::record_owner(disk, part, &config.data_dir) {
            tracing::warn!(%error, "cannot record the owner of {part}; a copy of the data directory may not be refused");
        }
    }
    Ok(())
}

/// The parts that are not inside the data directory.
fn outside(config: &Config) -> Vec<&'static str> {
    let mut parts = links::linked(&config.data_dir);
    if config.wal_dir.is_some() && !parts.contains(&dirs::LOG) {
        parts.push(dirs::LOG);
    }
    parts
}
