//! Compares etcdctl's offline commands with 3.5, the last version that has them.

use super::files::{Files, Outcome, directory};
use std::fs;
use testkit::{etcd_3_5, ours};

/// Asserts that both programs have the same outcome. Each runs in its own directory.
#[track_caller]
fn same(files: &Files, line: &str) -> Outcome {
    let [ours, theirs] = [ours("etcdctl"), etcd_3_5("etcdctl")].map(|program| files.run(&directory(), &program, line));
    assert_eq!(ours, theirs, "etcdctl {line}");
    ours
}

#[test]
fn the_status_in_each_format() {
    let files = Files::new();
    for format in ["simple", "json", "fields", "table"] {
        let (output, hint, exit) = same(&files, &format!("snapshot status BACKUP -w {format}"));
        assert!(!output.is_empty(), "{format}");
        assert_eq!(
            (hint.as_str(), exit),
            ("Deprecated: Use `etcdutl snapshot status` instead.\n", Some(0)),
            "{format}"
        );
    }
}

#[test]
fn misuse() {
    let files = Files::new();
    for (line, exit) in [
        ("snapshot status", 128),
        ("snapshot status a b", 128),
        ("snapshot status nowhere", 1),
        ("snapshot status BACKUP -w protobuf", 4),
        ("snapshot status BACKUP -w foo", 4),
        ("snapshot restore", 128),
        ("snapshot restore a b", 128),
        ("snapshot restore nowhere", 1),
        ("snapshot restore BACKUP --data-dir ..", 1),
        ("snapshot restore BACKUP --name m1", 1),
        ("snapshot restore BACKUP --initial-cluster default=localhost:2380", 1),
    ] {
        let refused = same(&files, line);
        assert!(refused.1.starts_with("Deprecated: ") && refused.1.contains("\nError: "), "{line}: {refused:?}");
        assert_eq!(refused.2, Some(exit), "{line}");
    }
}

#[test]
fn both_restore_the_same_history() {
    let files = Files::new();
    let hashes = [ours("etcdctl"), etcd_3_5("etcdctl")].map(|program| {
        let directory = directory();
        let line = "snapshot restore BACKUP --name m1 --data-dir m1 --initial-cluster m1=http://127.0.0.1:1 \
                    --initial-advertise-peer-urls http://127.0.0.1:1 --initial-cluster-token anew \
                    --wal-dir wal";
        let restored = files.run(&directory, &program, line);
        assert_eq!(restored, deprecation_notice("snapshot restore"), "{program:?}");
        assert!(directory.join("wal").is_dir(), "{program:?}");
        let again = files.run(&directory, &program, line);
        assert!(again.1.ends_with("Error: data-dir \"m1\" not empty or could not be read"), "{again:?}");
        files.run(&directory, &ours("etcdutl"), "hashkv m1/member/snap/db")
    });
    assert_eq!(hashes[0], hashes[1]);
    assert_eq!(hashes[0].2, Some(0));
}

fn deprecation_notice(command: &str) -> Outcome {
    (String::new(), format!("Deprecated: Use `etcdutl {command}` instead.\n"), Some(0))
}

#[test]
fn a_data_directory_is_defragmented() {
    let files = Files::new();
    let directory = directory();
    let ctl = |line: &str| files.run(&directory, &ours("etcdctl"), line);
    assert_eq!(ctl("snapshot restore BACKUP"), deprecation_notice("snapshot restore"));
    assert_eq!(ctl("defrag --data-dir default.etcd"), deprecation_notice("defrag"));
    let missing = ctl("defrag --data-dir nowhere");
    assert!(
        missing.2 == Some(1) && missing.1.contains("\nError: Failed to defragment etcd data[nowhere] ("),
        "{missing:?}"
    );
}

/// etcdctl 3.5 reports a status for some truncated files, and leaves a partial data directory behind.
#[test]
fn a_truncated_backup_is_refused() {
    let files = Files::new();
    let directory = directory();
    let backup = fs::read(files.backup()).expect("a backup");
    fs::write(directory.join("half.db"), &backup[..backup.len() / 2]).expect("a file");
    let status = files.run(&directory, &ours("etcdctl"), "snapshot status half.db");
    assert!(status.1.contains("Error: snapshot file integrity check failed."), "{status:?}");
    let restored = files.run(&directory, &ours("etcdctl"), "snapshot restore half.db");
    assert!(restored.1.contains("Error: "), "{restored:?}");
    assert_eq!((status.2, restored.2), (Some(1), Some(1)));
    assert!(!directory.join("default.etcd").exists());
}
