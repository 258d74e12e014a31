//! Restoring a backup into the data directory of a member of a new cluster.
//!
//! ```text
//!   DATA-DIR/restore.partial/member ──complete and durable──▶ DATA-DIR/member
//! ```
//!
//! The rename commits the restore. A failed restore removes its files; those of a killed one are removed by the next
//! restore into the same directories. The data directory itself is not renamed, because it may be a mount point. With
//! `--wal-dir`, `member/log` is a symlink to `WAL-DIR/log`.
//!
//! A second thread verifies the hash of the backup meanwhile. The rename waits for its result.

mod wal_dir;

use std::fs;
use std::path::{Path, PathBuf};
use std::thread;

use disk::{Disk, OsDisk};
use member::boot::dirs;
use member::ids::{Index, MemberId, Term};
use member::log::Identity;
use member::migration::guard;
use store::{RestoredCluster, Settings};

use crate::cluster::Cluster;
use crate::location::{Defects, Location, LockTimeout, lock};
use crate::ownership::AsOwner;
use crate::source::Source;
use crate::{Error, foreign, stray};
use wal_dir::WalDir;

/// The staging directory, inside the data directory.
const PARTIAL: &str = "restore.partial";
/// The subdirectory with a member's data.
const MEMBER: &str = "member";
/// The term of the entries that add the initial members.
const FIRST_TERM: Term = Term(1);

/// The options of a restore. The fields are the flags of `etcdutl snapshot restore`.
#[derive(Clone, Debug)]
pub struct Restore {
    /// The backup, an etcd database file, or a data directory.
    pub snapshot: PathBuf,
    /// Must be missing or empty. If root restores into an existing one, the files get its owner.
    pub data_dir: PathBuf,
    /// The directory for the write-ahead log, if outside `data_dir`. Must not exist.
    pub wal_dir: Option<PathBuf>,
    /// Name of the member.
    pub name: String,
    /// The initial members with their peer URLs.
    pub initial_cluster: String,
    /// Member ids are derived from this token and the URLs.
    pub initial_cluster_token: String,
    /// The peer URLs of this member.
    pub initial_advertise_peer_urls: String,
    /// Accept an image whose hash is missing or wrong.
    pub skip_hash_check: bool,
    /// Added to the backup's revision. If not 0, all earlier revisions are compacted.
    pub bump_revision: u64,
    /// How long to wait for a directory in use.
    pub lock_timeout: LockTimeout,
}

/// The result of a restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restored {
    /// The members of the new cluster.
    pub cluster: Cluster,
    /// The main revision.
    pub revision: i64,
    /// The compaction revision, or −1 if there is none.
    pub compacted: i64,
    /// What is wrong with a data directory.
    pub defects: Defects,
    /// The names of the users.
    pub users: Vec<Vec<u8>>,
    /// The names of the roles.
    pub roles: Vec<Vec<u8>>,
    /// Whether the user root has no password, as in a cluster of `etcdutl cluster init`.
    pub uses_certificates: bool,
}

/// Creates the data directory. Members restored from the same backup with the same flags form one cluster, including
/// those restored by etcd's `etcdutl`.
///
/// # Errors
/// Messages match etcd's where it has an equivalent. The data directory is left unchanged.
pub fn restore(flags: &Restore) -> Result<Restored, Error> {
    restore_without(flags, &[])
}

/// Like [`restore`], with [`RestoredCluster::removed_users`].
///
/// # Errors
/// The same.
pub fn restore_without(flags: &Restore, removed_users: &[(String, String)]) -> Result<Restored, Error> {
    let Restore { name, initial_cluster, initial_cluster_token, initial_advertise_peer_urls, data_dir, .. } = flags;
    let cluster = Cluster::new(name, initial_cluster, initial_cluster_token, initial_advertise_peer_urls);
    let cluster = cluster.map_err(Error::Refused)?;
    let bump = i64::try_from(flags.bump_revision);
    let bump = bump.map_err(|_| Error::Refused(format!("--bump-revision={} is too large", flags.bump_revision)))?;
    check_free(data_dir)?;
    let wal_dir = wal_dir(flags)?;
    for dir in [data_dir.join(MEMBER)].iter().chain(&wal_dir) {
        crate::check_mounted(dir)
            .map_err(|error| Error::Refused(format!("cannot write {}: {error}", dir.display())))?;
    }
    let explain = |error| foreign::explain(&flags.snapshot, error);
    let mut source = Source::open(&flags.snapshot, flags.skip_hash_check, flags.lock_timeout).map_err(explain)?;

    let unverified = source.unverified.take();
    let (verified, staged) = thread::scope(|scope| {
        let verifier = scope.spawn(|| unverified.map_or(Ok(()), |backup| backup.check_hash(&flags.snapshot)));
        let staged = stage(flags, source, cluster, bump, removed_users, wal_dir);
        (verifier.join().expect("hashing does not panic"), staged)
    });
    // A wrong hash is reported first, because it explains any other error.
    verified.map_err(explain)?;
    let (partial, disk, restored) = staged?;
    partial.finish(&disk)?;
    Ok(restored)
}

