//! Keeps the files that an import, an export or a repair has replaced.
//!
//! Each of them has a directory of its own: `member/NAME`, then `member/NAME.2` and so on.

use crate::Fault;
use crate::boot::dirs;
use crate::files::{at, exists, list};
use disk::Disk;
use std::collections::BTreeSet;
use std::io::{self, ErrorKind};

/// The file that describes the others.
const RECORD: &str = "lineage";

/// A directory for replaced files.
pub struct Archive {
    name: String,
}

impl Archive {
    /// Creates the next directory, or reuses an empty one.
    pub fn begin(disk: &dyn Disk, base: &str) -> Result<Archive, Fault> {
        let mut number = highest(disk, base)?;
        while Archive::new(base, number).is_used(disk)? {
            number += 1;
        }
        let archive = Archive::new(base, number);
        disk.create_dir(&archive.path()).map_err(at(&archive.path()))?;
        Ok(archive)
    }

    /// The directory of the last [`Archive::begin`].
    pub fn last(disk: &dyn Disk, base: &str) -> Result<Archive, Fault> {
        Ok(Archive::new(base, highest(disk, base)?))
    }

    /// The existing directories, oldest first.
    pub fn all(disk: &dyn Disk, base: &str) -> Result<Vec<Archive>, Fault> {
        Ok(numbers(disk, base)?.into_iter().map(|number| Archive::new(base, number)).collect())
    }

    fn new(base: &str, number: u32) -> Archive {
        Archive { name: if number == 1 { base.to_owned() } else { format!("{base}.{number}") } }
    }

    /// Its path in the data directory.
    pub fn path(&self) -> String {
        format!("member/{}", self.name)
    }

    /// The path of the file in which its user may describe it.
    pub fn record(&self) -> String {
        format!("{}/{RECORD}", self.path())
    }

    /// Whether it has files. Those on another file system can outlast its directory.
    pub fn is_used(&self, disk: &dyn Disk) -> Result<bool, Fault> {
        let [[_, log], [_, store]] = [dirs::LOG, dirs::STORE].map(|dir| self.places_of(dir));
        let names = [list(disk, &self.path())?, list(disk, &log)?, list(disk, &store)?];
        Ok(names.iter().flatten().flatten().any(|name| name != RECORD))
    }

    /// Moves the files of `dir` here. Files on another file system go to a subdirectory of `dir` with the same name as
    /// the archive. Can resume after a crash.
    pub fn take(&self, disk: &dyn Disk, dir: &str) -> Result<(), Fault> {
        self.take_if(disk, dir, |name| name != dirs::OWNER)
    }

    /// Like [`Archive::take`], for the files with a matching name.
    pub fn take_if(&self, disk: &dyn Disk, dir: &str, matches: impl Fn(&str) -> bool) -> Result<(), Fault> {
        if !exists(disk, dir)? {
            return Ok(());
        }
        let [here, beside] = self.places_of(dir);
        match move_files(disk, dir, &here, &matches) {
            Err(error) if error.kind() == ErrorKind::CrossesDevices => move_files(disk, dir, &beside, &matches),
            moved => moved,
        }
        .map_err(at(dir))
    }

    /// Like [`Archive::take`]. If `dir` is a symbolic link, only the link is moved, because a copy of the data
    /// directory may share its target.
    pub fn take_link_or_files(&self, disk: &dyn Disk, dir: &str) -> Result<(), Fault> {
        disk.create_dir(&self.path()).map_err(at(&self.path()))?;
        match disk.rename(dir, &self.places_of(dir)[0]) {
            Ok(()) => disk.sync_dir(&self.path()).and_then(|()| disk.sync_dir(disk::parent(dir))).map_err(at(dir)),
            Err(error) if matches!(error.kind(), ErrorKind::IsADirectory | ErrorKind::NotFound) => self.take(disk, dir),
            Err(error) => Err(at(dir)(error)),
        }
    }

    /// Deletes the files that were taken from `dirs`.
    pub fn remove(&self, disk: &dyn Disk, dirs: &[&str]) -> Result<(), Fault> {
        for place in dirs.iter().flat_map(|dir| self.places_of(dir)) {
            let Some(names) = list(disk, &place)? else { continue };
            for name in names {
                // What cannot be deleted only takes space.
                let _ = disk.remove(&format!("{place}/{name}"));
            }
            disk.remove_dir(&place).or_else(|_| disk.sync_dir(&place)).map_err(at(&place))?;
        }
        Ok(())
    }

    /// The place for the files of `dir`, and the one for those on another file system.
    pub fn places_of(&self, dir: &str) -> [String; 2] {
        [format!("{}/{}", self.path(), dir.rsplit('/').next().unwrap_or(dir)), format!("{dir}/{}", self.name)]
    }
}

/// The highest number of an existing archive, or 1.
fn highest(disk: &dyn Disk, base: &str) -> Result<u32, Fault> {
    Ok(numbers(disk, base)?.pop_last().unwrap_or(1).max(1))
}

fn numbers(disk: &dyn Disk, base: &str) -> Result<BTreeSet<u32>, Fault> {
    let number = |name: String| match name.strip_prefix(base)? {
        "" => Some(1),
        suffix => suffix.strip_prefix('.')?.parse::<u16>().ok().map(u32::from),
    };
    Ok(list(disk, "member")?.into_iter().flatten().filter_map(number).collect())
}

fn move_files(disk: &dyn Disk, from: &str, to: &str, matches: impl Fn(&str) -> bool) -> io::Result<()> {
    disk.create_dir(to)?;
    for name in disk.list(from)?.into_iter().filter(|name| matches(name)) {
        match disk.rename(&format!("{from}/{name}"), &format!("{to}/{name}")) {
            // NFS refuses to move its own files.
            Err(error) if error.kind() == ErrorKind::IsADirectory || dirs::is_stray(&name) => {}
            moved => moved?,
        }
    }
    disk.sync_dir(to)?;
    disk.sync_dir(from)
}
