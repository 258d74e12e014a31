//! The parts of a member's data directory.

/// The write-ahead log.
pub const LOG: &str = "member/log";
/// The revision log.
pub const STORE: &str = "member/store";
/// Snapshots that have been received and not yet installed.
pub const SNAPSHOTS: &str = "member/snap";
/// Start scripts take a data directory without these for an empty one. The second is the place of etcd's log.
pub const EXPECTED: [&str; 2] = [SNAPSHOTS, "member/wal"];
/// The marker of an incomplete first start.
pub const FIRST_START: &str = "member/first-start";
/// The name of the file in a linked directory that records which data directory uses it.
pub const OWNER: &str = "owner";
/// The marker of a join that was refused because etcd has keys of API version 2. It contains their number.
pub const V2_KEYS: &str = "member/v2-keys";

/// Whether file systems, file servers or file managers create an entry with this name by themselves. It is never data.
pub fn is_stray(name: &str) -> bool {
    const OF_FILE_SYSTEMS: [&str; 5] = ["lost+found", ".zfs", ".snap", ".snapshot", ".snapshots"];
    const OF_PROGRAMS: [&str; 7] =
        [".DS_Store", ".directory", "@eaDir", "thumbs.db", "ehthumbs.db", "ehthumbs_vista.db", "desktop.ini"];
    const PREFIXES: [&str; 7] = ["._", ".nfs", ".fuse_hidden", ".smbdelete", ".Apple", ".Trash", ".@__"];
    OF_FILE_SYSTEMS.iter().chain(&OF_PROGRAMS).any(|stray| name.eq_ignore_ascii_case(stray))
        || PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}
