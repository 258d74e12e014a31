//! Backups restored by both programs.

use super::files::{Files, directory};
use serde_json::Value;
use std::path::Path;
use testkit::{etcd_3_7, ours};

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("{error}: {text:?}"))
}

#[test]
fn both_leave_the_same_history() {
    let (files, one, other) = (Files::new(), directory(), directory());
    for (directory, program) in [(&one, ours("etcdutl")), (&other, etcd_3_7("etcdutl"))] {
        let restored = files.run(directory, &program, "snapshot restore BACKUP");
        assert_eq!(restored, (String::new(), String::new(), Some(0)));
    }
    let hash = |directory: &Path, program: &Path, rev: i64| {
        let line = format!("hashkv default.etcd/member/snap/db -w json --rev {rev}");
        json(&files.run(directory, program, &line).0)
    };
    for revision in [0, 30, 50, 62] {
        let theirs = hash(&other, &etcd_3_7("etcdutl"), revision);
        assert_eq!(hash(&one, &ours("etcdutl"), revision), theirs, "at revision {revision}");
        assert_eq!(hash(&other, &ours("etcdutl"), revision), theirs, "at revision {revision}");
    }
    let defragmented = files.run(&one, &ours("etcdutl"), "defrag --data-dir default.etcd");
    assert_eq!(defragmented, (String::new(), String::new(), Some(0)));
    let compared =
        files.run(&one, &ours("etcdutl"), &format!("compare default.etcd {}/default.etcd -w json", other.display()));
    let compared = json(&compared.0);
    assert!(!compared[0]["memberID"].is_null(), "{compared}");
    assert_eq!(compared[0]["memberID"], compared[1]["memberID"]);
    assert_eq!((&compared[0]["newest"], &compared[1]["newest"]), (&true.into(), &true.into()), "{compared}");
}
