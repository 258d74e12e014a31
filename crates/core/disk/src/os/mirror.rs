//! Keeps hard links to the files of one directory in another one, so that a copy of either has the data.
//!
//! The mirror also has a list of these files. A list never changes: the next one gets a new name. It appears after its
//! links, and disappears before them. So a program that reads the directory, and then finds every file that it has
//! seen, has copied a list with all of its files.
//!
//! A program that copies the mirror back writes through any link of the same name. So a link's name begins with a time,
//! and changes when the file has stopped growing, and at each renewal. A copy can then at worst cut off the end of the
//! last file.
//!
//! Nothing here is synced, and no failure may fail an operation of the disk. A mirror that cannot be updated is emptied.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind, Read, Write};

use parking_lot::{Mutex, MutexGuard};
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
    /// The milliseconds since 1970, which name lists and links.
    pub now_ms: fn() -> u64,
}

impl Mirror {
    /// The time and the name of the newest list among these names. A list has one name on each line.
    pub fn newest_list(names: &[String]) -> Option<(u64, &str)> {
        names.iter().filter_map(|name| Some((list_time(name)?, name.as_str()))).max()
    }

    /// The newest link to each file among these names, by the name of the file. Later ones than `time` do not count.
    pub fn links(names: &[String], time: u64) -> BTreeMap<&str, &str> {
        let mut links: Vec<_> = names.iter().filter_map(|name| Some((split_link(name)?, name.as_str()))).collect();
        links.sort_unstable();
        links.into_iter().filter(|((made, _), _)| *made <= time).map(|((_, file), link)| (file, link)).collect()
    }

    /// Whether this is the name of a link to the companion.
    pub fn is_companion(&self, name: &str) -> bool {
        split_link(name).is_some_and(|(_, file)| file == file_name(self.companion))
    }
}

fn parse_time(digits: &str) -> Option<u64> {
    digits.parse::<i64>().ok()?.try_into().ok()
}

fn list_time(name: &str) -> Option<u64> {
    parse_time(name.strip_suffix(LIST_SUFFIX)?)
}

/// The time and the file in the name of a link.
fn split_link(name: &str) -> Option<(u64, &str)> {
    let (time, file) = name.split_once('_')?;
    Some((parse_time(time)?, file))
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

/// What an update does with links that are still right.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Names {
    Kept,
    Renewed,
}