/// Writes the member into the staging directory.
fn stage(
    flags: &Restore,
    source: Source,
    cluster: Cluster,
    bump: i64,
    removed_users: &[(String, String)],
    wal_dir: Option<PathBuf>,
) -> Result<(Partial, OsDisk, Restored), Error> {
    let data_dir = &flags.data_dir;
    let mut partial = Partial::begin(data_dir, wal_dir, flags.lock_timeout)?;
    let mut disk = OsDisk::new(&partial.path).map_err(Error::file("mkdir", &partial.path))?;
    partial.switch_to_owner(&flags.snapshot);
    if let Some(dir) = &partial.wal_dir {
        disk = disk.with_directory(dirs::LOG, dir.log());
        disk.link_directory(dirs::LOG).map_err(Error::file("link", &dir.log()))?;
    }
    let defects = source.defects.clone();
    let image = source.into_image(&disk)?;
    let beginning = RestoredCluster {
        members: cluster.members.clone(),
        index: Index(cluster.members.len() as u64),
        term: FIRST_TERM,
        bump,
        removed_users: removed_users.to_vec(),
    };
    let identity = Identity { member_id: MemberId(cluster.me), cluster_id: cluster.id };
    let settings = Settings { member_id: identity.member_id, cluster_id: cluster.id, ..Settings::default() };
    let store = member::boot::restore(&disk, identity, &*image, &beginning, settings).map_err(|fault| match fault {
        member::Fault::Store(fault) => foreign::explain(&flags.snapshot, fault.into()),
        other => Error::Member(other),
    })?;
    if let Some(dir) = &partial.wal_dir {
        crate::links::record_owner(&disk, dirs::LOG, data_dir).map_err(Error::file("write", &dir.log()))?;
    }
    for dir in dirs::EXPECTED {
        disk.create_dir(dir).map_err(Error::file("mkdir", &partial.path.join(dir)))?;
    }
    guard::place(&disk)?;
    let view = store.view();
    let users = view.auth().users().map(|user| user.name.to_vec()).collect();
    let roles = view.auth().roles().map(|role| role.name.to_vec()).collect();
    let uses_certificates = view.auth().user(store::auth::ROOT).is_some_and(|root| root.password.is_empty());
    let (revision, compacted) = (view.revision(), view.compacted());
    Ok((partial, disk, Restored { cluster, revision, compacted, defects, users, roles, uses_certificates }))
}

/// Refuses a data directory that has more than stray files, and the record of a start that was refused.
fn check_free(data_dir: &Path) -> Result<(), Error> {
    let taken =
        || Error::Refused(format!("data-dir {:?} not empty or could not be read", data_dir.display().to_string()));
    if !data_dir.exists() {
        return Ok(());
    }
    for entry in fs::read_dir(data_dir).map_err(|_| taken())? {
        let name = entry.map_err(|_| taken())?.file_name();
        if name != PARTIAL && name != dirs::HAS_RUN && !dirs::is_stray(&name.to_string_lossy()) {
            return Err(taken());
        }
    }
    Ok(())
}

/// The separate log directory, if any. etcd's default, `member/wal`, does not count as separate.
fn wal_dir(flags: &Restore) -> Result<Option<PathBuf>, Error> {
    let Some(dir) = &flags.wal_dir else { return Ok(None) };
    wal_dir::check_free(dir, &flags.data_dir)?;
    if *dir == flags.data_dir.join("member/wal") {
        return Ok(None);
    }
    std::path::absolute(dir).map(Some).map_err(Error::file("find", dir))
}

