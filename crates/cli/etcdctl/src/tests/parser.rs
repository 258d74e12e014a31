//! Command lines are parsed as by cobra and pflag.

use std::ffi::OsString;

use cmdline::cli::{Parsed, parse};
use cmdline::spec::{CommandSpec, arguments};

use crate::cmd::{self, ETCDCTL};

fn parsed(line: &str) -> Parsed {
    let words: Vec<OsString> = line.split(' ').map(OsString::from).collect();
    parse(&ETCDCTL, &words)
}

fn names(path: &[&CommandSpec]) -> String {
    let names: Vec<&str> = path.iter().map(|spec| spec.name()).collect();
    names.join(" ")
}

#[test]
fn the_command_tree_is_valid() {
    ETCDCTL.assert_valid();
}

#[test]
fn an_abbreviation_survives_a_new_command() {
    for (line, name) in [("re a", "revert"), ("res a", "restore-namespace")] {
        assert!(matches!(parsed(line), Parsed::Run(path, _) if path[0].name() == name), "{line}");
    }
}

/// Matches cobra, as observed with etcdctl 3.7.4.
#[test]
fn flags_may_precede_their_command() {
    for (line, expected) in [
        ("--rev=2 get a", "get a"),
        ("--rev 2 get a", "get a"),
        ("--prefix a get b", "get a b"),
        ("-w json --keys-only=1 --rev 3 get a", "get a"),
        ("lease --keys=true timetolive 12", "lease timetolive 12"),
        ("--cluster=true endpoint health", "endpoint health"),
        ("endpoint --cluster health", "endpoint health"),
        ("--ttl=5 lock l sh", "lock l sh"),
    ] {
        let Parsed::Run(path, matches) = parsed(line) else { panic!("{line}: {:?}", parsed(line)) };
        let arguments = arguments(&matches).into_iter().map(|word| format!(" {}", String::from_utf8(word).unwrap()));
        assert_eq!(names(&path) + &arguments.collect::<String>(), expected, "{line}");
    }
    let Parsed::Run(_, matches) = parsed("--rev=2 --prefix=true get a") else { panic!("parsing failed") };
    assert_eq!((cmd::get::REV.number(&matches), cmd::get::PREFIX.is_on(&matches)), (2, true));
    // A flag that is not known yet consumes the next word.
    for (line, word) in [("--prefix get a", "a"), ("-z get a", "a"), ("--keys lease timetolive 12", "timetolive")] {
        assert!(matches!(parsed(line), Parsed::UnknownCommand(first) if first == word), "{line}");
    }
    for (line, path, text) in [
        ("--zzz=1 get a", "get", "unknown flag: --zzz"),
        ("--rev 2 lease list", "lease list", "unknown flag: --rev"),
        ("lease --keys timetolive 12", "lease", "unknown flag: --keys"),
        ("--zzz", "", "unknown flag: --zzz"),
    ] {
        let Parsed::UsageError(at, error_message) = parsed(line) else { panic!("{line}: {:?}", parsed(line)) };
        assert_eq!((names(&at).as_str(), error_message.as_str()), (path, text), "{line}");
    }
}

#[test]
fn commands_may_be_shortened_while_unique() {
    for (line, expected) in [
        ("get a", "get"),
        ("lea lis", "lease list"),
        ("mem l", "member list"),
        ("--hex endp st -w json", "endpoint status"),
        ("watc", "watch"),
        ("auth enable", "auth enable"),
    ] {
        match parsed(line) {
            Parsed::Run(path, _) => assert_eq!(names(&path), expected, "{line}"),
            other => panic!("{line}: {other:?}"),
        }
    }
    for line in ["e", "foo", "foo get", "l list", "m list x"] {
        match parsed(line) {
            Parsed::UnknownCommand(word) => assert_eq!(line.split(' ').next(), Some(&*word)),
            other => panic!("{line}: {other:?}"),
        }
    }
}

#[test]
fn groups_and_topics_give_help() {
    for (line, expected) in [
        ("lease", "lease"),
        ("get -h", "get"),
        ("--help", ""),
        ("help", ""),
        ("help --help", "help"),
        ("help lease grant", "lease grant"),
        ("lease gr --help", "lease grant"),
        ("lease --help grant", "lease"),
        ("-h get a", "get"),
        ("-- get a", ""),
    ] {
        match parsed(line) {
            Parsed::Help(path) => assert_eq!(names(&path), expected, "{line}"),
            other => panic!("{line}: {other:?}"),
        }
    }
    assert!(matches!(parsed("help foo"), Parsed::UnknownTopic(_)));
    assert!(matches!(parsed("lease foo"), Parsed::UnknownSubcommand(_, word) if word == b"foo"));
}

#[test]
fn usage_errors_match_pflag() {
    for (line, path, text) in [
        ("get --zzz", "get", "unknown flag: --zzz"),
        ("get --=x a", "get", "bad flag syntax: --=x"),
        ("get --- a", "get", "bad flag syntax: ---"),
        ("get -z", "get", "unknown shorthand flag: 'z' in -z"),
        ("lease grant -1", "lease grant", "unknown shorthand flag: '1' in -1"),
        ("get --limit", "get", "flag needs an argument: --limit"),
        ("get a -w", "get", "flag needs an argument: 'w' in -w"),
        (
            "get --limit=x a",
            "get",
            "invalid argument \"x\" for \"--limit\" flag: \
             strconv.ParseInt: parsing \"x\": invalid syntax",
        ),
        (
            "get --prefix=maybe a",
            "get",
            "invalid argument \"maybe\" for \"--prefix\" flag: \
             strconv.ParseBool: parsing \"maybe\": invalid syntax",
        ),
        (
            "txn -i=q",
            "txn",
            "invalid argument \"q\" for \"-i, --interactive\" flag: \
             strconv.ParseBool: parsing \"q\": invalid syntax",
        ),
        (
            "get --command-timeout 5 a",
            "get",
            "invalid argument \"5\" for \"--command-timeout\" flag: \
             time: missing unit in duration \"5\"",
        ),
    ] {
        match parsed(line) {
            Parsed::UsageError(at, error_message) => {
                assert_eq!(error_message, text, "{line}");
                assert_eq!(names(&at), path, "{line}");
            }
            other => panic!("{line}: {other:?}"),
        }
    }
}

#[test]
fn flags_may_appear_anywhere_and_the_last_one_wins() {
    let Parsed::Run(_, matches) = parsed("get --limit 3 a --rev -1 b --limit=0x10 --prefix") else {
        panic!("parsing failed");
    };
    assert_eq!(arguments(&matches), [b"a", b"b"]);
    assert_eq!(cmd::get::LIMIT.number(&matches), 16);
    assert_eq!(cmd::get::REV.number(&matches), -1);
    assert!(cmd::get::PREFIX.is_on(&matches));
}

#[test]
fn everything_after_two_dashes_is_an_argument() {
    let Parsed::Run(_, matches) = parsed("put -- -a --b") else {
        panic!("parsing failed");
    };
    assert_eq!(arguments(&matches), [b"-a".to_vec(), b"--b".to_vec()]);
    let Parsed::Run(_, matches) = parsed("watch a -- echo -n x") else {
        panic!("parsing failed");
    };
    assert_eq!(arguments(&matches), [b"a"]);
    assert_eq!(cmdline::spec::program(&matches).len(), 3);
}
