//! Backups restored by both programs.

use super::files::{Files, directory};
use serde_json::Value;
use std::mem::discriminant;
use std::path::Path;
use testkit::{command, etcd_3_7, ours};

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("{error}: {text:?}"))
}

/// The messages of a successful run, with their fields. etcd's lines from bbolt are omitted.
fn log(directory: &Path, program: &Path, line: &str) -> Vec<(String, Value)> {
    let output = command::run(command::new(program).args(line.split(' ')).current_dir(directory), b"");
    assert!(output.status.success(), "{output:?}");
    let parse = |line: &str| match line.split('\t').collect::<Vec<_>>()[..] {
        [_, _, "bbolt", ..] => None,
        [_, _, _, message] => Some((message.to_owned(), json("{}"))),
        [_, _, _, message, fields] => Some((message.to_owned(), json(fields))),
        _ => Some((json(line)["msg"].as_str().expect("a message").to_owned(), json(line))),
    };
    String::from_utf8_lossy(&output.stderr).lines().filter_map(parse).collect()
}

#[test]
fn the_log_has_etcds_lines_and_fields() {
    let (files, one, other) = (Files::new(), directory(), directory());
    let restore = format!(
        "snapshot restore {} --bump-revision 10 --mark-compacted --initial-cluster \
         default=http://localhost:2380,b=http://localhost:1",
        files.backup().display()
    );
    for line in [&restore, "defrag --data-dir default.etcd"] {
        let (mine, theirs) = (log(&one, &ours("etcdutl"), line), log(&other, &etcd_3_7("etcdutl"), line));
        assert!(!theirs.is_empty() && mine.len() >= theirs.len(), "{mine:?} {theirs:?}");
        for ((message, fields), (expected, expected_fields)) in mine.iter().zip(&theirs) {
            assert_eq!(message, expected);
            for (name, value) in expected_fields.as_object().expect("an object") {
                if name == "initial-memory-map-size" {
                    assert!(fields[name].is_null(), "there is no memory map");
                } else if line != restore || ["wal-dir", "local-member-id"].contains(&name.as_str()) {
                    // The files differ, and etcd logs 0 as its own id.
                    assert_eq!(discriminant(&fields[name]), discriminant(value), "{message}: {name}");
                } else {
                    assert_eq!(&fields[name], value, "{message}: {name}");
                }
            }
        }
    }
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
