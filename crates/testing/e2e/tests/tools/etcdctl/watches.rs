//! Watches: their output, the programs they run, the environment they read.

use super::pair::MemberPair;
use crate::support::{Etcd, Running, both, ours, run_with};

#[test]
fn watches() {
    let pair = MemberPair::new();
    pair.same("put a 1");
    pair.same("put a 2");
    pair.same("put ab 3");
    pair.same("del a");
    pair.same_until("watch a --rev 2", "", 9);
    pair.same_until("watch a --rev 2 --prev-kv --prefix", "", 16);
    pair.same_until("watch a b --rev 2 --hex", "", 12);
    let json = pair.same_until("watch --rev 2 a --prefix -w json --prev-kv", "", 1);
    assert!(json.contains("\"type\":1"), "{json}");
    pair.same_until("watch a --rev=2 -w fields", "", 25);
    pair.same_until("watch -i", "watch a --rev 2\n", 9);
    let shown = pair.same_until("watch a --rev 4 -- sh -c echo\u{a0}$ETCD_WATCH_REVISION", "", 3);
    assert_eq!(shown, "DELETE\na\n");
    let shown = pair.same_until("watch -i", "watch a\nprogress\n", 1);
    assert_eq!(shown, "progress notify: 5");

    for input in [
        "",
        "foo\n\nwatch\n",
        "watch a --\n",
        "watch a b --prefix\nwatch\n",
        "watch a --foo\n",
        "watch --rev=x a\n",
        "watch a --rev\n",
        "watch -x\n",
    ] {
        pair.same_with(&["watch", "-i"], input);
    }
    pair.same("compaction 4");
    for format in ["simple", "json", "fields", "protobuf", "table"] {
        pair.same(&format!("watch a --rev 1 -w {format}"));
    }
}

/// A member without a leader cancels the watch, and the command reports it.
#[test]
fn a_watch_without_a_leader_ends() {
    let mut member = Etcd::several(2, &testkit::ELECTIONS);
    let watching = Running::start(&ours(), &member.endpoint, "watch a --progress-notify");
    member.wait_for_watcher();
    member.cluster.members[1].crash();
    let outcome = watching.end();
    assert_eq!((outcome.exit, outcome.text().as_str()), (Some(5), ""));
    let expected = "watch was canceled (etcdserver: no leader)\nError: watch is canceled by the server";
    assert_eq!(outcome.stderr, expected);
    for format in ["simple", "json", "fields", "protobuf", "table"] {
        let [ours, theirs] = both(&member.endpoint, &format!("watch a -w {format}"));
        assert_eq!(ours, theirs, "{format}");
    }
}

#[test]
fn watch_runs_programs_and_reads_the_environment() {
    let pair = MemberPair::new();
    pair.same("put a 1");
    let script = "echo $ETCD_WATCH_REVISION $ETCD_WATCH_EVENT_TYPE $ETCD_WATCH_KEY \
                  $ETCD_WATCH_VALUE; exit 3";
    let outcome = pair.same_with(&["watch", "a", "--rev", "2", "--", "sh", "-c", script], "");
    assert_eq!(outcome.exit, Some(1));
    assert_eq!(outcome.text(), "PUT\na\n1\n2 \"PUT\" \"a\" \"1\"\n");

    let with = |environment: &[(&str, &str)], words: &[&str]| {
        let [ours, theirs] =
            pair.sides().map(|(program, endpoint)| run_with(&program, endpoint, words, "", environment));
        assert_eq!(ours, theirs, "{words:?} with {environment:?}");
        ours
    };
    let key = ("ETCDCTL_WATCH_KEY", "a");
    let range_end = ("ETCDCTL_WATCH_RANGE_END", "b");
    with(&[key], &["watch", "b"]);
    with(&[key], &["watch", "b", "--", "echo"]);
    with(&[range_end], &["watch", "b"]);
    let outcome = with(&[key, range_end], &["watch", "--rev", "2", "--", "sh", "-c", "exit 1"]);
    assert_eq!(outcome.text(), "PUT\na\n1\n");
}
