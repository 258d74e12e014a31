//! Watches: their output, the programs they run, the environment they read.

use crate::support::{Member, Running, free_ports, ours, real, run, run_with};
use super::twins::Twins;

#[test]
fn watches() {
    let twins = Twins::new();
    twins.same("put a 1");
    twins.same("put a 2");
    twins.same("put ab 3");
    twins.same("del a");
    twins.same_until("watch a --rev 2", "", 9);
    twins.same_until("watch a --rev 2 --prev-kv --prefix", "", 16);
    twins.same_until("watch a b --rev 2 --hex", "", 12);
    let json = twins.same_until("watch --rev 2 a --prefix -w json --prev-kv", "", 1);
    assert!(json.contains("\"type\":1"), "{json}");
    twins.same_until("watch a --rev=2 -w fields", "", 25);
    twins.same_until("watch -i", "watch a --rev 2\n", 9);
    let shown = twins.same_until("watch a --rev 4 -- sh -c echo\u{a0}$ETCD_WATCH_REVISION", "", 3);
    assert_eq!(shown, "DELETE\na\n");
    let shown = twins.same_until("watch -i", "watch a\nprogress\n", 1);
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
        twins.same_with(&["watch", "-i"], input);
    }
    twins.same("compaction 4");
    for format in ["simple", "json", "fields", "protobuf", "table"] {
        twins.same(&format!("watch a --rev 1 -w {format}"));
    }
}

/// A member without a leader cancels the watch, and the command reports it.
#[test]
fn a_watch_without_a_leader_ends() {
    let [client, peer, other_client, other_peer] = free_ports();
    let cluster = format!("m1=http://127.0.0.1:{peer},m2=http://127.0.0.1:{other_peer}");
    let mut member = Member::start("m1", client, peer, (client, peer), &cluster);
    let mut other = Member::start("m2", other_client, other_peer, (other_client, other_peer), &cluster);
    member.wait();
    other.wait();
    let watching = Running::start(&ours(), &member.endpoint, "watch a --progress-notify");
    drop(other);
    let outcome = watching.end();
    assert_eq!((outcome.exit, outcome.text().as_str()), (Some(5), ""));
    let expected = "watch was canceled (etcdserver: no leader)\nError: watch is canceled by the server";
    assert_eq!(outcome.stderr, expected);
    for format in ["simple", "json", "fields", "protobuf", "table"] {
        let words = ["watch", "a", "-w", format];
        let theirs = run(&real("etcdctl"), &member.endpoint, &words, "");
        assert_eq!(run(&ours(), &member.endpoint, &words, ""), theirs, "{format}");
    }
}

#[test]
fn watch_runs_programs_and_reads_the_environment() {
    let twins = Twins::new();
    twins.same("put a 1");
    let script = "echo $ETCD_WATCH_REVISION $ETCD_WATCH_EVENT_TYPE $ETCD_WATCH_KEY \
                  $ETCD_WATCH_VALUE; exit 3";
    let outcome = twins.same_with(&["watch", "a", "--rev", "2", "--", "sh", "-c", script], "");
    assert_eq!(outcome.exit, Some(1));
    assert_eq!(outcome.text(), "PUT\na\n1\n2 \"PUT\" \"a\" \"1\"\n");

    let with = |environment: &[(&str, &str)], words: &[&str]| {
        let ours = run_with(&ours(), &twins.for_ours.endpoint, words, "", environment);
        let theirs = run_with(&real("etcdctl"), &twins.for_real.endpoint, words, "", environment);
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
