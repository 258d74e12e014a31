//! The directory entries of a simulated disk: the visible ones, the durable ones, and the unsynced changes.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use super::faults::SimStats;
use super::rng::Rng;
use crate::parent;

#[derive(Debug)]
pub(super) struct Names {
    /// Directories are durable at once; the root is the empty path.
    dirs: BTreeSet<String>,
    visible: BTreeMap<String, u64>,
    durable: BTreeMap<String, u64>,
    pending: Vec<Change>,
}

#[derive(Debug)]
enum Change {
    Create { path: String, inode: u64 },
    Rename { from: String, to: String, inode: u64 },
    Remove { path: String },
}

impl Names {
    pub fn new() -> Names {
        Names {
            dirs: BTreeSet::from([String::new()]),
            visible: BTreeMap::new(),
            durable: BTreeMap::new(),
            pending: Vec::new(),
        }
    }

    pub fn is_dir(&self, path: &str) -> bool {
        self.dirs.contains(path)
    }

    pub fn inode(&self, path: &str) -> Option<u64> {
        self.visible.get(path).copied()
    }

    /// Checks that the parent directory of `path` exists.
    pub fn check_parent(&self, path: &str) -> io::Result<()> {
        match self.is_dir(parent(path)) {
            true => Ok(()),
            false => Err(self.no_directory(parent(path))),
        }
    }

    /// The error for a missing directory: `NotADirectory` if a file is in its path, otherwise `NotFound`.
    pub fn no_directory(&self, dir: &str) -> io::Error {
        let mut above = dir;
        while !above.is_empty() {
            if self.visible.contains_key(above) {
                return io::ErrorKind::NotADirectory.into();
            }
            above = parent(above);
        }
        io::ErrorKind::NotFound.into()
    }

    /// The files of a directory.
    pub fn inodes_in(&self, dir: &str) -> impl Iterator<Item = u64> {
        let here = self.visible.range(dir.to_owned()..).skip_while(move |(path, _)| *path == dir);
        here.take_while(move |(path, _)| path.starts_with(dir))
            .filter(move |(path, _)| parent(path) == dir)
            .map(|(_, &inode)| inode)
    }

    pub fn list(&self, dir: &str) -> Option<Vec<String>> {
        if !self.is_dir(dir) {
            return None;
        }
        let paths = self.dirs.iter().chain(self.visible.keys());
        let mut names: Vec<String> = paths
            .filter(|path| !path.is_empty() && parent(path) == dir)
            .map(|path| path.rsplit('/').next().unwrap_or(path).to_owned())
            .collect();
        names.sort_unstable();
        Some(names)
    }

    pub fn create_dir(&mut self, dir: &str) -> io::Result<()> {
        let mut path = dir;
        while !path.is_empty() {
            if self.visible.contains_key(path) {
                return Err(match path == dir {
                    true => io::ErrorKind::AlreadyExists.into(),
                    false => io::ErrorKind::NotADirectory.into(),
                });
            }
            path = parent(path);
        }
        let mut path = dir;
        while !path.is_empty() {
            self.dirs.insert(path.to_owned());
            path = parent(path);
        }
        Ok(())
    }

    /// Removes an empty directory. Returns the files that may have lost their last name.
    pub fn remove_dir(&mut self, dir: &str) -> Vec<u64> {
        self.dirs.remove(dir);
        self.sync_dir(dir)
    }

    pub fn create(&mut self, path: &str, inode: u64) {
        self.change(Change::Create { path: path.to_owned(), inode });
    }

    /// Returns the inode that was replaced.
    pub fn rename(&mut self, from: &str, to: &str) -> Option<u64> {
        let replaced = self.inode(to);
        let inode = self.inode(from).expect("the caller checked that it exists");
        if from != to {
            self.change(Change::Rename { from: from.to_owned(), to: to.to_owned(), inode });
        }
        replaced
    }

    /// Returns the inode that was unlinked.
    pub fn remove(&mut self, path: &str) -> Option<u64> {
        let removed = self.inode(path);
        self.change(Change::Remove { path: path.to_owned() });
        removed
    }

    /// Returns the files that may have lost their last name.
    pub fn sync_dir(&mut self, dir: &str) -> Vec<u64> {
        let before: Vec<u64> = self.durable.values().copied().collect();
        let durable = &mut self.durable;
        self.pending.retain(|change| {
            let is_synced = change.touches(dir);
            if is_synced {
                change.apply(durable);
            }
            !is_synced
        });
        before
    }

    /// Keeps either a prefix of the pending changes or any subset, which POSIX allows and some file systems do.
    pub fn lose_power(&mut self, rng: &mut Rng, stats: &mut SimStats) {
        let pending = std::mem::take(&mut self.pending);
        let in_order = rng.coin();
        let prefix = rng.below(pending.len() as u64 + 1);
        for (number, change) in pending.iter().enumerate() {
            let kept = match in_order {
                true => (number as u64) < prefix,
                false => rng.coin(),
            };
            if kept {
                change.apply(&mut self.durable);
                stats.names_kept += 1;
            } else {
                stats.names_lost += 1;
            }
        }
        self.visible = self.durable.clone();
    }

    /// Whether a file has a name, or could have one after a power loss.
    pub fn holds(&self, inode: u64) -> bool {
        let pending = self.pending.iter().any(|change| match change {
            Change::Create { inode: it, .. } | Change::Rename { inode: it, .. } => *it == inode,
            Change::Remove { .. } => false,
        });
        pending || self.visible.values().any(|it| *it == inode) || self.durable.values().any(|it| *it == inode)
    }

    /// Every file with a name.
    pub fn inodes(&self) -> BTreeSet<u64> {
        self.visible.values().copied().collect()
    }

    fn change(&mut self, change: Change) {
        change.apply(&mut self.visible);
        self.pending.push(change);
    }
}

impl Change {
    fn apply(&self, names: &mut BTreeMap<String, u64>) {
        match self {
            Change::Create { path, inode } => {
                names.insert(path.clone(), *inode);
            }
            Change::Rename { from, to, inode } => {
                names.remove(from);
                names.insert(to.clone(), *inode);
            }
            Change::Remove { path } => {
                names.remove(path);
            }
        }
    }

    fn touches(&self, dir: &str) -> bool {
        match self {
            Change::Create { path, .. } | Change::Remove { path } => parent(path) == dir,
            Change::Rename { from, to, .. } => parent(from) == dir || parent(to) == dir,
        }
    }
}
