//! Makes a member fail if another program has replaced or deleted its files, because a restart would not find its writes.
//!
//! The member continues if a directory was only moved, or if no other data is in its place. All its data is intact, and
//! the move can be undone. After an exit, a service manager would start an empty member at once.

use disk::{Change, OsDisk};
use member::boot::dirs;
use member::fault::LOSS_ADVICE;
use offline::{advice, links};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

/// The interval between checks.
const INTERVAL: Duration = Duration::from_millis(100);
/// The interval between log lines about a moved directory.
const MOVED_LOG_INTERVAL: Duration = Duration::from_secs(30);
/// The interval between attempts to create links that are missing in `member/snap/db`.
const MIRROR_INTERVAL: Duration = Duration::from_secs(3);

/// Checks the files until the member stops. Returns the message of the failure, if there is one.
pub fn run(disk: &OsDisk, stopping: &AtomicBool, stop: &Receiver<()>, mut after_check: impl FnMut()) -> Option<String> {
    let mut logged: Option<Instant> = None;
    let mut repaired = Instant::now();
    while stop.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
        let change = find(disk);
        if stopping.load(Ordering::Relaxed) {
            return None;
        }
        match change {
            Some(Change::DirectoryMoved { .. }) if logged.is_some_and(|at| at.elapsed() < MOVED_LOG_INTERVAL) => {}
            Some(moved @ Change::DirectoryMoved { .. }) => {
                logged = Some(Instant::now());
                tracing::error!(error = describe(&moved), "a restart would not find the data of this member");
            }
            Some(loss) => return Some(describe(&loss)),
            None if logged.take().is_some() => tracing::warn!("the data of this member is at its original path again"),
            None => {}
        }
        if repaired.elapsed() >= MIRROR_INTERVAL {
            repaired = Instant::now();
            disk.repair_mirror();
        }
        after_check();
    }
    None
}

/// The message of the failure, if files were replaced or deleted.
pub fn loss(disk: &OsDisk) -> Option<String> {
    find(disk).filter(|change| !matches!(change, Change::DirectoryMoved { .. })).as_ref().map(describe)
}

fn find(disk: &OsDisk) -> Option<Change> {
    let [member, store, log] = links::PARTS;
    // Files that are retained for other members, and the index file, are not part of a log.
    let is_data = |path: &str| match disk::parent(path) {
        dirs::LOG => path.ends_with(".wal"),
        dirs::STORE => path.contains(".rev"),
        _ => false,
    };
    Some(match disk.find_change(&["", member, store, log], is_data)? {
        Change::DirectoryReplaced { path, now } if !disk.root().join(store).exists() => {
            Change::DirectoryMoved { path, now }
        }
        change => change,
    })
}

fn describe(change: &Change) -> String {
    let place = |now: &Option<PathBuf>| now.as_ref().map_or("another place".into(), |now| now.display().to_string());
    let lost = |file: &Path, what: &str| {
        format!(
            "{} was {what} while this member was running, so its files may lack acknowledged writes. Do not start it on what \
             is left of them or on an older copy: move them aside. {LOSS_ADVICE}. A directory that `etcdutl snapshot restore` has created meanwhile is intact",
            file.display()
        )
    };
    match change {
        Change::DirectoryMoved { path, now } => format!(
            "{} was moved to {} while this member is running. The member continues there. Move the directory back{}, or give \
             the new path before the next start",
            path.display(),
            place(now),
            now.as_ref().map(|now| format!(" with `{}`", advice::move_back(now, path))).unwrap_or_default()
        ),
        Change::DirectoryReplaced { path, now } => format!(
            "{} was replaced by another directory while this member was running. Nothing was written to the new one. The old \
             one is now in {}, with all acknowledged writes. Start the member on the new one only if all members of the cluster \
             are being restored from one backup. Otherwise move it aside and put the old one back first",
            path.display(),
            place(now)
        ),
        Change::FileDeleted(file) => lost(file, "deleted"),
        Change::FileReplaced(file) => lost(file, "replaced"),
        Change::FileOverwritten(file) => lost(file, "overwritten"),
    }
}
