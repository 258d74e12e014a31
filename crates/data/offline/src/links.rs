//! Parts of a data directory that are symbolic links to other places, such as the log with `--wal-dir`.
//!
//! A copy of the data directory has the same links, and must not write through them. The target of a link therefore has
//! a file `owner` with the path of the data directory that used it last. Another data directory may use the target only
//! if that one no longer links to it. Moving a data directory thus needs no further step.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use std::{fs, io};

use disk::{Disk, OpenMode, OsDisk, is_same_directory};
use member::boot::dirs::{self, OWNER};

use crate::{Error, advice};

/// The remedy for a log that two data directories share.
const OWN_LOG_ADVICE: &str = "Each member needs a --wal-dir of its own; for a copy of a data directory, copy the --wal-dir too and give the new path";
/// The number of directories that are searched for an owner whose place is unknown.
const NEIGHBOURS_MAX: usize = 1000;

/// The directories that a member writes to, each after its parent.
pub const PARTS: [&str; 3] = ["member", dirs::STORE, dirs::LOG];

/// The [`PARTS`] of `data` that are links to existing directories outside it.
pub fn linked(data: &Path) -> Vec<&'static str> {
    let is_outside = |link: &Path| Some(!link.canonicalize().ok()?.starts_with(data.canonicalize().ok()?));
    PARTS
        .into_iter()
        .filter(|part| data.join(part).is_symlink() && is_outside(&data.join(part)) == Some(true))
        .collect()
}

/// Whether a file is the record of an owner or its temporary file, and not data.
pub fn is_record(path: &Path) -> bool {
    path.file_stem() == Some(OsStr::new(OWNER))
}

/// Durably records that the data directory `data` uses the `part` of `disk`.
///
/// # Errors
/// If the file cannot be written.
pub fn record_owner(disk: &OsDisk, part: &str, data: &Path) -> io::Result<()> {
    let data = data.canonicalize()?;
    if recorded(&data.join(part)).as_ref() == Some(&data) {
        return Ok(());
    }
    let (path, new) = (format!("{part}/{OWNER}"), format!("{part}/{OWNER}.new"));
    disk.remove_if_exists(&new)?;
    let file = disk.open(&new, OpenMode::Create)?;
    file.write_at(0, &[data.as_os_str().as_bytes(), b"\n"])?;
    file.sync()?;
    disk.rename(&new, &path)?;
    disk.sync_dir(part)
}

fn recorded(target: &Path) -> Option<PathBuf> {
    let line = fs::read(target.join(OWNER)).ok()?;
    Some(OsStr::from_bytes(line.strip_suffix(b"\n")?).into())
}

/// The data directory other than `data` that uses `target` as its `part`.
fn other_owner(data: &Path, part: &str, target: &Path) -> Option<PathBuf> {
    let uses = |dir: &Path| is_same_directory(&dir.join(part), target);
    let near = match recorded(target) {
        Some(owner) if is_same_directory(&owner, data) => return None,
        Some(owner) if uses(&owner) => return Some(owner),
        // The original may have been renamed since it was copied.
        Some(owner) => owner,
        // Earlier builds record no owner.
        None => resolved(data),
    };
    if !is_unused_copy(data, part) {
        return None;
    }
    let neighbours = fs::read_dir(near.parent()?).ok()?.take(NEIGHBOURS_MAX).flatten();
    neighbours
        .map(|entry| entry.path())
        .find(|dir| dir.join(part).is_symlink() && uses(dir) && !is_unused_copy(dir, part))
}

/// When the directory that contains the link `part` was created. The last change of the link stands in if the file
/// system does not record that.
fn created(data: &Path, part: &str) -> Option<SystemTime> {
    fs::metadata(data.join(disk::parent(part))).and_then(|found| found.created()).ok().or_else(|| {
        let link = fs::symlink_metadata(data.join(part)).ok()?;
        let since_epoch = Duration::new(link.ctime().try_into().ok()?, link.ctime_nsec().try_into().ok()?);
        SystemTime::UNIX_EPOCH.checked_add(since_epoch)
    })
}

fn last_write(dir: &Path) -> Option<SystemTime> {
    let files = crate::stray::entries(dir).filter(|path| !is_record(path));
    files.filter_map(|path| path.symlink_metadata().ok()?.modified().ok()).max()
}

/// Whether `data` is a copy on which no member has run. A member writes to both logs at each start, so an original is
/// older than the last write to either.
fn is_unused_copy(data: &Path, part: &str) -> bool {
    let written = [dirs::STORE, dirs::LOG].into_iter().filter_map(|dir| last_write(&data.join(dir))).min();
    written.zip(created(data, part)).is_some_and(|(written, created)| written < created)
}

/// Whether the link `part` of `data` leads to files that another data directory uses, or has written to since `data` was
/// copied.
pub fn is_foreign(data: &Path, part: &str) -> bool {
    other_owner(data, part, &data.join(part)).is_some()
        || (is_unused_copy(data, part) && last_write(&data.join(part)) > created(data, part))
}

/// Refuses `target` as the `part` of `data` if another data directory uses it.
///
/// # Errors
/// [`Error::Refused`], with the cause and the remedies.
pub fn check_owner(data: &Path, part: &str, target: &Path) -> Result<(), Error> {
    let Some(owner) = other_owner(data, part, target) else { return Ok(()) };
    let remedy = match part {
        dirs::LOG => OWN_LOG_ADVICE.to_owned(),
        _ => format!(
            "For a copy that includes the targets of links, stop that member and run `cp -aL {} {}`",
            advice::argument(&owner),
            advice::unused(&resolved(data), "new")
        ),
    };
    Err(Error::Refused(format!(
        "{} belongs to the data directory {}, and not to {}. {}. If this directory replaces that one, move the link {} aside",
        resolved(target).display(),
        owner.display(),
        data.display(),
        remedy,
        owner.join(part).display()
    )))
}

/// Refuses to write through the link `part` of `data` if its target may belong to another data directory.
///
/// # Errors
/// [`Error::Refused`], with the cause and the remedies.
pub fn check_link(data: &Path, part: &str) -> Result<(), Error> {
    let target = resolved(&data.join(part));
    check_owner(data, part, &target)?;
    // Without a record and an original nearby, file times reveal a copy of the log's link. They say nothing about other
    // links: an operator or a container's entry point may create those at any time.
    if part != dirs::LOG || recorded(&target).is_some() || !is_unused_copy(data, part) {
        return Ok(());
    }
    let claim = match target.parent() {
        Some(dir) if target.ends_with("log") => format!("give --wal-dir {}", dir.display()),
        _ => format!("write the line {} to the file {}", resolved(data).display(), target.join(OWNER).display()),
    };
    Err(Error::Refused(format!(
        "{} is a copy, and its link {part} leads to {}, which the original may still use. {}. If this directory replaces \
         the original, {claim}",
        data.display(),
        target.display(),
        OWN_LOG_ADVICE
    )))
}

/// Refuses to read a linked log that another data directory has written to since `data` was copied.
pub(crate) fn check_log_unchanged(data: &Path) -> Result<(), Error> {
    let log = data.join(dirs::LOG);
    if other_owner(data, dirs::LOG, &log).is_none() || last_write(&log) <= created(data, dirs::LOG) {
        return Ok(());
    }
    let target = resolved(&log);
    Err(Error::Refused(format!(
        "the link {} leads to the write-ahead log in {}, to which another data directory has written since this one was \
         made. Point the link to the copy of the log that was made with this directory. To include the later writes, point \
         it to a new copy of that log",
        log.display(),
        target.display()
    )))
}

fn resolved(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}
