//! Backups restored by both programs.

use super::files::{FILES, ours, outcome, utl_in};
use crate::support::real;
use serde_json::Value;
use std::path::Path;
use tempfile::TempDir;

fn utl(directory: &Path, program: &Path, line: &str) -> (String, String, Option<i32>) {
    let backup = FILES.backup().display().to_string();
    let words: Vec<&str> = line.split(' ').map(|word| if word == "BACKUP" { &backup } else { word }).collect();
    outcome(&utl_in(directory, program, &words))
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("{error}: {text:?}"))
}

#[test]
fn both_leave_the_same_history() {
    let [one, other] = [(); 2].map(|()| TempDir::new().expect("a temporary directory"));
    for (directory, program) in [(&one, ours()), (&other, real("etcdutl"))] {
        let restored = utl(directory.path(), &program, "snapshot restore BACKUP");
        assert_eq!(restored, (String::new(), String::new(), Some(0)));
    }
    let hash = |directory: &TempDir, program: &Path, rev: i64| {
        let line = format!("hashkv default.etcd/member/snap/db -w json --rev {rev}");
        json(&utl(directory.path(), program, &line).0)
    };
    for revision in [0, 30, 50, 62] {
        let theirs = hash(&other, &real("etcdutl"), revision);
        assert_eq!(hash(&one, &ours(), revision), theirs, "at revision {revision}");
        assert_eq!(hash(&other, &ours(), revision), theirs, "at revision {revision}");
    }
    let defragmented = utl(one.path(), &ours(), "defrag --data-dir default.etcd");
    assert_eq!(defragmented, (String::new(), String::new(), Some(0)));
    let compared =
        utl(one.path(), &ours(), &format!("compare default.etcd {}/default.etcd -w json", other.path().display()));
    let compared = json(&compared.0);
    assert_eq!(compared[0]["memberID"], compared[1]["memberID"]);
    assert_eq!((&compared[0]["newest"], &compared[1]["newest"]), (&true.into(), &true.into()), "{compared}");
}
