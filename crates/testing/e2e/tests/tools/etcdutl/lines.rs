//! Both etcdutls run the same command lines. Output, errors and exit codes must match byte for byte.

use super::files::{Files, Outcome, directory};
use testkit::{etcd_3_7, ours};

/// Cuts the descriptions where etcd's would be untrue of Quorate. The names of the command and the flags stay.
fn without_reworded_help(text: &str) -> String {
    let is_migrate = text.contains("  etcdutl migrate [flags]");
    let names: &[&str] = match is_migrate {
        true => &["--data-dir string ", "--force ", "--target-version string "],
        false => &["migrate  ", "--initial-memory-map-size uint "],
    };
    let cut = |line: &str| match names.iter().find(|name| line.trim_start().starts_with(**name)) {
        Some(name) => format!("{name}\n"),
        None => line.to_owned(),
    };
    text.split_inclusive('\n').map(cut).collect()
}

/// Asserts that both programs have the same outcome. Each runs in its own directory.
#[track_caller]
fn same(files: &Files, line: &str) -> Outcome {
    let [mut ours, theirs] = [ours("etcdutl"), etcd_3_7("etcdutl")]
        .map(|program| files.run(&directory(), &program, line))
        .map(|(output, errors, exit)| (without_reworded_help(&output), without_reworded_help(&errors), exit));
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
