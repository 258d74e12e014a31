//! Files written by the real etcd, created once for all tests.

use crate::support::{Member, free_ports, real, run};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::LazyLock;
use tempfile::TempDir;

/// Files written by the real etcd 3.7.
pub struct Files {
    directory: TempDir,
}

impl Files {
    /// A backup written by `etcdctl snapshot save`.
    pub fn backup(&self) -> PathBuf {
        self.directory.path().join("backup.db")
    }

    /// The data directory of a stopped member, with the same state as the backup.
    pub fn data(&self) -> PathBuf {
        self.directory.path().join("data")
    }
}

pub static FILES: LazyLock<Files> = LazyLock::new(|| {
    let directory = TempDir::new().expect("a temporary directory");
    let files = Files { directory };
    let [client, peer] = free_ports();
    let member = Member::single((client, peer));
    // etcd sets this in the background, which must not change the database while it is copied.
    member.wait_for_page("/version", r#""storage":"3.7.0""#);
    let ctl = |line: &str| {
        let words: Vec<&str> = line.split(' ').collect();
        let done = run(&real("etcdctl"), &member.endpoint, &words, "");
        assert_eq!(done.exit, Some(0), "{line}: {done:?}");
    };
    for number in 0..60 {
        ctl(&format!("put key{} value{number}", number % 20));
    }
    ctl("del key3");
    ctl("compaction 30 --physical");
    ctl("del key4 key7");
    ctl("lease grant 1000");
    ctl("put last one");
    ctl(&format!("snapshot save {}", files.backup().display()));
    copy(member.data(), &files.data());
    files
});

/// Copies the data directory of an idle member.
fn copy(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("-a").arg(from).arg(to).status().expect("cp runs");
    assert!(copied.success());
}

pub fn ours() -> PathBuf {
    PathBuf::from(env!("CARGO_BIN_EXE_etcdutl"))
}

/// Runs an etcdutl in a directory until it exits.
pub fn utl_in(directory: &Path, program: &Path, arguments: &[&str]) -> Output {
    let mut command = Command::new(program);
    command.args(arguments).current_dir(directory).stdin(Stdio::null());
    command.output().expect("etcdutl starts")
}

/// Standard output, standard error without log lines, and the exit code.
pub fn outcome(output: &Output) -> (String, String, Option<i32>) {
    let is_log = |line: &&str| line.starts_with("{\"level\"") || line.contains("\tinfo\t") || line.contains("\twarn\t");
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    let errors: Vec<&str> = errors.lines().filter(|line| !is_log(line)).collect();
    (String::from_utf8_lossy(&output.stdout).into_owned(), errors.join("\n"), output.status.code())
}
