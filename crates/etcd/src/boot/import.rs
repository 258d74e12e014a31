//! Imports a data directory that etcd has written. The member keeps its identity (`member::boot::import`).

use super::data_dir;
use super::errors::{unreadable, unusable};
use config::Config;
use disk::OsDisk;
use member::boot::import::{self, ARCHIVE, DATABASE, Found};
use member::log::Identity;
use std::fs::{File, TryLockError};
use std::time::Instant;

/// Refuses etcd data that cannot be imported. Writes nothing.
pub fn check(config: &Config) -> Result<(), String> {
    let data_dir = config.data_dir.display();
    match find(config)?.1 {
        Found::Nothing | Found::Member => Ok(()),
        Found::Mixed(foreign) => Err(format!(
            "--data-dir {data_dir} holds the data of this member (member/log, member/store) and also that of an etcd member \
             ({foreign}), as if etcd had been started on it: nothing is lost; if what that etcd wrote is not needed, move \
             member/wal and member/snap/db away and start again"
        )),
        Found::Incomplete { present, missing } => Err(format!(
            "--data-dir {data_dir} holds the data of an etcd member ({present}), but no {missing}: nothing was changed. If that \
             etcd was started with --wal-dir, give the same flag here"
        )),
    }
}

/// The identity of the etcd member to import, if there is one.
pub fn identity(config: &Config) -> Result<Option<Identity>, String> {
    match find(config)? {
        (Some(disk), Found::Member) => import::identity(&disk).map(Some).map_err(|fault| unreadable(config, &fault)),
        _ => Ok(None),
    }
}

/// Imports the etcd member's data, if there is any.
pub fn import(config: &Config, disk: &OsDisk, settings: store::Settings) -> Result<(), String> {
    if import::find(disk).map_err(|fault| unreadable(config, &fault))? != Found::Member {
        return Ok(());
    }
    let _lock = lock_database(config)?;
    tracing::info!(data_dir = %config.data_dir.display(), "taking over the data of an etcd member");
    let started = Instant::now();
    let imported = import::import(disk, settings).map_err(|fault| unreadable(config, &fault))?;
    if let Some((file, offset)) = imported.as_ref().and_then(|imported| imported.torn.as_ref()) {
        tracing::warn!(file, offset, "the end of etcd's write-ahead log was torn by a crash and has been skipped");
    }
    let aside = config.data_dir.join(ARCHIVE);
    tracing::warn!(
        took = ?started.elapsed(),
        applied_index = imported.as_ref().map(|imported| imported.applied),
        last_index = imported.as_ref().map(|imported| imported.last),
        old_files = %aside.display(),
        "took over the data of an etcd member; its old files are kept aside: remove them when you have a new backup, and never start \
         etcd on them again, because this member continues under the same identity"
    );
    Ok(())
}

/// Looks for etcd data. Also returns the disk if the `member` directory exists.
fn find(config: &Config) -> Result<(Option<OsDisk>, Found), String> {
    if !config.data_dir.join("member").is_dir() {
        return Ok((None, Found::Nothing));
    }
    let disk = data_dir::open(config)?;
    let found = import::find(&disk).map_err(|fault| unreadable(config, &fault))?;
    Ok((Some(disk), found))
}

/// Takes etcd's database lock, which fails while an etcd is running. The lock survives renaming the file.
fn lock_database(config: &Config) -> Result<Option<File>, String> {
    let path = config.data_dir.join(DATABASE);
    let file = match File::open(&path) {
        // An interrupted import has already moved the file.
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        opened => opened.map_err(|error| unusable(config, &error))?,
    };
    match file.try_lock() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => Err(format!(
            "--data-dir {} is in use by a running etcd ({DATABASE}): stop it first",
            config.data_dir.display()
        )),
        Err(TryLockError::Error(error)) => Err(unusable(config, &error)),
    }
}
