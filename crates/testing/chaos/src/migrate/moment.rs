//! Finds the moment to kill an import or export, by watching the names in its directories.
//!
//! Both take only milliseconds between their file operations, so a kill after a random delay would rarely hit them.

use anyhow::{Result, ensure};
use fastrand::Rng;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use testkit::TIMEOUT;

/// The interval at which the directories are listed.
const POLL: Duration = Duration::from_micros(50);
/// About the number of paths that an import or export creates before it moves any.
const CREATIONS: u32 = 6;

/// A moment in the work of a process that has not started yet.
pub struct Moment {
    directories: Vec<PathBuf>,
    /// The paths before the start.
    before: BTreeSet<PathBuf>,
    /// Changes count only once an old path is gone. This selects the phase in which files are moved.
    is_after_removal: bool,
    /// How many changes of the listing come first.
    changes: u32,
}

impl Moment {
    /// `moves` is about the number of file operations from the first removal of a path to the end.
    pub fn choose(directories: Vec<PathBuf>, moves: u32, rng: &mut Rng) -> Moment {
        let is_after_removal = rng.bool();
        let changes = rng.u32(1..=if is_after_removal { moves } else { CREATIONS });
        Moment { before: list(&directories), directories, is_after_removal, changes }
    }

    /// Blocks until the moment has come, or until `is_over`.
    pub fn wait(&self, mut is_over: impl FnMut() -> bool) -> Result<()> {
        let deadline = Instant::now() + TIMEOUT;
        let (mut last, mut changes) = (self.before.clone(), 0);
        while !is_over() {
            let paths = list(&self.directories);
            let counts = changes > 0 || !self.is_after_removal || !self.before.is_subset(&paths);
            changes += u32::from(counts && paths != last);
            if changes == self.changes {
                break;
            }
            last = paths;
            ensure!(Instant::now() < deadline, "the process has not finished after {TIMEOUT:?}");
            std::thread::sleep(POLL);
        }
        Ok(())
    }

    /// The phase in which the process has ended, judged by the paths that it has left.
    pub fn phase(&self) -> &'static str {
        match list(&self.directories) {
            paths if paths == self.before => "with all names unchanged",
            paths if paths.is_superset(&self.before) => "after creating files",
            _ => "after moving or removing files",
        }
    }
}

fn list(directories: &[PathBuf]) -> BTreeSet<PathBuf> {
    let mut paths = BTreeSet::new();
    directories.iter().for_each(|directory| collect(directory, &mut paths));
    paths
}

/// Ignores errors, because the process removes directories meanwhile. Does not follow links.
fn collect(directory: &Path, paths: &mut BTreeSet<PathBuf>) {
    for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            collect(&entry.path(), paths);
        }
        paths.insert(entry.path());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use testkit::Scratch;

    /// Creates a file before each listing, and removes an old one before the fourth.
    fn listings_until_moment(is_after_removal: bool, changes: u32) -> (u32, &'static str) {
        let scratch = Scratch::new("moment");
        fs::write(scratch.join("old"), "").unwrap();
        let directories = vec![scratch.to_path_buf()];
        let moment = Moment { before: list(&directories), directories, is_after_removal, changes };
        let mut listings = 0;
        let work = || {
            listings += 1;
            fs::write(scratch.join(listings.to_string()), "").unwrap();
            if listings == 4 {
                fs::remove_file(scratch.join("old")).unwrap();
            }
            listings == 10
        };
        moment.wait(work).unwrap();
        (listings, moment.phase())
    }

    #[test]
    fn changes_count_from_the_start_or_from_the_first_removal() {
        assert_eq!(listings_until_moment(false, 2), (2, "after creating files"));
        assert_eq!(listings_until_moment(true, 2), (5, "after moving or removing files"));
        assert_eq!(listings_until_moment(false, 20).0, 10);
    }
}
