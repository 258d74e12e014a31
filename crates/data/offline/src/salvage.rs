//! Writes a backup from damaged data directories (`member::salvage`).
//!
//! ```text
//!   FILE.salvaging/snapshot ──complete and durable──▶ FILE
//! ```
//!
//! That directory also has the temporary stores. A failed salvage removes it; that of a killed one is removed by the next
//! salvage to the same file.

use std::fs;
use std::io::{ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use aws_lc_rs::digest::{Context, SHA256};
use disk::{DirectoryLock, Disk, OsDisk};
use member::boot::dirs;
use member::ids::Index;
use member::migration::{DATABASE, EXPORTED_DATABASE, IMPORT_BEGUN};
use member::salvage::{Loss, Source};
use store::View;
use store::keys::KeyRange;
use store::snapshot::{self, WriteError};

use crate::file::Backup;
use crate::location::{Location, LockTimeout, lock};
use crate::{Error, histories, stray};

/// The extension of the temporary directory.
const SCRATCH: &str = "salvaging";
/// The output in that directory.
const STAGED: &str = "snapshot";
/// The margin of `--bump-revision` for revisions that have left no trace. It covers a day of 10,000 writes per second.
pub const BUMP_MARGIN: u64 = 1_000_000_000;

/// The result of [`salvage`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Salvaged {
    /// False if there are losses and they were not allowed.
    pub is_written: bool,
    /// The main revision that was reached.
    pub revision: i64,
    /// The last entry that was applied.
    pub applied: u64,
    /// The number of keys at that revision.
    pub keys: usize,
    /// What may be missing.
    pub losses: Vec<Loss>,
    /// Whether the directories include a member of every majority. If not, others may have later writes.
    pub has_quorum: bool,
    /// The `--bump-revision` for the restore, if clients may have seen another state.
    pub bump_revision: Option<u64>,
    /// The directories with [dropped](crate::dropped()) entries, which belong to no log and are left out.
    pub with_dropped: Vec<String>,
}

/// Combines data directories, or folders of files that a repair has set aside, into the new backup `output`. Changes none
/// of them.
///
/// # Errors
/// If `output` exists, or a directory is in use, has no data of Quorate, or contradicts another one.
pub fn salvage(dirs: &[PathBuf], output: &Path, allows_loss: bool, timeout: LockTimeout) -> Result<Salvaged, Error> {
    check_free(output)?;
    let parent = output.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let parent = parent.canonicalize().map_err(Error::file("stat", parent))?;
    let mut locks = Vec::new();
    let sources: Vec<_> = dirs.iter().map(|dir| open(dir, &mut locks, timeout)).collect::<Result<_, _>>()?;
    if let Some(dir) = dirs.iter().find(|dir| dir.canonicalize().is_ok_and(|dir| parent.starts_with(dir))) {
        let (output, dir) = (output.display(), dir.display());
        return Err(Error::Refused(format!("{output} is inside {dir}, which must not change: give another --output")));
    }
    histories::check_one_history(&sources)?;
    let scratch = Scratch::create(output.with_added_extension(SCRATCH), timeout)?;
    let disk = OsDisk::new(&scratch.path).map_err(Error::file("open", &scratch.path))?.without_sync();
    let member::salvage::Salvaged { store, losses, has_quorum, revision_max } =
        member::salvage::salvage(&sources, &disk)?;
    let view = store.view();
    let (mut revision, applied, keys) = (view.revision(), view.applied(), view.count(KeyRange::From(b"\0")));
    if applied == Index(0) && keys == 0 {
        return Err(Error::Refused("no intact data was found: add other directories, or restore a backup".to_owned()));
    }
    let is_written = losses.is_empty() || allows_loss;
    if is_written {
        let staged = scratch.path.join(STAGED);
        // An image has the revision of its last row, which may be lost.
        revision = snapshot::position(&write(&view, &staged)?)?.revision;
        // A link never replaces a file. Some file systems have no links.
        if fs::hard_link(&staged, output).is_err() {
            check_free(output)?;
            fs::rename(&staged, output).map_err(Error::file("rename", &staged))?;
        }
        fs::File::open(&parent).and_then(|dir| dir.sync_all()).map_err(Error::file("fsync", &parent))?;
    }
    let bump_revision = (!losses.is_empty() || !has_quorum).then(|| revision_max.abs_diff(revision) + BUMP_MARGIN);
    let has_dropped = |source: &&Source| matches!(member::log::dropped::pattern(&*source.disk), Ok(Some(_)));
    let with_dropped = sources.iter().filter(has_dropped).map(|source| source.name.clone()).collect();
    Ok(Salvaged { is_written, revision, applied: applied.0, keys, losses, has_quorum, bump_revision, with_dropped })
}

