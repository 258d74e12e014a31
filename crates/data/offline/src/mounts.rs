//! Notices a directory whose file system is not mounted. It looks empty, and the mount hides what is written there.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::{fs, io};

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
    entries.filter_map(|line| Some(line.split_whitespace().nth(1)?.replace(r"\040", " ").into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_has_comments_and_escaped_spaces() {
        let table = "a / ext4\n #b /mnt nfs\n\nc\t/mnt/my\\040disk/ nfs";
        assert_eq!(points(table).collect::<Vec<_>>(), ["/", "/mnt/my disk"].map(Path::new));
    }
}
