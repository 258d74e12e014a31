//! Identifying, locking and opening backups and data directories.

use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use disk::{DirectoryLock, Disk, OsDisk, Overlay};
use member::boot::{RepairedCopy, dirs, progress, repair, tail};
use member::log::Recovered;
use member::migration::{DATABASE, EXPORTED_DATABASE, IMPORT_BEGUN, WAL};
use store::{Settings, Store};

use crate::file::Backup;
use crate::ownership::AsOwner;
use crate::stray::entries;
use crate::{Error, MIRROR, copy, links};

/// The interval between attempts to take a lock. The OS offers no blocking lock with a timeout.
const LOCK_PAUSE: Duration = Duration::from_millis(50);

/// How long to wait for a locked file or directory. `None` waits forever.
pub type LockTimeout = Option<Duration>;

/// The kind of data at a path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    /// A backup, or etcd's database file.
    Image(PathBuf),
    /// A Quorate data directory.
    Member(PathBuf),
    /// A copy of Quorate's `member/snap/db`, or a directory above one.
    Copy(PathBuf),
}

impl Location {
    /// Identifies the data at `path`. `DIR/member/snap/db` means `DIR` if that is a Quorate data directory.
    pub fn of(path: &Path) -> Location {
        if is_ours(path) {
            return Location::Member(path.to_owned());
        }
        if copy::exists(path) {
            return Location::Copy(path.to_owned());
        }
        let database = path.join(DATABASE);
        if database.exists() {
            return Location::Image(database);
        }
        // A relative path that starts inside `member` lacks the suffix and is treated as a file name.
        let above = path.ends_with(DATABASE).then(|| path.ancestors().nth(Path::new(DATABASE).iter().count()));
        match above.flatten().map(|above| if above.as_os_str().is_empty() { Path::new(".") } else { above }) {
            Some(above) if !path.is_file() && is_ours(above) => Location::Member(above.to_owned()),
            _ => Location::Image(path.to_owned()),
        }
    }

    /// Whether this is a member that was found to lack entries which it had acknowledged.
    pub fn is_rolled_back(&self) -> bool {
        matches!(self, Location::Member(dir) if dir.join(dirs::ROLLED_BACK).exists())
    }
}

/// Whether Quorate's files are the valid ones in a data directory.
fn is_ours(dir: &Path) -> bool {
    let store = dir.join(dirs::STORE);
    if std::fs::read_dir(&store).is_err() {
        return store.is_dir();
    }
    // An export leaves the directory behind if it is a link or a mount point.
    let is_exported = || !entries(&store).any(|path| path.is_file() && !links::is_record(&path));
    let is_converting = [IMPORT_BEGUN, EXPORTED_DATABASE].iter().any(|marker| dir.join(marker).exists());
    !(is_converting || dir.join(DATABASE).is_file() && is_exported())
}

/// The error message for a data directory that lacks a part of an etcd member. The caller prepends the path.
pub fn incomplete_etcd(present: &str, missing: &str, wal_dir: Option<&Path>) -> String {
    match wal_dir {
        Some(dir) if missing == WAL => {
            format!(
                "holds the data of an etcd member ({present}), but there is no log of etcd in --wal-dir {}",
                dir.display()
            )
        }
        _ => format!(
            "holds the data of an etcd member ({present}), but no {missing}: nothing was changed. If that etcd was \
             started with --wal-dir, give the same flag here"
        ),
    }
}

/// Opens an image for reading, and keeps a running etcd from changing it meanwhile.
pub(crate) fn open_image(path: &Path, lock_timeout: LockTimeout) -> Result<Backup, Error> {
    let found = std::fs::metadata(path).map_err(Error::file("stat", path))?;
    if found.is_dir() && path.ends_with(DATABASE) {
        return Err(Error::Refused(format!(
            "{} is a directory, and there is no complete data beside it: if an import or an export was interrupted, \
             run it again{}",
            path.display(),
            copy::explain_missing(path)
        )));
    }
    if found.is_dir() {
        return Err(Error::Refused(format!(
            "{} is a directory without {} or {DATABASE}: give a backup, or the directory that contains `member`{}",
            path.display(),
            dirs::STORE,
            copy::explain_missing(path)
        )));
    }
    let file = File::open(path).map_err(Error::file("open", path))?;
    wait(path, lock_timeout, || match file.try_lock_shared() {
        Ok(()) => Ok(Some(())),
        Err(TryLockError::WouldBlock) => Ok(None),
        // A backup may be on a file system without locks.
        Err(TryLockError::Error(error)) if error.kind() == std::io::ErrorKind::Unsupported => Ok(Some(())),
        Err(TryLockError::Error(error)) => Err(Error::file("lock", path)(error)),
    })?;
    Backup::new(file, path)
}

