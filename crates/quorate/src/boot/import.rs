//! Imports a data directory that etcd has written (`member::migration`), and keeps etcd from starting on it afterwards.

use super::errors::{refused, unimportable, unusable};
use super::learners::refuse_many_learners;
use super::{data_dir, strict_import, writable};
use crate::{StartError, notify};
use config::Config;
use disk::OsDisk;
use member::log::Identity;
use member::migration::{self, DATABASE, Found, Progress, Rules, Source, export, guard, import};
use offline::advice;
use std::cell::Cell;
use std::fs::{File, TryLockError};
use std::time::{Duration, Instant};

/// The interval between reports of progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);
/// How long systemd is asked to wait after each report. The last one also covers opening the imported data.
const START_EXTENSION: Duration = Duration::from_secs(300);

/// Refuses etcd files that cannot be imported. Writes nothing.
pub fn check(config: &Config) -> Result<(), StartError> {
    let data_dir = config.data_dir.display();
    let Some(disk) = open(config)? else { return Ok(()) };
    offline::check_guard(&config.data_dir)
        .map_err(|error| refused(config, format!("data directory {data_dir}: {error}")))?;
    match migration::find(&disk).map_err(|fault| unimportable(config, fault))? {
        Found::Nothing | Found::Member | Found::Importing => Ok(()),
        Found::Exporting => Err(refused(
            config,
            format!(
                "--data-dir {data_dir} holds an export that was interrupted: run `{}`. Afterwards etcd or Quorate can start \
                 on it",
                advice::export(&config.data_dir, config.wal_dir.as_deref())
            ),
        )),
        Found::Mixed => Err(StartError::Import(format!(
            "--data-dir {data_dir} {}",
            advice::mixed(&config.data_dir, config.wal_dir.as_deref())
        ))),
        Found::Incomplete { present, missing } => Err(StartError::Import(format!(
            "--data-dir {data_dir} {}",
            offline::incomplete_etcd(present, missing, config.wal_dir.as_deref())
        ))),
    }
}

/// The identity of the etcd member to import, if there is one. Refuses a member that could not start after its import.
/// Writes nothing.
pub fn identity(config: &Config) -> Result<Option<Identity>, StartError> {
    let Some(disk) = open(config)? else { return Ok(None) };
    // Another process may be importing these files.
    let _lock = data_dir::lock(config)?;
    Ok(inspect(config, &disk)?.map(|pending| pending.identity))
}

/// The etcd member in the directory, if its import has not begun. Writes nothing.
pub fn due(config: &Config) -> Result<Option<Source>, StartError> {
    let Some(disk) = open(config)? else { return Ok(None) };
    if migration::find(&disk).map_err(|fault| unimportable(config, fault))? != Found::Member {
        return Ok(None);
    }

    let _lock = data_dir::lock(config)?;
    Ok(inspect(config, &disk)?.and_then(|pending| pending.source))
}

/// Imports the etcd member's data, if there is any. Leaves the guard in every data directory.
pub fn import(config: &Config, disk: &OsDisk, settings: store::Settings) -> Result<(), StartError> {
    let Some(Pending { source, _lock, .. }) = inspect(config, disk)? else {
        // A member must be able to start on a full disk.
        if let Err(error) = guard::place(disk) {
            tracing::warn!(%error, "cannot create the directory {DATABASE}; never start etcd on this data directory");
        }
        if let Err(error) = export::discard(disk) {
            tracing::warn!(%error, "cannot remove the files of an interrupted export");
        }
        return Ok(());
    };
    writable::check_before_import(config, disk)?;
    tracing::info!(data_dir = %config.data_dir.display(), "taking over the data of an etcd member");
    let started = Instant::now();
    if let Some(source) = &source {
        log_findings(source);
        import::convert(disk, source, settings, &reporter()).map_err(|fault| unimportable(config, fault))?;
    }
    let archive = import::finish(disk).map_err(|fault| unimportable(config, fault))?;
    tracing::warn!(
        took = ?started.elapsed(),
        applied_index = source.as_ref().map(|source| source.applied.0),
        last_index = source.as_ref().map(|source| source.last().0),
        old_files = %config.data_dir.join(archive).display(),
        "took over the data of an etcd member; its old files are kept aside: remove them when you have a new backup, \
         and never start etcd on them again, because this member continues under the same identity. To return to etcd, \
         stop this member and run `{}`",
        advice::export(&config.data_dir, config.wal_dir.as_deref())
    );
    Ok(())
}

