//! Keeps the files that an import or an export has replaced.
//!
//! Each conversion has a directory of its own: `member/NAME`, then `member/NAME.2` and so on.

use crate::Fault;
use crate::boot::dirs;
use crate::files::{at, exists, list};
use disk::Disk;
use std::io::{self, ErrorKind};

/// A directory for replaced files.
pub struct Archive {
    name: String,
}

impl Archive {
    /// Creates the next directory, or reuses an empty one.
    pub fn begin<D: Disk>(disk: &D, base: &str) -> Result<Archive, Fault> {
        let number = highest(disk, base)?;
        let is_used = list(disk, &Archive::new(base, number).path())?.is_some_and(|names| !names.is_empty());
        let archive = Archive::new(base, number + u32::from(is_used));
        disk.create_dir(&archive.path()).map_err(at(&archive.path()))?;
        Ok(archive)
    }

    /// The directory of the last [`Archive::begin`].
    pub fn last<D: Disk>(disk: &D, base: &str) -> Result<Archive, Fault> {
        Ok(Archive::new(base, highest(disk, base)?))
    }

    fn new(base: &str, number: u32) -> Archive {
        Archive { name: if number == 1 { base.to_owned() } else { format!("{base}.{number}") } }
    }

    /// Its path in the data directory.
    pub fn path(&self) -> String {
        format!("member/{}", self.name)
    }

    /// Moves the files of `dir` here. Files on another file system go to a subdirectory of `dir` with the same name as
    /// the archive. Can resume after a crash.
    pub fn take<D: Disk>(&self, disk: &D, dir: &str) -> Result<(), Fault> {
        if !exists(disk, dir)? {
            return Ok(());
        }
        let [here, beside] = self.places_of(dir);
        match move_files(disk, dir, &here) {
            Err(error) if error.kind() == ErrorKind::CrossesDevices => move_files(disk, dir, &beside),
            moved => moved,
        }
        .map_err(at(dir))
    }

    /// Like [`Archive::take`]. If `dir` is a symbolic link, only the link is moved, because a copy of the data
    /// directory may share its target.
    pub fn take_link_or_files<D: Disk>(&self, disk: &D, dir: &str) -> Result<(), Fault> {
        disk.create_dir(&self.path()).map_err(at(&self.path()))?;
        match disk.rename(dir, &self.places_of(dir)[0]) {
            Ok(()) => disk.sync_dir(&self.path()).and_then(|()| disk.sync_dir(disk::parent(dir))).map_err(at(dir)),
            Err(error) if matches!(error.kind(), ErrorKind::IsADirectory | ErrorKind::NotFound) => self.take(disk, dir),
            Err(error) => Err(at(dir)(error)),
        }
    }

    /// The place for the files of `dir`, and the one for those on another file system.
    pub fn places_of(&self, dir: &str) -> [String; 2] {
        [format!("{}/{}", self.path(), dir.rsplit('/').next().unwrap_or(dir)), format!("{dir}/{}", self.name)]
    }
}

/// The highest number of an existing archive, or 1.
fn highest<D: Disk>(disk: &D, base: &str) -> Result<u32, Fault> {
    let names = list(disk, "member")?.into_iter().flatten();
    let numbers = names.filter_map(|name| name.strip_prefix(base)?.strip_prefix('.')?.parse::<u16>().ok());
    Ok(numbers.max().map_or(1, u32::from).max(1))
}

fn move_files<D: Disk>(disk: &D, from: &str, to: &str) -> io::Result<()> {
    disk.create_dir(to)?;
    for name in disk.list(from)?.into_iter().filter(|name| name != dirs::OWNER) {
        match disk.rename(&format!("{from}/{name}"), &format!("{to}/{name}")) {
            // NFS refuses to move its own files.
            Err(error) if error.kind() == ErrorKind::IsADirectory || dirs::is_stray(&name) => {}
            moved => moved?,
        }
    }
    disk.sync_dir(to)?;
    disk.sync_dir(from)
}
