//! Checks whether the data directory of an etcd member can be imported. Changes nothing.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use disk::{Disk, OsDisk};
use member::boot::dirs;
use member::migration::{self, DATABASE, Found, Progress, Rules, Source, WAL, import};
use store::Settings;

use crate::guard::check_guard;
use crate::location::{incomplete_etcd, open_for_etcd, open_image};
use crate::{Error, advice};

/// How often the files of a running etcd are read before an error is reported.
const ATTEMPTS_WHILE_RUNNING: usize = 3;

/// The findings of a dry run.
#[derive(Clone, Debug)]
pub struct DryRun {
    /// The etcd member.
    pub source: Source,
    /// Whether etcd is running. Its keys were not read then, and the needed space is an upper bound.
    pub is_running: bool,
    /// The space on each file system.
    pub space: Vec<Space>,
    /// The reasons why the import would be refused or fail, each with its remedy.
    pub problems: Vec<String>,
}

/// The space that an import needs on one file system. etcd's files stay until the operator removes them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Space {
    /// A directory on it.
    pub dir: PathBuf,
    /// The bytes that the import writes.
    pub needed_bytes: u64,
    /// The free bytes, if they are known.
    pub free_bytes: Option<u64>,
}

/// Reads and checks an etcd data directory. `wal_dir` is etcd's `--wal-dir`.
///
/// # Errors
/// If the directory holds no etcd member, or its files are damaged.
pub fn dry_run(dir: &Path, wal_dir: Option<&Path>, rules: Rules, report: &dyn Fn(Progress)) -> Result<DryRun, Error> {
    let disk = open_for_etcd(dir, wal_dir)?;
    check(dir, wal_dir, &disk)?;
    let database = dir.join(DATABASE);
    // The lock keeps etcd from starting meanwhile.
    let lock = database.is_file().then(|| open_image(&database, Some(Duration::ZERO)));
    let is_running = matches!(lock, Some(Err(Error::InUse(_))));
    let read = || Source::read(&disk, Settings::default().learners_max);
    let retries = if is_running { ATTEMPTS_WHILE_RUNNING - 1 } else { 0 };
    let source = (0..retries).fold(read(), |last, _| last.or_else(|_| read()))?;
    let store_bytes = if is_running { source.database_bytes(&disk) } else { source.measure(&disk, report) }?;

    let space = |dir: &Path, on_disk: &str, needed_bytes| {
        let free_bytes = disk.free_bytes(on_disk).map_err(Error::file("stat", dir))?;
        Ok::<_, Error>(Space { dir: dir.to_owned(), needed_bytes, free_bytes })
    };
    let device = |dir: &Path| std::fs::metadata(dir).ok().map(|found| found.dev());
    let space = match wal_dir.filter(|wal_dir| device(wal_dir) != device(&dir.join("member"))) {
        Some(wal_dir) => vec![space(dir, "member", store_bytes)?, space(wal_dir, WAL, source.log_bytes())?],
        None => vec![space(dir, "member", store_bytes + source.log_bytes())?],
    };
    let full = space.iter().filter(|space| space.free_bytes.is_some_and(|free| free < space.needed_bytes));
    let full = full.map(|space| {
        format!("{} has too little free space: free some, or compact and defragment etcd", space.dir.display())
    });
    let checked = source.check(rules).and_then(|()| if is_running { Ok(()) } else { source.check_v2_copy(&disk) });
    let problems = checked.err().map(|fault| fault.to_string()).into_iter().chain(full).collect();
    Ok(DryRun { source, is_running, space, problems })
}

fn check(dir: &Path, wal_dir: Option<&Path>, disk: &OsDisk) -> Result<(), Error> {
    check_guard(dir)?;
    let problem = match migration::find(disk)? {
        Found::Member => return Ok(()),
        Found::Importing if import::converted(disk)?.is_none() => return Ok(()),
        Found::Importing => "holds an import that is nearly complete: start Quorate on it".to_owned(),
        Found::Exporting => format!("holds an export that was interrupted: run `{}`", advice::export(dir, wal_dir)),
        Found::Nothing if dir.join(dirs::STORE).is_dir() => {
            "is already Quorate's, so there is nothing to import".to_owned()
        }
        Found::Nothing => "holds no data of an etcd member, so there is nothing to import".to_owned(),
        Found::Mixed => advice::mixed(dir, wal_dir),
        Found::Incomplete { present, missing } => incomplete_etcd(present, missing, wal_dir),
    };
    Err(Error::Refused(format!("{} {problem}", dir.display())))
}
