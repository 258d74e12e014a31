//! Shell commands for messages about data directories. Each runs as printed.

use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use disk::is_same_directory;
use member::boot::dirs;
use member::migration::export::ARCHIVE;
use member::migration::{DATABASE, WAL};
use rustix::process::{getegid, geteuid};

use crate::stray::{entries, has_etcd_log};

/// A path as a word for a shell. It is absolute, because the reader may have another working directory.
pub fn argument(path: &Path) -> String {
    syntax::shell_path(std::path::absolute(path).as_deref().unwrap_or(path))
}

/// `PATH.EXTENSION` or `PATH.N.EXTENSION` as a word for a shell, whichever is the first that does not exist.
pub(crate) fn unused(path: &Path, extension: &str) -> String {
    let numbered = (2..=u32::MAX).map(|number| format!("{number}.{extension}"));
    let mut paths = [extension.to_owned()].into_iter().chain(numbered).map(|end| path.with_added_extension(end));
    argument(&paths.find(|path| path.symlink_metadata().is_err()).unwrap_or_default())
}

/// The command that moves a directory back to `path`, or to its target if that is a link.
pub fn move_back(now: &Path, path: &Path) -> String {
    let target = path.read_link().map(|target| path.with_file_name(target));
    format!("mv -T {} {}", argument(now), argument(target.as_deref().unwrap_or(path)))
}

/// The command that gives a member's directories to the user of this process, or creates them. It changes nothing in
/// one that has only other data, because that path is probably wrong.
pub fn chown(dir: &Path, wal_dir: Option<&Path>) -> String {
    let (user, group) = (geteuid().as_raw(), getegid().as_raw());
    // A final slash makes `chown` follow a link.
    let command = |dir: &Path, part: &str| match argument(dir) {
        word if is_unused(dir) => format!("install -d -m 700 -o {user} -g {group} {word}"),
        word if has_etcd_log(dir) => format!("chown -R {user}:{group} {word}/"),
        word => format!("chown -R {user}:{group} {word}/{part}/ && chown {user}:{group} {word}"),
    };
    command(dir, "member") + &wal_dir.map(|dir| format!(" && {}", command(dir, "log"))).unwrap_or_default()
}

/// Whether a directory is missing or empty. If it cannot be read, two links show that it has no subdirectory.
fn is_unused(dir: &Path) -> bool {
    match dir.read_dir() {
        Ok(_) => entries(dir).next().is_none(),
        Err(error) => error.kind() == ErrorKind::NotFound || dir.metadata().is_ok_and(|found| found.nlink() == 2),
    }
}

/// The command that exports a data directory.
pub fn export(dir: &Path, wal_dir: Option<&Path>) -> String {
    let log = dir.join(dirs::LOG);
    let target = log.canonicalize().ok().filter(|target| log.is_symlink() && target.ends_with("log"));
    let wal_dir = wal_dir.or(target.as_deref().and_then(Path::parent));
    let flag = wal_dir.map(|wal_dir| format!(" --wal-dir {}", argument(wal_dir))).unwrap_or_default();
    format!("etcdutl export --data-dir {}{flag}", argument(dir))
}

/// The error message for a data directory with files of both programs. The caller prepends the path.
pub fn mixed(dir: &Path, wal_dir: Option<&Path>) -> String {
    let inside = dir.join(WAL);
    let wal_dir = wal_dir.filter(|wal_dir| !is_same_directory(wal_dir, &inside));
    let mut doubts = Vec::new();
    if wal_dir.is_some_and(|wal_dir| !is_same_directory(&wal_dir.join("log"), &dir.join(dirs::LOG))) {
        doubts.push("Check --wal-dir: member/log does not lead there, so it may belong to another member");
    }
    let is_archive = |path: &Path| path.file_stem().is_some_and(|stem| stem == ARCHIVE);
    if dir.join(DATABASE).is_file() || entries(&dir.join("member")).any(|path| is_archive(&path)) {
        doubts.push("The files of etcd may be newer than Quorate's: find out which program has the current data before you move any");
    }
    let remedy = if doubts.is_empty() {
        let logs = [inside.as_path()].into_iter().chain(wal_dir).filter(|log| has_etcd_log(log));
        let files = logs.map(|log| format!("{}/*.wal", argument(log))).collect::<Vec<_>>().join(" ");
        let aside = argument(&dir.join("member/etcd-files"));
        format!(
            "If what that etcd wrote is not needed, run `mkdir -p {aside} && mv --backup=numbered {files} {aside}`, and \
             try again"
        )
    } else {
        doubts.join(". ")
    };
    format!(
        "holds the data of a Quorate member (member/log, member/store) and also files of an etcd member, as if etcd had \
         been started on it or old files had been copied back (docs/guides/repair.md, \"Files of both programs\"): \
         nothing was changed. {remedy}"
    )
}
