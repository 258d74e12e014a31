//! Both etcdutls run the same command lines. Output, errors and exit codes must match byte for byte.

use super::files::{Files, Outcome, directory};
use testkit::{etcd_3_7, ours};

/// Asserts that both programs have the same outcome. Each runs in its own directory.
#[track_caller]
fn same(files: &Files, line: &str) -> Outcome {
    let [mut ours, theirs] =
        [ours("etcdutl"), etcd_3_7("etcdutl")].map(|program| files.run(&directory(), &program, line));
    // etcd's etcdutl lacks these commands.
    let is_ours = |line: &str| {
        ["archive", "cluster", "compare", "du", "export", "import", "salvage"]
            .iter()
            .any(|name| line.starts_with(&format!("  {name}  ")))
    };
    ours.0 = ours.0.split_inclusive('\n').filter(|line| !is_ours(line)).collect();
    assert_eq!(ours, theirs, "etcdutl {line}");
    ours
}

#[test]
fn status_and_hash_match() {
    let files = Files::new();
    for format in ["", "-w simple", "-w json", "-w fields", "-w table", "-w protobuf"] {
        for line in ["snapshot status BACKUP", "snapshot status DATABASE", "hashkv DATABASE"] {
            let outcome = same(&files, &format!("{line} {format}"));
            assert!(format == "-w protobuf" || outcome.2 == Some(0), "{line} {format}: {outcome:?}");
        }
    }
    for revision in [0, 29, 30, 31, 45, 60, 61, 62, 63, 64, 65, 70] {
        same(&files, &format!("hashkv DATABASE --rev {revision}"));
    }
}

#[test]
fn help_and_misuse() {
    let files = Files::new();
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
        same(&files, line);
    }
}
