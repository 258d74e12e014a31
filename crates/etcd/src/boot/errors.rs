//! Error messages of a failed start. Each is one line that names the cause and, where possible, the flag.

use config::Config;
use member::Fault;
use member::fault::REPAIR_ADVICE;
use node::DISK_FULL_ADVICE;
use offline::advice::chown;
use std::io::{self, ErrorKind};
use store::roster::Member;
use syntax::shell_word;

/// The error message for a data directory that cannot be accessed.
pub fn unusable(config: &Config, error: &io::Error) -> String {
    let advice = advice(config, error);
    format!(
        "cannot use data directory {} (--data-dir): {}{advice}",
        config.data_dir.display(),
        disk::path_and_reason("", error)
    )
}

/// The error message for a fault in the stored data, with advice if the fault does not include any.
pub fn unreadable(config: &Config, fault: &Fault) -> String {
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

/// The error message for a member that has run before but has no log. Under its old id it would vote and acknowledge
/// entries without its earlier state, and one more failure could lose acknowledged writes
/// (docs/decisions/006-lost-data.md).
pub fn lost_data_message(config: &Config, me: &Member, url: &str) -> String {
    format!(
        "member {:x} has already been bootstrapped: {url} reports that it has run before, but --data-dir {} contains no \
         write-ahead log (member/log). If this is another member, correct its --name. If its data is elsewhere (a volume that is not \
         mounted?), give that directory. If its data is lost \
         it must not rejoin under its old id, because it no longer knows what it has voted for and acknowledged, and \
         writes could be lost: replace it while a majority is left (docs/guides/repair.md, \"A member has lost its data\"): \
         run `etcdctl member remove {:x}`, move aside whatever the directory contains, {}",
        me.id,
        config.data_dir.display(),
        me.id,
        advice_to_add(config, &me.peer_urls)
    )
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
pub fn with_cluster_hint(config: &Config, reason: String) -> String {
    let name = &config.name;
    if reason.starts_with("couldn't find local name") {
        return format!("{reason} (--name; --initial-cluster is {:?})", config.initial_cluster);
    }
    if reason.starts_with("error setting up initial cluster") {
        return format!(
            "{reason} (--initial-cluster is {:?}, not NAME=http://HOST:PORT,NAME=…)",
            config.initial_cluster
        );
    }
    if reason.contains("but missing from --initial-") {
        return format!("{reason}: both must list the same URLs for {name}");
    }
    with_flag("--initial-cluster", reason)
}

/// Appends the flag to an error message that does not mention it.
pub fn with_flag(flag: &str, reason: String) -> String {
    if reason.contains(flag) { reason } else { format!("{reason} ({flag})") }
}
