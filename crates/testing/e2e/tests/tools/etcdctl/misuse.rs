//! Invalid requests, usage errors and environment variables.

use super::pair::MemberPair;
use crate::support::{Etcd, Outcome, ours, run_with, theirs};

#[test]
fn error_messages_match() {
    let pair = MemberPair::new();
    pair.same("put a 1");
    pair.same("put a 2");
    for line in [
        "get",
        "get a --order x",
        "get a --sort-by x",
        "get a --consistency x",
        "get a --prefix --from-key",
        "get a --keys-only --count-only",
        "get a --min-create-rev 9 --max-create-rev 5",
        "get a --min-mod-rev 9 --max-mod-rev 5",
        "get a --max-request-bytes 9 --max-recv-bytes 5",
        "get a b --prefix",
        "get a --count-only",
        "get a --print-value-only -w json",
        "get a -w table",
        "get a -w nonsense",
        "get a --rev 1000",
        "get a --cert=",
        "put",
        "put a",
        "put a b --lease zz",
        "put a b --lease 12",
        "put a b --ignore-value",
        "put a b --ignore-lease --lease 12",
        "put none --ignore-value",
        "put a b -w table",
        "del",
        "del a b c",
        "del a b --prefix",
        "del a --prefix --from-key",
        "compaction",
        "compaction x",
        "compaction 1000",
        "txn x",
        "auth status x",
        "auth status -w fields",
        "auth status -w table",
        "lease grant",
        "lease grant x",
        "lease grant 99999999999",
        "lease revoke",
        "lease revoke zz",
        "lease revoke 12",
        "lease timetolive",
        "lease timetolive zz",
        "lease keep-alive",
        "lease keep-alive 12 --once",
        "move-leader",
        "move-leader zz",
        "watch",
        "watch a --",
        "watch a b --prefix",
        "alarm list -w table",
        "alarm list x",
        "alarm disarm x",
        "lease list -w table",
        "endpoint status -w protobuf",
        "get a --command-timeout=0.1ns",
        "put a 3 --command-timeout=0s",
        "put a 3 --command-timeout=-5s",
    ] {
        let outcome = pair.same(line);
        assert_ne!(outcome.exit, Some(0), "{line}");
        assert!(outcome.stderr.starts_with("Error: "), "{line}: {outcome:?}");
    }
    let empty_key = pair.same_with(&["put", "", "x"], "");
    assert_eq!(empty_key.stderr, "Error: etcdserver: key is not provided");
    // The puts with an expired timeout wrote nothing.
    pair.same("get a");
    // A repeated compaction and a read of a compacted revision fail.
    pair.same("compaction 3");
    pair.same("compaction 3");
    pair.same("get a --rev 1");
    pair.same("compaction 3 --physical -w json");
}

#[test]
fn authentication_is_off() {
    let pair = MemberPair::new();
    for line in ["auth status", "auth status -w json", "auth status -w protobuf", "get a --user=root:x"] {
        assert_eq!(pair.same(line).exit, Some(0), "{line}");
    }
}

#[test]
fn misuse_of_the_command_line() {
    let pair = MemberPair::new();
    for line in [
        "foobar",
        "gett a",
        "get --zzz",
        "get -z",
        "get --limit",
        "get a -w",
        "get a --limit=x",
        "get a --hex=x",
        "get a --dial-timeout 5",
        "lease grant --zzz",
        "move-leader --zzz",
        "endpoint hashkv --zzz",
        "get a --endpoints \"a",
        "get a --endpoints a\"b",
        "--prefix get a",
        "--rev 2 lease list",
        "lease --keys timetolive 12",
    ] {
        let [ours, theirs] = pair.both(line);
        // Ignore the usage text, which differs intentionally.
        // etcd has no commands `archive` and `du` to suggest.
        let refusal = |outcome: &Outcome| {
            outcome.stderr.split("\nUsage:\n").next().map(|text| text.replace("\tarchive\n", "").replace("\tdu\n", ""))
        };
        assert_eq!(refusal(&ours), refusal(&theirs), "{line}");
        assert_eq!((ours.stdout, ours.exit), (theirs.stdout, Some(1)), "{line}");
    }
}

/// Cobra accepts flags before their command.
#[test]
fn flags_in_front_of_their_command() {
    let pair = MemberPair::new();
    pair.same("put a 1");
    pair.same("--prev-kv=true put a 2");
    for line in [
        "--rev=2 get a",
        "--rev 2 -w json get a",
        "--prefix a get",
        "--keys=true lease timetolive 12",
        "--ttl 5 lock l true",
    ] {
        assert_eq!(pair.same(line).exit, Some(0), "{line}");
    }
}

#[test]
fn environment_and_flags() {
    let member = Etcd::single();
    let raw = |binary, words: &[&str], environment: &[(&str, &str)]| {
        run_with(binary, &member.endpoint, words, "", environment)
    };
    let (mine, theirs) = (ours(), theirs());
    for (words, environment) in [
        (&["get", "a"][..], &[("ETCDCTL_WRITE_OUT", "json")][..]),
        (&["get", "a"], &[("ETCDCTL_FOO", "1")]),
        (&["get", "a", "--hex"], &[("ETCDCTL_HEX", "true")]),
        (&["get", "a", "-w", "json"], &[("ETCDCTL_WRITE_OUT", "")]),
        (&["get", "a"], &[("ETCDCTL_WRITE_OUT", "nonsense")]),
        (&["version", "-w", "foo"], &[]),
    ] {
        let (ours, theirs) = (raw(&mine, words, environment), raw(&theirs, words, environment));
        if words[0] == "version" {
            assert_eq!(ours.text(), "etcdctl version: 3.7.5\nAPI version: 3.7\n");
            continue;
        }
        assert_eq!(ours, theirs, "{words:?} {environment:?}");
    }
    // Lists are parsed as CSV. Whitespace, paths and user info are ignored.
    let at = &member.endpoint;
    for endpoints in [
        format!(" {at} "),
        format!("{at}, {at}"),
        format!("{at},"),
        format!("{at}\n"),
        format!("\"{at}\""),
        format!("\"{at}\",\"{at}\""),
        format!("HTTP://{at}"),
        format!("http://{at}/path?a=b"),
        format!("http://user:word@{at}"),
    ] {
        let environment = [("ETCDCTL_ENDPOINTS", &*endpoints)];
        let (ours, theirs) = (raw(&mine, &["get", "a"], &environment), raw(&theirs, &["get", "a"], &environment));
        assert_eq!((ours.exit, &ours), (Some(0), &theirs), "{endpoints:?}");
    }
    for variable in [("ETCDCTL_DIAL_TIMEOUT", "2s\n"), ("ETCDCTL_DIAL_TIMEOUT", "0"), ("ETCDCTL_HEX", "FALSE")] {
        let (ours, theirs) = (raw(&mine, &["get", "a"], &[variable]), raw(&theirs, &["get", "a"], &[variable]));
        assert_eq!((ours.exit, &ours), (Some(0), &theirs), "{variable:?}");
    }
    // Setting both a variable and its flag is an error.
    let words = ["get", "a", "--endpoints", &member.endpoint];
    let ours = raw(&mine, &words, &[]);
    assert_eq!(ours, raw(&theirs, &words, &[]));
    assert_eq!(ours.exit, Some(1));
    assert_eq!(ours.stderr, "");
}
