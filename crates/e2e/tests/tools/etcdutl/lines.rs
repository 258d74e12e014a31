//! Both etcdutls run the same command lines. Output, errors and exit codes must match byte for byte.

use super::files::{FILES, ours, outcome, utl_in};
use crate::support::real;
use tempfile::TempDir;

/// Asserts that both programs have the same outcome. Each runs in its own directory.
#[track_caller]
fn same(line: &str) -> (String, String, Option<i32>) {
    let line = line.replace("BACKUP", &FILES.backup().display().to_string());
    let line = line.replace("DATABASE", &FILES.data().join("member/snap/db").display().to_string());
    let words: Vec<&str> = line.split(' ').filter(|word| !word.is_empty()).collect();
    let run = |program| {
        let directory = TempDir::new().expect("a temporary directory");
        outcome(&utl_in(directory.path(), program, &words))
    };
    let (mut ours, theirs) = (run(&ours()), run(&real("etcdutl")));
    // etcd's etcdutl has no `compare`.
    ours.0 = ours.0.split_inclusive('\n').filter(|line| !line.starts_with("  compare  ")).collect();
    assert_eq!(ours, theirs, "etcdutl {line}");
    ours
}

#[test]
fn status_and_hash_match() {
    for format in ["", "-w simple", "-w json", "-w fields", "-w table", "-w protobuf"] {
        for line in ["snapshot status BACKUP", "snapshot status DATABASE", "hashkv DATABASE"] {
            same(&format!("{line} {format}"));
        }
    }
    for revision in [0, 29, 30, 31, 45, 60, 61, 62, 63, 64, 65, 70] {
        same(&format!("hashkv DATABASE --rev {revision}"));
    }
}

#[test]
fn help_and_misuse() {
    for line in [
        "",
        "--help",
        "help",
        "help snapshot restore",
        "snapshot",
        "snapshot --help",
        "snapshot status --help",
        "snapshot restore --help",
        "defrag --help",
        "hashkv --help",
        "migrate --help",
        "version --help",
        "foo",
        "snapshot status",
        "snapshot status nowhere",
        "snapshot status BACKUP -w foo",
        "snapshot restore",
        "snapshot restore nowhere",
        "snapshot restore BACKUP --bump-revision 5",
        "snapshot restore BACKUP --mark-compacted",
        "snapshot restore BACKUP --bump-revision -1 --mark-compacted",
        "snapshot restore BACKUP --name m1",
        "snapshot restore BACKUP --initial-cluster default=localhost:2380",
        "snapshot restore BACKUP --initial-advertise-peer-urls http://127.0.0.1:1",
        "snapshot restore BACKUP --data-dir .. --wal-dir x",
        "snapshot restore DATABASE",
        "hashkv",
        "hashkv a b",
        "hashkv nowhere",
        "hashkv --zzz",
        "defrag",
        "defrag --data-dir nowhere",
        "migrate",
        "migrate --data-dir x",
        "migrate --data-dir x --target-version 3",
        "migrate --data-dir x --target-version 3.4",
        "migrate --data-dir x --target-version 3.7",
        "completion",
        "completion foo",
        "--timeout 5 version",
    ] {
        same(line);
    }
}
