//! Both etcdutls run the same command lines. Output, errors and exit codes must match byte for byte.

use super::files::{Files, Outcome, directory};
use testkit::{etcd_3_7, ours};

/// The descriptions of etcd that would be untrue of Quorate, each with ours.
const REWORDED: [(&str, &str); 5] = [
    ("Path to the etcd data dir\n", "Required. The data directory of a Quorate member.\n"),
    ("Ignore migration failure and forcefully override storage version. Not recommended.", "Has no effect."),
    ("Target etcd version to migrate contents of data dir.", "Required. An etcd version, which is only checked."),
    (
        "Migrates schema of etcd data dir files to make them compatible with different etcd version",
        "Changes nothing, because Quorate has one format for all versions. To move to etcd, use `etcdutl export`",
    ),
    (
        "Initial memory map size of the database in bytes. It uses the default value if not defined or defined to 0",
        "Has no effect, because data is not kept in bbolt",
    ),
];

/// Asserts that both programs have the same outcome. Each runs in its own directory.
#[track_caller]
fn same(files: &Files, line: &str) -> Outcome {
    let [mut ours, mut theirs] =
        [ours("etcdutl"), etcd_3_7("etcdutl")].map(|program| files.run(&directory(), &program, line));
    for (old, new) in REWORDED {
        (theirs.0, theirs.1) = (theirs.0.replace(old, new), theirs.1.replace(old, new));
    }
    // etcd's etcdutl lacks these commands.
    let is_ours = |line: &str| {
        ["accept-loss", "archive", "cluster", "compare", "dropped", "du", "export", "import", "salvage"]
            .iter()
            .any(|name| line.starts_with(&format!("  {name} ")))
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
        "--timeout 5 version",
    ] {
        same(&files, line);
    }
}
