//! The errors of a failed start. Each message is one line that names the cause and, where possible, the flag.

use super::wal_path;
use crate::{DataPart, StartError};
use config::{ClusterError, Config};
use disk::SegmentError;
use member::Fault;
use member::boot::{OpenError, dirs};
use member::fault::REPAIR_ADVICE;
use member::log::Identity;
use node::DISK_FULL_ADVICE;
use offline::advice::{argument, chown};
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;
use store::roster::Member;
use syntax::shell_word;

/// The error for a data directory that cannot be accessed.
pub fn unusable(config: &Config, error: io::Error) -> StartError {
    let advice = advice(config, &error);
    let message = format!(
        "cannot use data directory {} (--data-dir): {}{advice}",
        config.data_dir.display(),
        disk::path_and_reason("", &error)
    );
    inaccessible(config, message, error)
}

/// Like [`unusable`], for a marker that cannot be written.
pub fn unwritable(config: &Config, fault: Fault) -> StartError {
    match fault {
        Fault::File { source, .. } => unusable(config, source),
        other => unreadable(config, other),
    }
}

/// Like [`unusable`], with another message.
pub fn inaccessible(config: &Config, message: String, error: io::Error) -> StartError {
    StartError::Directory { path: config.data_dir.clone(), source: Some(Arc::new(error)), message }
}

/// The error for a data directory with contents that this member must not use.
pub fn refused(config: &Config, message: String) -> StartError {
    StartError::Directory { path: config.data_dir.clone(), source: None, message }
}

/// The error for a fault in the stored data.
pub fn unreadable(config: &Config, fault: Fault) -> StartError {
    let message = fault_message(config, &fault);
    match fault {
        Fault::Log { source, .. }
        | Fault::File { source, .. }
        | Fault::Segment(SegmentError::Io { source, .. })
        | Fault::Store(store::Fault::Disk { source, .. }) => inaccessible(config, message, source),
        // Store does not know the file of a record in memory.
        Fault::Store(store::Fault::Corrupt { file, .. }) if !file.starts_with(dirs::STORE) => {
            damaged(config, dirs::STORE, message)
        }
        Fault::Corrupt { path, .. }
        | Fault::Incomplete { path, .. }
        | Fault::Segment(SegmentError::Corrupt { file: path, .. })
        | Fault::Store(store::Fault::Corrupt { file: path, .. }) => damaged(config, &path, message),
        Fault::Store(store::Fault::Image(_)) => damaged(config, dirs::SNAPSHOTS, message),
        Fault::RolledBack { .. } => damaged(config, dirs::ROLLED_BACK, message),
        Fault::NotMember { id, is_removed: true } => StartError::Removed { member_id: id, message },
        Fault::NotMember { .. } | Fault::Mismatch(_) | Fault::Store(store::Fault::Unknown { .. }) => {
            refused(config, message)
        }
    }
}

/// Like [`unreadable`], for an error that may also report lost logs.
pub fn unopened(config: &Config, error: OpenError) -> StartError {
    let what = match error {
        OpenError::LogsLost(what) => what,
        OpenError::Fault(fault) => return unreadable(config, fault),
    };

    let message = format!(
        "data directory {}: {what} (docs/guides/repair.md, \"The end of a log is lost\"). If a majority runs \
         without this member, keep its files and replace it instead (\"A member has lost its data\")",
        config.data_dir.display()
    );
    damaged(config, dirs::LOG, message)
}

/// The error for a fault during an import. Damage in etcd's files is not [`StartError::Damaged`], because it needs
/// a different repair.
pub fn unimportable(config: &Config, fault: Fault) -> StartError {
    if fault.disk_error().is_some() {
        unreadable(config, fault)
    } else {
        StartError::Import(fault_message(config, &fault))
    }
}

/// The error for damage at `path`, which is relative to the data directory.
pub fn damaged(config: &Config, path: &str, message: String) -> StartError {
    let path = Path::new(path);
    let (part, path) = match path.strip_prefix(dirs::LOG) {
        Ok(file) => (DataPart::WriteAheadLog, wal_path::log(config).join(file)),
        _ if path.starts_with(dirs::STORE) => (DataPart::RevisionLog, config.data_dir.join(path)),
        _ if path.starts_with(dirs::SNAPSHOTS) => (DataPart::Snapshot, config.data_dir.join(path)),
        _ => (DataPart::EitherLog, config.data_dir.join(path)),
    };
    StartError::Damaged { part, path, message }
}

/// The message for damage that the member cannot repair under its id.
pub fn beyond_repair(
    config: &Config,
    identity: Option<Identity>,
    cause: &str,
    has_peers: bool,
    can_force: bool,
) -> String {
    let force =
        "start it once with --force-new-cluster: writes that were only in the lost end of the write-ahead log are lost";
    let salvage = salvage_advice(config, has_peers);
    let remedy = if has_peers {
        format!(
            "If a majority runs without it, the member must be removed and added again: start all members with \
             --auto-rejoin, or run `{}`. If no majority can be started, {salvage}",
            replace_command(config, identity)
        )
    } else {
        format!("To continue, {}", if can_force { force } else { &salvage })
    };
    unrepaired(config, cause, "This member cannot repair that by itself", &remedy)
}

