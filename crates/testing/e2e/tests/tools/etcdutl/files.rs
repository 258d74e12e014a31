//! Files written by the real etcd 3.7, and runs of the programs that read them.

use crate::support::Etcd;
use std::path::{Path, PathBuf};
use testkit::{Scratch, command};

/// Standard output, standard error without log lines, and the exit code.
pub type Outcome = (String, String, Option<i32>);

/// A stopped member and its backup. Each test has its own, because etcd's etcdutl locks and changes a database.
pub struct Files {
    member: Etcd,
}

impl Files {
    pub fn new() -> Files {
        let mut member = Etcd::single();
        member.wait_for_versions();
        let ctl = |line: &str| member.ctl(&line.split(' ').collect::<Vec<_>>());
        for number in 0..60 {
            ctl(&format!("put key{} value{number}", number % 20));
        }
        for line in ["del key3", "compaction 30 --physical", "del key4 key7", "lease grant 1000", "put last one"] {
            ctl(line);
        }
        member.ctl(&["snapshot", "save", &member.path("backup.db")]);
        member.stop();
        Files { member }
    }

    /// The backup, written by `etcdctl snapshot save`.
    pub fn backup(&self) -> PathBuf {
        self.member.path("backup.db").into()
    }

    /// Runs a program in a directory. The words `BACKUP` and `DATABASE` stand for the two files.
    #[track_caller]
    pub fn run(&self, directory: &Path, program: &Path, line: &str) -> Outcome {
        let arguments = line.split_whitespace().map(|word| match word {
            "BACKUP" => self.backup(),
            "DATABASE" => self.member.data().join("member/snap/db"),
            _ => word.into(),
        });
        let output = command::run(command::new(program).args(arguments).current_dir(directory), b"");
        let is_log =
            |line: &&str| line.starts_with("{\"level\"") || line.contains("\tinfo\t") || line.contains("\twarn\t");
        let errors = String::from_utf8_lossy(&output.stderr);
        let errors: Vec<&str> = errors.lines().filter(|line| !is_log(line)).collect();
        (String::from_utf8_lossy(&output.stdout).into_owned(), errors.join("\n"), output.status.code())
    }
}

/// An empty working directory.
pub fn directory() -> Scratch {
    Scratch::new("etcdutl")
}