/// Opens an existing data directory, with etcd's log in `wal_dir` if that is given.
pub(crate) fn open_for_etcd(dir: &Path, wal_dir: Option<&Path>) -> Result<OsDisk, Error> {
    std::fs::metadata(dir).map_err(Error::file("stat", dir))?;
    if !dir.join("member").is_dir() {
        let shown = dir.display();
        return Err(Error::Refused(format!(
            "{shown} is not a data directory: give the directory that contains `member`"
        )));
    }
    let disk = OsDisk::new(dir).map_err(Error::file("open", dir))?;
    let Some(wal_dir) = wal_dir else { return Ok(disk) };
    Ok(disk.with_directory(WAL, std::path::absolute(wal_dir).map_err(Error::file("find", wal_dir))?))
}

/// A Quorate data directory that this process has locked.
pub(crate) struct Locked {
    /// Its store.
    pub(crate) store: Store,
    _writer: Option<Writer>,
    _locks: Vec<DirectoryLock>,
}

/// Writes to a store as its owner. Its mirror is empty meanwhile, because only a file with one name changes its owner.
struct Writer {
    disk: OsDisk,
    owner: Option<AsOwner>,
}

impl Writer {
    fn new(disk: &OsDisk) -> Writer {
        let disk = disk.clone().with_mirror(MIRROR);
        disk.clear_mirror();
        Writer { owner: Writer::as_owner(&disk), disk }
    }

    fn as_owner(disk: &OsDisk) -> Option<AsOwner> {
        AsOwner::of_member(disk.root(), &["member", dirs::STORE], None)
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        drop(self.owner.take());
        let _owner = Writer::as_owner(&self.disk);
        // The next start of the member tries again, and reports an error.
        let _ = self.disk.renew_mirror();
    }
}

/// Opens the store of a Quorate data directory without modifying any file.
pub(crate) fn read_member(dir: &Path, lock_timeout: LockTimeout) -> Result<Locked, Error> {
    lock_and_open(dir, lock_timeout, |disk| (Overlay::new(&disk), None))
}

/// Opens the store of a Quorate data directory for writing, as its owner.
pub(crate) fn open_member(dir: &Path, lock_timeout: LockTimeout) -> Result<Locked, Error> {
    store_links(dir).try_for_each(|part| links::check_link(dir, part))?;
    lock_and_open(dir, lock_timeout, |disk| (disk.clone(), Some(Writer::new(&disk))))
}

/// The links on the way to the store. Copies of the data directory share their targets.
fn store_links(dir: &Path) -> impl Iterator<Item = &'static str> {
    links::linked(dir).into_iter().filter(|part| *part != dirs::LOG)
}

fn lock_and_open<D: Disk>(
    dir: &Path,
    lock_timeout: LockTimeout,
    wrap: impl FnOnce(OsDisk) -> (D, Option<Writer>),
) -> Result<Locked, Error> {
    let (disk, _locks) = lock_store(dir, lock_timeout)?;
    repair::check_complete(&disk).map_err(|fault| Error::of_member(dir, fault))?;
    let (disk, _writer) = wrap(disk);
    let store = Store::open(&disk, dirs::STORE, Settings::default()).map_err(|fault| Error::of_member(dir, fault))?;
    repair::check_stopped_store(&disk, &store).map_err(|fault| Error::of_member(dir, fault))?;
    Ok(Locked { store, _writer, _locks })
}

pub(crate) fn lock_store(dir: &Path, lock_timeout: LockTimeout) -> Result<(OsDisk, Vec<DirectoryLock>), Error> {
    crate::guard::check_links(dir)?;
    let disk = OsDisk::new(dir).map_err(Error::file("open", dir))?;
    let mut locks = vec![wait_for_lock(dir, lock_timeout, || disk.lock_directory(""))?];
    for part in store_links(dir) {
        locks.push(wait_for_lock(&dir.join(part), lock_timeout, || disk.lock_directory(part))?);
    }
    Ok((disk, locks))
}