/// The message for a store that only a peer can replace. `reasons` has the error of each known peer.
pub fn no_image(config: &Config, identity: Identity, cause: &str, reasons: &[String]) -> String {
    let (obstacle, step) = match reasons {
        [] => ("no peer is known".to_owned(), "If there are other members, name them in --initial-cluster"),
        _ => (
            format!("none has sent one ({})", reasons.join("; ")),
            "Start it again when an intact member of Quorate runs",
        ),
    };
    let remedy = format!(
        "{step}. While a majority runs without it, you can also run `{}`. If no member is intact, {}",
        replace_command(config, Some(identity)),
        salvage_advice(config, !reasons.is_empty())
    );
    unrepaired(config, cause, &format!("This member needs a snapshot from a peer, but {obstacle}"), &remedy)
}

fn unrepaired(config: &Config, cause: &str, obstacle: &str, remedy: &str) -> String {
    let data_dir = config.data_dir.display();
    format!("data directory {data_dir}: {cause}. {obstacle}; do not delete this data. {remedy} (docs/guides/repair.md)")
}

fn replace_command(config: &Config, identity: Option<Identity>) -> String {
    let member = identity.map_or_else(|| "ID".to_owned(), |identity| identity.member_id.hex());
    let urls = syntax::url::to_strings(&config.initial_advertise_peer_urls).join(",");
    format!("etcdctl member replace {member} {}", shell_word(&urls))
}

fn salvage_advice(config: &Config, has_peers: bool) -> String {
    let (dirs, note) = if has_peers {
        ("DIR…".to_owned(), " with the directories of all members")
    } else {
        (argument(&config.data_dir), "")
    };
    format!("run `etcdutl salvage {dirs} --output FILE`{note}, and restore that file or a backup")
}

/// Describes a fault, with advice if it does not include any.
fn fault_message(config: &Config, fault: &Fault) -> String {
    let advice = match fault.disk_error() {
        Some(error) => advice(config, error.reason),
        None if fault.is_damage() => format!("; {REPAIR_ADVICE}"),
        None => String::new(),
    };
    format!("data directory {}: {fault}{advice}", config.data_dir.display())
}

/// The remedy for an I/O error, as the end of a message. Empty if none is known.
pub fn advice(config: &Config, error: &io::Error) -> String {
    let advice = match error.kind() {
        _ if disk::is_full(error) => DISK_FULL_ADVICE,
        ErrorKind::PermissionDenied => &format!(
            "the user that runs this member must be able to read and write all of its files and directories \
             (if another user has created them, run as root: `{}`)",
            chown(&config.data_dir, config.wal_dir.as_deref())
        ),
        ErrorKind::ReadOnlyFilesystem => {
            "mount the file system for writing; the kernel log shows if it has errors. A container needs a volume \
             there, and a unit of systemd may need ReadWritePaths="
        }
        ErrorKind::IsADirectory => "this member needs that name for a file: move the directory elsewhere",
        _ => return String::new(),
    };
    format!("; {advice}")
}

/// The error for a member that has run before but has no log. Under its old id it would vote and acknowledge
/// entries without its earlier state, and one more failure could lose acknowledged writes
/// (docs/decisions/006-lost-data.md).
pub fn lost_data(config: &Config, me: &Member, url: &str) -> StartError {
    let message = format!(
        "member {:x} has already been bootstrapped: {url} reports that it has run before, but --data-dir {} contains no \
         write-ahead log (member/log). If this is another member, correct its --name. If its data is elsewhere (a volume that is not \
         mounted?), give that directory. If its data is lost \
         it must not rejoin under its old id, because it no longer knows what it has voted for and acknowledged, and \
         writes could be lost: replace it while a majority is left (docs/guides/repair.md, \"A member has lost its data\"): \
         start all members with --auto-rejoin, or run `etcdctl member remove {:x}`, move aside whatever the directory contains, {}. \
         If no majority has its data, see \"The majority is lost\"",
        me.id,
        config.data_dir.display(),
        me.id,
        advice_to_add(config, &me.peer_urls)
    );
    StartError::DataLost { member_id: me.id.0, message }
}

/// The error for a member that was just restored, if the peer at `url` shows no history and has seen it run.
pub fn undone_restore(config: &Config, url: &str) -> StartError {
    let message = format!(
        "--data-dir {} holds a backup that was just restored, but {url} still runs the old cluster, which would undo \
         that: stop all members and restore each of them, or replace this one (docs/guides/repair.md)",
        config.data_dir.display()
    );
    refused(config, message)
}

/// The error for a member whose peer at `url` waits with a longer list.
pub fn longer_list(url: &str) -> StartError {
    StartError::Config(format!(
        "the cluster cannot begin, because the member at {url} made its first start with a longer --initial-cluster: start \
         all members with that list. If no member of that list has data, you can instead delete the data directory of that \
         member, and start it with the shorter list"
    ))
}

/// How to add this member to a running cluster.
pub fn advice_to_add(config: &Config, peer_urls: &[String]) -> String {
    format!(
        "run `etcdctl member add {} --peer-urls={}`, and start this member with the settings that it prints",
        shell_word(&config.name),
        shell_word(&peer_urls.join(","))
    )
}

/// Adds a hint to etcd's error message about `--initial-cluster`.
pub fn with_cluster_hint(config: &Config, error: ClusterError) -> StartError {
    let Config { name, initial_cluster, .. } = config;
    StartError::Config(match error {
        ClusterError::NameMissing(_) => format!("{error} (--name; --initial-cluster is {initial_cluster:?})"),
        ClusterError::Syntax(_) => {
            format!("{error} (--initial-cluster is {initial_cluster:?}, not NAME=http://HOST:PORT,NAME=…)")
        }
        ClusterError::UrlMissing(_) => format!("{error}: both must list the same URLs for {name}"),
        ClusterError::DuplicateUrl(_) => format!("{error} (--initial-cluster)"),
        ClusterError::Unresolved(_) => error.to_string(),
    })
}
