//! Notices a directory whose file system is not mounted. An archive there would be lost together with its host.

use std::path::{Path, PathBuf};
use std::{fs, io};

/// Fails if `/etc/fstab` has a mount point at or above `directory`, and nothing is mounted there.
pub(super) fn check(directory: &Path) -> io::Result<()> {
    let resolved = |known: &Path| Some(fs::canonicalize(known).ok()?.join(directory.strip_prefix(known).ok()?));
    let path = directory.ancestors().find_map(resolved).map_or_else(|| std::path::absolute(directory), Ok)?;
    let listed = |table| fs::read_to_string(table).map(|text| points_above(&text, &path));
    let is_missing = |point: &PathBuf| listed("/proc/self/mounts").is_ok_and(|mounted| !mounted.contains(point));
    match listed("/etc/fstab").unwrap_or_default().into_iter().find(is_missing) {
        Some(point) => Err(io::Error::other(format!(
            "{} is in /etc/fstab, but is not mounted; mount it, or remove that line",
            point.display()
        ))),
        None => Ok(()),
    }
}

/// The mount points of a table that contain `path`. The root is omitted, because a chroot does not list it as mounted.
fn points_above(table: &str, path: &Path) -> Vec<PathBuf> {
    let entries = table.lines().filter(|line| !line.trim_start().starts_with('#'));
    let points = entries.filter_map(|line| Some(PathBuf::from(line.split_whitespace().nth(1)?.replace(r"\040", " "))));
    points.filter(|point| point.parent().is_some() && path.starts_with(point)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_parents_count() {
        let table = "a / ext4\n #b /mnt nfs\nc none swap\nd /mnt/my nfs\n\ne\t/mnt/my\\040disk/ nfs\nf /mnt/other nfs";
        assert_eq!(points_above(table, Path::new("/mnt/my disk/etcd")), [Path::new("/mnt/my disk")]);
    }
}