impl Editor<'_> {
    /// Whether the mirror has a link to the source's file at `path`.
    pub fn links_to(&self, path: &str) -> bool {
        let (present, name) = (self.dir.list().unwrap_or_default(), file_name(path));
        Mirror::links(&present, u64::MAX).get(name).is_some_and(|link| self.is_link(link, &self.source.join(name)))
    }

    /// Makes the mirror match its source, as if the file at the path `without` were removed.
    pub fn update(&mut self, without: Option<&str>, names: Names) -> io::Result<()> {
        let is_wanted = |name: &String| name.ends_with(self.mirror.suffix) && without.map(file_name) != Some(name);
        let files = match self.source.list() {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
            listed => listed.map(|files| files.into_iter().filter(is_wanted).collect()),
        };

        files.and_then(|files| self.set(&files, names)).inspect_err(|_| self.clear())
    }

    /// Removes the list and the links, best effort.
    pub fn clear(&mut self) {
        // This needs no descriptor, so it works even if the directory cannot be read.
        if let Some(list) = self.list.take() {
            let _ = self.remove(&list);
        }
        let _ = self.set(&[], Names::Kept);
    }

    /// Links and lists exactly these files, which are sorted.
    fn set(&mut self, files: &[String], names: Names) -> io::Result<()> {
        let present = self.dir.list()?;
        let wanted = if files.is_empty() { BTreeSet::new() } else { self.add(files, names, &present)? };
        *self.list = wanted.iter().find(|name| list_time(name).is_some()).cloned();

        let lists = present.iter().filter(|name| list_time(name).is_some());
        let links = present.iter().filter(|name| name.ends_with(self.mirror.suffix) || self.mirror.is_companion(name));
        let unfinished = present.iter().filter(|name| *name == NEW_LIST);
        lists
            .chain(links)
            .chain(unfinished)
            .filter(|name| !wanted.contains(*name))
            .try_for_each(|name| self.remove(name))
    }

    /// Adds the links that are missing, and then their list. Returns the names of all that belongs in the mirror.
    fn add(&self, files: &[String], names: Names, present: &[String]) -> io::Result<BTreeSet<String>> {
        let newest = Mirror::newest_list(present);
        let listed = newest.and_then(|(_, list)| self.read(list).ok()).unwrap_or_default();
        let has_grown = listed.lines().next_back().filter(|last| Some(*last) != files.last().map(String::as_str));
        let old = match (names, newest) {
            (Names::Kept, Some((time, _))) => Mirror::links(present, time),
            _ => BTreeMap::new(),
        };
        // The clock may have been set back.
        let time = (self.mirror.now_ms)().max(newest.map_or(0, |(time, _)| time + 1));

        let link = |name: &str, file: &At| match old.get(name) {
            Some(link) if has_grown != Some(name) && self.is_link(link, file) => Ok((*link).to_owned()),
            _ => self.link(format!("{time}_{name}"), file),
        };
        let links = files.iter().map(|name| link(name, &self.source.join(name)));
        let mut wanted = links.collect::<io::Result<BTreeSet<String>>>()?;
        // It may not exist, or be on another file system.
        wanted.extend(link(file_name(self.mirror.companion), &self.companion));

        // A list that is still right is not written again, because the disk may be full.
        let text: String = files.iter().flat_map(|name| [name.as_str(), "\n"]).collect();
        let are_links_new = wanted.iter().any(|link| split_link(link).is_some_and(|(made, _)| made == time));
        let mut list = match newest.filter(|_| listed == text) {
            Some((_, list)) => list.to_owned(),
            None => self.write_list(&text)?,
        };
        if are_links_new || list == NEW_LIST {
            let name = format!("{time}{LIST_SUFFIX}");
            self.dir.join(&list).rename(&self.dir.join(&name))?;
            list = name;
        }

        wanted.insert(list);
        Ok(wanted)
    }

    fn is_link(&self, name: &str, file: &At) -> bool {
        let link = self.dir.join(name);
        link.link().is_none() && is_same(link.stat(), file.stat())
    }

    fn link(&self, name: String, file: &At) -> io::Result<String> {
        let link = self.dir.join(&name);
        link.remove_if_exists()?;
        rustix::fs::linkat(file.fd(), file.name(), link.fd(), link.name(), AtFlags::SYMLINK_FOLLOW)?;
        Ok(name)
    }

    /// Returns the preliminary name of the list.
    fn write_list(&self, text: &str) -> io::Result<String> {
        let new = self.dir.join(NEW_LIST);
        new.remove_if_exists()?;
        new.open(OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL)?.write_all(text.as_bytes())?;
        Ok(NEW_LIST.to_owned())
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
        assert_eq!(disk.list("links").unwrap(), ["10.list", "10_a.x", "10_note"]);

        disk.rename("data/b.tmp", "data/b.x").unwrap();
        assert_eq!(fs::read_to_string(scratch.path().join("links/11.list")).unwrap(), "a.x\nb.x\n");
        assert_eq!(disk.list("links").unwrap(), ["10_note", "11.list", "11_a.x", "11_b.x"]);

        disk.remove("data/a.x").unwrap();
        assert_eq!(disk.list("links").unwrap(), ["10_note", "11_b.x", "12.list"]);

        disk.repair_mirror();
        assert_eq!(disk.list("links").unwrap(), ["10_note", "11_b.x", "12.list"]);

        disk.renew_mirror().unwrap();
        assert_eq!(disk.list("links").unwrap(), ["13.list", "13_b.x", "13_note"]);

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
        assert_eq!(inode("data/a.x"), inode("links/11_a.x"));
    }

    #[test]
    fn a_mirror_that_cannot_be_updated_loses_its_list_until_a_repair() {
        let (_scratch, disk) = fixture();
        disk.create_dir("links/list.new").unwrap();
        disk.open("data/b.x", OpenMode::Create).unwrap();
        assert_eq!(disk.list("links").unwrap(), ["list.new"]);
        disk.renew_mirror().unwrap_err();

        disk.remove_dir("links/list.new").unwrap();
        disk.repair_mirror();
        assert_eq!(disk.list("links").unwrap(), ["10.list", "10_a.x", "10_b.x", "10_note"]);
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
