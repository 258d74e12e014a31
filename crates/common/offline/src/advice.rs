//! Shell commands for messages about data directories. Each runs as printed.

use std::path::{Path, PathBuf};

use member::boot::dirs;
use member::migration::{DATABASE, WAL};

use crate::location::has_etcd_log;

/// Quotes a word for a shell, if that is needed.
pub fn quoted(word: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "_-./:=,+@%".contains(letter);
    match !word.is_empty() && word.chars().all(is_plain) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', "'\\''")),
    }
}

/// A path as a word for a shell. It is absolute, because the reader may have another working directory.
pub fn argument(path: &Path) -> String {
    quoted(&std::path::absolute(path).as_deref().unwrap_or(path).to_string_lossy())
}

/// The command that exports a data directory.
pub fn export(dir: &Path, wal_dir: Option<&Path>) -> String {
    let log = dir.join(dirs::LOG);
    let target = log.canonicalize().ok().filter(|target| log.is_symlink() && target.ends_with("log"));
    let wal_dir = wal_dir.or(target.as_deref().and_then(Path::parent));
    let flag = wal_dir.map(|wal_dir| format!(" --wal-dir {}", argument(wal_dir))).unwrap_or_default();
    format!("etcdutl export --data-dir {}{flag}", argument(dir))
}

/// Says of a data directory that it has files of both programs, with the causes and the remedy.
pub fn mixed(dir: &Path, wal_dir: Option<&Path>) -> String {
    let mut logs: Vec<PathBuf> = [dir.join(WAL)].into_iter().chain(wal_dir.map(Path::to_owned)).collect();
    logs.dedup_by(|one, other| disk::is_same_directory(one, other));
    let logs = logs.iter().filter(|log| has_etcd_log(log)).map(|log| format!("{}/*.wal", argument(log)));
    let database = Some(dir.join(DATABASE)).filter(|path| path.is_file());
    let files = logs.chain(database.as_deref().map(argument)).collect::<Vec<_>>().join(" ");
    let aside = argument(&dir.join("member/etcd-files"));
    format!(
        "holds the data of a Quorate member (member/log, member/store) and also files of an etcd member, as if etcd had \
         been started on it or old files had been copied back (docs/guides/migration.md, \"After a rollback by \
         kubeadm\"): nothing was changed. {}If what that etcd wrote is not needed, run `mkdir -p {aside} && mv \
         --backup=numbered {files} {aside}`, and try again",
        if wal_dir.is_some() { "Check that --wal-dir is this member's. " } else { "" }
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_quoted_for_a_shell() {
        assert_eq!(quoted("--initial-cluster"), "--initial-cluster");
        assert_eq!(quoted("m1=http://127.0.0.1:2380,m2"), "m1=http://127.0.0.1:2380,m2");
        assert_eq!(quoted("/my data/m1"), "'/my data/m1'");
        assert_eq!(quoted("it's $HOME"), "'it'\\''s $HOME'");
        assert_eq!(quoted(""), "''");
    }
}
