//! The write-ahead log in a separate directory (`--wal-dir`).
//!
//! ```text
//!   DATA-DIR/member/log ──symbolic link──▶ WAL-DIR/log
//! ```
//!
//! The link lets `etcdutl`, and a member started without the flag, find the log. This module never moves a log, because
//! only the operator knows the mount layout. `offline::links` keeps a copy of the data directory from using the link.

use super::errors::{damaged, refused};
use super::wal_path::{dir, log};
use crate::StartError;
use config::Config;
use disk::OsDisk;
use member::boot::dirs;
use member::fault::LOSS_ADVICE;
use member::log::{Identity, Log};
use member::migration::{self, import};
use offline::{advice, links, stray};
use std::path::{Path, PathBuf};

/// Refuses a log that is missing, belongs to another member, or is not in `--wal-dir`. Writes nothing.
pub fn check(config: &Config) -> Result<(), StartError> {
    let refusal = |message| refused(config, message);
    let data = config.data_dir.display();
    let inside = config.data_dir.join(dirs::LOG);
    let link = std::fs::read_link(&inside).ok();
    let mut used =
        links::linked(&config.data_dir).into_iter().filter(|part| *part != dirs::LOG || config.wal_dir.is_none());
    used.try_for_each(|part| links::check_link(&config.data_dir, part)).map_err(|error| refusal(error.to_string()))?;
    let Some(dir) = dir(config) else {
        return match link {
            Some(target) if !inside.is_dir() => Err(refusal(missing(config, &target))),
            _ => check_log_exists(config, dirs::LOG),
        };
    };
    let (wanted, dir) = (log(config), dir.display());
    let is_elsewhere = holds_files(&inside) && !disk::is_same_directory(&inside, &wanted);
    // A relative link starts at the directory that contains it.
    let other = link.as_ref().map_or_else(|| inside.clone(), |target| inside.with_file_name("").join(target));
    // The link shows that the log belongs to this data directory. With `--auto-rejoin`, an empty volume is a lost one.
    let may_rebuild = config.auto_repair && (config.auto_rejoin || disk::is_same_directory(&inside, &wanted));
    match holds_files(&wanted) {
        true if !may_rebuild && !config.data_dir.join(dirs::STORE).is_dir() => Err(refusal(format!(
            "--wal-dir {dir} has the write-ahead log of a member whose data is not in --data-dir {data}: put the data back, or \
             give its directory. If the log belongs to another member, give this one a --wal-dir of its own. If the data is \
             lost, move {} aside. {LOSS_ADVICE}",
            wanted.display()
        ))),
        true => {
            links::check_owner(&config.data_dir, dirs::LOG, &wanted).map_err(|error| refusal(error.to_string()))?;
            if is_elsewhere { check_two_logs(config, &wanted, &other) } else { Ok(()) }
        }
        false if is_elsewhere => Err(refusal(format!(
            "the write-ahead log of --data-dir {data} is in {}, and not in --wal-dir {dir}. To copy it there, run `{}` while no \
             member uses it, and start again",
            other.display(),
            copy_command(&other, &wanted, link.is_none())
        ))),
        // The link is only created after its target, so a dangling link means a missing log.
        false if link.is_some() && !inside.is_dir() && !config.auto_rejoin => Err(refusal(missing(config, &wanted))),
        false if !config.data_dir.join("member").exists() && has_etcd_log(config) => Err(refusal(format!(
            "--wal-dir {dir} has the log of an etcd member whose data is not in --data-dir {data}: put the data back, or give \
             this member a --wal-dir of its own"
        ))),
        false => check_log_exists(config, &wanted.display().to_string()),
    }
}

/// Decides whether the log in `--wal-dir` may take the place of the `other` one, which the data directory has or links
/// to. It may if it is a complete copy, or if both directories were copied. The other log is left as it is.
fn check_two_logs(config: &Config, wanted: &Path, other: &Path) -> Result<(), StartError> {
    let inside = config.data_dir.join(dirs::LOG);
    let (is_link, is_complete) = (inside.is_symlink(), contains_all(wanted, other));
    let is_of_other_member = identity(wanted).zip(identity(other)).is_some_and(|(wanted, other)| wanted != other);
    if is_link && (is_complete || (!is_of_other_member && links::is_foreign(&config.data_dir, dirs::LOG))) {
        return Ok(());
    }
    let both = format!(
        "--wal-dir has a write-ahead log in {}, and --data-dir {} has another one in {}",
        wanted.display(),
        config.data_dir.display(),
        other.display()
    );
    if is_complete {
        let message = format!("{both}. The first is a complete copy: run `{}`, and start again", aside_command(other));
        return Err(refused(config, message));
    }
    let message = format!(
        "{both}. {}. To use the second, omit --wal-dir or give an empty directory. Only if you know that the first is the \
         latest log of this data directory, move {}{} aside",
        if is_of_other_member { "They belong to different members or clusters" } else { "They differ" },
        if is_link { "the link " } else { "" },
        inside.display()
    );
    Err(refused(config, message))
}

