//! Keeps hard links to the files of one directory in another one, so that a copy of either has the data.
//!
//! The mirror also has a list of these files. A list never changes: the next one gets a new name. It appears after its
//! links, and disappears before them. So a program that reads the directory, and then finds every file that it has
//! seen, has copied a list with all of its files.
//!
//! Nothing here is synced, and no failure may fail an operation of the disk. A mirror that cannot be updated is emptied.

use std::io::{self, ErrorKind, Read, Write};

use locks::{Mutex, MutexGuard};
use rustix::fs::{AtFlags, OFlags, Stat};

use super::directory::At;
use crate::parent;

const LIST_SUFFIX: &str = ".list";
/// A list that is being written.
const NEW_LIST: &str = "list.new";

/// What an [`OsDisk`](crate::OsDisk) mirrors.
#[derive(Clone, Copy, Debug)]
pub struct Mirror {
    /// The directory of the links. While it is missing, there are none.
    pub dir: &'static str,
    /// The directory of the files.
    pub source: &'static str,
    /// The end of their names.
    pub suffix: &'static str,
    /// A further file, which is linked along with them, but not listed.
    pub companion: &'static str,
    /// The milliseconds since 1970, which name a list.
    pub now_ms: fn() -> u64,
}

impl Mirror {
    /// The time and the name of the newest list among these names. A list has one name on each line.
    pub fn newest_list(names: &[String]) -> Option<(u64, &str)> {
        names.iter().filter_map(|name| Some((list_time(name)?, name.as_str()))).max()
    }
}

fn list_time(name: &str) -> Option<u64> {
    name.strip_suffix(LIST_SUFFIX)?.parse::<i64>().ok()?.try_into().ok()
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// A mirror, and the list that its disk has seen last.
#[derive(Debug)]
pub(super) struct Mirrored {
    mirror: Mirror,
    list: Mutex<Option<String>>,
}

impl Mirrored {
    pub fn new(mirror: Mirror) -> Mirrored {
        Mirrored { mirror, list: Mutex::default() }
    }

    /// Whether the file at `path` gets a link.
    pub fn covers(&self, path: &str) -> bool {
        parent(path) == self.mirror.source && path.ends_with(self.mirror.suffix)
    }

    /// Waits for other editors. `None` if the mirror has no directory of its own.
    pub fn edit(&self, locate: impl Fn(&str) -> Option<At>) -> Option<Editor<'_>> {
        let mirror = &self.mirror;
        let (dir, source, companion) = (locate(mirror.dir)?, locate(mirror.source)?, locate(mirror.companion)?);

        // If a symbolic link makes both the same directory, the removal of a link would remove the file.
        let is_usable = dir.is_dir() && !is_same(dir.stat(), source.stat());
        is_usable.then(|| Editor { mirror, dir, source, companion, list: self.list.lock() })
    }
}

/// The exclusive right to change a mirror.
pub(super) struct Editor<'a> {
    mirror: &'a Mirror,
    dir: At,
    source: At,
    companion: At,
    list: MutexGuard<'a, Option<String>>,
}

fn is_same(one: io::Result<Stat>, other: io::Result<Stat>) -> bool {
    matches!((one, other), (Ok(one), Ok(other)) if (one.st_dev, one.st_ino) == (other.st_dev, other.st_ino))
}