/// What is wrong with the files of a member that could be read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Defects {
    /// A description of damage that was repaired in memory.
    pub damage: Option<String>,
    /// A description of the evidence that the logs have lost their end.
    pub loss: Option<String>,
}

/// Both logs of a data directory.
pub(crate) struct Logs {
    pub(crate) locked: Locked,
    pub(crate) recovered: Recovered,
    pub(crate) defects: Defects,
    /// See [`tail::needs_decision`]. The defects then have a loss.
    pub(crate) needs_decision: bool,
}

/// Opens both logs without modifying any file. Damage is repaired in memory if possible.
///
/// The write-ahead log may be a symlink, which copies of the data directory share. It is then locked separately, to
/// detect a running member.
pub(crate) fn read_logs(dir: &Path, lock_timeout: LockTimeout) -> Result<Logs, Error> {
    let (disk, _locks) = lock_store(dir, lock_timeout)?;
    let log = dir.join(dirs::LOG);
    let _lock = match std::fs::read_link(&log) {
        // Check that the directory exists first, because locking would create it.
        Ok(target) => {
            std::fs::metadata(&log).map_err(Error::file("open", &target))?;
            Some(lock(&log, lock_timeout)?)
        }
        Err(_) => None,
    };
    if links::linked(dir).contains(&dirs::LOG) {
        links::check_log_unchanged(dir)?;
    }
    let open = || {
        repair::check_complete(&disk)?;
        let store = Store::open(&Overlay::new(&disk), dirs::STORE, Settings::default())?;
        let (recovered, would_doubt) = tail::read_log(&Overlay::new(&disk))?;
        repair::check_stop(&disk, &recovered)?;
        Ok((store, recovered, None, would_doubt))
    };
    let opened = open().or_else(|fault| match RepairedCopy::after(&fault, &disk, Settings::default())? {
        Some(RepairedCopy { store, recovered, cause, would_doubt }) => Ok((store, recovered, Some(cause), would_doubt)),
        None => Err(fault),
    });
    let examined = opened.and_then(|(store, mut recovered, damage, would_doubt)| {
        progress::raise_commit(&disk, &mut recovered)?;
        let needs_decision = tail::needs_decision(&disk, &store, &recovered, would_doubt)?;
        let loss = tail::possible_loss(&disk, &recovered)?;
        let loss = loss.or(needs_decision.then(|| "its log may have lost its end".to_owned()));
        let locked = Locked { store, _writer: None, _locks };
        Ok(Logs { locked, recovered, defects: Defects { damage, loss }, needs_decision })
    });
    examined.map_err(|fault| Error::of_member(dir, fault))
}

/// Locks a data directory.
pub(crate) fn lock(dir: &Path, lock_timeout: LockTimeout) -> Result<DirectoryLock, Error> {
    wait_for_lock(dir, lock_timeout, || OsDisk::lock(dir))
}

pub(crate) fn wait_for_lock(
    dir: &Path,
    lock_timeout: LockTimeout,
    take: impl Fn() -> std::io::Result<DirectoryLock>,
) -> Result<DirectoryLock, Error> {
    wait(dir, lock_timeout, || match take() {
        Ok(lock) => Ok(Some(lock)),
        Err(error) if error.kind() == std::io::ErrorKind::ResourceBusy => Ok(None),
        Err(error) => Err(Error::file("lock", dir)(error)),
    })
}

/// Repeats `attempt` until it returns a value or the timeout expires.
fn wait<T>(
    path: &Path,
    lock_timeout: LockTimeout,
    mut attempt: impl FnMut() -> Result<Option<T>, Error>,
) -> Result<T, Error> {
    let started = Instant::now();
    loop {
        if let Some(taken) = attempt()? {
            return Ok(taken);
        }
        if lock_timeout.is_some_and(|lock_timeout| started.elapsed() >= lock_timeout) {
            return Err(Error::InUse(path.to_owned()));
        }
        std::thread::sleep(LOCK_PAUSE);
    }
}
