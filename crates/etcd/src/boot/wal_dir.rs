//! The write-ahead log in a separate directory (`--wal-dir`).
//!
//! ```text
//!   DATA-DIR/member/log ──symbolic link──▶ WAL-DIR/log
//! ```
//!
//! The link lets `etcdutl`, and a member started without the flag, find the log. This module never moves a log, because
//! only the operator knows the mount layout.

use super::errors::unusable;
use super::first_start;
use crate::config::Config;
use disk::{DirectoryLock, OsDisk};
use member::boot::{dirs, import};
use std::path::{Path, PathBuf};

/// The absolute path of `--wal-dir`.
fn dir(config: &Config) -> Option<PathBuf> {
    let dir = config.wal_dir.as_ref()?;
    Some(std::path::absolute(dir).unwrap_or_else(|_| dir.clone()))
}

/// The path of the log, which may not exist yet.
pub fn log(config: &Config) -> PathBuf {
    dir(config).map_or_else(|| config.data_dir.join(dirs::LOG), |dir| dir.join("log"))
}

/// Refuses a log that is missing, belongs to another member, or is not in `--wal-dir`. Writes nothing.
pub fn check(config: &Config) -> Result<(), String> {
    let data = config.data_dir.display();
    let inside = config.data_dir.join(dirs::LOG);
    let link = std::fs::read_link(&inside).ok();
    let Some(dir) = dir(config) else {
        return match link {
            Some(target) if !target.is_dir() => Err(missing(config, &target)),
            _ => check_log_exists(config, dirs::LOG),
        };
    };
    let (wanted, dir) = (log(config), dir.display());
    let is_elsewhere = holds_files(&inside) && !disk::is_same_directory(&inside, &wanted);
    let other = link.as_ref().unwrap_or(&inside);
    match holds_files(&wanted) {
        true if is_elsewhere => Err(format!(
            "--wal-dir {dir} has a write-ahead log, and --data-dir {data} has another one in {other}. If you were moving the \
             log to --wal-dir, it is complete there: delete {other}. Otherwise give this member a --wal-dir of its own",
            other = other.display()
        )),
        true if !config.data_dir.join(dirs::STORE).is_dir() => Err(format!(
            "--wal-dir {dir} has the write-ahead log of a member whose data is not in --data-dir {data}: put the data back. If it \
             is lost, delete {}; if it belongs to another member, give this one a --wal-dir of its own",
            wanted.display()
        )),
        true => Ok(()),
        false if is_elsewhere => Err(format!(
            "the write-ahead log of --data-dir {data} is in {}, and not in --wal-dir {dir}. To move it, run `{}`, and start again",
            other.display(),
            move_command(other, &wanted)
        )),
        // The link is only created after its target, so a dangling link means a missing log.
        false if link.as_ref().is_some_and(|target| !target.is_dir()) => Err(missing(config, &wanted)),
        false if !config.data_dir.join("member").exists() && has_etcd_log(config) => Err(format!(
            "--wal-dir {dir} has the log of an etcd member whose data is not in --data-dir {data}: put the data back, or give \
             this member a --wal-dir of its own"
        )),
        false => check_log_exists(config, &wanted.display().to_string()),
    }
}

/// Refuses member data without a log. This must happen before the first-start marker is written, because the marker
/// would prevent a start after the log is restored.
fn check_log_exists(config: &Config, log: &str) -> Result<(), String> {
    let data = &config.data_dir;
    // An interrupted first start or import from etcd is repeated.
    let is_initializing = first_start::is_marked(data) || data.join(import::DATABASE).exists();
    if is_initializing || holds_files(&self::log(config)) || !holds_files(&data.join(dirs::STORE)) {
        return Ok(());
    }
    Err(format!(
        "--data-dir {} has the data of a member, but there is no write-ahead log in {log}: put it back, or remove this member and \
         add it again with an empty data directory (docs/operating.md, \"A member has lost its data\"). If the log is in DIR/log, \
         give --wal-dir DIR",
        data.display()
    ))
}

/// The shell command that moves a log. It can be interrupted and repeated: the copy gets its final name only when it is
/// complete, and the original is deleted after that.
fn move_command(from: &Path, to: &Path) -> String {
    let quoted = |path: &Path, end: &str| format!("'{}{end}'", path.display().to_string().replace('\'', r"'\''"));
    let (new, to, parent) = (quoted(to, ".new"), quoted(to, ""), quoted(to.parent().unwrap_or(to), ""));
    let (all, from) = (quoted(from, "/."), quoted(from, ""));
    format!("mkdir -p {parent} && rm -rf {new} && cp -a {all} {new} && sync && mv -T {new} {to} && rm -r {from}")
}

fn missing(config: &Config, log: &Path) -> String {
    format!(
        "the write-ahead log of --data-dir {} is missing in {}: is its volume mounted? If it is now in DIR/log, give \
         --wal-dir DIR",
        config.data_dir.display(),
        log.display()
    )
}

fn holds_files(dir: &Path) -> bool {
    std::fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_some())
}

/// Whether `--wal-dir` contains a log written by etcd.
fn has_etcd_log(config: &Config) -> bool {
    let entries = dir(config).and_then(|dir| std::fs::read_dir(dir).ok());
    let mut paths = entries.into_iter().flatten().flatten().map(|entry| entry.path());
    paths.any(|path| path.extension().is_some_and(|extension| extension == "wal"))
}

/// Maps the directories of this member's log and of etcd's log into `disk`.
pub fn place(config: &Config, disk: OsDisk) -> OsDisk {
    let Some(dir) = dir(config) else { return disk };
    let disk = disk.with_directory(dirs::LOG, log(config));
    // An etcd that was given the flag later may have a stale log in its data directory. An etcd without the flag has
    // its only log there. Imported files are moved to `before-import` next to their original location
    // (`member::boot::import`).
    let old = config.data_dir.join(import::WAL);
    let is_etcds = has_etcd_log(config) || dir.join("before-import").exists() || !old.exists();
    if !is_etcds {
        return disk;
    }
    let has_old = !disk::is_same_directory(&dir, &old);
    let disk = disk.with_directory(import::WAL, dir);
    if has_old { disk.with_directory(import::OLD_WAL, old) } else { disk }
}

/// Locks a log outside the data directory, because a copy of the data directory links to the same log.
pub fn lock(config: &Config, disk: &OsDisk) -> Result<Option<DirectoryLock>, String> {
    if config.wal_dir.is_none() && !config.data_dir.join(dirs::LOG).is_symlink() {
        return Ok(None);
    }
    let log = log(config);
    let lock = OsDisk::lock(&log).map_err(|error| {
        format!("cannot use the write-ahead log in {}: {}", log.display(), disk::path_and_reason("", &error))
    })?;
    if config.wal_dir.is_some() {
        disk.link_directory(dirs::LOG).map_err(|error| unusable(config, &error))?;
    }
    Ok(Some(lock))
}
