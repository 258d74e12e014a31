//! `make-mirror` and `check`.

use std::path::Path;

use super::pair::MemberPair;
use crate::support::{Etcd, Running, both, ours, run_until, succeed, theirs, until_keys};

/// The contents of a mirror, after changes made before and after its start.
fn mirrored(binary: &Path, flags: &str) -> String {
    let (source, destination) = (Etcd::single(), Etcd::single());
    for line in ["put a/1 one", "put a/2 two", "put b/1 other", "put a/3 three", "del a/2"] {
        succeed(&source.endpoint, line);
    }
    let mirror = Running::start(binary, &source.endpoint, &format!("make-mirror{flags} {}", destination.endpoint));
    // Wait until the initial copy has begun. With `--rev` there is none.
    if !flags.contains("--rev") {
        let first = run_until(&ours(), &destination.endpoint, "watch  --prefix --rev 2", "", 3);
        assert!(first.starts_with("PUT\n"), "{first}");
    }
    let changes = "\nput a/4 four\nput a/5 five\ndel a/1\nput b/2 other\n\n\n";
    source.ctl_with(&["txn"], changes.as_bytes());
    succeed(&source.endpoint, "put a/end end");
    // The name of the last key at the destination depends on the flags.
    let last = if flags.contains("--no-dest-prefix") { "end" } else { "x/end" };
    let last = if flags.contains("--dest-prefix") || flags.contains("--no-dest-prefix") { last } else { "a/end" };
    until_keys(&destination.endpoint, last, 1);
    drop(mirror);
    succeed(&destination.endpoint, "get  --prefix")
}

#[test]
fn mirrors_match() {
    for (flags, keys) in [
        ("", "a/3 a/4 a/5 a/end b/1 b/2"),
        (" --prefix a/", "a/3 a/4 a/5 a/end"),
        (" --prefix a/ --dest-prefix x/ --max-txn-ops 1", "x/3 x/4 x/5 x/end"),
        (" --prefix a/ --no-dest-prefix", "3 4 5 end"),
    ] {
        let ours = mirrored(&ours(), flags);
        assert_eq!(ours, mirrored(&theirs(), flags), "{flags}");
        let found: Vec<&str> = ours.lines().step_by(2).collect();
        assert_eq!(found.join(" "), keys, "{flags}");
    }
    // Only changes from this revision on (the deletion of a/2) are mirrored. etcd's etcdctl would drop the key prefix
    // here.
    let since = mirrored(&ours(), " --prefix a/ --rev 6");
    assert_eq!(since.lines().step_by(2).collect::<Vec<_>>(), ["a/4", "a/5", "a/end"]);
}

#[test]
fn invalid_mirrors() {
    let (source, destination) = (Etcd::single(), Etcd::single());
    for key in 0..4 {
        succeed(&source.endpoint, &format!("put a {key}"));
    }
    succeed(&source.endpoint, "compaction 4");
    for line in [
        "make-mirror".to_owned(),
        "make-mirror a b".to_owned(),
        format!("make-mirror --dest-prefix a --no-dest-prefix {}", destination.endpoint),
        format!("make-mirror --rev 2 {}", destination.endpoint),
    ] {
        let [ours, theirs] = both(&source.endpoint, &line);
        assert_eq!(ours, theirs, "{line}");
        assert_ne!(ours.exit, Some(0), "{line}");
    }
}

const PERF: &str = "/etcdctl-check-perf/";

/// Runs `check perf` for 200 writes. Returns the line on the throughput.
fn interrupted_perf(member: &Etcd) -> String {
    let checking = Running::start(&ours(), &member.endpoint, "check perf --auto-compact --auto-defrag");
    run_until(&ours(), &member.endpoint, &format!("watch {PERF} --prefix -w json"), "", 200);
    // An interrupted check still cleans up and prints its report.
    let outcome = checking.stop();
    let lines: Vec<String> = outcome.text().lines().map(str::to_owned).collect();
    let begins = ["Compacting with", "Compacted with", "Defragmenting \"", "Defragmented \""];
    for (line, begin) in lines.iter().zip(begins) {
        assert!(line.starts_with(begin), "{line}");
    }
    assert_eq!((lines.len(), outcome.stderr.as_str()), (8, ""), "{outcome:?}");
    assert_eq!(succeed(&member.endpoint, &format!("get {PERF} --prefix")), "");
    lines[begins.len()].clone()
}

#[test]
fn check_perf() {
    let member = Etcd::single();
    let throughput = interrupted_perf(&member);
    assert!(throughput.contains(": Throughput ") && throughput.ends_with(" writes/s"), "{throughput}");

    succeed(&member.endpoint, &format!("put {PERF}a b"));
    for line in ["check perf", "check perf --load x"] {
        let [ours, theirs] = both(&member.endpoint, line);
        assert_eq!(ours, theirs, "{line}");
        assert_ne!(ours.exit, Some(0), "{line}");
    }
}

#[test]
fn check_datascale() {
    const PREFIX: &str = "/etcdctl-check-datascale/";
    let pair = MemberPair::new();
    let [ours, theirs] = pair.both("check datascale --auto-compact --auto-defrag");
    let without_result = |text: String, member: &Etcd| {
        let (begin, memory) = text.rsplit_once(" : ").expect("a result");
        assert!(memory.trim_end().strip_suffix(" MB.").is_some_and(|number| number.parse::<f64>().is_ok()), "{text}");
        begin.replace(&member.endpoint, "ENDPOINT")
    };
    let ours = ours.map(|text| without_result(text, &pair.for_ours));
    let theirs = theirs.map(|text| without_result(text, &pair.for_real));
    // The real etcdctl prints a progress bar even if standard error is not a terminal.
    assert_eq!((ours.text(), ours.exit, ours.stderr.as_str()), (theirs.text(), Some(0), ""));
    assert!(ours.text().contains("\nCompacting with revision 10002\n"), "10,000 puts, and a deletion: {ours:?}");
    assert_eq!(succeed(&pair.for_ours.endpoint, &format!("get {PREFIX} --prefix --keys-only")), "");

    let interrupted = Running::start(&crate::support::ours(), &pair.for_ours.endpoint, "check datascale --load m");
    run_until(&crate::support::ours(), &pair.for_ours.endpoint, &format!("watch {PREFIX} --prefix -w json"), "", 100);
    assert_eq!(interrupted.stop().exit, Some(130));
    assert_eq!(succeed(&pair.for_ours.endpoint, &format!("get {PREFIX} --prefix --keys-only")), "");

    pair.same(&format!("put {PREFIX}a b"));
    for (line, exit) in [("check datascale", 3), ("check datascale --load x", 4)] {
        assert_eq!(pair.same(line).exit, Some(exit), "{line}");
    }
}

mod timed {
    use super::*;

    #[test]
    fn check_perf_reaches_its_throughput() {
        let throughput = interrupted_perf(&Etcd::single());
        assert!(throughput.starts_with("PASS: Throughput is "), "{throughput}");
    }
}
