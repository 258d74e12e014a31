//! Finds out where a directory is stored.
//!
//! One whose file system is not mounted looks empty, and the mount hides what is written there. One on a local disk is
//! lost with its host.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::{fs, io};

use aws_lc_rs::digest::{SHA256, digest};

/// The types of file systems that only one machine can mount. Any other may be shared.
const LOCAL_TYPES: [&str; 14] = [
    "bcachefs", "btrfs", "exfat", "ext2", "ext3", "ext4", "f2fs", "ntfs3", "overlay", "ramfs", "tmpfs", "vfat", "xfs",
    "zfs",
];

/// A directory on a disk, or in the memory, of this machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalDirectory {
    /// Equal for containers that mount the same directory, and for no two machines. Never 0.
    pub id: u64,
    /// Where its file system is mounted.
    pub mount_point: PathBuf,
}

impl LocalDirectory {
    /// `None` if other machines may share the directory, or nothing is known. It need not exist.
    pub fn find(directory: &Path) -> Option<LocalDirectory> {
        let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
        let mounts = fs::read("/proc/self/mountinfo").ok()?;
        LocalDirectory::of(&resolve(&std::path::absolute(directory).ok()?), &boot, &String::from_utf8_lossy(&mounts))
    }

    fn of(path: &Path, boot: &str, mounts: &str) -> Option<LocalDirectory> {
        let mount = |line| {
            let (own, file_system) = str::split_once(line, " - ")?;
            let [_, _, device, root, point, ..] = own.split(' ').collect::<Vec<_>>()[..] else { return None };
            let inner: PathBuf = unescaped(root).iter().chain(path.strip_prefix(unescaped(point)).ok()?).collect();
            Some((unescaped(point), file_system.split(' ').next()?, device, inner))
        };
        // Of several mounts at one point, the last hides the others.
        let (mount_point, kind, device, inner) = mounts.lines().filter_map(mount).max_by_key(|it| it.0.clone())?;

        let digest = digest(&SHA256, format!("{boot} {device} {}", inner.display()).as_bytes());
        let id = u64::from_le_bytes(*digest.as_ref().first_chunk().expect("a digest is longer")).max(1);
        LOCAL_TYPES.contains(&kind).then_some(LocalDirectory { id, mount_point })
    }
}

/// Fails if `/etc/fstab` or a mount unit expects a file system at or above `directory`, and none is mounted there.
///
/// # Errors
/// The message names the mount point and the remedy.
pub fn check_mounted(directory: &Path) -> io::Result<()> {
    let (Ok(given), Ok(mounts)) = (std::path::absolute(directory), fs::read_to_string("/proc/self/mounts")) else {
        return Ok(());
    };
    let path = resolve(&given);
    let mounted = points(&mounts).filter(|point| path.starts_with(point)).max().unwrap_or("/".into());
    // Any mount can hang, so only those are resolved that have the name of a parent.
    let is_parent = |name: &OsStr| given.iter().chain(&path).any(|it| it == name);
    let expected = expected();
    let above = expected.iter().filter(|point| point.file_name().is_some_and(is_parent));
    match above.map(|point| resolve(point)).find(|point| path.starts_with(point) && !mounted.starts_with(point)) {
        Some(point) => Err(io::Error::other(format!(
            "{} is not mounted; mount it. If that file system is lost or no longer used, remove its line in /etc/fstab \
             or its mount unit in /etc/systemd/system",
            point.display()
        ))),
        None => Ok(()),
    }
}

fn expected() -> Vec<PathBuf> {
    let units = fs::read_dir("/etc/systemd/system").into_iter().flatten().flatten().map(|it| it.path());
    let units = units.filter(|path| path.extension().is_some_and(|it| it == "mount")).flat_map(fs::read_to_string);
    let units = units.filter_map(|text| text.lines().find_map(|line| Some(line.trim().strip_prefix("Where=")?.into())));
    points(&fs::read_to_string("/etc/fstab").unwrap_or_default()).chain(units).collect()
}

/// Follows the links in the part of a path that exists.
fn resolve(path: &Path) -> PathBuf {
    let resolved =
        |known: &Path| Some(fs::canonicalize(known).ok()?.iter().chain(path.strip_prefix(known).ok()?).collect());
    path.ancestors().find_map(resolved).unwrap_or_else(|| path.to_owned())
}

/// The second column of a table of mounts.
fn points(table: &str) -> impl Iterator<Item = PathBuf> {
    let entries = table.lines().filter(|line| !line.trim_start().starts_with('#'));
    entries.filter_map(|line| line.split_whitespace().nth(1).map(unescaped))
}

fn unescaped(path: &str) -> PathBuf {
    path.replace(r"\040", " ").into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_is_local_by_its_innermost_mount() {
        let mounts = "1 0 8:1 / / rw - ext4 /dev/sda1 rw
2 1 0:40 / /mnt/nas rw shared:1 - autofs systemd-1 rw
3 2 0:41 / /mnt/nas rw shared:2 - nfs4 nas:/ rw
4 1 8:1 /srv/shared /mnt/my\\040bind rw - ext4 /dev/sda1 rw
5 1 8:17 / /mnt/disk rw - xfs /dev/sdb1 rw";
        let find = |path: &str, boot| LocalDirectory::of(Path::new(path), boot, mounts);
        let id = |path, boot| find(path, boot).unwrap().id;

        assert_eq!(find("/mnt/nas/etcd", "a"), None);
        assert_eq!(find("/mnt/nas2/etcd", "a").unwrap().mount_point, Path::new("/"));
        assert_eq!(find("/mnt/disk/etcd", "a").unwrap().mount_point, Path::new("/mnt/disk"));
        assert_eq!(id("/mnt/my bind/etcd", "a"), id("/srv/shared/etcd", "a"));
        assert_ne!(id("/mnt/disk/etcd", "a"), id("/mnt/disk/etcd", "b"));
        assert_ne!(id("/mnt/disk/etcd", "a"), id("/etcd", "a"));
    }

    #[test]
    fn a_table_has_comments_and_escaped_spaces() {
        let table = "a / ext4\n #b /mnt nfs\n\nc\t/mnt/my\\040disk/ nfs";
        assert_eq!(points(table).collect::<Vec<_>>(), ["/", "/mnt/my disk"].map(Path::new));
    }
}