/// An unfinished restore. Dropping it removes its files.
struct Partial {
    data_dir: PathBuf,
    path: PathBuf,
    /// The separate log directory, if any.
    wal_dir: Option<WalDir>,
    /// The directories that this restore created, each after its parent.
    created: Vec<PathBuf>,
    /// The commit and the cleanup also run as the owner, because root may have no access to that user's files.
    owner: Option<AsOwner>,
    _lock: disk::DirectoryLock,
}

impl Partial {
    fn begin(data_dir: &Path, wal_dir: Option<PathBuf>, lock_timeout: LockTimeout) -> Result<Partial, Error> {
        let created = create_missing(data_dir);
        let lock = lock(data_dir, lock_timeout)?;
        let path = data_dir.join(PARTIAL);
        let mut partial =
            Partial { data_dir: data_dir.to_owned(), path, wal_dir: None, created, owner: None, _lock: lock };
        // Another restore may have finished since this was checked without the lock.
        check_free(data_dir)?;
        if partial.path.exists() {
            let removed = fs::remove_dir_all(&partial.path).or_else(|_| {
                let _owner = AsOwner::of_created(data_dir, &[], &[], &[]);
                fs::remove_dir_all(&partial.path)
            });
            removed.map_err(Error::file("remove", &partial.path))?;
        }
        if let Some(dir) = wal_dir {
            partial.created.extend(dir.parent().into_iter().flat_map(create_missing));
            partial.wal_dir = Some(WalDir::create(dir.clone(), data_dir)?);
            partial.created.push(dir);
        }
        Ok(partial)
    }

    /// Continues as the owner of the data directory, if that user can read `source`.
    fn switch_to_owner(&mut self, source: &Path) {
        let read = match Location::of(source) {
            Location::Member(dir) => stray::entries(&dir.join(dirs::STORE)).collect(),
            // It is already open.
            Location::Image(_) | Location::Copy(_) => Vec::new(),
        };
        let mut trees = vec![self.path.clone(), self.data_dir.join(MEMBER)];
        trees.extend(self.wal_dir.as_ref().map(|wal_dir| wal_dir.dir.clone()));
        self.owner = AsOwner::of_created(&self.data_dir, &self.created, &trees, &read);
    }

    /// Commits the restore.
    fn finish(mut self, disk: &OsDisk) -> Result<(), Error> {
        let (from, to) = (self.path.join(MEMBER), self.data_dir.join(MEMBER));
        disk.sync_dir(MEMBER).map_err(Error::file("fsync", &from))?;
        if let Some(dir) = &self.wal_dir {
            dir.unmark()?;
        }
        fs::rename(&from, &to).map_err(Error::file("rename", &from))?;
        self.created.clear();
        // It is usually absent, and has no effect on a member with data.
        let _ = fs::remove_file(self.data_dir.join(dirs::HAS_RUN));
        if let Some(dir) = self.wal_dir.take() {
            dir.keep();
        }
        let synced = fs::File::open(&self.data_dir).and_then(|dir| dir.sync_all());
        synced.map_err(Error::file("fsync", &self.data_dir))
    }
}

impl Drop for Partial {
    fn drop(&mut self) {
        // If this fails, the next restore cleans up.
        let _ = fs::remove_dir_all(&self.path);
        // Remove the log directory before the lock is released.
        self.wal_dir = None;
        let remove_created = || self.created.iter().rev().for_each(|dir| drop(fs::remove_dir(dir)));
        remove_created();
        // The topmost one may be in a directory of root.
        self.owner = None;
        remove_created();
    }
}

/// Creates `dir` and its parents. Returns those that were missing, each after its parent. The first use of `dir`
/// reports any error.
fn create_missing(dir: &Path) -> Vec<PathBuf> {
    let ancestors: Vec<&Path> = dir.ancestors().filter(|dir| !dir.as_os_str().is_empty()).collect();
    // A path with `..` can name an existing directory once its parent is created.
    ancestors.into_iter().rev().filter(|dir| !dir.exists() && OsDisk::new(dir).is_ok()).map(Path::to_owned).collect()
}
