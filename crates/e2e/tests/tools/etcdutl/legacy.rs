//! Compares etcdctl's offline commands with 3.5, the last version that has them.

use std::fs;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use super::files::{self, FILES, outcome, utl_in};
use crate::support;

type Outcome = (String, String, Option<i32>);

fn etcdctl_35() -> PathBuf {
    let directory = std::env::var_os("QUORATE_ETCD_BIN");
    PathBuf::from(directory.expect("set QUORATE_ETCD_BIN to the directory that contains etcdctl 3.5")).join("etcdctl")
}

fn directory() -> TempDir {
    TempDir::new().expect("a temporary directory")
}

fn run(directory: &Path, program: &Path, line: &str) -> Outcome {
    let line = line.replace("BACKUP", &FILES.backup().display().to_string());
    outcome(&utl_in(directory, program, &line.split(' ').collect::<Vec<_>>()))
}

/// Asserts that both programs have the same outcome. Each runs in its own directory.
#[track_caller]
fn same(line: &str) -> Outcome {
    let [ours, theirs] = [support::ours(), etcdctl_35()].map(|program| run(directory().path(), &program, line));
    assert_eq!(ours, theirs, "etcdctl {line}");
    ours
}

#[test]
fn the_status_in_each_format() {
    for format in ["simple", "json", "fields", "table"] {
        let (output, hint, exit) = same(&format!("snapshot status BACKUP -w {format}"));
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
        let refused = same(line);
        assert!(refused.1.starts_with("Deprecated: ") && refused.1.contains("\nError: "), "{line}: {refused:?}");
        assert_eq!(refused.2, Some(exit), "{line}");
    }
}

#[test]
fn both_restore_the_same_history() {
    let hashes = [support::ours(), etcdctl_35()].map(|program| {
        let directory = directory();
        let line = "snapshot restore BACKUP --name m1 --data-dir m1 --initial-cluster m1=http://127.0.0.1:1 \
                    --initial-advertise-peer-urls http://127.0.0.1:1 --initial-cluster-token anew \
                    --wal-dir wal";
        let restored = run(directory.path(), &program, line);
        assert_eq!(restored, deprecation_notice("snapshot restore"), "{program:?}");
        assert!(directory.path().join("wal").is_dir(), "{program:?}");
        let again = run(directory.path(), &program, line);
        assert!(again.1.ends_with("Error: data-dir \"m1\" not empty or could not be read"), "{again:?}");
        run(directory.path(), &files::ours(), "hashkv m1/member/snap/db")
    });
    assert_eq!(hashes[0], hashes[1]);
    assert_eq!(hashes[0].2, Some(0));
}

fn deprecation_notice(command: &str) -> Outcome {
    (String::new(), format!("Deprecated: Use `etcdutl {command}` instead.\n"), Some(0))
}

#[test]
fn a_data_directory_is_defragmented() {
    let directory = directory();
    let ctl = |line: &str| run(directory.path(), &support::ours(), line);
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
    let directory = directory();
    let backup = fs::read(FILES.backup()).expect("a backup");
    fs::write(directory.path().join("half.db"), &backup[..backup.len() / 2]).expect("a file");
    let status = run(directory.path(), &support::ours(), "snapshot status half.db");
    assert!(status.1.contains("Error: snapshot file integrity check failed."), "{status:?}");
    let restored = run(directory.path(), &support::ours(), "snapshot restore half.db");
    assert!(restored.1.contains("Error: "), "{restored:?}");
    assert_eq!((status.2, restored.2), (Some(1), Some(1)));
    assert!(!directory.path().join("default.etcd").exists());
}
