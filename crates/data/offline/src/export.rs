//! Turns the data directory of a stopped member into one that etcd starts on (`member::migration::export`).

use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use disk::{OsDisk, is_same_directory};
use member::boot::dirs;
use member::migration::export::{self, Staged};
use member::migration::{self, DATABASE, Found, Progress, WAL};
use store::HashKv;
use store::keys::KeyRange;

use crate::guard::check_guard;
use crate::identity::Identity;
use crate::location::{LockTimeout, incomplete_etcd, open_for_etcd, wait_for_lock};
use crate::ownership::AsOwner;
use crate::{Error, advice, bitnami, links, stray};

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
    /// Damage in the data directory that did not affect the result.
    pub damage: Option<String>,
    /// A description of the loss, if its files may lack entries that the member has acknowledged.
    pub loss: Option<String>,
}

/// The result of an export.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Exported {
    /// The directory already was etcd's.
    Before,
    /// Quorate's files are now in these directories. There are several if they are on several file systems.
    Now(Vec<PathBuf>),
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
    let disk = open_for_etcd(dir, wal_dir)?.with_mirror(crate::MIRROR);
    let mut locks = vec![wait_for_lock(dir, lock_timeout, || disk.lock_directory(""))?];
    let found = migration::find(&disk)?;
    check(dir, wal_dir, found)?;
    check_guard(dir)?;
    if found == Found::Member {
        return Ok(Exported::Before);
    }
    for part in links::linked(dir) {
        links::check_link(dir, part)?;
        locks.push(wait_for_lock(&dir.join(part), lock_timeout, || OsDisk::lock(dir.join(part)))?);
    }
    let _owner = AsOwner::of_member(dir, &links::PARTS, wal_dir);
    if found == Found::Nothing {
        let staged = export::stage(&disk, report).map_err(|fault| Error::of_member(dir, fault))?;
        verified(&summary(&staged)?);
        bitnami::update_records(dir, staged.identity.member_id)?;
        drop(staged);
        export::commit(&disk)?;
    }
    let parts = [dirs::LOG, dirs::STORE].map(|part| dir.join(part).canonicalize().ok());
    let archive = finish(dir, &disk)?;
    if let Some(wal_dir) = wal_dir {
        // etcd warns about unknown names there. This fails if the archive is inside.
        let _ = std::fs::remove_dir(wal_dir.join("log"));
    }
    let elsewhere = parts.into_iter().flatten().filter_map(|part| Some(part.join(archive.file_name()?)));
    Ok(Exported::Now([archive.clone()].into_iter().chain(elsewhere.filter(|path| path.is_dir())).collect()))
}

/// Completes a committed export, also if the guard has stray files. Returns the archive.
fn finish(dir: &Path, disk: &OsDisk) -> Result<PathBuf, Error> {
    match export::finish(disk) {
        Err(member::Fault::File { path, source })
            if path == DATABASE && source.kind() == ErrorKind::DirectoryNotEmpty =>
        {
            let guard = dir.join(DATABASE);
            let aside = stray::move_aside(&guard).map_err(Error::file("rename", &guard))?;
            let archive = dir.join(export::finish(disk)?);
            // If this fails, etcd only warns about the unknown name.
            let _ = std::fs::rename(aside, archive.join("guard"));
            Ok(archive)
        }
        archive => Ok(dir.join(archive?)),
    }
}

fn check(dir: &Path, wal_dir: Option<&Path>, found: Found) -> Result<(), Error> {
    let (shown, log) = (dir.display(), dir.join(dirs::LOG));
    let device = |path: &Path| std::fs::metadata(path).ok().map(|found| found.dev());
    let is_elsewhere = log.is_symlink() || log.is_dir() && device(&log) != device(&dir.join("member"));
    let is_default = |wal_dir: &Path| {
        wal_dir.ends_with("wal")
            && wal_dir.parent().is_some_and(|parent| is_same_directory(parent, &dir.join("member")))
    };
    let wrong_wal_dir = || {
        let target = log.canonicalize().map_err(Error::file("stat", &log))?;
        let usual = match target.parent() {
            Some(wal_dir) if log.is_symlink() && target.ends_with("log") => {
                format!("give --wal-dir {}", wal_dir.display())
            }
            _ if is_elsewhere => "give the --wal-dir that the member has".to_owned(),
            _ => return Ok(format!("the write-ahead log of {shown} is inside it: omit --wal-dir")),
        };
        Ok::<_, Error>(format!(
            "the write-ahead log of {shown} is in {}: {usual}, here and to etcd. If etcd will have no such flag, give \
             --wal-dir {}",
            target.display(),
            dir.join(WAL).display()
        ))
    };
    let refusal = match (found, wal_dir) {
        (Found::Member | Found::Exporting, _) => return Ok(()),
        (Found::Importing, _) => {
            format!("{shown} holds an import that was interrupted: start Quorate on it once, stop it, and export then")
        }
        (Found::Mixed, _) => format!("{shown} {}", advice::mixed(dir, wal_dir)),
        (Found::Incomplete { present, missing }, _) => {
            format!("{shown} {}", incomplete_etcd(present, missing, wal_dir))
        }
        (Found::Nothing, _) if !dir.join(dirs::STORE).is_dir() => format!("{shown} holds no member: check --data-dir"),
        // With its database and without its log, etcd would start a new cluster.
        (Found::Nothing, None) if is_elsewhere => wrong_wal_dir()?,
        (Found::Nothing, Some(wal_dir)) if !is_same_directory(&wal_dir.join("log"), &log) && !is_default(wal_dir) => {
            wrong_wal_dir()?
        }
        (Found::Nothing, _) => return Ok(()),
    };
    Err(Error::Refused(refusal))
}

fn summary(Staged { identity, view, tail, damage, loss, .. }: &Staged) -> Result<Summary, Error> {
    let (first, end) = v2keys::Path::root().descendants();
    Ok(Summary {
        identity: (*identity).into(),
        cluster_version: view.roster().cluster_version().map(str::to_owned),
        applied: view.applied().0,
        tail: *tail,
        damage: damage.clone(),
        loss: loss.clone(),
        hash: view.hash_kv(0).map_err(|error| Error::Refused(error.to_string()))?,
        v2_nodes: view.count(KeyRange::from_wire(&first, &end)),
    })
}