/// An import that has passed all checks.
struct Pending {
    identity: Identity,
    /// `None` if an earlier import has only left files to archive.
    source: Option<Source>,
    _lock: Option<File>,
}

fn inspect(config: &Config, disk: &OsDisk) -> Result<Option<Pending>, StartError> {
    let refusal = |fault| unimportable(config, fault);
    if !matches!(migration::find(disk).map_err(refusal)?, Found::Member | Found::Importing) {
        return Ok(None);
    }
    let _lock = lock_database(config)?;
    if let Some(identity) = import::converted(disk).map_err(refusal)? {
        return Ok(Some(Pending { identity, source: None, _lock }));
    }
    notify::extend_start(START_EXTENSION, "reading etcd's log");
    let source = Source::read(disk, config.max_learners).map_err(refusal)?;
    let rules = Rules { discards_v2_keys: config.discard_v2_keys, forces_new_cluster: config.force_new_cluster };
    strict_import::check_members(config, &source.roster)?;
    source.check(rules).and_then(|()| source.check_v2_copy(disk)).map_err(refusal)?;
    if !config.force_new_cluster {
        refuse_many_learners(config, source.roster.members())?;
    }
    Ok(Some(Pending { identity: source.identity, source: Some(source), _lock }))
}

fn log_findings(source: &Source) {
    if let Some((file, offset)) = &source.torn {
        tracing::warn!(file, offset, "the end of etcd's write-ahead log was torn by a crash and has been skipped");
    }
    if source.has_stale_members {
        tracing::warn!("the member list in etcd's database is stale; using the one in its v2 store, as etcd 3.5 does");
    }
    if source.v2_keys > 0 {
        tracing::warn!(keys = source.v2_keys, "discarding etcd's keys of API version 2 (--discard-v2-keys)");
    }
}

/// Logs the progress, and keeps systemd from ending the start.
fn reporter() -> impl Fn(Progress) {
    let next = Cell::new(Instant::now());
    move |Progress { step, done_bytes, total_bytes }| {
        if Instant::now() >= next.get() {
            next.set(Instant::now() + PROGRESS_INTERVAL);
            tracing::info!(step, done_bytes, total_bytes, "importing etcd's database");
            let percent = done_bytes * 100 / total_bytes.max(1);
            notify::extend_start(START_EXTENSION, &format!("{step} etcd's database: {percent}%"));
        }
    }
}

/// Opens the data directory if it has a `member` directory.
fn open(config: &Config) -> Result<Option<OsDisk>, StartError> {
    config.data_dir.join("member").is_dir().then(|| data_dir::open(config)).transpose()
}

/// Takes etcd's database lock, which fails while an etcd is running. The lock survives renaming the file.
fn lock_database(config: &Config) -> Result<Option<File>, StartError> {
    let path = config.data_dir.join(DATABASE);
    let file = match File::open(&path) {
        // An interrupted import has already moved the file.
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        opened => opened.map_err(|error| unusable(config, error))?,
    };
    match file.try_lock() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => Err(StartError::Locked {
            path: config.data_dir.clone(),
            message: format!(
                "--data-dir {} is in use by a running etcd ({DATABASE}): stop it first",
                config.data_dir.display()
            ),
        }),
        Err(TryLockError::Error(error)) => Err(unusable(config, error)),
    }
}