/// The member that the log in an existing directory belongs to, if it can be read.
fn identity(log: &Path) -> Option<Identity> {
    let disk = OsDisk::new(log.parent()?).ok()?.with_directory(dirs::LOG, log.to_owned());
    Log::identity_in(&disk, dirs::LOG).ok()?
}

/// Whether every file of the log `original` is in `copy`, with the same contents.
fn contains_all(copy: &Path, original: &Path) -> bool {
    files(original).all(|file| {
        let copied = file.file_name().and_then(|name| std::fs::read(copy.join(name)).ok());
        copied.is_some() && copied == std::fs::read(file).ok()
    })
}

/// Refuses member data without a log. This must happen before the first-start marker is written, because the marker
/// would prevent a start after the log is restored.
fn check_log_exists(config: &Config, log: &str) -> Result<(), StartError> {
    let data = &config.data_dir;
    // An interrupted first start, import from etcd or rejoin is repeated.
    let markers = [dirs::FIRST_START, migration::IMPORT_BEGUN, dirs::SETTING_ASIDE];
    let is_initializing = markers.iter().any(|marker| data.join(marker).exists());
    if is_initializing || has_log(config) || !holds_files(&data.join(dirs::STORE)) {
        return Ok(());
    }
    let message = format!(
        "--data-dir {} has the data of a member, but there is no write-ahead log in {log}: put it back. If the log is in \
         DIR/log, give --wal-dir DIR. If it is lost, move the data directory aside. {LOSS_ADVICE}",
        data.display()
    );
    Err(damaged(config, dirs::LOG, message))
}

/// The shell command that copies a log. It can be interrupted and repeated: the copy gets its final name only when it is
/// complete. Only a log inside the data directory is then moved aside; another data directory may use any other.
fn copy_command(from: &Path, to: &Path, is_inside: bool) -> String {
    let (all, new, parent) = (quoted(from, "/."), quoted(to, ".new"), quoted(to.parent().unwrap_or(to), ""));
    // `mv` replaces only an empty directory.
    let has_entries = std::fs::read_dir(to).is_ok_and(|mut entries| entries.next().is_some());
    let rename = if has_entries { "mv -T --backup=numbered" } else { "mv -T" };
    let copy =
        format!("mkdir -p {parent} && rm -rf {new} && cp -a {all} {new} && sync && {rename} {new} {}", quoted(to, ""));
    if is_inside { format!("{copy} && {}", aside_command(from)) } else { copy }
}

fn aside_command(log: &Path) -> String {
    format!("mv -T --backup=numbered {} {}", quoted(log, ""), quoted(log, ".old"))
}

fn quoted(path: &Path, end: &str) -> String {
    advice::argument(path) + end
}

fn missing(config: &Config, log: &Path) -> String {
    format!(
        "the write-ahead log of --data-dir {} is missing in {}: is its volume mounted? If it is now in DIR/log, give \
         --wal-dir DIR",
        config.data_dir.display(),
        log.display()
    )
}

fn files(dir: &Path) -> impl Iterator<Item = PathBuf> {
    stray::entries(dir).filter(|path| path.is_file() && !links::is_record(path))
}

/// Whether a directory has a file of a log.
pub fn holds_files(dir: &Path) -> bool {
    files(dir).next().is_some()
}

/// Whether the directory of the write-ahead log has any file.
pub fn has_log(config: &Config) -> bool {
    holds_files(&log(config))
}

/// Whether `--wal-dir` contains a log written by etcd.
fn has_etcd_log(config: &Config) -> bool {
    dir(config).is_some_and(|dir| offline::has_etcd_log(&dir))
}

/// Maps the directories of this member's log and of etcd's log into `disk`.
pub fn place(config: &Config, disk: OsDisk) -> OsDisk {
    let Some(dir) = dir(config) else { return disk };
    let disk = disk.with_directory(dirs::LOG, log(config));
    // An etcd that was given the flag later may have a stale log in its data directory. An etcd without the flag has
    // its only log there. Imported files are moved to `before-import` next to their original location
    // (`member::migration`).
    let old = config.data_dir.join(migration::WAL);
    let is_archiving = dir.join(import::ARCHIVE).exists() && config.data_dir.join(migration::IMPORT_DONE).exists();
    let is_etcds = has_etcd_log(config) || is_archiving || !old.exists();
    if !is_etcds {
        return disk;
    }
    let has_old = !disk::is_same_directory(&dir, &old);
    let disk = disk.with_directory(migration::WAL, dir);
    if has_old { disk.with_directory(migration::OLD_WAL, old) } else { disk }
}

/// The error for a log that cannot be locked.
pub fn unusable(config: &Config, error: std::io::Error) -> StartError {
    let disk::PathAndReason { file, reason } = disk::path_and_reason(dirs::LOG, &error);
    let file = if file == dirs::LOG { String::new() } else { format!("{file}: ") };
    let advice = super::errors::advice(config, &error);
    let message = format!("cannot use the write-ahead log in {}: {file}{reason}{advice}", log(config).display());
    StartError::Directory { path: log(config), source: Some(error.into()), message }
}
