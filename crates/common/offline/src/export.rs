//! Turns the data directory of a stopped member into one that etcd starts on (`member::migration::export`).

use std::path::{Path, PathBuf};

use disk::{OsDisk, is_same_directory};
use member::boot::dirs;
use member::log::Identity;
use member::migration::export::{self, Staged};
use member::migration::{self, DATABASE, Found, Progress, WAL};
use store::HashKv;
use store::keys::KeyRange;

use crate::location::{LockTimeout, open_for_etcd, wait_for_lock};
use crate::ownership::Ownership;
use crate::{Error, links};

/// What etcd gets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// The member and its cluster.
    pub identity: Identity,
    /// The version of etcd that can start on the directory, as `X.Y.0`. `None` if the cluster has none yet.
    pub cluster_version: Option<String>,
    /// The last entry in the database.
    pub applied: u64,
    /// The number of log entries after it.
    pub tail: usize,
    /// The hash of the history.
    pub hash: HashKv,
    /// The number of nodes of API version 2.
    pub v2_nodes: usize,
}

/// The result of an export.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Exported {
    /// The directory already was etcd's.
    Before,
    /// Quorate's files are now in this directory.
    Now(PathBuf),
}

/// Exports a data directory, or continues an interrupted export. `wal_dir` is the `--wal-dir` that etcd will get.
/// `verified` is called before etcd's files become the valid ones.
///
/// # Errors
/// If the directory is in use, is damaged, or holds no member. The export can be repeated.
pub fn export(
    dir: &Path,
    wal_dir: Option<&Path>,
    lock_timeout: LockTimeout,
    report: &dyn Fn(Progress),
    verified: impl FnOnce(&Summary),
) -> Result<Exported, Error> {
    let disk = open_for_etcd(dir, wal_dir)?;
    let mut locks = vec![wait_for_lock(dir, lock_timeout, || disk.lock_directory(""))?];
    let found = migration::find(&disk)?;
    check(dir, wal_dir, found)?;
    if found == Found::Member {
        return Ok(Exported::Before);
    }
    for part in links::linked(dir) {
        links::check_link(dir, part).map_err(Error::Refused)?;
        locks.push(wait_for_lock(&dir.join(part), lock_timeout, || OsDisk::lock(dir.join(part)))?);
    }
    let roots = [dir.join("member")].into_iter().chain(wal_dir.map(Path::to_owned)).collect();
    let ownership = Ownership::record(&dir.join("member"), roots)?;
    if found == Found::Nothing {
        let staged = export::stage(&disk, report);
        ownership.restore()?;
        verified(&summary(&staged?)?);
        export::commit(&disk)?;
    }
    let archive = export::finish(&disk);
    ownership.restore()?;
    Ok(Exported::Now(dir.join(archive?)))
}

fn check(dir: &Path, wal_dir: Option<&Path>, found: Found) -> Result<(), Error> {
    let (shown, log) = (dir.display(), dir.join(dirs::LOG));
    let refusal = match (found, wal_dir) {
        (Found::Member | Found::Exporting, _) => return Ok(()),
        (Found::Importing, _) => {
            format!("{shown} holds an import that was interrupted: start Quorate on it once, stop it, and export then")
        }
        (Found::Mixed(WAL), Some(wal_dir)) => {
            format!(
                "--wal-dir {} already has the log of an etcd member: give this member's own --wal-dir",
                wal_dir.display()
            )
        }
        (Found::Mixed(foreign), _) => format!(
            "{shown} holds the data of a Quorate member and also that of an etcd member ({foreign}): if what that etcd \
             wrote is not needed, move {WAL} and {DATABASE} away"
        ),
        (Found::Incomplete { present, missing }, _) => {
            format!(
                "{shown} holds the data of an etcd member ({present}), but no {missing}: check --data-dir and --wal-dir"
            )
        }
        (Found::Nothing, _) if !dir.join(dirs::STORE).is_dir() => format!("{shown} holds no member: check --data-dir"),
        // With its database and without its log, etcd would start a new cluster.
        (Found::Nothing, None) if links::linked(dir).contains(&dirs::LOG) => {
            let target = log.canonicalize().map_err(Error::file("stat", &log))?;
            format!(
                "the write-ahead log of {shown} is in {}: give the --wal-dir that etcd will be started with, such as {}. If \
                 etcd will have no such flag, give --wal-dir {}",
                target.display(),
                target.parent().unwrap_or(&target).display(),
                dir.join(WAL).display()
            )
        }
        (Found::Nothing, Some(wal_dir))
            if wal_dir.join("log").exists() && !is_same_directory(&wal_dir.join("log"), &log) =>
        {
            format!(
                "--wal-dir {} has a write-ahead log that {shown} does not link to: give this member's own --wal-dir. If both \
             directories were copied or moved, start Quorate on them once",
                wal_dir.display()
            )
        }
        (Found::Nothing, _) => return Ok(()),
    };
    Err(Error::Refused(refusal))
}

fn summary(Staged { identity, view, tail, .. }: &Staged<OsDisk>) -> Result<Summary, Error> {
    let (first, end) = v2keys::Path::root().descendants();
    Ok(Summary {
        identity: *identity,
        cluster_version: view.roster().cluster_version().map(str::to_owned),
        applied: view.applied(),
        tail: *tail,
        hash: view.hash_kv(0).map_err(|error| Error::Refused(error.to_string()))?,
        v2_nodes: view.count(KeyRange::from_wire(&first, &end)),
    })
}