impl Editor<'_> {
    /// Whether the mirror has a link to the source's file at `path`.
    pub fn links_to(&self, path: &str) -> bool {
        self.is_link(file_name(path), &self.source.join(file_name(path)))
    }

    /// Whether the last update has left a list.
    pub fn has_list(&self) -> bool {
        self.list.is_some()
    }

    /// Makes the mirror match its source, as if the file at the path `without` were removed.
    pub fn update(&mut self, without: Option<&str>) -> io::Result<()> {
        let is_wanted = |name: &String| name.ends_with(self.mirror.suffix) && without.map(file_name) != Some(name);
        let names = match self.source.list() {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
            listed => listed.map(|names| names.into_iter().filter(is_wanted).collect()),
        };

        names.and_then(|names| self.set(&names)).inspect_err(|_| self.clear())
    }

    /// Removes the list and the links, best effort.
    pub fn clear(&mut self) {
        // This needs no descriptor, so it works even if the directory cannot be read.
        if let Some(list) = self.list.take() {
            let _ = self.remove(&list);
        }
        let _ = self.set(&[]);
    }

    /// Gives the list the present time.
    pub fn renew(&mut self) -> io::Result<()> {
        let Some(old) = self.list.clone() else { return Ok(()) };
        let new = self.name_after(list_time(&old));

        self.dir.join(&old).rename(&self.dir.join(&new)).inspect_err(|_| self.clear())?;
        *self.list = Some(new);
        Ok(())
    }

    /// Links and lists exactly these files, which are sorted.
    fn set(&mut self, names: &[String]) -> io::Result<()> {
        let Mirror { suffix, companion, .. } = *self.mirror;
        let present = self.dir.list()?;

        if names.is_empty() {
            *self.list = None;
            self.remove(file_name(companion))?;
        } else {
            names.iter().try_for_each(|name| self.link(name, &self.source.join(name)))?;
            // It may not exist, or be on another file system.
            let _ = self.link(file_name(companion), &self.companion);
            *self.list = Some(self.write_list(names, Mirror::newest_list(&present))?);
        }

        let lists = present.iter().filter(|name| list_time(name).is_some() && self.list.as_ref() != Some(name));
        let links = present.iter().filter(|name| name.ends_with(suffix) && names.binary_search(name).is_err());
        lists.chain(links).map(String::as_str).chain([NEW_LIST]).try_for_each(|name| self.remove(name))
    }

    fn is_link(&self, name: &str, file: &At) -> bool {
        let link = self.dir.join(name);
        link.link().is_none() && is_same(link.stat(), file.stat())
    }

    fn link(&self, name: &str, file: &At) -> io::Result<()> {
        if self.is_link(name, file) {
            return Ok(());
        }

        let link = self.dir.join(name);
        link.remove_if_exists()?;
        Ok(rustix::fs::linkat(file.fd(), file.name(), link.fd(), link.name(), AtFlags::SYMLINK_FOLLOW)?)
    }

    /// Returns the name of a list of these files. The newest one is kept if it is right, because the disk may be full.
    fn write_list(&self, names: &[String], newest: Option<(u64, &str)>) -> io::Result<String> {
        let text: String = names.iter().flat_map(|name| [name.as_str(), "\n"]).collect();
        if let Some((_, name)) = newest
            && self.read(name).is_ok_and(|found| found == text)
        {
            return Ok(name.to_owned());
        }

        let (new, name) = (self.dir.join(NEW_LIST), self.name_after(newest.map(|(time, _)| time)));
        new.remove_if_exists()?;
        new.open(OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL)?.write_all(text.as_bytes())?;
        new.rename(&self.dir.join(&name))?;
        Ok(name)
    }

    /// The name of a new list. The clock may have been set back.
    fn name_after(&self, newest: Option<u64>) -> String {
        format!("{}{LIST_SUFFIX}", (self.mirror.now_ms)().max(newest.map_or(0, |time| time + 1)))
    }

    fn read(&self, name: &str) -> io::Result<String> {
        let mut text = String::new();
        self.dir.join(name).open(OFlags::RDONLY)?.read_to_string(&mut text)?;
        Ok(text)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.dir.join(name).remove_if_exists()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Disk, OpenMode, OsDisk};
    use std::fs;
    use std::os::unix::fs::{MetadataExt, symlink};

    const MIRROR: Mirror = Mirror { dir: "links", source: "data", suffix: ".x", companion: "note", now_ms: || 10 };

    /// A disk with the mirrored file `a.x`.
    fn fixture() -> (tempfile::TempDir, OsDisk) {
        let scratch = tempfile::tempdir().unwrap();
        let disk = OsDisk::new(scratch.path()).unwrap().with_mirror(MIRROR);
        ["links", "data"].iter().for_each(|dir| disk.create_dir(dir).unwrap());
        ["note", "data/a.x"].iter().for_each(|path| drop(disk.open(path, OpenMode::Create).unwrap()));
        (scratch, disk)
    }

    #[test]
    fn the_links_follow_each_change() {
        let (scratch, disk) = fixture();
        disk.open("data/b.tmp", OpenMode::Create).unwrap();
        assert_eq!(disk.list("links").unwrap(), ["10.list", "a.x", "note"]);

        disk.rename("data/b.tmp", "data/b.x").unwrap();
        assert_eq!(fs::read_to_string(scratch.path().join("links/11.list")).unwrap(), "a.x\nb.x\n");

        disk.remove("data/a.x").unwrap();
        assert_eq!(disk.list("links").unwrap(), ["12.list", "b.x", "note"]);

        disk.rename("data/b.x", "aside").unwrap();
        assert!(disk.list("links").unwrap().is_empty());
    }

    #[test]
    fn only_a_foreign_link_makes_a_writer_copy_the_file() {
        let (scratch, disk) = fixture();
        let inode = |path: &str| fs::metadata(scratch.path().join(path)).unwrap().ino();
        let first = inode("data/a.x");
        disk.open("data/a.x", OpenMode::ReadWrite).unwrap();
        assert_eq!(inode("data/a.x"), first);

        fs::hard_link(scratch.path().join("data/a.x"), scratch.path().join("backup")).unwrap();
        disk.open("data/a.x", OpenMode::ReadWrite).unwrap();
        assert_ne!(inode("data/a.x"), first);
        assert_eq!(inode("data/a.x"), inode("links/a.x"));
    }

    #[test]
    fn a_mirror_that_cannot_be_updated_loses_its_list_until_a_retry() {
        let (_scratch, disk) = fixture();
        disk.create_dir("links/b.x").unwrap();
        disk.open("data/b.x", OpenMode::Create).unwrap();
        assert_eq!(disk.list("links").unwrap(), ["b.x"]);
        disk.renew_mirror().unwrap_err();

        disk.remove_dir("links/b.x").unwrap();
        disk.retry_mirror();
        assert_eq!(disk.list("links").unwrap(), ["10.list", "a.x", "b.x", "note"]);
    }

    #[test]
    fn a_directory_is_not_its_own_mirror() {
        let (scratch, disk) = fixture();
        fs::remove_dir_all(scratch.path().join("links")).unwrap();
        symlink("data", scratch.path().join("links")).unwrap();
        disk.clear_mirror();
        assert_eq!(disk.list("data").unwrap(), ["a.x"]);
    }
}
