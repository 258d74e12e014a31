//! Checks at the start that the files which a running member creates later can be written.
//!
//! Recovery reads every segment and opens the newest ones for writing, so existing files need no check here.

use super::errors::unusable;
use super::tuning::STORE_SEGMENT_BYTES;
use crate::StartError;
use config::Config;
use disk::{Disk, OpenMode, OsDisk};
use member::boot::dirs;
use member::limits::LOG_SEGMENT_BYTES;
use member::migration;
use rustix::process::{Resource, getrlimit};
use std::io;

/// The file that is created and removed to test a directory.
const PROBE: &str = "write-test.tmp";

/// Refuses a limit on the file size that every full segment exceeds, and warns of any other limit.
pub fn check_file_size_limit(config: &Config) -> Result<(), StartError> {
    let Some(limit) = getrlimit(Resource::Fsize).current else { return Ok(()) };
    let advice = "remove the limit (LimitFSIZE=infinity in the systemd unit, ulimit -f unlimited in a shell)";
    // A segment ends with the write that exceeds its size.
    let needed = LOG_SEGMENT_BYTES.max(STORE_SEGMENT_BYTES).saturating_add(config.max_request_bytes as u64);
    if limit < needed {
        return Err(StartError::Limit(format!(
            "the limit on the size of files (RLIMIT_FSIZE) is {limit} bytes, but files in --data-dir grow to {needed} \
             bytes and more: {advice}"
        )));
    }
    tracing::warn!(
        "limit-bytes" = limit,
        advice,
        "the size of files is limited (RLIMIT_FSIZE): a larger snapshot cannot be received, and a larger segment stops \
         this member"
    );
    Ok(())
}

/// Refuses existing data if the next segment could not be created. Warns if a snapshot could not be stored.
pub fn check_directories(config: &Config, disk: &OsDisk, is_first_start: bool) -> Result<(), StartError> {
    let member = disk::parent(dirs::LOG);
    let check = || {
        // A missing directory is reported by recovery.
        for dir in [dirs::LOG, dirs::STORE].into_iter().chain(is_first_start.then_some(member)) {
            if disk.exists(dir)? {
                probe(disk, dir)?;
            }
        }
        remove_unfinished_segments(disk)
    };
    check().map_err(|error| unusable(config, error))?;
    let snapshots = if disk.exists(dirs::SNAPSHOTS).unwrap_or(true) { dirs::SNAPSHOTS } else { member };
    if let Err(error) = probe(disk, snapshots) {
        let error = unusable(config, error).to_string();
        tracing::warn!(error, "snapshots cannot be stored: this member cannot catch up if it falls far behind");
    }
    Ok(())
}

/// Refuses an import that could not move etcd's files.
pub fn check_before_import(config: &Config, disk: &OsDisk) -> Result<(), StartError> {
    let check = |dir: &str| if disk.exists(dir)? { probe(disk, dir) } else { Ok(()) };
    let moved = [disk::parent(dirs::LOG), dirs::SNAPSHOTS, migration::WAL, migration::OLD_WAL];
    moved.into_iter().try_for_each(check).map_err(|error| unusable(config, error))
}

/// Creates and removes a file in `dir`. A full disk passes, because a running member waits for space.
fn probe(disk: &OsDisk, dir: &str) -> io::Result<()> {
    let path = format!("{dir}/{PROBE}");
    disk.remove_if_exists(&path)?;
    match disk.open(&path, OpenMode::Create) {
        Err(error) if disk::is_full(&error) => Ok(()),
        created => created.and_then(|_| disk.remove(&path)),
    }
}

/// Removes the temporary files of the write-ahead log. A directory with such a name fails now, and not when the log
/// needs the name. Store removes its own at recovery.
fn remove_unfinished_segments(disk: &OsDisk) -> io::Result<()> {
    let names = if disk.exists(dirs::LOG)? { disk.list(dirs::LOG)? } else { Vec::new() };
    let mut unfinished = names.iter().filter(|name| name.ends_with(".wal.new"));
    unfinished.try_for_each(|name| disk.remove(&format!("{}/{name}", dirs::LOG)))
}