fn check_free(output: &Path) -> Result<(), Error> {
    let shown = output.display();
    match output.symlink_metadata() {
        Ok(_) => Err(Error::Refused(format!("{shown} already exists: move it away, or give another --output"))),
        Err(_) if output.file_name().is_none() || output.to_string_lossy().ends_with('/') => {
            Err(Error::Refused(format!("--output \"{shown}\" is not the name of a file")))
        }
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(Error::file("stat", output)(error)),
    }
}

/// Opens and locks a data directory, its directory `member` under any name, or a folder of damaged files.
fn open(dir: &Path, locks: &mut Vec<(PathBuf, DirectoryLock)>, timeout: LockTimeout) -> Result<Source, Error> {
    let name = dir.display().to_string();
    let mut root = dir.canonicalize().map_err(Error::file("stat", dir))?;
    if root.is_dir() {
        root.read_dir().map_err(Error::file("open", dir))?;
    }
    if root.ends_with("member") && !root.join("member").exists() {
        root.pop();
    }
    let has_etcd_files = [DATABASE, IMPORT_BEGUN, EXPORTED_DATABASE].iter().any(|file| root.join(file).is_file());
    if has_etcd_files && matches!(Location::of(&root), Location::Image(_)) {
        return Err(Error::Refused(format!(
            "{name} is a data directory of etcd, whose records have no checksums: omit it, or give it to `etcdutl \
             snapshot restore`"
        )));
    }
    let member = if root.join("member").exists() { root.join("member") } else { root.clone() };
    let parts = ["log", "store"].map(|part| member.join(part));
    let is_absent = |error: std::io::Error| matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory);
    if parts.iter().all(|part| part.symlink_metadata().is_err_and(is_absent)) {
        return Err(Error::Refused(format!(
            "{name} is not a data directory: it has neither {} nor {}. Omit it, or give the directory that contains \
             `member`",
            dirs::LOG,
            dirs::STORE
        )));
    }
    // A copy of a data directory shares the targets of its links with the original.
    for path in [&root].into_iter().chain([&member].into_iter().chain(&parts).filter(|path| path.is_symlink())) {
        let path = path.canonicalize().map_err(|_| {
            let link = path.display();
            Error::Refused(format!("the target of the link {link} cannot be opened: restore it, or remove the link"))
        })?;
        if !locks.iter().any(|(locked, _)| *locked == path) {
            locks.push((path.clone(), lock(&path, timeout)?));
        }
    }
    let is_set_aside =
        member.file_stem().is_some_and(|stem| stem == "damaged" || stem == member::migration::export::ARCHIVE);
    let mut disk = OsDisk::new(&root).map_err(Error::file("open", dir))?.with_directory("member", member.clone());
    if let Some(folder) = member.file_name()
        && is_set_aside
    {
        // The files of a log on another file system are set aside inside its own directory.
        for (dir, part) in [(dirs::LOG, "log"), (dirs::STORE, "store")] {
            let beside = member.with_file_name(part).join(folder);
            if beside.is_dir() && stray::entries(&member.join(part)).next().is_none() {
                disk = disk.with_directory(dir, beside);
            }
        }
    }
    Ok(Source { name, disk: disk.shared(), is_set_aside })
}

/// Writes an image and its hash, durably. It has password hashes, so only its owner may read it.
fn write(view: &View, path: &Path) -> Result<Backup, Error> {
    let created = fs::OpenOptions::new().read(true).write(true).create_new(true).mode(0o600).open(path);
    let (mut file, mut hash) = (created.map_err(Error::file("open", path))?, Context::new(&SHA256));
    let written = view.image()?.write(&mut |bytes| {
        hash.update(bytes);
        file.write_all(bytes)
    });
    written.map_err(|error| match error {
        WriteError::Sink(source) => Error::file("write", path)(source),
        WriteError::Fault(fault) => fault.into(),
    })?;
    file.write_all(hash.finish().as_ref()).and_then(|()| file.sync_all()).map_err(Error::file("write", path))?;
    Backup::new(file, path)
}

/// The temporary directory. Dropping it removes it.
struct Scratch {
    path: PathBuf,
    _lock: DirectoryLock,
}

impl Scratch {
    fn create(path: PathBuf, timeout: LockTimeout) -> Result<Scratch, Error> {
        let refused = |why| Error::Refused(format!("{} {why}: give another --output", path.display()));
        let is_ours = |left: PathBuf| left.ends_with(STAGED) || left.file_stem().is_some_and(|stem| stem == "merged");
        if path.is_symlink() || !stray::entries(&path).all(is_ours) {
            return Err(refused("is needed for temporary files, but has other data"));
        }
        let _lock = match lock(&path, timeout) {
            Err(Error::InUse(_)) => return Err(refused("is in use by another salvage")),
            locked => locked?,
        };
        for left in stray::entries(&path) {
            let removed = if left.is_dir() { fs::remove_dir_all(&left) } else { fs::remove_file(&left) };
            removed.map_err(Error::file("remove", &left))?;
        }
        Ok(Scratch { path, _lock })
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // If this fails, the next salvage cleans up.
        let _ = fs::remove_dir_all(&self.path);
    }
}
